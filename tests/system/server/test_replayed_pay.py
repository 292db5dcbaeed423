"""After a replayed day the ledger balances, and the statements add up to it."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from dispatcher import policy
from dispatcher.log.store import LogStore, open_pool
from dispatcher.money.ledger_check import check_ledger
from gig.v1 import events_pb2 as events_pb
from gig.v1 import pay_service_pb2 as pb
from gig.v1 import pay_service_pb2_grpc as rpc
from load_tests.load.processes.server import ServerProcess, data_directory
from load_tests.research.simulation.instances.mdrp import MdrpSimulation, with_instance_rules
from load_tests.research.traces.mdrp import read_instance
from tests.load_tests.recorded_days import REAL, needs_recorded_days
from tests.support.hosting import running_postgres
from tests.support.signing import caller, plant, signed_channel


@pytest.fixture
def folder() -> Iterator[Path]:
    made = data_directory()
    yield made
    shutil.rmtree(made)


async def store_log(folder: Path, market_id: str, events: list[events_pb.Event]) -> None:
    """Store a log from another place as a market of the data directory."""
    with running_postgres(folder) as postgres:
        pool = await open_pool(postgres.dsn, size=1)
        store = LogStore(pool, market_id)
        await store.acquire()
        for start in range(0, len(events), 2000):
            await store.append(events[start : start + 2000])
        await pool.close()


@needs_recorded_days
async def test_a_replayed_day_gives_everyone_the_statement_of_the_ledger(folder) -> None:
    instance = read_instance(REAL / "0r50t75s2p125")
    chosen = with_instance_rules(policy.load("mdrp-greedy"), instance.parameters)
    events = (await asyncio.to_thread(MdrpSimulation(instance, chosen).run)).events
    ledger, faults = check_ledger(events)
    assert faults == []
    await store_log(folder, "day", events)
    plant(folder)
    server = ServerProcess("--market", "day", data_dir=folder, output=folder / "server.log")
    await server.start()
    try:
        async with signed_channel(server.target) as channel:
            pay = rpc.PayServiceStub(channel)
            found = {}
            for worker in ledger.workers:
                request = pb.GetStatementRequest(worker_id=worker)
                statement = await pay.GetStatement(request, metadata=caller("courier", worker))
                found[worker] = statement.total.minor_units
                assert statement.total.minor_units == sum(line.minor_units for line in statement.lines)
    finally:
        await server.stop()
    assert found == dict(ledger.workers)
    assert sum(found.values()) == ledger.accounts["courier"]
