"""Reconstruct the dispatch desk's overview for a past time by replaying the event log in a separate process."""

import asyncio
from collections import Counter, deque
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass
from time import monotonic

from dispatcher.core.errors import MarketUnavailable, NotFound
from dispatcher.core.times import SECOND
from dispatcher.log.sql import query
from dispatcher.log.store import FROM_THE_END, LogReader, LogStore, open_pool, poll_logs
from dispatcher.market import Market, queries
from dispatcher.measures import Measures, Reading
from gig.v1 import pb
from office.desk.overview import (
    Moment,
    build_cell_rows,
    build_courier_points,
    build_decision_rows,
    build_job_points,
    build_overview,
    dump_json,
    dump_outlines,
    get_cell_names,
    map_to_cells,
    online_couriers,
    read_latest_decisions,
)
from services.runtime.warm_process import WarmProcess
from services.worker.recovery.snapshots import restore_latest

# The CPU time limit for one call, in seconds.
LIMIT_S = 60.0
# Wall-clock seconds that one call may spend replaying. It then returns its progress, and the next call resumes.
READ_LIMIT_S = 8.0
# Number of past states cached per process, so that two viewers of different times do not undo each other's progress.
CACHE_SIZE = 2


class PastOverviews:
    """Computes past overviews one at a time in ``process``, which several markets can share."""

    def __init__(self, dsn: str, process: WarmProcess) -> None:
        self._dsn = dsn
        self._process = process

    async def compute(self, market_id: str, time_s: float) -> pb.MarketOverview | float:
        """Return the overview at a market time, or the fraction completed if another call is needed to finish.

        Raises:
            NotFound: The time is before the first event.
            MarketUnavailable: The child process died or timed out.
        """
        try:
            result = await self._process.run(compute_past_overview, self._dsn, market_id, time_s)
        except (BrokenExecutor, TimeoutError) as error:
            text = "cannot reconstruct the market at this time: try again, or choose a later time"
            raise MarketUnavailable("PAST_FAILED", text) from error

        if result is None:
            raise NotFound("moment", f"{time_s:g}", "the market had not opened yet: choose a later time")
        return result


@dataclass(slots=True, eq=False)
class PastMarket:
    """A cached past state of a market. ``rewrite_sequence`` is used to invalidate it when the log is rewritten."""

    market_id: str
    market: Market
    measures: Measures
    rewrite_sequence: int


# The states that this process computed most recently, newest last. Replays to a later time resume from these.
_cache: deque[PastMarket] = deque(maxlen=CACHE_SIZE)


def compute_past_overview(dsn: str, market_id: str, time_s: float) -> pb.MarketOverview | float | None:
    """Return the overview, the fraction completed, or None if the time predates the log. Runs in a child process."""
    return asyncio.run(_compute_past_overview(dsn, market_id, time_s))


async def _compute_past_overview(dsn: str, market_id: str, time_s: float) -> pb.MarketOverview | float | None:
    async with await open_pool(dsn, size=2) as pool:
        store = LogStore(pool, market_id)
        async with store.as_of_now() as reader:
            began_s, last = await _find_last_event(reader, time_s)
            if last is None:
                return None

            past = await _take_nearest_state(reader, last, int(time_s * SECOND))
            progress = await _replay_until(reader, past, last)
            _cache.append(past)
            if progress < 1:
                return progress
            decisions = await read_latest_decisions(reader, last)

    market = past.market
    measures = past.measures
    time_us = max(int(time_s * SECOND), measures.records.now_us)
    measures.advance_to(time_us)
    reading = Reading(measures)

    online, numbers = online_couriers(market, measures.records.online)
    positions = queries.logged_positions_e7(market, numbers)
    points = {
        "couriers": build_courier_points(measures.records, online, positions, [False] * len(online)),
        "jobs": build_job_points(measures.records),
    }

    cell_rows = build_cell_rows(Counter(map_to_cells(measures.records, points)))
    counts = build_overview(
        Moment(market=market, reading=reading, time_us=time_us, speed=1.0, accepting=True), cell_rows
    )
    overview = counts | {
        "points": points,
        "decisions": build_decision_rows(decisions, queries.policy(market)),
        "began": began_s,
        "geojson": queries.zones_geojson(market),
    }
    return pb.MarketOverview(json=dump_json(overview), outlines_json=dump_outlines(get_cell_names(counts)))


async def _take_nearest_state(reader: LogReader, last: int, time_us: int) -> PastMarket:
    """Return the latest state not past event ``last`` or ``time_us``, popped from the cache or read from a snapshot."""
    market_id = reader.market_id
    rewrite_sequence = (await poll_logs(reader.database, {market_id: FROM_THE_END}))[market_id].rewrite_sequence
    for old in [past for past in _cache if past.market_id == market_id and past.rewrite_sequence != rewrite_sequence]:
        _cache.remove(old)

    usable = [
        past
        for past in _cache
        if past.market_id == market_id and past.market.sequence <= last and past.measures.records.now_us <= time_us
    ]
    past = max(usable, key=lambda past: past.market.sequence, default=None)

    snapshot_sequence = max((sequence for sequence in await reader.snapshot_sequences() if sequence <= last), default=0)
    if past is None or past.market.sequence < snapshot_sequence:
        market, measures_json = await restore_latest(reader, before=last + 1)
        try:
            measures = Measures.from_json(measures_json or "")
        except ValueError:  # incomplete, or saved by a different version
            market = Market.new()
            measures = Measures()
        # A damaged snapshot must not undo the progress of an earlier call.
        if past is None or past.market.sequence < market.sequence:
            return PastMarket(market_id, market, measures, rewrite_sequence)

    _cache.remove(past)
    return past


async def _replay_until(reader: LogReader, past: PastMarket, last: int) -> float:
    """Replay events up to ``last`` for at most READ_LIMIT_S wall-clock seconds, and return the fraction completed."""
    first = past.market.sequence
    until_s = monotonic() + READ_LIMIT_S
    if first < last:
        async for event in reader.read(first):
            past.market.apply([event])
            past.measures.apply(event)
            if event.sequence == last:
                break
            if monotonic() > until_s:
                return event.sequence / last
    return 1.0


async def _find_last_event(reader: LogReader, time_s: float) -> tuple[float, int | None]:
    """Return the first event's time and the last sequence number at or before ``time_s``, or (0, None) if none exists.

    Event times never decrease, so this uses binary search.
    """
    first = await reader.database.fetchrow(query("first_event_from"), reader.market_id, 0)
    if first is None or first["time"].timestamp() > time_s:
        return 0.0, None

    low = first["sequence"]
    high = await reader.length()
    while low < high:
        middle = (low + high + 1) // 2
        row = await reader.database.fetchrow(query("first_event_from"), reader.market_id, middle)
        if row is None or row["time"].timestamp() > time_s:
            high = middle - 1
        else:
            low = row["sequence"]
    return first["time"].timestamp(), low
