"""Earlier moments of a market, as the live page shows them."""

import asyncio
from functools import partial

from gig.v1 import pb
from office.desk import history
from services.worker.recovery import restoring
from services.worker.recovery.snapshots import SnapshotSchedule
from tests.support.kit import MarketHarness


def busy() -> MarketHarness:
    """Return a market with a few dozen events."""
    harness = MarketHarness()
    harness.online("near")
    for number in range(12):
        harness.place(f"job-{number}", client_id=f"client-{number}")
        harness.round()
    return harness


async def moment(postgres, market_id: str, time_us: int) -> pb.MarketOverview | float:
    found = await asyncio.to_thread(history.compute_past_overview, postgres.dsn, market_id, time_us / 1e6)
    assert found is not None
    return found


async def test_a_moment_that_takes_long_is_computed_in_several_calls(pool, postgres, monkeypatch) -> None:
    harness = busy()
    await restoring.restore(pool, "past-long", harness.log)
    await pool.execute("DELETE FROM snapshot WHERE market_id = 'past-long'")
    at_once = await moment(postgres, "past-long", harness.now)
    history._cache.clear()
    monkeypatch.setattr(history, "READ_LIMIT_S", -1.0)
    shares = []
    while isinstance(found := await moment(postgres, "past-long", harness.now), float):
        shares.append(found)
    assert found == at_once
    assert len(shares) == len(harness.log) - 1
    assert shares == sorted(shares)


async def test_a_restored_log_has_snapshots_for_earlier_moments(pool, monkeypatch) -> None:
    monkeypatch.setattr(restoring, "BATCH_SIZE", 10)
    monkeypatch.setattr(restoring, "SnapshotSchedule", partial(SnapshotSchedule, every=20))
    log = busy().log
    await restoring.restore(pool, "past-restored", log)
    rows = await pool.fetch("SELECT sequence FROM snapshot WHERE market_id = 'past-restored' ORDER BY sequence")
    assert [row["sequence"] for row in rows] == sorted({*range(20, len(log), 20), len(log)})
