"""Many expensive calls of one caller slow down neither others nor the caller's other calls."""

import asyncio

import grpc

from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from tests.support.signing import caller, signed_channel
from tests.support.stream import go_online, place_request
from tests.system.api.limits.test_rate_limits import retry_s


async def test_a_caller_with_many_expensive_calls_blocks_nobody(server, jobs, couriers, name) -> None:
    on = pb.GoOnlineRequest(request_id="on", courier_id=name, online=go_online((-60.0, 60.0)))
    await couriers.GoOnline(on)
    job_id = (await jobs.PlaceJob(place_request(name, (-62.0, 60.0)))).job.job_id
    request = pb.ExplainNoOfferRequest(courier_id=name, job_id=job_id)
    metadata = caller("courier", name)

    async with signed_channel(server.target) as channel:
        explain = transparency_rpc.TransparencyServiceStub(channel).ExplainNoOffer
        asked = [explain(request, metadata=metadata) for _ in range(40)]

        # Two of them hold the caller's places, in any order of arrival. All others are refused.
        waiting = {asyncio.ensure_future(call.code()) for call in asked}
        refused = []
        while len(refused) < 38:
            await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            waiting = {code for code in waiting if not code.done()}
            refused = [call for call in asked if call.done() and await call.code() is not grpc.StatusCode.OK]
        assert {await call.code() for call in refused} == {grpc.StatusCode.RESOURCE_EXHAUSTED}
        assert len(refused) == 38
        assert retry_s(await refused[-1].trailing_metadata()) > 0

        # While the first one runs and the second one waits:
        await jobs.PlaceJob(place_request(name, (-62.0, 60.0), 2))
        await couriers.GoOffline(pb.GoOfflineRequest(request_id="off", courier_id=name))
        for call in asked:
            call.cancel()

        # Cancelled calls have freed their places.
        again = explain(request, metadata=metadata)
        assert await again.code() is grpc.StatusCode.OK
