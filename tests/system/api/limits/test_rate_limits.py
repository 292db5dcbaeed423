"""Calls beyond a limit get RESOURCE_EXHAUSTED with a time to retry. Callers within the limits notice nothing."""

import asyncio
from collections.abc import AsyncIterator
from itertools import count, islice
from time import monotonic
from typing import Any

import grpc
import pytest
from google.rpc import error_details_pb2, status_pb2

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess
from services.calls.errors import DETAILS_KEY
from services.cli.stored_log import open_stored_log
from services.edge.limits.limits import CAPACITY_BURST_S
from tests.support.processes import metric_of
from tests.support.signing import signed_channel
from tests.support.stream import CourierClient, go_online, place_request
from tests.system.in_process import serving

HERE = (1.0, 1.0)
RESOURCE_EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED.value[0]
SMALL = {
    "calls_per_second": 4,
    "pings_per_second": 20,
    "streams_per_caller": 2,
    "streams": 5,
    "message_bytes": 65536,
    "capacity": 200,
}


@pytest.fixture(scope="module")
async def small(postgres) -> AsyncIterator[ServerProcess]:
    async with serving(postgres, **SMALL) as server:
        yield server


@pytest.fixture
async def channel(small: ServerProcess) -> AsyncIterator[grpc.aio.Channel]:
    async with signed_channel(small.target, small.wallet) as opened:
        yield opened


def retry_s(trailing: Any) -> float:
    """Return the delay in seconds from RetryInfo."""
    packed = next(value for key, value in trailing if key == DETAILS_KEY)
    for detail in status_pb2.Status.FromString(packed).details:
        info = error_details_pb2.RetryInfo()
        if detail.Unpack(info):
            return info.retry_delay.ToNanoseconds() / 1e9
    raise AssertionError("no RetryInfo")


async def exhausted(call: Any) -> float:
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await call
    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED, refused.value.details()
    return retry_s(refused.value.trailing_metadata())


async def admitted(courier: CourierClient) -> bool:
    try:
        await courier.hello()
    except grpc.aio.AioRpcError as error:
        if error.code() is not grpc.StatusCode.RESOURCE_EXHAUSTED:
            raise
        return False
    return True


async def counted(server: ServerProcess, limit: str) -> float:
    return await metric_of(server, "gig_requests_rejected_total", limit=limit)


async def test_a_caller_beyond_the_limit_gets_a_time_to_retry_and_others_are_served(small, channel) -> None:
    jobs = job_rpc.JobServiceStub(channel)
    request = pb.ListJobsRequest(client_id="eve")
    results = await asyncio.gather(*(jobs.ListJobs(request) for _ in range(40)), return_exceptions=True)
    refused = [one for one in results if isinstance(one, grpc.aio.AioRpcError)]
    assert 1 <= len(refused) <= 20  # the calls of five seconds may come at once
    for fault in refused:
        assert fault.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert 0 < retry_s(fault.trailing_metadata()) <= 1
    assert (await jobs.ListJobs(pb.ListJobsRequest(client_id="ann"))).jobs == []
    assert await counted(small, "calls") >= len(refused)


async def test_a_long_page_of_a_list_costs_several_calls(channel) -> None:
    jobs = job_rpc.JobServiceStub(channel)

    async def accepted(client_id: str, page_size: int) -> int:
        request = pb.ListJobsRequest(client_id=client_id, page_size=page_size)
        results = await asyncio.gather(*(jobs.ListJobs(request) for _ in range(12)), return_exceptions=True)
        return sum(isinstance(one, pb.ListJobsResponse) for one in results)

    assert await accepted("short-pages", 50) == 12
    assert 1 <= await accepted("long-pages", 500) < 12


async def test_refused_calls_take_no_capacity_from_others(small) -> None:
    before = await counted(small, "capacity")
    async with grpc.aio.insecure_channel(small.target) as channel:
        asked = job_rpc.JobServiceStub(channel).ListJobs
        request = pb.ListJobsRequest(client_id="gus")
        gus = small.wallet.client("gus")
        nobody = [asked(request, metadata=(("authorization", "Bearer x"),)) for _ in range(200)]
        greedy = [asked(request, metadata=gus) for _ in range(200)]
        codes = [await call.code() for call in (*nobody, *greedy)]
        assert set(codes[:200]) == {grpc.StatusCode.UNAUTHENTICATED}
        assert codes[200:].count(grpc.StatusCode.RESOURCE_EXHAUSTED) > 150
        hal = asked(pb.ListJobsRequest(client_id="hal"), metadata=small.wallet.client("hal"))
        assert await hal.code() is grpc.StatusCode.OK
        assert await counted(small, "capacity") == before


async def test_location_batches_beyond_the_limit_are_slowed_on_a_stream_and_refused_in_a_call(small, channel) -> None:
    bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo", small.wallet)
    await bo.online(HERE)
    batch = pb.LocationBatch(latitudes=[1.0] * 900, longitudes=[1.0] * 900)
    for _ in range(8):  # the positions of two hours
        await bo.done(locations=batch)
    await bo.done(locations=pb.LocationBatch(latitudes=[1.0] * 20, longitudes=[1.0] * 20))
    await bo.done(go_offline=pb.GoOffline(reason="home"))
    bo.cut()
    # The unary method shares the limit with the stream.
    couriers = courier_rpc.CourierServiceStub(channel)
    await couriers.GoOnline(pb.GoOnlineRequest(request_id="on", courier_id="bo", online=go_online(HERE)))
    report = pb.ReportLocationsRequest(courier_id="bo", locations=batch)
    assert await exhausted(couriers.ReportLocations(report)) > 0


async def test_repeated_and_malformed_messages_of_a_stream_count_as_calls(small, channel) -> None:
    cy = CourierClient(courier_rpc.CourierServiceStub(channel), "cy", small.wallet)
    await cy.online(HERE)
    raw = channel.stream_stream("/gig.v1.CourierService/Connect")

    for again in (
        pb.ConnectRequest(number=1, go_offline=pb.GoOffline()),  # handled already
        pb.ConnectRequest(number=0, go_offline=pb.GoOffline()),
        pb.ConnectRequest(hello=pb.Hello(courier_id="cy")),
        pb.ConnectRequest(number=1, locations=pb.LocationBatch()),
    ):
        for _ in range(9):
            await cy.call.write(again)

    answers = [await cy.read() for _ in range(36)]
    assert {one.WhichOneof("message") for one in answers} == {"ack", "refusal"}
    before = await counted(small, "messages")
    assert before > 0  # more calls than five seconds allow: the server reads the rest later
    await cy.done(go_offline=pb.GoOffline(reason="home"))
    cy.cut()

    # Malformed bytes.
    call = raw(metadata=small.wallet.courier("dee"))
    await call.write(pb.ConnectRequest(hello=pb.Hello(courier_id="dee")).SerializeToString())
    for _ in range(36):
        await call.write(b"\xff\xff")
    refusals = [pb.ConnectResponse.FromString(await call.read()) for _ in range(37)]
    assert [one.WhichOneof("message") for one in refusals] == ["welcome", *["refusal"] * 36]
    assert await counted(small, "messages") > before
    call.cancel()


async def test_an_empty_location_batch_costs_as_much_as_one_position(small, channel) -> None:
    fay = CourierClient(courier_rpc.CourierServiceStub(channel), "fay", small.wallet)
    await fay.online(HERE)
    batch = pb.LocationBatch(latitudes=[1.0] * 900, longitudes=[1.0] * 900)
    for _ in range(8):  # the positions of two hours
        await fay.done(locations=batch)
    before = await counted(small, "pings")
    for _ in range(100):  # the limit grows by 20 positions a second
        await fay.send(locations=pb.LocationBatch())
    await fay.done(go_offline=pb.GoOffline(reason="home"))
    assert await counted(small, "pings") > before
    fay.cut()


async def test_open_streams_are_limited_by_caller_and_in_total(small, channel) -> None:
    jobs = job_rpc.JobServiceStub(channel)
    job_id = (await jobs.PlaceJob(place_request("cleo", HERE))).job.job_id
    watch = pb.WatchJobRequest(job_id=job_id)
    cleo = small.wallet.client("cleo")

    held = [jobs.WatchJob(watch, metadata=cleo) for _ in range(2)]
    for stream in held:
        await stream.read()
    assert await exhausted(jobs.WatchJob(watch, metadata=cleo).read()) > 0

    others = []
    for number in range(3):
        others.append(CourierClient(courier_rpc.CourierServiceStub(channel), f"c{number}", small.wallet))
        await others[-1].hello()
    late = CourierClient(courier_rpc.CourierServiceStub(channel), "late", small.wallet)
    assert await exhausted(late.hello()) > 0

    others[0].cut()
    while not await admitted(late):
        pass  # until the server has noticed

    for one in (*others, late):
        one.cut()
    for stream in held:
        stream.cancel()


async def test_a_message_that_is_too_large_is_refused_before_it_is_read(channel) -> None:
    jobs = job_rpc.JobServiceStub(channel)
    request = place_request("dora", HERE)
    request.spec.pickup.label = "x" * 70_000
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await jobs.PlaceJob(request)
    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED


async def test_open_watches_take_no_place_from_calls(postgres) -> None:
    async with (
        serving(postgres, calls_in_flight=2) as server,
        signed_channel(server.target, server.wallet) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)
        job_id = (await jobs.PlaceJob(place_request("ann", HERE))).job.job_id
        watches = [jobs.WatchJob(pb.WatchJobRequest(job_id=job_id)) for _ in range(5)]
        for watch in watches:
            assert (await watch.read()).job.job_id == job_id
        assert (await jobs.PlaceJob(place_request("ann", HERE, 2))).job.job_id != job_id
        for watch in watches:
            watch.cancel()


async def test_an_overloaded_server_refuses_new_work_and_finishes_work_in_progress(postgres) -> None:
    async with (
        serving(postgres, capacity=4) as server,
        signed_channel(server.target, server.wallet) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)

        async def placed(number: int) -> str:
            """Repeat the call until it succeeds."""
            while True:
                try:
                    return str((await jobs.PlaceJob(place_request(f"c{number}", HERE, number))).job.job_id)
                except grpc.aio.AioRpcError as error:
                    if error.code() is not grpc.StatusCode.RESOURCE_EXHAUSTED:
                        raise

        ids = [await placed(number) for number in range(3)]
        results = await asyncio.gather(
            *(jobs.PlaceJob(place_request(f"n{number}", HERE, number)) for number in range(30)), return_exceptions=True
        )
        refused = [one for one in results if isinstance(one, grpc.aio.AioRpcError)]
        assert len(refused) > 20
        assert len({round(retry_s(fault.trailing_metadata()), 1) for fault in refused}) > 3  # not all at once
        cancels = (
            pb.CancelJobRequest(request_id="c", client_id=f"c{number}", job_id=job_id)
            for number, job_id in enumerate(ids)
        )
        await asyncio.gather(*(jobs.CancelJob(cancel) for cancel in cancels))
        assert await counted(server, "capacity") >= len(refused)


async def test_a_flooded_server_accepts_only_its_capacity_places_only_those_jobs_and_recovers(postgres) -> None:
    capacity = 8
    accepted = set()
    waits_s = []
    async with (
        serving(postgres, capacity=capacity) as server,
        signed_channel(server.target, server.wallet) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)
        began_s = monotonic()
        numbers = count()

        async def place(number: int) -> None:
            try:
                accepted.add((await jobs.PlaceJob(place_request(f"c{number % 100}", HERE, number))).job.job_id)
            except grpc.aio.AioRpcError as error:
                if error.code() is not grpc.StatusCode.RESOURCE_EXHAUSTED:
                    raise
                waits_s.append(retry_s(error.trailing_metadata()))

        for _ in range(3):
            await asyncio.gather(*map(place, islice(numbers, 300)))
        assert 0 < len(accepted) <= capacity * (monotonic() - began_s + CAPACITY_BURST_S)
        assert await counted(server, "capacity") == len(waits_s) > 0
        await asyncio.sleep(min(waits_s))  # as the refusals ask
        late = await jobs.PlaceJob(place_request("late", HERE))
        async with open_stored_log(server.settings) as store:
            logged = [event.job_placed.job.job_id async for event in store.read() if event.HasField("job_placed")]
        assert sorted(logged) == sorted({*accepted, late.job.job_id})
