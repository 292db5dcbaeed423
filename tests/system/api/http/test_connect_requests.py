"""The server answers every request for a method over HTTP with a result or a clear error."""

import gzip
import json
import struct
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

import aiohttp
import pytest
from google.protobuf.json_format import MessageToDict

from services.calls.contract import METHODS
from tests.support.processes import metric_of
from tests.support.signing import WALLET
from tests.support.stream import LIMIT_S, place_request
from tests.system.in_process import serving

JSON = {"Content-Type": "application/json"}
BINARY = {"Content-Type": "application/proto"}
STREAM = {"Content-Type": "application/connect+json"}
GET_JOB = "/gig.v1.JobService/GetJob"
WATCH_JOB = "/gig.v1.JobService/WatchJob"
CONNECT = "/gig.v1.CourierService/Connect"


def envelope(message: bytes, flags: int = 0) -> bytes:
    return struct.pack(">BI", flags, len(message)) + message


def messages(body: bytes) -> list[tuple[int, Any]]:
    """Return the flags and the JSON of each message of a stream."""
    found = []
    while body:
        flags, length = struct.unpack_from(">BI", body)
        found.append((flags, json.loads(body[5 : 5 + length])))
        body = body[5 + length :]
    return found


@pytest.fixture
async def http(server, name: str) -> AsyncIterator[aiohttp.ClientSession]:
    """Return a session with the token of a client."""
    base = f"http://127.0.0.1:{server.http_port}"
    headers = dict(WALLET.client(name))
    limit = aiohttp.ClientTimeout(LIMIT_S)
    async with aiohttp.ClientSession(base, headers=headers, timeout=limit) as session:
        yield session


@dataclass(frozen=True)
class Case:
    """A request that is refused."""

    status: int
    code: str
    message: str
    path: str = GET_JOB
    method: str = "POST"
    headers: dict[str, str] = field(default_factory=lambda: JSON)
    body: bytes = b'{"jobId": "none"}'


UNARY = {
    "no job": Case(404, "not_found", "no job"),
    "no content type": Case(415, "unknown", "application/json or application/proto", headers={"Content-Type": ""}),
    "another content type": Case(415, "unknown", "application/json", headers={"Content-Type": "image/jpeg"}),
    "the content type of a stream": Case(415, "unknown", "application/json", headers=STREAM),
    "a form": Case(415, "unknown", "content-type", headers={"Content-Type": "application/x-www-form-urlencoded"}),
    "no token": Case(401, "unauthenticated", "gig token", headers=JSON | {"Authorization": ""}),
    "another version": Case(400, "invalid_argument", "must be 1", headers=JSON | {"Connect-Protocol-Version": "2"}),
    "a deadline in the past": Case(504, "deadline_exceeded", "longer", headers=JSON | {"Connect-Timeout-Ms": "0"}),
    "br": Case(415, "unimplemented", "identity or gzip", headers=JSON | {"Content-Encoding": "br"}),
    "no gzip": Case(400, "invalid_argument", "not valid gzip", headers=JSON | {"Content-Encoding": "gzip"}),
    "half of a gzip stream": Case(
        400,
        "invalid_argument",
        "complete gzip",
        headers=JSON | {"Content-Encoding": "gzip"},
        body=gzip.compress(b'{"jobId": "none"}')[:-9],
    ),
    "a compression bomb": Case(
        413,
        "resource_exhausted",
        "not exceed 65536 bytes",
        headers=JSON | {"Content-Encoding": "gzip"},
        body=gzip.compress(bytes(50_000_000)),
    ),
    "a long body": Case(413, "resource_exhausted", "not exceed 65536 bytes", body=b" " * 70_000),
    "no JSON": Case(400, "invalid_argument", "not JSON for gig.v1.GetJobRequest", body=b"{"),
    "a misspelt required field": Case(400, "invalid_argument", "did you mean job_id?", body=b'{"jobid": "a"}'),
    "an unknown choice": Case(
        400,
        "invalid_argument",
        "must be one of JOB_KIND_RIDE, JOB_KIND_DELIVERY",
        path="/gig.v1.JobService/GetAvailability",
        body=b'{"kind": "RIDE"}',
    ),
    "no protobuf": Case(400, "invalid_argument", "not a valid message", headers=BINARY, body=b"\xff\xff"),
    "a role without access": Case(403, "permission_denied", "roles", path="/gig.v1.OversightService/SetZones"),
    "GET": Case(405, "unknown", "with POST", method="GET"),
    "an unknown method": Case(404, "unimplemented", "/openapi.json", path="/gig.v1.JobService/GetJobs"),
    "a stream's method": Case(415, "unknown", "application/connect+json", path=WATCH_JOB),
    "both directions": Case(501, "unimplemented", "call it over gRPC", path=CONNECT),
}


@pytest.mark.parametrize("timeout", ["", "-1", "+5000", "5_000", "5000.0", "5e3", "0x10", "5000m", "٣", "1" * 11])
async def test_a_deadline_is_a_number_of_at_most_ten_digits(http: aiohttp.ClientSession, timeout: str) -> None:
    headers = JSON | {"Connect-Timeout-Ms": timeout}
    async with http.post(GET_JOB, data=b'{"jobId": "none"}', headers=headers) as answer:
        assert (answer.status, (await answer.json())["code"]) == (400, "invalid_argument")


@pytest.mark.parametrize("name_of_case", UNARY)
async def test_a_wrong_request_gets_an_error_that_says_what_to_do(
    http: aiohttp.ClientSession, name_of_case: str
) -> None:
    case = UNARY[name_of_case]
    async with http.request(case.method, case.path, data=case.body, headers=case.headers) as answer:
        text = await answer.text()
    assert (answer.status, case.message in text) == (case.status, True), text
    assert (answer.content_type, json.loads(text)["code"]) == ("application/json", case.code)


ONE = envelope(b'{"jobId": "none"}')
PACKED = envelope(gzip.compress(b'{"jobId": "none"}'), 1)
STREAMS = {
    "no job": Case(200, "not_found", "no job", body=ONE),
    "a compressed message": Case(
        200, "not_found", "no job", headers=STREAM | {"Connect-Content-Encoding": "gzip"}, body=PACKED
    ),
    "no message": Case(200, "unimplemented", "no message", body=b""),
    "two messages": Case(200, "unimplemented", "more than one", body=ONE * 2),
    "half of a head": Case(200, "invalid_argument", "is truncated", body=ONE[:3]),
    "half of a message": Case(200, "invalid_argument", "expected 22 bytes, but the body has 21", body=ONE[:-1]),
    "an endless message": Case(200, "invalid_argument", "is truncated", body=b"\0\xff\xff\xff\xff{}"),
    "the flag of an end": Case(200, "invalid_argument", "must be 0 or 1, not 2", body=envelope(b"{}", 2)),
    "an unannounced compression": Case(200, "internal", "connect-content-encoding", body=PACKED),
    "br": Case(200, "unimplemented", "identity or gzip", headers=STREAM | {"Connect-Content-Encoding": "br"}, body=ONE),
    "a compression bomb": Case(
        200,
        "resource_exhausted",
        "not exceed 65536 bytes",
        headers=STREAM | {"Connect-Content-Encoding": "gzip"},
        body=envelope(gzip.compress(bytes(50_000_000)), 1),
    ),
    "no token": Case(200, "unauthenticated", "gig token", headers=STREAM | {"Authorization": ""}, body=ONE),
    "a deadline in the past": Case(
        200, "deadline_exceeded", "longer", headers=STREAM | {"Connect-Timeout-Ms": "0"}, body=ONE
    ),
    "both directions": Case(200, "unimplemented", "call it over gRPC", path=CONNECT, body=ONE),
}


@pytest.mark.parametrize("name_of_case", STREAMS)
async def test_a_stream_that_fails_ends_with_the_error(http: aiohttp.ClientSession, name_of_case: str) -> None:
    case = STREAMS[name_of_case]
    path = WATCH_JOB if case.path == GET_JOB else case.path
    headers = STREAM if case.headers == JSON else case.headers
    async with http.post(path, data=case.body, headers=headers) as answer:
        assert (answer.status, answer.content_type) == (200, "application/connect+json")
        ((flags, end),) = messages(await answer.read())
    assert (flags, end["error"]["code"]) == (2, case.code)
    assert case.message in end["error"]["message"]


async def test_a_caller_without_a_token_learns_how_to_send_one(server) -> None:
    url = f"http://127.0.0.1:{server.http_port}{GET_JOB}"
    async with aiohttp.ClientSession() as session, session.post(url, json={}) as answer:
        assert (answer.status, "`authorization: Bearer <token>`" in await answer.text()) == (401, True)


async def test_another_http_method_is_refused_with_the_right_one(http: aiohttp.ClientSession) -> None:
    async with http.put(GET_JOB, data=b"{}", headers=JSON) as answer:
        assert (answer.status, answer.headers["Allow"]) == (405, "POST")


async def test_details_of_errors_are_readable_without_protobuf(http: aiohttp.ClientSession) -> None:
    async with http.post(GET_JOB, data=b"{}", headers=JSON) as answer:
        error = await answer.json()
    debug = {detail["type"]: detail["debug"] for detail in error["details"]}
    assert debug["google.rpc.BadRequest"] == {"fieldViolations": [{"field": "job_id", "description": "is required"}]}
    assert debug["google.rpc.ErrorInfo"]["reason"] == "INVALID_FIELD"


async def test_a_long_answer_is_compressed_if_the_client_accepts_gzip(http: aiohttp.ClientSession) -> None:
    path = "/gig.v1.OversightService/GetPolicy"
    sizes = {}
    for accepted in ("gzip", "identity"):
        async with http.post(path, data=b"{}", headers=JSON | {"Accept-Encoding": accepted}) as answer:
            assert answer.headers.get("Content-Encoding", "identity") == accepted
            sizes[accepted] = int(answer.headers["Content-Length"])
            assert "policy" in await answer.json()
    assert sizes["gzip"] < sizes["identity"] / 2


async def test_a_session_cookie_works_as_over_the_older_paths(server, name: str) -> None:
    base = f"http://127.0.0.1:{server.http_port}"
    async with aiohttp.ClientSession(base, cookie_jar=aiohttp.CookieJar(unsafe=True), headers=JSON) as session:
        async with session.post("/session", data=server.wallet.token("courier", name)) as answer:
            assert answer.status == 200
        for path in ("/gig.v1.PayService/GetStatement", "/api/PayService/GetStatement"):
            async with session.post(path, json={"workerId": name}) as answer:
                assert (answer.status, answer.content_type) == (200, "application/json")


async def test_a_closed_stream_frees_its_place(http: aiohttp.ClientSession, server, jobs, name: str, island) -> None:
    """More streams than one person may have open can follow each other."""
    job = (await jobs.PlaceJob(place_request(name, island))).job
    body = envelope(json.dumps({"jobId": job.job_id}).encode())
    for _ in range(70):
        async with http.post(WATCH_JOB, data=body, headers=STREAM) as answer:
            head = await answer.content.readexactly(5)
            assert head[0] == 0, await answer.content.read()
            answer.close()
    assert await metric_of(server, "gig_grpc_calls_total", method="JobService/WatchJob", code="CANCELLED") > 0
    # The lifetime of a stream is not a latency.
    assert await metric_of(server, "gig_grpc_call_seconds_count", method="JobService/WatchJob") == 0
    assert await metric_of(server, "gig_grpc_call_seconds_count", method="JobService/PlaceJob") > 0


async def test_a_stream_of_a_server_that_stops_ends_with_an_error(postgres) -> None:
    async with aiohttp.ClientSession() as session:
        async with serving(postgres) as server:
            base = f"http://127.0.0.1:{server.http_port}/gig.v1"
            headers = dict(server.wallet.client("ann"))
            request = MessageToDict(place_request("ann", (40.75, -73.98)))
            async with session.post(f"{base}.JobService/PlaceJob", json=request, headers=headers) as placed:
                job_id = (await placed.json())["job"]["jobId"]
            body = envelope(json.dumps({"jobId": job_id}).encode())
            stream = await session.post(f"{base}.JobService/WatchJob", data=body, headers=headers | STREAM)
            assert stream.status == 200
        *_, (flags, end) = messages(await stream.read())
    assert (flags, end["error"]["code"]) == (2, "unavailable")


async def test_every_method_of_the_contract_answers(server) -> None:
    found = {}
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as session:
        for path, method in METHODS.items():
            headers = STREAM if method.server_streaming else JSON
            async with session.post(f"/gig.v1.{path}", data=ONE, headers=headers) as answer:
                found[path] = (await answer.read()).partition(b'"code": "')[2].partition(b'"')[0].decode()
    assert found == dict.fromkeys(METHODS, "unauthenticated") | {"CourierService/Connect": "unimplemented"}
