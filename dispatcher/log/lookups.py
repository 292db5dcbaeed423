"""Query the SQL projections, which are read models built from the event log."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

import asyncpg

from dispatcher.core.intervals import Interval
from dispatcher.core.times import timestamp
from dispatcher.explain.index import CONFIRMING_EVENTS, find_confirmed_ids, is_listed
from dispatcher.explain.timeline.subjects import POLICY_HISTORY_ID
from dispatcher.ledger.accounts import TRANSFERS
from dispatcher.log.sql import query
from dispatcher.log.store import FROM_THE_END, to_sql_time
from gig.v1 import pb

# --- Per-person records


@dataclass(frozen=True, slots=True, kw_only=True)
class PayLine:
    """A line on a worker's statement. ``why`` is a serialised Reason; if it is empty, ``rule`` has the reason text."""

    sequence: int
    time: datetime
    job_id: str
    review_id: str
    kind: int
    minor_units: int
    currency_code: str
    rule: str
    why: bytes
    account: int


@dataclass(frozen=True, slots=True)
class Opinion:
    """A reviewer's opinion. ``spent`` is the time from claiming the review to giving the opinion."""

    review_id: str
    time: datetime
    spent: timedelta
    outcome: int


@dataclass(frozen=True, slots=True)
class DecisionCursor:
    """A pagination cursor for decisions, which are ordered by sequence number, kind and ID."""

    sequence: int
    kind: int
    decision_id: str


# The cursor for the first page, which starts with the newest decision.
NEWEST = DecisionCursor(FROM_THE_END, 0, "")
# An order form gets many quotes that are never listed, so even a short page reads at least this many decisions.
MIN_DECISION_BATCH = 100


@dataclass(frozen=True, slots=True)
class FoundDecision:
    """A decision about a person, and the event that records it."""

    decision_id: str
    person_id: str
    kind: int
    event: pb.Event

    @property
    def cursor(self) -> DecisionCursor:
        """Return the pagination cursor for this decision."""
        return DecisionCursor(self.event.sequence, self.kind, self.decision_id)


async def get_job(pool: asyncpg.Pool, market_id: str, job_id: str) -> pb.Job | None:
    """Return a job, or None if it does not exist."""
    body = await pool.fetchval(query("get_job"), market_id, job_id)
    return None if body is None else pb.Job.FromString(body)


async def fetch_job_numbers(pool: asyncpg.Pool, market_id: str, job_ids: Collection[str]) -> dict[str, int]:
    """Return job numbers keyed by job ID. Quotes do not have a number."""
    return {row["job_id"]: row["number"] for row in await pool.fetch(query("job_numbers"), market_id, list(job_ids))}


async def list_jobs(
    pool: asyncpg.Pool,
    market_id: str,
    person_id: str,
    before: int,
    states: Sequence[int],
    limit: int,
    *,
    of_vendor: bool = False,
) -> list[tuple[int, pb.Job]]:
    """Return a client's or vendor's jobs, newest first, each with the sequence number of its first event.

    Only jobs whose first event precedes the sequence number ``before`` are included.
    """
    name = "list_jobs_of_vendor" if of_vendor else "list_jobs"
    rows = await pool.fetch(query(name), market_id, person_id, before, list(states), limit)
    return [(row["entered"], pb.Job.FromString(row["body"])) for row in rows]


async def list_newest_jobs(pool: asyncpg.Pool, market_id: str, client_id: str, limit: int) -> list[pb.Job]:
    """Return the jobs that a client has placed, newest first, excluding quotes."""
    rows = await pool.fetch(query("newest_jobs"), market_id, client_id, limit)
    return [pb.Job.FromString(row["body"]) for row in rows]


async def fetch_statement(
    pool: asyncpg.Pool, market_id: str, worker_id: str, start_us: int | None, end_us: int | None, job_id: str
) -> tuple[list[PayLine], list[PayLine]]:
    """Return a person's pay lines and transfers.

    Args:
        pool: The connection pool.
        market_id: The market ID.
        worker_id: The person's ID.
        start_us: The start of the period (inclusive), or None for no lower bound.
        end_us: The end of the period (exclusive), or None for no upper bound.
        job_id: The job to filter by, or empty for all jobs.
    """
    bounds = [None if time_us is None else to_sql_time(time_us) for time_us in (start_us, end_us)]
    rows = await pool.fetch(query("statement"), market_id, worker_id, *bounds, job_id)

    lines = [PayLine(**row) for row in rows]
    pay = [line for line in lines if line.kind not in TRANSFERS]
    transfers = [line for line in lines if line.kind in TRANSFERS]
    return pay, transfers


async def list_courier_jobs(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int, job_ids: Sequence[str]
) -> list[pb.Job]:
    """Return the courier's jobs that were active during a period or are listed in ``job_ids``, oldest first."""
    bounds = await _fetch_period_bounds(pool, market_id, courier_id, start_us, end_us)
    rows = await pool.fetch(query("tasks"), market_id, courier_id, list(job_ids), *bounds)
    return [pb.Job.FromString(row["body"]) for row in rows]


async def list_handovers(pool: asyncpg.Pool, market_id: str, courier_id: str, job_ids: Sequence[str]) -> list[pb.Event]:
    """Return the events in which a courier handed over any of the given jobs, oldest first."""
    rows = await pool.fetch(query("handovers"), market_id, courier_id, list(job_ids))
    return [pb.Event.FromString(row["body"]) for row in rows]


async def fetch_phase_periods(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int
) -> dict[int, list[Interval]]:
    """Return when a courier was in each phase during a period (see dispatcher.market.state.couriers)."""
    bounds = await _fetch_period_bounds(pool, market_id, courier_id, start_us, end_us)
    periods: dict[int, list[Interval]] = {}
    for phase, from_us, until_us in await pool.fetch(query("phases"), market_id, courier_id, *bounds):
        periods.setdefault(phase - 1, []).append((from_us, until_us))  # the table reserves phase 0 for offline
    return periods


async def fetch_timesheet_periods(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int
) -> list[Interval]:
    """Return the parts of a period that are in a courier's timesheet, including breaks."""
    rows = await pool.fetch(query("shift_times"), market_id, courier_id, to_sql_time(start_us), to_sql_time(end_us))
    return [(from_us, until_us) for from_us, until_us in rows]


async def fetch_uncounted_time(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int
) -> tuple[list[pb.ContactGap], list[Interval]]:
    """Return a courier's finished contact gaps that overlap a period, and the outages during their per-job shifts."""
    rows = await pool.fetch(query("uncounted_time"), market_id, courier_id, to_sql_time(start_us), to_sql_time(end_us))
    gaps = [
        pb.ContactGap(start_time=timestamp(from_us), end_time=timestamp(until_us), decision_id=decision_id)
        for from_us, until_us, decision_id in rows
        if decision_id
    ]
    return gaps, [(from_us, until_us) for from_us, until_us, decision_id in rows if not decision_id]


async def fetch_engaged_metres(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int
) -> int | None:
    """Return the metres that a courier travelled on jobs during a period, or None if no legs were recorded."""
    bounds = await _fetch_period_bounds(pool, market_id, courier_id, start_us, end_us)
    metres: int | None = await pool.fetchval(query("engaged_metres"), market_id, courier_id, *bounds)
    return metres


async def _fetch_period_bounds(
    pool: asyncpg.Pool, market_id: str, courier_id: str, start_us: int, end_us: int
) -> tuple[datetime, datetime, int]:
    """Return a period's SQL bounds and an earlier sequence number that lets queries skip the courier's older rows."""
    start = to_sql_time(start_us)
    sequence = await pool.fetchval(query("last_phase_before"), market_id, courier_id, start)
    return start, to_sql_time(end_us), sequence or 0


async def list_opinions(
    pool: asyncpg.Pool, market_id: str, reviewer_id: str, start_us: int, end_us: int
) -> list[Opinion]:
    """Return the opinions that a reviewer gave during a period."""
    rows = await pool.fetch(query("opinions"), market_id, reviewer_id, to_sql_time(start_us), to_sql_time(end_us))
    return [Opinion(*row) for row in rows]


async def fetch_job_ratings(pool: asyncpg.Pool, market_id: str, job_id: str) -> dict[int, pb.Rating]:
    """Return a job's ratings, keyed by the rater's side (client or courier)."""
    rows = await pool.fetch(query("ratings_of_job"), market_id, job_id)
    return {row["rater"]: pb.Rating.FromString(row["body"]) for row in rows}


async def list_received_ratings(
    pool: asyncpg.Pool, market_id: str, person_id: str, before: int, limit: int
) -> list[tuple[int, pb.Rating]]:
    """Return a person's received ratings that precede event ``before``, newest first, with their sequence numbers."""
    rows = await pool.fetch(query("ratings_received"), market_id, person_id, before, limit)
    return [(row["sequence"], pb.Rating.FromString(row["body"])) for row in rows]


async def list_decisions(
    pool: asyncpg.Pool, market_id: str, person_id: str, before: DecisionCursor, limit: int
) -> list[FoundDecision]:
    """Return a page of the decisions that took effect or were appealed, newest first, after the cursor ``before``."""
    batch_size = max(limit, MIN_DECISION_BATCH)
    listed: list[FoundDecision] = []
    while len(listed) < limit:
        cursor = before.sequence, before.kind, before.decision_id
        rows = await pool.fetch(query("decisions"), market_id, person_id, *cursor, batch_size)
        batch = [
            FoundDecision(row["decision_id"], person_id, row["kind"], pb.Event.FromString(row["body"])) for row in rows
        ]

        job_ids = {row["job_id"] for row, found in zip(rows, batch, strict=True) if not is_listed(found.event, ())}
        later = await pool.fetch(query("job_events_of_kinds"), market_id, job_ids, CONFIRMING_EVENTS) if job_ids else []
        confirmed_ids = find_confirmed_ids(pb.Event.FromString(row["body"]) for row in later)
        for row, found in zip(rows, batch, strict=True):
            if row["is_appealed"] or is_listed(found.event, confirmed_ids):
                listed.append(found)

        if len(batch) < batch_size:
            break
        before = batch[-1].cursor
    return listed[:limit]


async def get_decision(
    pool: asyncpg.Pool, market_id: str, decision_id: str, person_id: str = ""
) -> FoundDecision | None:
    """Return a decision by ID, or None if not found. If ``person_id`` is set, it must be about that person."""
    row = await pool.fetchrow(query("decision"), market_id, decision_id, person_id)
    if row is None:
        return None
    return FoundDecision(decision_id, row["person_id"], row["kind"], pb.Event.FromString(row["body"]))


async def get_review(pool: asyncpg.Pool, market_id: str, review_id: str) -> pb.Review | None:
    """Return an open or decided review, or None if it does not exist."""
    body = await pool.fetchval(query("get_review"), market_id, review_id)
    return None if body is None else pb.Review.FromString(body)


async def list_decision_reviews(
    pool: asyncpg.Pool, market_id: str, decision_ids: Sequence[str], review_ids: Sequence[str] = ()
) -> list[pb.Review]:
    """Return the reviews of decisions, along with those in ``review_ids``, oldest first."""
    rows = await pool.fetch(query("reviews_of_decisions"), market_id, decision_ids, review_ids)
    return [pb.Review.FromString(row["body"]) for row in rows]


async def list_closed_reviews(pool: asyncpg.Pool, market_id: str, person_id: str, limit: int) -> list[pb.Review]:
    """Return a person's decided reviews, newest first."""
    rows = await pool.fetch(query("closed_reviews_of_person"), market_id, person_id, limit)
    return [pb.Review.FromString(row["body"]) for row in rows]


async def list_review_additions(pool: asyncpg.Pool, market_id: str, review_id: str) -> list[pb.Event]:
    """Return the events that added a flag or the subject's own statement to a review, oldest first."""
    additions = []
    for row in await pool.fetch(query("events_since_review_opened"), market_id, review_id):
        event = pb.Event.FromString(row["body"])
        added = event.review_statement_added
        # Only the statements that repeat a flag have parties.
        if event.progress_flagged.review_id == review_id or (added.review_id == review_id and not added.party_ids):
            additions.append(event)
    return additions


async def list_decision_events(
    pool: asyncpg.Pool, market_id: str, person_id: str, kinds: Sequence[pb.DecisionKind.ValueType]
) -> list[pb.Event]:
    """Return the events with decisions of these kinds about a person, oldest first."""
    rows = await pool.fetch(query("decision_events_of_person"), market_id, person_id, kinds)
    return [pb.Event.FromString(row["body"]) for row in rows]


async def list_policy_events(pool: asyncpg.Pool, market_id: str) -> list[pb.Event]:
    """Return the events that put a policy into force, oldest first."""
    rows = await pool.fetch(query("policy_history"), market_id, [POLICY_HISTORY_ID])
    events = (pb.Event.FromString(row["body"]) for row in rows)
    return [event for event in events if event.HasField("policy_set")]


async def find_reviews_with_conflict(
    pool: asyncpg.Pool, market_id: str, person_id: str, reviews: Sequence[pb.Review]
) -> frozenset[str]:
    """Return the IDs of the reviews in which a person has a conflict of interest.

    A conflict exists if the person placed, was assigned or was offered the job, is involved in the decision, or has
    ever shared a job or a rating with the review's subject.
    """
    rows = await pool.fetch(
        query("reviews_with_conflict"),
        market_id,
        person_id,
        [review.review_id for review in reviews],
        [review.job_id for review in reviews],
        [review.decision_id for review in reviews],
        [review.subject_id for review in reviews],
        # A price decision is recorded for the job's client and for every courier who was offered the job.
        pb.DECISION_KIND_PRICE,
    )
    return frozenset(row["review_id"] for row in rows)


async def list_reviews(pool: asyncpg.Pool, market_id: str, before: int, limit: int) -> list[tuple[int, pb.Review]]:
    """Return open and decided reviews, newest first, each with the sequence number of the event that opened it."""
    rows = await pool.fetch(query("reviews"), market_id, before, limit)
    return [(row["opened"], pb.Review.FromString(row["body"])) for row in rows]


# --- Searches and histories, for operators

# The maximum number of text matches, and of jobs per person, that a search returns. The newest are kept.
MAX_SEARCH_RESULTS = 1_000
# The maximum number of clients whose jobs a search by part of an ID or by profile returns.
MAX_CLIENTS = 50


@dataclass(frozen=True, slots=True)
class EndedJobs:
    """A filter for ended jobs. An empty ``client_id`` or ``courier_id`` matches any job.

    Attributes:
        states: The final states to include.
        job_ids: The jobs to include, or None for all.
    """

    states: Sequence[int]
    client_id: str = ""
    courier_id: str = ""
    job_ids: Collection[str] | None = None


async def list_ended_jobs(
    pool: asyncpg.Pool, market_id: str, job_filter: EndedJobs, before: int, limit: int
) -> list[tuple[int, bytes]]:
    """Return serialised ended jobs, newest first, each with the sequence number of its first event.

    Only jobs whose first event precedes the sequence number ``before`` are included.
    """
    selection = market_id, before, list(job_filter.states), job_filter.client_id, job_filter.courier_id, limit
    if job_filter.job_ids is None:
        rows = await pool.fetch(query("ended_jobs"), *selection)
    else:
        rows = await pool.fetch(query("ended_jobs_with_ids"), *selection, list(job_filter.job_ids))
    return [(row["entered"], row["body"]) for row in rows]


async def find_jobs_by_text(
    pool: asyncpg.Pool, market_id: str, condition: str, name: str, client_ids: Sequence[str]
) -> set[str]:
    """Return the IDs of the jobs that match the full-text ``condition``, the ID ``name`` or one of the clients.

    Args:
        pool: The connection pool.
        market_id: The market ID.
        condition: A tsquery built by ``timeline.subjects.build_search_condition``.
        name: A job, client, courier or vendor ID, or a substring of a client ID.
        client_ids: The clients whose profiles match the search.
    """
    limits = MAX_SEARCH_RESULTS, MAX_CLIENTS
    rows = await pool.fetch(query("jobs_with_text"), market_id, condition, name, *limits, client_ids)
    return {row["job_id"] for row in rows}


async def find_jobs_by_number(pool: asyncpg.Pool, market_id: str, number: int) -> set[str]:
    """Return a set containing the ID of the job with this number, or an empty set if there is none."""
    return {row["job_id"] for row in await pool.fetch(query("job_with_number"), market_id, number)}


async def find_people_by_text(pool: asyncpg.Pool, market_id: str, condition: str) -> set[str]:
    """Return the IDs of the people whose history contains text that matches the tsquery ``condition``."""
    rows = await pool.fetch(query("people_with_text"), market_id, condition, MAX_SEARCH_RESULTS)
    return {row["person_id"] for row in rows}


async def fetch_history(
    pool: asyncpg.Pool, market_id: str, job_or_person_id: str, before: int, limit: int | None, *, of_job: bool
) -> list[pb.Event]:
    """Return a job's or person's events that precede the sequence number ``before``, newest first."""
    name = "history_of_job" if of_job else "history_of_person"
    rows = await pool.fetch(query(name), market_id, job_or_person_id, before, limit)
    return [pb.Event.FromString(row["body"]) for row in rows]


async def fetch_policy_history(pool: asyncpg.Pool, market_id: str, file_id: str) -> list[pb.PolicyPublication]:
    """Return the market's initial policy and all indexed policy publications, oldest first.

    Version 0.3.0 did not index publications. Version 0.4.0 indexed them by file, so those for ``file_id`` are included.
    """
    history = []
    for row in await pool.fetch(query("policy_history"), market_id, [POLICY_HISTORY_ID, file_id]):
        event = pb.Event.FromString(row["body"])
        body = event.policy_set if event.HasField("policy_set") else event.policy_announced
        history.append(pb.PolicyPublication(policy=body.policy, file_id=body.file_id))
        if event.HasField("policy_announced"):
            history[-1].policy.ClearField("version")
    return history


async def list_webhooks(pool: asyncpg.Pool, market_id: str, client_id: str) -> list[pb.Webhook]:
    """Return a client's webhook, or all webhooks if ``client_id`` is empty. Secrets are omitted."""
    rows = await pool.fetch(query("webhooks"), market_id, client_id)
    return [
        pb.Webhook(**{name: row[name] for name in pb.Webhook.DESCRIPTOR.fields_by_name if name in row}) for row in rows
    ]
