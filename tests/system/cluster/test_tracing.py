"""With a collector in the environment, each call has a span at the edge and a child of it at the worker."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import grpc
import pytest
from aiohttp import web
from google.protobuf.json_format import MessageToDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from load_tests.load.processes.cluster import running_cluster
from tests.support.signing import signed_channel
from tests.support.stream import place_request

TRACE, CALLER = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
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


@asynccontextmanager
async def collecting() -> AsyncIterator[Collector]:
    collector, app = Collector(), web.Application()
    app.add_routes([web.post("/v1/traces", collector.receive)])
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    collector.port = runner.addresses[0][1]
    yield collector
    await runner.cleanup()


async def test_a_trace_goes_from_the_caller_through_the_edge_to_the_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    async with collecting() as collector:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{collector.port}")
        monkeypatch.setenv("OTEL_BSP_SCHEDULE_DELAY", "50")  # milliseconds
        async with running_cluster() as cluster:
            await cluster.add_worker("worker-1", ["paris"])
            await cluster.add_edge("edge-1")
            async with signed_channel(cluster.target, cluster.wallet) as channel:
                jobs, metadata = job_rpc.JobServiceStub(channel), (("traceparent", TRACEPARENT),)
                await jobs.PlaceJob(place_request("anna", (1.0, 1.0)), metadata=metadata)
                with pytest.raises(grpc.aio.AioRpcError):
                    await jobs.GetJob(job_pb.GetJobRequest(job_id="unknown"), metadata=metadata)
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
        "import sys; from services.calls.tracing import traced; import services.edge.edge, services.worker.markets; "
        "worker = object(); assert traced(worker, 'edge') is worker; print('opentelemetry' in sys.modules)"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, env={})
    assert done.stdout == "False\n"
