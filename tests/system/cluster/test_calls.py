"""Calls go through an edge to a worker: also over HTTP, and with a span in both if a collector is named."""

import asyncio
import json
import subprocess
import sys
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import grpc
import pytest
from aiohttp import web
from google.protobuf.json_format import MessageToDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from gig.client import AsyncOperatorClient, AsyncRiderClient, NotAuthenticated
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from load_tests.load_generator.processes.cluster import LocalCluster, running_cluster
from office.reports import files
from services.calls.caller import bearer
from tests.support.http_streams import error_code, next_message, open_stream
from tests.support.signing import signed_channel
from tests.support.stream import place_request
from tests.system.api.http.test_connect_requests import STREAM, envelope, messages

TRACE = "0af7651916cd43dd8448eb211c80319c"
CALLER = "b7ad6b7169203331"
TRACEPARENT = f"00-{TRACE}-{CALLER}-01"


class Collector:
    """Receives spans over OTLP/HTTP. ``spans``: by trace, place and method."""

    def __init__(self) -> None:
        self.port = 0
        self._received = asyncio.Condition()
        self._spans: dict[tuple[str, str], dict] = {}

    async def receive(self, request: web.Request) -> web.Response:
        exported = ExportTraceServiceRequest.FromString(await request.read())
        async with self._received:
            for scope in (scope for resource in exported.resource_spans for scope in resource.scope_spans):
                for span in scope.spans:
                    if span.trace_id.hex() == TRACE:
                        self._spans[scope.scope.name, span.name] = {
                            "id": span.span_id.hex(),
                            "parent": span.parent_span_id.hex(),
                            "attributes": {one.key: MessageToDict(one.value) for one in span.attributes},
                        }
            self._received.notify_all()
        return web.Response()

    async def span(self, scope: str, name: str) -> dict:
        """Return a span of the trace, once it has arrived."""
        async with self._received:
            await self._received.wait_for(lambda: (scope, name) in self._spans)
            return self._spans[scope, name]


@pytest.fixture(scope="module")
async def collector() -> AsyncIterator[Collector]:
    collector = Collector()
    app = web.Application()
    app.add_routes([web.post("/v1/traces", collector.receive)])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    collector.port = runner.addresses[0][1]
    yield collector
    await runner.cleanup()


@pytest.fixture(scope="module")
async def cluster(collector: Collector) -> AsyncIterator[LocalCluster]:
    async with running_cluster() as cluster:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{collector.port}")
            patch.setenv("OTEL_BSP_SCHEDULE_DELAY", "50")  # milliseconds
            await cluster.add_worker("worker-1", ["paris"])
            await cluster.add_edge("edge-1")
        yield cluster


async def test_an_app_places_and_watches_a_job_over_http(cluster: LocalCluster) -> None:
    base = f"http://127.0.0.1:{cluster.edges['edge-1'].http_port}"
    headers = dict(cluster.wallet.client("ben"))
    async with aiohttp.ClientSession(base, headers=headers) as http:
        request = MessageToDict(place_request("ben", (1.0, 1.0)))
        async with http.post("/gig.v1.JobService/PlaceJob", json=request) as answer:
            job = (await answer.json())["job"]
        watch = envelope(json.dumps({"jobId": job["jobId"]}).encode())
        deadline = STREAM | {"Connect-Timeout-Ms": "500"}
        async with http.post("/gig.v1.JobService/WatchJob", data=watch, headers=deadline) as answer:
            first, *_, (flags, end) = messages(await answer.read())
        assert first == (0, {"job": job})
        assert (flags, end["error"]["code"]) == (2, "deadline_exceeded")
        async with http.post("/gig.v1.JobService/GetJob", json={"jobId": "none"}) as answer:
            assert (answer.status, (await answer.json())["code"]) == (404, "not_found")


async def test_a_tracking_link_works_through_an_edge_without_a_token(cluster: LocalCluster) -> None:
    async with signed_channel(cluster.target, cluster.wallet) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        job = (await jobs.PlaceJob(place_request("cy", (2.0, 2.0)))).job
        link = (await jobs.GetTrackingLink(pb.GetTrackingLinkRequest(job_id=job.job_id))).link
    page, _, secret = link.partition("#")
    async with aiohttp.ClientSession() as http:
        async with http.post(f"{page}/job", json={"secret": secret}) as response:
            assert (await response.json())["number"] == job.number
        async with http.post(f"{page}/job", json={"secret": f"{secret}0"}) as response:
            assert response.status == 404


async def test_a_representative_gets_a_document_in_their_language_through_an_edge(cluster: LocalCluster) -> None:
    request = pb.GetReportRequest(kind="REPORT_KIND_EVALUATION", format="REPORT_FORMAT_PDF")
    metadata = *bearer(cluster.wallet.token("representative", "rita")), ("accept-language", "fr")
    async with grpc.aio.insecure_channel(cluster.target) as channel:
        response = await transparency_rpc.TransparencyServiceStub(channel).GetReport(request, metadata=metadata)
    file = files.read_stamp(response.content)
    assert (file.form, file.language, file.request.public) == ("pdf", "fr", True)


async def test_a_device_works_on_every_edge_until_a_sign_out_on_one_ends_all_its_streams(cluster: LocalCluster) -> None:
    first = cluster.edges["edge-1"]
    second = await cluster.add_edge("edge-2")
    async with (
        AsyncOperatorClient(first.target, "olu", cluster.wallet.token("operator", "olu")) as operator,
        aiohttp.ClientSession(f"http://127.0.0.1:{second.http_port}") as http,
        grpc.aio.insecure_channel(second.target) as channel,
    ):
        link = (await operator.invite("ivy", ["courier", "client", "reviewer"])).link
        token = (await (await http.post("/session/token", data=link)).json())["token"]
        again = await http.post(f"http://127.0.0.1:{first.http_port}/session/token", data=link)
        assert (again.status, "used before" in await again.text()) == (401, True)
        metadata = bearer(token)
        jobs = job_rpc.JobServiceStub(channel)
        job_id = (await jobs.PlaceJob(place_request("ivy", (5.0, 5.0)), metadata=metadata)).job.job_id
        watch = jobs.WatchJob(pb.WatchJobRequest(job_id=job_id), metadata=metadata)
        shift = courier_rpc.CourierServiceStub(channel).Connect(metadata=metadata)
        await shift.write(pb.ConnectRequest(hello=pb.Hello(courier_id="ivy")))
        await asyncio.gather(watch.read(), shift.read())
        asked = envelope(json.dumps({"jobId": job_id}).encode())
        headers = dict(metadata)
        over_http = await http.post("/gig.v1.JobService/WatchJob", data=asked, headers=headers | STREAM)
        feed = await open_stream(http, "/api/PageService/WatchActivity", {"personId": "ivy"}, headers)
        assert over_http.status == 200
        assert "time" in await next_message(feed)
        async with await open_stream(http, "/api/PageService/WatchPublicOverview", {}) as public:
            assert "overview" in await next_message(public)

        await operator.call(pb.SignOutRequest(person_id="ivy", all_devices=True))
        for stream in (watch, shift):
            with pytest.raises(grpc.aio.AioRpcError, match="signed out"):
                await read_to_the_end(stream)
        assert messages(await over_http.read())[-1][1]["error"]["code"] == "unauthenticated"
        assert await error_code(feed) == "unauthenticated"
        assert "signed out" in await (await http.post("/session/token", data=token)).text()
        # The client gives up, also if its function keeps returning the token.
        async with AsyncRiderClient(first.target, "ivy", lambda: token) as rider:
            with pytest.raises(NotAuthenticated, match="signed out"):
                await rider.job(job_id)


async def test_a_tracker_reaches_its_market_and_no_trace_or_log_holds_its_key(
    cluster: LocalCluster, collector: Collector
) -> None:
    edge = cluster.edges["edge-1"]
    async with aiohttp.ClientSession(f"http://127.0.0.1:{edge.http_port}") as http:
        request = {"requestId": "tracker", "personId": "tom", "forTracker": True}
        headers = dict(bearer(cluster.wallet.token("courier", "tom")))
        key = (await (await http.post("/api/AccessService/CreateKey", json=request, headers=headers)).json())["key"]
        sent = await http.get(f"/osmand/{key}?lat=1&lon=1&timestamp=1700000000", headers={"traceparent": TRACEPARENT})
        assert (sent.status, await sent.text()) == (200, "")
    spans = [await collector.span(scope, "CourierService/ReportLocations") for scope in ("gig.edge", "gig.worker")]
    assert key[-48:] not in f"{spans} {edge.output.read_text('utf-8')}"


async def read_to_the_end(stream: Any) -> None:
    while await stream.read() is not grpc.aio.EOF:
        pass


async def test_a_trace_goes_from_the_caller_through_the_edge_to_the_worker(
    cluster: LocalCluster, collector: Collector
) -> None:
    async with signed_channel(cluster.target, cluster.wallet) as channel:
        jobs = job_rpc.JobServiceStub(channel)
        metadata = (("traceparent", TRACEPARENT),)
        await jobs.PlaceJob(place_request("anna", (1.0, 1.0)), metadata=metadata)
        with pytest.raises(grpc.aio.AioRpcError):
            await jobs.GetJob(pb.GetJobRequest(job_id="unknown"), metadata=metadata)
    edge = await collector.span("gig.edge", "JobService/PlaceJob")
    worker = await collector.span("gig.worker", "JobService/PlaceJob")
    assert (edge["parent"], worker["parent"]) == (CALLER, edge["id"])
    assert worker["attributes"]["gig.market"] == {"stringValue": "paris"}
    assert "anna" not in str((edge, worker))
    failed = await collector.span("gig.worker", "JobService/GetJob")
    not_found = str(grpc.StatusCode.NOT_FOUND.value[0])
    assert failed["attributes"]["rpc.grpc.status_code"] == {"intValue": not_found}


def test_without_a_collector_nothing_of_opentelemetry_is_imported() -> None:
    program = (
        "import sys; from services.calls.tracing import add_tracing; "
        "import services.edge.edge, services.worker.markets; "
        "worker = object(); assert add_tracing(worker, 'edge') is worker; print('opentelemetry' in sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, env={})
    assert done.stdout == "False\n"
