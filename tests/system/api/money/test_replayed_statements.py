"""After a replayed day the ledger balances, and the statements add up to it."""

import asyncio

from dispatcher import policy
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.store import LogStore
from gig.v1 import pay_service_pb2_grpc as rpc
from gig.v1 import pb
from load_tests.simulation.instances.mdrp import MdrpSimulation, apply_instance_rules
from load_tests.traces.mdrp import read_instance
from tests.support.data import require_data
from tests.support.signing import caller, signed_channel
from tests.system.in_process import serving


async def test_a_replayed_day_gives_everyone_the_statement_of_the_ledger(postgres, pool) -> None:
    instance = read_instance(require_data("mdrp/0r50t75s2p125"))
    chosen = apply_instance_rules(policy.load("mdrp-batch"), instance.parameters)
    events = (await asyncio.to_thread(MdrpSimulation(instance, chosen).run)).events
    ledger, faults = check_ledger(events)
    assert faults == []

    store = LogStore(pool, "replayed-day")
    await store.acquire()
    for start in range(0, len(events), 2000):
        await store.append(events[start : start + 2000])

    async with (
        serving(postgres, database_url=postgres.dsn, market="replayed-day") as server,
        signed_channel(server.target) as channel,
    ):
        pay = rpc.PayServiceStub(channel)
        found = {}
        for worker in ledger.workers:
            request = pb.GetStatementRequest(worker_id=worker)
            statement = await pay.GetStatement(request, metadata=caller("courier", worker))
            found[worker] = statement.total.minor_units
            assert statement.total.minor_units == sum(line.minor_units for line in statement.lines)

    assert found == dict(ledger.workers)
    assert sum(found.values()) == ledger.accounts["courier"]
