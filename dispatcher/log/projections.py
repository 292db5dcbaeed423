"""Build the SQL read models for jobs, pay, time, ratings, decisions and reviews, applying each event exactly once."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from dispatcher.core.errors import LogRewound, TablesBehind
from dispatcher.core.events import (
    WITH_POSTINGS,
    Use,
    get_accessed_people,
    get_bodies_for,
    get_event_shift,
    get_posting_subjects,
)
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.times import duration_us, event_occurred_us
from dispatcher.explain.index import find_decisions
from dispatcher.explain.timeline.subjects import (
    extract_words,
    get_event_texts,
    get_history_job_ids,
    get_history_person_ids,
)
from dispatcher.ledger.journal import select_statement_legs
from dispatcher.log.account_entries import Entries
from dispatcher.log.sql import Connection, query, short_transaction
from dispatcher.log.store import LogStore
from gig.v1 import pb


class UncountedTime(NamedTuple):
    """A contact gap or, without a ``decision_id``, an outage. A courier's waiting does not count during either."""

    courier_id: str
    start_us: int
    end_us: int
    decision_id: str = ""


@dataclass(slots=True, kw_only=True)
class Rows:
    """The projection rows for a batch of events, up to and including ``sequence``.

    Times are microseconds since the Unix epoch. Steps that were reported late use the time when they happened.
    """

    sequence: int = 0
    jobs: dict[str, pb.Job] = field(default_factory=dict)
    # The sequence number of each job's first event in this batch. Used only for new jobs.
    entered: dict[str, int] = field(default_factory=dict)
    clients: set[str] = field(default_factory=set)
    # job_id, sequence, time, kind
    history: list[tuple[str, int, int, str]] = field(default_factory=list)
    # person_id, sequence
    people: list[tuple[str, int]] = field(default_factory=list)
    # sequence, space-separated job IDs, person_id, space-separated words
    texts: list[tuple[int, str, str, str]] = field(default_factory=list)
    # sequence, leg, time, worker_id, job_id, review_id, line kind, amount, currency, rule, reason, account
    pay: list[tuple[int, int, int, str, str, str, int, int, str, str, bytes, int]] = field(default_factory=list)
    accounts: Entries = field(default_factory=Entries)
    # shift_id -> sequence, courier_id, start and end in Unix seconds
    shifts: dict[int, tuple[int, str, int, int]] = field(default_factory=dict)
    # courier_id, sequence, time, length of the finished leg in metres, phase
    phases: list[tuple[str, int, int, int | None, int]] = field(default_factory=list)
    # sequence, followed by the fields of UncountedTime
    uncounted: list[tuple[int, str, int, int, str]] = field(default_factory=list)
    # (job_id, rater) -> rater_id, rated_id, sequence, body
    ratings: dict[tuple[str, int], tuple[str, str, int, bytes]] = field(default_factory=dict)
    # sequence, person_id, decision_id, kind, job_id
    decisions: list[tuple[int, str, str, int, str]] = field(default_factory=list)
    # review_id -> review, and the sequence numbers of its first and last events in this batch
    reviews: dict[str, tuple[pb.Review, int, int]] = field(default_factory=dict)
    # sequence, time, role, method, subject_id
    accesses: list[tuple[int, int, str, str, str]] = field(default_factory=list)
    # sequence, reviewer_id, review_id, time, microseconds spent, outcome
    opinions: list[tuple[int, str, str, int, int, int]] = field(default_factory=list)

    def add(
        self,
        event: pb.Event,
        kind: str,
        jobs: Sequence[pb.Job],
        phases: Sequence[tuple[str, int]] = (),
        uncounted: Sequence[UncountedTime] = (),
    ) -> None:
        """Add the rows for an event.

        Args:
            event: The event to project.
            kind: The name of the event's body field.
            jobs: The affected jobs, in their state after the event.
            phases: A (courier ID, phase) pair for each courier who enters a new phase.
            uncounted: The contact gap or the outages that the event ends.
        """
        self.sequence = event.sequence
        at_us = event_occurred_us(event, kind)

        job_ids = get_history_job_ids(event, kind)
        people = get_history_person_ids(event, kind)
        for job_id in job_ids:
            self.history.append((job_id, event.sequence, at_us, kind))
        for person_id in people:
            self.people.append((person_id, event.sequence))
        if words := extract_words(get_event_texts(event, kind)):
            self.texts.append((event.sequence, " ".join(job_ids), next(iter(people), ""), " ".join(words)))

        for job in jobs:
            self.jobs[job.job_id] = job
            self.entered.setdefault(job.job_id, event.sequence)
            self.clients.add(job.client_id)

        for courier_id, phase in phases:
            metres = event.driven.metres if event.driven.HasField("metres") else None
            self.phases.append((courier_id, event.sequence, at_us, metres, phase))

        for period in uncounted:
            self.uncounted.append((event.sequence, *period))

        if kind in WITH_POSTINGS:
            self._add_pay(event, getattr(event, kind), at_us)
            self.accounts.add(event, getattr(event, kind))
            shift = get_event_shift(event)
            if shift.shift_id:
                courier_id = event.operator_acted.intervention.courier_id or getattr(event, kind).courier_id
                self.shifts[shift.shift_id] = (
                    event.sequence,
                    courier_id,
                    shift.start_time.seconds,
                    shift.end_time.seconds,
                )

        add = _ROWS.get(kind)
        if add is not None:
            add(self, event.sequence, getattr(event, kind), at_us)

        for key in find_decisions(event):
            self.decisions.append((event.sequence, key.person_id, key.decision_id, key.kind, key.job_id))

    def _add_rating(self, sequence: int, body: Any, _at_us: int) -> None:
        rating = body.rating
        row = rating.rater_id, rating.rated_id, sequence, rating.SerializeToString()
        self.ratings[rating.job_id, rating.rater] = row

    def _add_review(self, sequence: int, body: Any, _at_us: int) -> None:
        _, opened, _ = self.reviews.get(body.review.review_id, (None, sequence, None))
        self.reviews[body.review.review_id] = body.review, opened, sequence

    def _add_opinion(self, sequence: int, body: pb.ReviewOpinionGiven, at_us: int) -> None:
        opinion = body.opinion
        spent = duration_us(opinion.time_spent)
        self.opinions.append((sequence, opinion.reviewer_id, body.review_id, at_us, spent, opinion.outcome))

    def _add_access(self, sequence: int, body: pb.DataAccessed, at_us: int) -> None:
        subjects = get_accessed_people(body)
        self.accesses += [(sequence, at_us, body.role, body.method, subject_id) for subject_id in subjects]

    def _add_pay(self, event: pb.Event, body: Any, at_us: int) -> None:
        """Add pay lines for couriers and reviewers, and a line for every personal transfer."""
        job_id, review_id = get_posting_subjects(body)
        for number, leg in enumerate(select_statement_legs(body.postings)):
            self.pay.append(
                (
                    event.sequence,
                    number,
                    at_us,
                    leg.holder_id,
                    job_id,
                    review_id,
                    leg.line,
                    leg.minor_units,
                    body.postings.currency_code,
                    leg.rule,
                    leg.why.SerializeToString(),
                    leg.account,
                )
            )


# Row builders for specific event kinds. ``Rows.add`` itself handles jobs, couriers, pay and decisions.
_ROWS: dict[str, Callable[[Rows, int, Any, int], None]] = require_exhaustive(
    {
        "job_rated": Rows._add_rating,
        "rating_revised": Rows._add_rating,
        "review_opened": Rows._add_review,
        "review_decided": Rows._add_review,
        "review_opinion_given": Rows._add_opinion,
        "data_accessed": Rows._add_access,
    },
    get_bodies_for(Use.TABLES),
    "rows that events add to the tables",
)


class Projections:
    """Writes projection rows, and advances the last projected sequence number in the same transaction."""

    def __init__(self, store: LogStore) -> None:
        self._store = store
        self._pool = store.pool
        self._market_id = store.market_id
        self.sequence = 0

    async def load(self) -> int:
        """Load and return the sequence number of the last projected event.

        Also delete any later rows for people who are being erased. Those rows are rebuilt from the log.
        """
        self.sequence = int(await self._pool.fetchval(query("projected"), self._market_id))
        await self._pool.execute(query("drop_rows_to_rename"), self._market_id, self.sequence)
        return self.sequence

    async def write(self, rows: Rows, complete_until: int | None = None) -> None:
        """Write rows and advance the last projected sequence number. Safe to retry after a lost connection.

        Args:
            rows: The rows to write.
            complete_until: The sequence number up to which the projections are complete. Defaults to ``rows.sequence``.

        Raises:
            TablesBehind: The database has lost earlier rows or these events.
            StaleWriter: Another process has acquired the market.
        """
        sequence = rows.sequence if complete_until is None else complete_until
        async with short_transaction(self._pool) as connection:
            # Don't wait for replicas: the rows derive from replicated events, and are rebuilt if a failover loses them.
            await connection.execute("SET LOCAL synchronous_commit = local")
            arguments = self._market_id, sequence, self.sequence, self._store.epoch, rows.sequence
            if await connection.execute(query("advance_projection"), *arguments) != "UPDATE 1":
                with suppress(LogRewound):
                    self._store.check_end(await connection.fetch(query("epochs"), [self._market_id]), rows.sequence)
                raise TablesBehind(self._market_id, self.sequence)

            insert = partial(_insert, connection, self._market_id)
            await insert("project_jobs", _build_job_rows(rows))
            await insert("project_clients", [(name,) for name in sorted(rows.clients)])
            await insert("project_history", rows.history)
            await insert("project_people", rows.people)
            await insert("project_texts", rows.texts)
            await write_pay(connection, self._market_id, rows)
            await insert("project_phases", rows.phases)
            await insert("project_uncounted_time", rows.uncounted)
            await insert("project_ratings", [(*key, *row) for key, row in rows.ratings.items()])
            await insert("project_decisions", rows.decisions)
            await insert("project_reviews", _build_review_rows(rows))
            await insert("project_accesses", rows.accesses)

        self.sequence = max(self.sequence, sequence)


async def write_pay(connection: Connection, market_id: str, rows: Rows) -> None:
    """Write the rows used for payouts and billing. pay_tables.py verifies these tables against the log."""
    await _insert(connection, market_id, "project_pay", rows.pay)
    await _insert(connection, market_id, "project_accounts", rows.accounts.rows)
    for name, settlement in rows.accounts.settlements:
        await connection.execute(query(name), market_id, *settlement)
    await _insert(connection, market_id, "project_shifts", [(key, *row) for key, row in rows.shifts.items()])
    await _insert(connection, market_id, "project_opinions", rows.opinions)


async def _insert(connection: Connection, market_id: str, name: str, rows: list[tuple[Any, ...]]) -> None:
    if rows:
        columns = map(list, zip(*rows, strict=True))
        await connection.execute(query(name), market_id, *columns)


def _build_job_rows(rows: Rows) -> list[tuple[Any, ...]]:
    return [
        (
            job_id,
            job.client_id,
            job.courier_id,
            job.vendor_id,
            job.state,
            rows.entered[job_id],
            job.sequence,
            job.SerializeToString(),
            job.number,
            job.entered_by,
        )
        for job_id, job in rows.jobs.items()
    ]


def _build_review_rows(rows: Rows) -> list[tuple[Any, ...]]:
    return [
        (
            review_id,
            review.subject_id,
            review.decision_id,
            opened,
            sequence,
            review.HasField("decide_time"),
            review.SerializeToString(),
        )
        for review_id, (review, opened, sequence) in rows.reviews.items()
    ]
