"""A market that is killed again and again still starts from a recent snapshot."""

import zlib

import asyncpg
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import DamagedLog
from dispatcher.log.verification import verify_log
from dispatcher.market import Market
from gig.v1 import pb
from services.worker.market_host import MarketHost
from services.worker.privacy.erasures import Erasures
from services.worker.recovery.snapshots import OVERDUE_INTERVALS, SnapshotSchedule, restore_latest
from tests.support.hosting import hosted, market_host
from tests.support.kit import call_by, spec

EVERY = 12
# Tests search bytes for this id. Letters alone can occur in a random token.
PERSON = "ann.client"


async def life(pool: asyncpg.Pool, deeds: int) -> MarketHost:
    """Serve a market and end it as kill -9 does: everything is durable, and nothing else is saved."""
    host = market_host(pool, "killed-again-and-again", snapshot_every=EVERY)
    await host.start()
    for number in range(deeds):
        note = Command(pb.DataAccessed(reader_id="olu", role="operator", method="test", subject_ids=(f"ann-{number}",)))
        await host.runtime.submit(note, lambda _market: None)
    await host.runtime.wait_for_projections()
    await host.abandon()
    return host


DAMAGES = {
    "state cut short": "body = substring(body for length(body) / 2)",
    "state of another form": "body = measures",
    "no state": "body = ''",
    "measures cut short": "measures = substring(measures for length(measures) / 2)",
    "nothing": "body = '', measures = ''",
}


@pytest.mark.sampled
@pytest.mark.parametrize("which", ["latest", "all"])
@pytest.mark.parametrize("change", DAMAGES.values(), ids=DAMAGES)
async def test_a_damaged_snapshot_costs_nothing_but_time(pool: asyncpg.Pool, change: str, which: str) -> None:
    name = f"damaged-{which}-{list(DAMAGES.values()).index(change)}"
    for _ in range(2):
        async with hosted(pool, name) as host:
            note = Command(pb.DataAccessed(reader_id="olu", role="operator", method="test", subject_ids=(PERSON,)))
            await host.runtime.submit(note, lambda _market: None)
    before = host.market.snapshot().SerializeToString(deterministic=True)
    last = "AND sequence = (SELECT max(sequence) FROM snapshot WHERE market_id = $1)" if which == "latest" else ""
    done = await pool.execute(f"UPDATE snapshot SET {change} WHERE market_id = $1 {last}", name)
    assert done == ("UPDATE 1" if which == "latest" else "UPDATE 2")
    market, _ = await restore_latest(host.database.store)
    events = [event async for event in host.database.store.read(market.sequence)]
    market.apply(events)
    assert market.snapshot().SerializeToString(deterministic=True) == before
    async with hosted(pool, name) as again:
        assert again.market.sequence > len(events)
        assert again.measures.sequence == again.market.sequence


async def with_a_client(pool: asyncpg.Pool, name: str, lives: int = 1) -> None:
    """Serve a market to which PERSON is known, and leave a snapshot after each of its lives."""
    for life in range(lives):
        async with hosted(pool, name) as host:
            await host.runtime.submit(
                Command(pb.PlaceJobRequest(client_id=PERSON, spec=spec()), item_id=f"job-{life}"), Market.snapshot
            )
            await host.runtime.submit(
                Command(pb.CancelJobRequest(job_id=f"job-{life}", client_id=PERSON)), Market.snapshot
            )


async def erase(host: MarketHost, dsn: str) -> None:
    erasures = Erasures(host.erasure_parts, dsn)
    await erasures.erase(call_by(PERSON, "e", method="TransparencyService/EraseMyData"), PERSON)
    await erasures.stop()


@pytest.mark.sampled
@pytest.mark.parametrize(
    "change", [*DAMAGES.values(), "measures = '\\x789c030000000001'"], ids=[*DAMAGES, "no measures"]
)
async def test_an_erasure_keeps_the_latest_usable_snapshot(pool, postgres, change: str) -> None:
    name = f"erased-{change}"
    await with_a_client(pool, name, lives=2)
    host = market_host(pool, name)
    await host.start()
    last = "AND sequence = (SELECT max(sequence) FROM snapshot WHERE market_id = $1)"
    assert await pool.execute(f"UPDATE snapshot SET {change} WHERE market_id = $1 {last}", name) == "UPDATE 1"
    await erase(host, postgres.dsn)
    await host.abandon()
    market, _ = await restore_latest(host.database.store)
    assert market.sequence > 0
    assert host.snapshots.sequence == market.sequence
    rows = await pool.fetch("SELECT body, measures FROM snapshot WHERE market_id = $1", name)
    assert not any(PERSON.encode() in zlib.decompress(part) for row in rows for part in row)


async def test_a_row_that_another_program_added_is_part_of_the_log(pool: asyncpg.Pool) -> None:
    async with hosted(pool, "added-to") as host:
        pass
    last = host.market.sequence
    copied = "SELECT market_id, sequence + 1, time, body FROM event WHERE market_id = $1 AND sequence = $2"
    await pool.execute(f"INSERT INTO event (market_id, sequence, time, body) {copied}", "added-to", last)
    with pytest.raises(DamagedLog, match=rf"event {last + 1} \(unreadable\)"):
        await market_host(pool, "added-to").start()
    await pool.execute("DELETE FROM event WHERE market_id = $1 AND sequence = $2", "added-to", last + 1)
    with pytest.raises(DamagedLog, match=rf"event {last + 1} \(missing\) .* gig restore --until {last},"):
        await market_host(pool, "added-to").start()


async def test_a_start_applies_only_the_events_since_the_last_snapshot(pool: asyncpg.Pool) -> None:
    for number in range(1, 7):
        host = await life(pool, 40)
        saved = await host.database.store.latest_snapshot()
        folded_next_time = host.market.sequence - (saved[0].sequence if saved else 0)
        assert folded_next_time < OVERDUE_INTERVALS * EVERY + 40, f"life {number}"
    proof = await verify_log(host.database.store.read())
    assert (proof.first_violations, proof.events) == ([], host.market.sequence)
    again = await life(pool, 0)
    assert again.market.snapshot().SerializeToString(deterministic=True)
    assert again.measures.sequence == again.market.sequence


@given(cost_s=st.floats(1, 120), events_per_s=st.integers(1, 2000))
@example(cost_s=34, events_per_s=58)
def test_expensive_snapshots_use_a_tenth_of_a_core_at_most(cost_s: float, events_per_s: int) -> None:
    now_s = 0.0
    schedule = SnapshotSchedule(clock=lambda: now_s)
    starts_s = []
    while len(starts_s) < 3:
        now_s += 1
        sequence = int(now_s * events_per_s)
        assert schedule.is_due(sequence) or not schedule.is_overdue(sequence)
        if schedule.is_due(sequence):
            starts_s.append(now_s)
            now_s += cost_s
            schedule.begin_interval(sequence, cost_s)

    interval_s = starts_s[2] - starts_s[1]
    assert 10 * cost_s <= interval_s <= max(11 * cost_s, schedule.every / events_per_s) + 2
