"""Under load, solvers are killed, PostgreSQL restarts and commits slowly, and a server hands over to its successor."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator

import asyncpg
import pytest

from services.local.postgres import EmbeddedPostgres
from tests.support.processes import spawned_by
from tests.system.faults.harness import FaultScenario, fault_scenario


@pytest.fixture(scope="module")
async def scenario() -> AsyncIterator[FaultScenario]:
    """One scenario for all tests, on a PostgreSQL that the server did not start. Its log is checked at the end."""
    async with fault_scenario("--solver-processes", "2", own_postgres=False) as scenario:
        yield scenario
        await scenario.check_acknowledgements()


@pytest.fixture
def database(scenario: FaultScenario) -> EmbeddedPostgres:
    assert scenario.postgres is not None
    return scenario.postgres


async def test_killed_solvers_only_make_a_round_less_than_optimal(scenario: FaultScenario) -> None:
    killed = spawned_by(scenario.server.pid)
    assert len(killed) >= 2
    for solver in killed:
        os.kill(solver, signal.SIGKILL)
    await scenario.continues(8)


async def test_the_server_waits_while_somebody_else_restarts_postgresql(
    scenario: FaultScenario, database: EmbeddedPostgres
) -> None:
    for number in (signal.SIGINT, signal.SIGQUIT):  # a fast shutdown, and a crash
        os.kill(database.pid, number)
        while database.alive:
            await asyncio.sleep(0.01)
        database.respawn()
        await scenario.continues()


async def test_slow_commits_delay_calls_and_lose_nothing(scenario: FaultScenario, database: EmbeddedPostgres) -> None:
    operator = await asyncpg.connect(database.dsn)
    for setting in ("commit_delay = 100000", "commit_siblings = 0"):  # a tenth of a second for each commit
        await operator.execute(f"ALTER SYSTEM SET {setting}")
    await operator.execute("SELECT pg_reload_conf()")
    await scenario.continues(30)
    await operator.execute("ALTER SYSTEM RESET ALL")
    await operator.execute("SELECT pg_reload_conf()")
    await operator.close()


async def test_a_draining_server_hands_its_running_market_to_the_next(scenario: FaultScenario) -> None:
    """As in an upgrade: the old server ends with code 0, and the new one continues after a short pause."""
    await scenario.server.stop()
    assert "stopped; the log has" in scenario.output().splitlines()[-1]
    await scenario.server.start()
    await scenario.continues()
