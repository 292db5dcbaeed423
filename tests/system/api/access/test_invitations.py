"""Invitations and sign-outs, through the commands, HTTP and gRPC of a running server."""

import asyncio

import aiohttp
import grpc
import pytest

from gig.client import AsyncOperatorClient
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess
from services.calls.caller import bearer
from tests.support.http_streams import error_code, next_message, open_stream
from tests.support.signing import WALLET


def operator_of(server: ServerProcess) -> AsyncOperatorClient:
    return AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu"))


async def test_a_link_works_once_and_its_device_renews_until_it_is_signed_out(server: ServerProcess) -> None:
    base = f"http://127.0.0.1:{server.http_port}"
    jar = aiohttp.CookieJar(unsafe=True)
    async with operator_of(server) as operator, aiohttp.ClientSession(base, cookie_jar=jar) as http:

        async def exchange(text: str) -> str:
            async with http.post("/session/token", data=text) as response:
                return str((await response.json())["token"]) if response.ok else ""

        async def viewer() -> str:
            async with http.get("/session") as response:
                return str((await response.json())["person_id"])

        invited = await operator.invite("ivy", ["courier"], request_id="ivy-1")
        assert invited.link == f"{base}/courier#code={invited.code}"
        assert (await operator.invite("ivy", ["courier"], request_id="ivy-1")).link == invited.link
        assert not await exchange(invited.code[:-20] + "0" * 20)
        (first,) = filter(None, await asyncio.gather(exchange(invited.code), exchange(invited.link)))
        second = await exchange(first)
        assert first != second == await exchange(first)
        await http.post("/session", data=(await operator.invite("ivy", ["client"])).code)
        assert await viewer() == "ivy"
        assert len((await operator.call(pb.ListDevicesRequest(person_id="ivy"))).devices) == 2
        async with await open_stream(http, "/api/PageService/WatchActivity", {"personId": "ivy"}) as feed:
            assert "time" in await next_message(feed)
            assert len((await operator.call(pb.SignOutRequest(person_id="ivy", all_devices=True))).devices) == 2
            assert await error_code(feed) == "unauthenticated"
        assert not await viewer()
        assert not await exchange(second)


@pytest.mark.parametrize("everywhere", [True, False])
async def test_a_sign_out_ends_the_streams_of_a_jwt(server: ServerProcess, everywhere: bool) -> None:
    name = f"sol-{everywhere}"
    metadata = bearer(WALLET.token("courier", name))
    async with operator_of(server) as operator, grpc.aio.insecure_channel(server.target) as channel:
        stub = courier_rpc.CourierServiceStub(channel)
        request = pb.WatchOffersRequest(courier_id=name)
        stream = stub.WatchOffers(request, metadata=metadata)
        await stream.read()
        (device,) = (await operator.call(pb.ListDevicesRequest(person_id=name))).devices
        await operator.call(
            pb.SignOutRequest(person_id=name, device_id="" if everywhere else device.device_id, all_devices=everywhere)
        )
        for call in (stream, stub.WatchOffers(request, metadata=metadata)):
            with pytest.raises(grpc.aio.AioRpcError, match="signed out"):
                await call.read()
