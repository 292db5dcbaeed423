"""Explain why a courier was not offered a job, by replaying the job's matching rounds in a separate process."""

import asyncio
from concurrent.futures import BrokenExecutor

import asyncpg

from dispatcher.core.errors import MarketUnavailable, NotFound
from dispatcher.explain.no_offer import Reruns
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore, open_pool
from dispatcher.market.job_model import lifecycle
from geo.travel.roads.model import Roads, RoadTimes
from gig.v1 import pb
from services.runtime.warm_process import WarmProcess
from services.worker.recovery.snapshots import restore_latest


class NoOffers:
    """Computes explanations one at a time, because each occupies a CPU core while it replays the log.

    Args:
        dsn: The database URL.
        table: The market's road travel-time table.
        process: The child process that computes the explanations. It can be shared between markets.
    """

    def __init__(self, dsn: str, table: RoadTimes | None, process: WarmProcess) -> None:
        self._dsn = dsn
        self._table = table
        self._process = process

    async def explain(self, market_id: str, job_id: str, courier_id: str) -> pb.ExplainNoOfferResponse:
        """Return how the courier fared in each of the job's rounds. Raise NotFound if the job does not exist."""
        try:
            body = await self._process.run(explain_no_offer, self._dsn, market_id, job_id, courier_id, self._table)
        except BrokenExecutor as error:
            raise MarketUnavailable("RERUN_FAILED", "the rounds could not be computed: try again") from error

        if body is None:
            raise NotFound("job", job_id)
        response: pb.ExplainNoOfferResponse = pb.ExplainNoOfferResponse.FromString(body)
        return response


def explain_no_offer(dsn: str, market_id: str, job_id: str, courier_id: str, table: RoadTimes | None) -> bytes | None:
    """Return the serialised response, or None if the job does not exist. Runs in a separate process."""
    return asyncio.run(_explain(dsn, market_id, job_id, courier_id, table))


async def _explain(dsn: str, market_id: str, job_id: str, courier_id: str, table: RoadTimes | None) -> bytes | None:
    async with await open_pool(dsn, size=2) as pool:
        response = await _explain_from_log(LogStore(pool, market_id), job_id, courier_id, table)
        return None if response is None else response.SerializeToString()


async def _explain_from_log(
    store: LogStore, job_id: str, courier_id: str, table: RoadTimes | None
) -> pb.ExplainNoOfferResponse | None:
    """Return how the courier fared in each of the job's rounds, or None if the job does not exist.

    The log is replayed from the event that queued the job. Only the rounds' sequence numbers are kept in memory,
    because each round event contains data on every courier who moved.
    """
    span = await store.pool.fetchrow(query("job_span"), store.market_id, job_id)
    if span is None:
        return None

    reruns = Reruns(job_id=job_id, courier_id=courier_id)
    first = await _find_queue_event(store, span)
    if first is None:
        return reruns.build_response()
    last = await store.length() if span["state"] in lifecycle.WAITING else span["last"]

    # Maps the sequence number of the last event before each round started to that of the round's own event.
    rounds = {}
    async for event in store.read(first - 1):
        if event.sequence > last:
            break
        if event.HasField("round_settled"):
            rounds[event.round_settled.state_sequence] = event.sequence

    market, _ = await restore_latest(store, before=first)
    market.use_roads(Roads(table))
    async for event in store.read(market.sequence):
        market.apply([event])
        round_sequence = rounds.get(event.sequence)
        round_event = None if round_sequence is None else await store.event(round_sequence)
        reruns.after_event(market, event, round_event)
        if event.sequence >= last:
            break

    return reruns.build_response()


async def _find_queue_event(store: LogStore, span: asyncpg.Record) -> int | None:
    """Return the sequence number of the event that first queued a job, or None if it was never queued."""
    queued_sequence: int | None = span["queued"]
    if queued_sequence is None and span["placed"] is not None:
        event = await store.event(span["placed"])
        return event.sequence if event.job_placed.job.state == lifecycle.QUEUED else None
    return queued_sequence
