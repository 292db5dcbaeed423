"""Retention leaves a job intact while it is under review, and catches up once the review has closed."""

import itertools

import asyncpg
import pytest

from dispatcher.core.commands import Command, ContestDecision
from dispatcher.core.events import get_event_job_ids
from dispatcher.core.messages import find_messages
from dispatcher.core.times import DAY_US, SECOND, timestamp
from dispatcher.log import lookups, proof_files, reviewed_jobs
from dispatcher.log.privacy import retention
from dispatcher.log.projections import Projections, Rows
from dispatcher.log.store import LogStore
from dispatcher.market import queries
from gig.v1 import pb
from services.worker.recovery.restoring import restore
from tests.dispatcher.market.reviews.helpers import decide, strict
from tests.support.kit import START, MarketHarness, spec

COARSEN = pb.PrivacyPolicy(coarsen_after={"seconds": 3600}, coarse_decimals=1)
EXPIRE = pb.PrivacyPolicy(expire_after={"seconds": 3600})
BOTH = pb.PrivacyPolicy(coarsen_after={"seconds": 3600}, coarse_decimals=1, expire_after={"seconds": 7200})
_numbers = itertools.count()


class Stored:
    """A stored market in which the jobs "disputed" and "other" have been delivered."""

    def __init__(self, pool: asyncpg.Pool) -> None:
        self.pool = pool
        self.store = LogStore(pool, f"reviewed-{next(_numbers)}")
        self.harness = MarketHarness(strict())
        self._stored_count = 0
        self.harness.online()
        for job_id, title in (("disputed", "Laptop"), ("other", "Aspirin")):
            content = {"dropoff": {"instructions": title}, "items": [{"title": title, "quantity": 1}]}
            self.harness.serve(job_id, trip_s=60.0, kind=pb.JOB_KIND_DELIVERY, content=content)

    def contest(self, decision_id: str = "d") -> str:
        decision = pb.Decision(decision_id=decision_id, kind=pb.DECISION_KIND_PRICE, person_id="bo", job_id="disputed")
        decision.contest_by_time.FromMicroseconds(self.harness.now + SECOND)
        self.harness.do(Command(ContestDecision(person_id="bo", decision=decision, statement="too little")))
        return list(queries.reviews(self.harness.market))[-1]

    async def open(self) -> None:
        await restore(self.pool, self.store.market_id, self.harness.log)
        await self.store.acquire()
        self._stored_count = len(self.harness.log)

    async def append(self) -> list[pb.Event]:
        """Store the new events without projecting them."""
        events = self.harness.log[self._stored_count :]
        self._stored_count = len(self.harness.log)
        await self.store.append(events)
        return events

    async def close(self, review_id: str) -> None:
        decide(self.harness, review_id)
        rows = Rows()
        for event in await self.append():
            rows.add(event, event.WhichOneof("body") or "", [])
        projections = Projections(self.store)
        await projections.load()
        await projections.write(rows)

    async def retain(self, privacy: pb.PrivacyPolicy) -> dict[str, int]:
        return await retention.apply_retention(
            self.pool, self.store.market_id, privacy, START + 400 * DAY_US, {"bo": 0}
        )

    async def read(self, job_id: str) -> tuple[pb.Job | None, list[pb.Event], int]:
        """Return a job's row, the events that store it, and the number of its search index entries."""
        market_id = self.store.market_id
        events = [event async for event in self.store.read() if job_id in get_event_job_ids(event)]
        count = "SELECT count(*) FROM event_text WHERE market_id = $1 AND $2 = ANY (job_ids)"
        job = await lookups.get_job(self.pool, market_id, job_id)
        return job, events, await self.pool.fetchval(count, market_id, job_id)


@pytest.mark.parametrize("privacy", [COARSEN, EXPIRE, BOTH], ids=["coarsen", "expire", "both"])
async def test_a_job_keeps_everything_until_its_last_review_closes(pool, monkeypatch, privacy) -> None:
    monkeypatch.setattr(retention, "REVIEWS_PER_BATCH", 1)
    stored = Stored(pool)
    first = stored.contest("first")
    second = stored.contest("second")
    await stored.open()
    before = await stored.read("disputed")
    assert "Laptop" in str(before)
    assert before[-1]

    await stored.retain(privacy)
    assert await stored.read("disputed") == before
    other, events, indexed = await stored.read("other")
    assert ("Aspirin" in str((other, events)), indexed) == (False, 0)

    await stored.close(first)
    await stored.retain(privacy)
    job, events, _ = await stored.read("disputed")
    assert (job, events[: len(before[1])]) == before[:2]

    await stored.close(second)
    await stored.retain(privacy)
    job, events, indexed = await stored.read("disputed")
    assert ("Laptop" in str((job, events)), indexed) == (False, 0)
    assert job is not None
    assert other is not None
    assert [stop.place for stop in job.stops] == [stop.place for stop in other.stops]
    assert not any((await stored.retain(privacy)).values())


async def test_a_review_counts_before_it_has_been_projected(pool, monkeypatch) -> None:
    monkeypatch.setattr(reviewed_jobs, "EVENTS_PER_READ", 1)
    stored = Stored(pool)
    await stored.open()
    await proof_files.save(pool, stored.store.market_id, "disputed", "hash", b"image", START)
    stored.contest()
    await stored.append()
    before = await stored.read("disputed")

    await stored.retain(BOTH)
    assert await stored.read("disputed") == before
    assert await proof_files.load(pool, stored.store.market_id, "disputed", "hash")


@pytest.mark.parametrize("privacy", [COARSEN, EXPIRE, BOTH])
async def test_a_rare_series_keeps_its_places_until_a_later_record_replaces_them(pool, privacy) -> None:
    stored = Stored(pool)
    yearly = {"spec": spec(pickup_after=timestamp(START + 300 * DAY_US)), "recurrence": {"rule": "FREQ=YEARLY"}}
    stored.harness.do(Command(pb.CreateSeriesRequest(client_id="ann", **yearly), item_id="check-up"))
    created = stored.harness.log[-1]
    await stored.open()

    await stored.retain(privacy)
    assert await stored.store.event(created.sequence) == created

    stored.harness.do(Command(pb.EndSeriesRequest(client_id="ann", series_id="check-up")))
    await stored.append()
    await stored.retain(privacy)
    events = [event async for event in stored.store.read() if event.sequence >= created.sequence]
    exact = list(find_messages(created, pb.Position))
    assert exact
    assert [position for event in events for position in find_messages(event, pb.Position) if position in exact] == []
