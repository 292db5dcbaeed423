"""The explanation of a missing offer reads only the part of the log in which the job waited for a courier."""

import asyncio

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from dispatcher.log.store import LogReader, LogStore
from gig.v1 import pb
from services.worker.methods.no_offers import explain_no_offer
from tests.support.hosting import hosted
from tests.support.kit import MarketHarness

# How long before the pickup a job is booked, and how many rounds the market has meanwhile.
AHEAD_S = 7 * 24 * 3600
ROUNDS = 10


@pytest.fixture
def read_after(monkeypatch) -> list[int]:
    """Return a list that receives the sequence after which each read of the log begins."""
    begins = []
    read = LogReader.read

    def recorded(reader: LogReader, after: int = 0):
        begins.append(after)
        return read(reader, after)

    monkeypatch.setattr(LogReader, "read", recorded)
    return begins


@pytest.mark.sampled
@pytest.mark.parametrize("cancelled", [False, True])
async def test_the_time_before_a_booked_job_joined_the_queue_is_not_read(pool, postgres, read_after, cancelled) -> None:
    market_id = f"booked-{cancelled}"
    harness = MarketHarness()
    harness.online("near")
    harness.online("far", (40.77, -73.97))
    harness.place("booked", pickup_after=timestamp(harness.now + AHEAD_S * SECOND))
    for number in range(ROUNDS):
        harness.place(f"other-{number}", client_id=f"client-{number}")
        harness.round()
        harness.do(Command(pb.CancelJobRequest(job_id=f"other-{number}", client_id=f"client-{number}", reason="")))
    before_queue = harness.market.snapshot().SerializeToString()
    snapshot_at = harness.market.sequence
    if not cancelled:
        harness.wait(AHEAD_S)
        assert harness.state("booked") == "QUEUED"
        harness.round()
    harness.do(Command(pb.CancelJobRequest(job_id="booked", client_id="ann", reason="")))

    store = LogStore(pool, market_id)
    await store.acquire()
    await store.append(harness.log)
    async with hosted(pool, market_id) as host:
        await host.runtime.wait_for_projections()
    await store.acquire()
    await store.save_snapshot(before_queue, "", snapshot_at)

    read_after.clear()
    answer = await asyncio.to_thread(explain_no_offer, postgres.dsn, market_id, "booked", "far", None)
    assert answer is not None
    assert pb.ExplainNoOfferResponse.FromString(answer).rounds_in_all == (0 if cancelled else 1)
    assert all(after >= snapshot_at for after in read_after)
