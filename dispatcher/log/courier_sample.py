"""Choose a sample of couriers, and read only the events that a replay of their work needs.

A job's events can be applied only together with those of the jobs that shared its offers or its courier's route. The
sample therefore includes those jobs too, whoever did them.
"""

from collections.abc import AsyncIterator, Collection, Iterable
from dataclasses import dataclass
from itertools import batched
from math import ceil

from dispatcher.core.events import EVENT_KINDS, Subject, event_body, get_event_job_ids, get_event_subject_id
from dispatcher.explain.timeline.subjects import POLICY_HISTORY_ID
from dispatcher.log.sql import query
from dispatcher.log.store import READ_BATCH, LogReader, to_sql_time
from gig.v1 import pb

# No courier's pay depends on these events, and most of them cannot be applied without others that a sample omits.
_SKIPPED_KINDS = frozenset(
    {
        *("rating_hidden", "job_rated", "rating_revised", "surge_updated", "nudge_sent", "nudge_closed"),
        *("review_statement_added", "review_claimed", "review_opinion_given"),
    }
)
# The events that one query covers, so that it stays well within the statement timeout.
EVENTS_PER_QUERY = 200_000


@dataclass(frozen=True, slots=True)
class CourierSample:
    """Some of the ``total`` couriers who worked in a period."""

    courier_ids: frozenset[str]
    total: int


async def choose_sample(log: LogReader, after: int, start_us: int, max_jobs: int) -> CourierSample | None:
    """Choose couriers who did about ``max_jobs`` jobs after the sequence ``after``. Return None if all of them fit.

    Only couriers who have worked since the market time ``start_us`` are chosen.
    """
    jobs = await log.database.fetchval(query("count_jobs_after"), log.market_id, after)
    if jobs <= max_jobs:
        return None

    rows = await log.database.fetch(query("shuffled_couriers"), log.market_id, after, to_sql_time(start_us))
    size = ceil(len(rows) * max_jobs / jobs)
    if size >= len(rows):
        return None
    return CourierSample(frozenset(row["courier_id"] for row in rows[:size]), len(rows))


async def read_sample(
    log: LogReader, after: int, courier_ids: Collection[str], started_job_ids: Iterable[str], *, with_positions: bool
) -> AsyncIterator[pb.Event]:
    """Yield the events after the sequence ``after`` that some couriers' pay depends on, as far as they are projected.

    Args:
        log: A consistent view of the log and its projections.
        after: The sequence number of the state to which the events will be applied.
        courier_ids: The sampled couriers.
        started_job_ids: The jobs that any courier holds or is being offered in that state.
        with_positions: Whether to include the rounds, which record where couriers are when they accept a job.
    """
    rows = await log.database.fetch(query("jobs_of_couriers"), log.market_id, after, [*courier_ids])
    job_ids = {POLICY_HISTORY_ID, *started_job_ids, *(row["job_id"] for row in rows)}
    job_sequences = await _find_job_sequences(log, after, job_ids)
    rows = []
    for start in range(after, await log.length(), EVENTS_PER_QUERY):
        rows += await log.database.fetch(
            query("sequences_without_jobs"), log.market_id, start, start + EVENTS_PER_QUERY
        )

    known_ids = set[str]()
    async for event in _read_among(log, {*job_sequences, *(row["sequence"] for row in rows)}):
        kind = event.WhichOneof("body") or ""
        if kind in _SKIPPED_KINDS or (kind == "round_settled" and not with_positions):
            continue

        if EVENT_KINDS[kind].subject is Subject.PERSON and event.sequence not in job_sequences:
            # Other couriers only need to exist, so they go online once and stay there.
            person_id = get_event_subject_id(event)
            if kind == "courier_online" and person_id not in known_ids:
                known_ids.add(person_id)
            elif person_id not in courier_ids:
                continue
        yield event


async def _find_job_sequences(log: LogReader, after: int, job_ids: set[str]) -> set[int]:
    """Return the sequence numbers of the events of these jobs, and of every job that those events depend on."""
    sequences = set[int]()
    offered_plans: dict[str, list[str]] = {}
    seen_ids = set[str]()
    while new_ids := job_ids - seen_ids:
        seen_ids |= new_ids
        rows = await log.database.fetch(query("sequences_of_jobs"), log.market_id, after, [*new_ids])
        new_sequences = {row["sequence"] for row in rows} - sequences
        sequences |= new_sequences

        async for event in _read_among(log, new_sequences):
            job_ids.update(get_event_job_ids(event))
            if event.HasField("offer_made"):  # its plan matters only if the courier accepts it
                offer = event.offer_made.offer
                offered_plans[offer.offer_id] = [stop.job_id for stop in offer.plan]
            elif event.offer_answered.outcome == pb.OFFER_OUTCOME_ACCEPTED:
                job_ids.update(offered_plans.get(event.offer_answered.offer_id, ()))
            job_ids.update(stop.job_id for stop in getattr(event_body(event), "plan", ()))
    return sequences


async def _read_among(log: LogReader, sequences: Iterable[int]) -> AsyncIterator[pb.Event]:
    for batch in batched(sorted(sequences), READ_BATCH, strict=False):
        for event in await log.read_among(batch):
            yield event
