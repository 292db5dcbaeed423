"""The server ends the stream of a phone that has vanished without closing its connection."""

from __future__ import annotations

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from load_tests.load.processes.server import ServerProcess
from services.cli.stored_log import verify_stored
from services.runtime.settings import resolve
from tests.support.signing import signed_channel
from tests.support.stream import CourierClient
from tests.system.faults.conftest import Vanished


async def takeovers(server: ServerProcess) -> float:
    return await server.metric("gig_courier_takeovers_total", result="taken_over")


async def test_the_stream_of_a_vanished_phone_ends_within_half_a_minute(vanished: Vanished) -> None:
    server = vanished.server
    await vanished.wire.ended_by_server.wait()
    before = await takeovers(server)
    async with signed_channel(server.target, server.wallet) as channel:
        again = CourierClient(courier_rpc.CourierServiceStub(channel), "cleo", server.wallet)
        await again.hello()
        # An open stream would be taken over.
        assert await takeovers(server) == before
        again.cut()
    await server.stop()
    assert server.data_dir is not None
    assert (await verify_stored(resolve({"data_dir": server.data_dir}), vanished.promised)).first_violations == []
