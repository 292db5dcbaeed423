"""Apps without gRPC use every method over the Connect protocol. The client is an independent implementation of it."""

import asyncio
import io
import zipfile
from collections.abc import AsyncIterator
from typing import Any

import pytest
from connectrpc.client import ConnectClient
from connectrpc.code import Code
from connectrpc.compat import google_protobuf_binary_codec, google_protobuf_json_codec
from connectrpc.errors import ConnectError
from connectrpc.method import IdempotencyLevel, MethodInfo, StreamType
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc import error_details_pb2

from gig.v1 import pb
from services.calls.contract import METHODS
from tests.support.signing import WALLET, signature
from tests.support.stream import LIMIT_S, place_request

CODECS = {"binary": google_protobuf_binary_codec(), "json": google_protobuf_json_codec()}


class Client:
    """Calls methods by their paths, with the token of the person whom a request is about.

    It sets no deadline of its own: the library would replace the one in the headers of a call.
    """

    def __init__(self, port: int, codec: Any) -> None:
        self._client = ConnectClient(f"http://127.0.0.1:{port}", codec=codec)

    async def call(self, path: str, request: Message, **headers: str) -> Any:
        return await self._client.execute_unary(
            request=request, method=described(path), headers=signed(path, request) | headers
        )

    def watch(self, path: str, request: Message, **headers: str) -> AsyncIterator[Any]:
        return self._client.execute_server_stream(
            request=request, method=described(path), headers=signed(path, request) | headers
        )


def described(path: str) -> MethodInfo[Any, Any]:
    method = METHODS[path]
    return MethodInfo(
        name=method.name,
        service_name=method.containing_service.full_name,
        input=GetMessageClass(method.input_type),
        output=GetMessageClass(method.output_type),
        idempotency_level=IdempotencyLevel.UNKNOWN,
        stream_type=StreamType.SERVER_STREAM if method.server_streaming else StreamType.UNARY,
    )


def signed(path: str, request: Message) -> dict[str, str]:
    return dict(signature(WALLET, f"gig.v1.{path}", request))


@pytest.fixture(params=CODECS)
def client(request: pytest.FixtureRequest, server) -> Client:
    return Client(server.http_port, CODECS[request.param])


async def test_a_client_quotes_places_watches_and_cancels_a_job(client: Client, name: str, island) -> None:
    wanted = place_request(name, island).spec
    quoted = await client.call(
        "JobService/QuoteJob", pb.QuoteJobRequest(request_id=f"{name}-q", client_id=name, spec=wanted)
    )
    placed = await client.call(
        "JobService/PlaceJob",
        pb.PlaceJobRequest(request_id=f"{name}-p", client_id=name, quote_id=quoted.quote.quote_id),
    )
    assert placed.job.fare == quoted.quote.fare

    states = []
    async with asyncio.timeout(LIMIT_S):
        async for answer in client.watch(
            "JobService/WatchJob", pb.WatchJobRequest(job_id=placed.job.job_id), **dict(WALLET.client(name))
        ):
            states.append(answer.job.state)
            if len(states) == 1:
                request = pb.CancelJobRequest(request_id=f"{name}-c", client_id=name, job_id=placed.job.job_id)
                await client.call("JobService/CancelJob", request)

    assert (states[0], states[-1]) == (pb.JOB_STATE_QUEUED, pb.JOB_STATE_CANCELLED)


async def test_an_error_has_the_same_details_as_over_grpc(client: Client, name: str, island) -> None:
    request = place_request(name, island)
    request.spec.pickup.position.latitude = 91
    with pytest.raises(ConnectError, match="latitude: must be from -90 to 90") as refused:
        await client.call("JobService/PlaceJob", request)
    assert refused.value.code is Code.INVALID_ARGUMENT
    details = {detail.type_name: detail.message_bytes for detail in refused.value.details}
    violations = error_details_pb2.BadRequest.FromString(details["google.rpc.BadRequest"]).field_violations
    assert [violation.field for violation in violations] == ["spec.pickup.position.latitude"]
    assert error_details_pb2.ErrorInfo.FromString(details["google.rpc.ErrorInfo"]).reason == "INVALID_FIELD"


async def test_a_stream_ends_with_the_error_of_its_call(client: Client, name: str) -> None:
    request = pb.WatchJobRequest(job_id=f"{name}-none")
    with pytest.raises(ConnectError) as refused:
        await anext(client.watch("JobService/WatchJob", request, **dict(WALLET.client(name))))
    assert refused.value.code is Code.NOT_FOUND


async def test_an_export_arrives_complete(client: Client, name: str, island) -> None:
    await client.call("JobService/PlaceJob", place_request(name, island))
    request = pb.ExportMyDataRequest(person_id=name)
    path = "TransparencyService/ExportMyData"
    parts = [part async for part in client.watch(path, request, **dict(WALLET.client(name)))]
    with zipfile.ZipFile(io.BytesIO(b"".join(part.chunk for part in parts))) as archive:
        assert archive.testzip() is None


async def test_a_deadline_applies_on_the_server(client: Client, name: str, island) -> None:
    placed = await client.call("JobService/PlaceJob", place_request(name, island))
    request = pb.WatchJobRequest(job_id=placed.job.job_id)
    headers = dict(WALLET.client(name)) | {"connect-timeout-ms": "300"}

    async def watch_until_the_end() -> None:
        async for _ in client.watch("JobService/WatchJob", request, **headers):
            pass

    with pytest.raises(ConnectError, match="longer") as passed:
        await asyncio.wait_for(watch_until_the_end(), LIMIT_S)
    assert passed.value.code is Code.DEADLINE_EXCEEDED
