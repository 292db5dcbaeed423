"""Health and reflection need no token: each address has a limit, and only small messages are decoded."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc
from prometheus_client import CollectorRegistry

from gig.v1 import job_service_pb2 as job_service_pb
from services.edge.grpc.server import OPTIONS
from services.edge.grpc.standard_services import (
    MAX_MESSAGE,
    SERVICE_NAMES,
    AnonymousCalls,
    BoundedHealth,
    BoundedReflection,
)
from services.edge.limits import limits
from services.edge.limits.limits import Limits, Quotas

CHECK = health_pb2.HealthCheckRequest()
LIST = reflection_pb2.ServerReflectionRequest(list_services="*")
# A field that no message has.
UNKNOWN_FIELD = b"\x98\x06\x01"


@pytest.fixture
async def channels(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[list[grpc.aio.Channel]]:
    """Return channels from two addresses to a server with health and reflection."""
    monkeypatch.setattr(limits, "ANONYMOUS_STREAMS", 5)
    monkeypatch.setattr(limits, "ANONYMOUS_STREAMS_PER_ADDRESS", 3)
    calls = AnonymousCalls(Limits(Quotas(), CollectorRegistry()))
    server = grpc.aio.server()
    BoundedHealth(calls).add_to(server)
    BoundedReflection(["gig.v1.JobService"], calls).add_to(server)
    port = server.add_insecure_port("127.0.0.1:0")
    other = f"unix:{tmp_path}/socket"
    server.add_insecure_port(other)
    await server.start()
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as one, grpc.aio.insecure_channel(other) as another:
        yield [one, another]
    await server.stop(None)


async def test_reflection_finds_the_file_of_a_method_as_grpcurl_asks_for_it(channels) -> None:
    symbols = ("gig.v1.JobService.PlaceJob", "gig.v1.JobService.FlyJob")
    requests = (reflection_pb2.ServerReflectionRequest(file_containing_symbol=symbol) for symbol in symbols)
    stub = reflection_pb2_grpc.ServerReflectionStub(channels[0])

    known, unknown = [response async for response in stub.ServerReflectionInfo(requests)]

    file = FileDescriptorProto.FromString(known.file_descriptor_response.file_descriptor_proto[0])
    assert file.name == job_service_pb.DESCRIPTOR.name
    assert unknown.error_response.error_code == grpc.StatusCode.NOT_FOUND.value[0]


async def test_streams_of_health_and_reflection_share_the_limits_of_an_address_and_in_total(channels) -> None:
    health = health_pb2_grpc.HealthStub(channels[0])
    reflected = reflection_pb2_grpc.ServerReflectionStub(channels[0])
    watches = [health.Watch(CHECK) for _ in range(2)]
    for watch in watches:
        await watch.read()

    asked = reflected.ServerReflectionInfo()
    await asked.write(LIST)
    listed = (await asked.read()).list_services_response.service
    assert {service.name for service in listed} == {"gig.v1.JobService", *SERVICE_NAMES}

    for late in (health.Watch(CHECK), reflected.ServerReflectionInfo(iter([LIST]))):
        assert await late.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    # Unary calls need no place.
    assert (await health.Check(CHECK)).status == health_pb2.HealthCheckResponse.SERVING

    # The other address has places left, until all are in use.
    others = [health_pb2_grpc.HealthStub(channels[1]).Watch(CHECK) for _ in range(2)]
    for watch in others:
        assert (await watch.read()).status == health_pb2.HealthCheckResponse.SERVING
    assert await health_pb2_grpc.HealthStub(channels[1]).Watch(CHECK).code() is grpc.StatusCode.RESOURCE_EXHAUSTED

    await asked.done_writing()
    assert await asked.read() is grpc.aio.EOF
    again = reflected.ServerReflectionInfo()
    await again.write(LIST)
    assert (await again.read()).list_services_response.service

    for stream in (again, *watches, *others):
        stream.cancel()


@pytest.mark.parametrize("data", [b"\xff", b"\xff\xff", UNKNOWN_FIELD * MAX_MESSAGE], ids=["damaged", "odd", "large"])
async def test_health_and_reflection_refuse_malformed_and_large_messages(channels, data) -> None:
    check = channels[0].unary_unary("/grpc.health.v1.Health/Check")(data)
    assert await check.code() is grpc.StatusCode.INVALID_ARGUMENT
    watch = channels[0].unary_stream("/grpc.health.v1.Health/Watch")(data)
    assert await watch.code() is grpc.StatusCode.INVALID_ARGUMENT
    for name in SERVICE_NAMES:
        asked = channels[0].stream_stream(f"/{name}/ServerReflectionInfo")(iter([data]))
        assert await asked.code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_an_address_that_sends_too_much_to_health_is_refused_and_others_are_served(channels, rate_clock) -> None:
    """A large message costs as much as many small ones."""
    health = health_pb2_grpc.HealthStub(channels[0])
    large = channels[0].unary_unary("/grpc.health.v1.Health/Check")
    data = UNKNOWN_FIELD * 1_000_000
    codes = await asyncio.gather(*(large(data).code() for _ in range(8)))
    assert grpc.StatusCode.RESOURCE_EXHAUSTED in codes
    checks = [health.Check(CHECK) for _ in range(limits.REQUESTS_PER_SECOND * limits.CALL_BURST_S)]
    assert grpc.StatusCode.RESOURCE_EXHAUSTED in [await check.code() for check in checks]
    rate_clock[0] += 2.5 / limits.REQUESTS_PER_SECOND
    asked = reflection_pb2_grpc.ServerReflectionStub(channels[0]).ServerReflectionInfo()
    # Read each answer before the next write: gRPC loses the status of a stream that ends during a write.
    for _ in range(2):
        await asked.write(LIST)
        assert (await asked.read()).list_services_response.service
    await asked.write(LIST)
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await asked.read()
    assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    answer = await health_pb2_grpc.HealthStub(channels[1]).Check(CHECK)
    assert answer.status == health_pb2.HealthCheckResponse.SERVING


def test_the_page_about_the_stream_states_the_limits_of_keep_alive() -> None:
    page = (Path(__file__).parents[3] / "docs/guides/courier-app.md").read_text("utf-8")
    (section,) = [part for part in page.split("\n## ") if part.startswith("Keep-alive\n")]
    limits = dict(OPTIONS)
    assert f"**{limits['grpc.http2.min_ping_interval_without_data_ms'] // 1000} s**" in section
    assert f"after {limits['grpc.keepalive_time_ms'] // 1000} s" in section
    assert f"within {limits['grpc.keepalive_timeout_ms'] // 1000} s" in section
