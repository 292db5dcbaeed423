"""`gig bench place`: benchmark PlaceJob over gRPC and HTTP, including the commit, against a bare gRPC echo.

Each request type is measured twice, in alternation, so that background load affects them all equally. ``calls_per_s``
and the latencies refer to gRPC.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial
from statistics import fmean
from typing import Annotated, Any

import aiohttp
import grpc
import numpy as np
import typer

from geo.units import Floats
from gig.v1 import job_service_pb2_grpc as rpc
from gig.v1 import pb
from load_tests.benchmarks.echo_server import ECHO, running_echo_server
from load_tests.benchmarks.harness import Benchmark, Peer, Result, missing_for_server, print_progress
from load_tests.load_generator.people.clients import place_request
from load_tests.load_generator.people.tokens import Metadata, Wallet
from load_tests.load_generator.processes.server import UNLIMITED, running_server

WARM_UP_S = 1.0


async def run(
    seconds: Annotated[float, typer.Option(min=1, help="Seconds to measure each request type.")] = 10.0,
    in_flight: Annotated[int, typer.Option(min=1, max=1024, help="Number of concurrent requests.")] = 64,
) -> Result:
    """Benchmark PlaceJob, including the commit, against a bare grpc.aio echo of the same message."""
    async with (
        running_server(*UNLIMITED) as server,
        grpc.aio.insecure_channel(server.target) as channel,
        running_echo_server() as echo_channel,
        aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as session,
    ):
        echo = echo_channel.unary_unary(ECHO, pb.PlaceJobRequest.SerializeToString, pb.PlaceJobRequest.FromString)
        place = rpc.JobServiceStub(channel).PlaceJob
        place_over_http = partial(_place_over_http, session)

        echo_runs = []
        grpc_runs = []
        http_runs = []
        for turn in range(2):
            print_progress(f"Echo, run {turn + 1} of 2")
            echo_runs.append(await _measure_calls(echo, server.wallet, seconds / 2, in_flight, f"e{turn}"))
            print_progress(f"PlaceJob over gRPC, run {turn + 1} of 2")
            grpc_runs.append(await _measure_calls(place, server.wallet, seconds / 2, in_flight, f"p{turn}"))
            print_progress(f"PlaceJob over HTTP, run {turn + 1} of 2")
            http_runs.append(await _measure_calls(place_over_http, server.wallet, seconds / 2, in_flight, f"c{turn}"))

    latencies = np.concatenate([latency for _, latency in grpc_runs]) * 1000
    calls_per_s = fmean(rate for rate, _ in grpc_runs)
    echo_per_s = fmean(rate for rate, _ in echo_runs)
    connect_per_s = fmean(rate for rate, _ in http_runs)
    return {
        "calls_per_s": round(calls_per_s, 1),
        "grpc_calls_per_s": round(calls_per_s, 1),
        "connect_calls_per_s": round(connect_per_s, 1),
        "p50_ms": round(float(np.percentile(latencies, 50)), 2),
        "p99_ms": round(float(np.percentile(latencies, 99)), 2),
        "echo_calls_per_s": round(echo_per_s, 1),
        "share_of_echo": round(calls_per_s / echo_per_s, 3),
        "in_flight": in_flight,
        "calls": int(latencies.size),
    }


async def _place_over_http(
    session: aiohttp.ClientSession, request: pb.PlaceJobRequest, metadata: Metadata
) -> pb.PlaceJobResponse:
    """Call PlaceJob over the Connect protocol, using binary protobuf encoding."""
    headers = {"Content-Type": "application/proto", **dict(metadata)}
    path = "/gig.v1.JobService/PlaceJob"
    async with session.post(path, data=request.SerializeToString(), headers=headers) as response:
        response.raise_for_status()
        return pb.PlaceJobResponse.FromString(await response.read())


async def _measure_calls(
    method: Callable[..., Awaitable[Any]], wallet: Wallet, seconds: float, in_flight: int, request_id_prefix: str
) -> tuple[float, Floats]:
    """Run ``in_flight`` closed-loop callers, and return (requests per second, latencies in seconds)."""
    latencies: list[float] = []
    began = time.perf_counter() + WARM_UP_S
    until = began + seconds

    async def call_repeatedly(index: int) -> None:
        request = place_request(f"client-{index}")
        metadata = wallet.client(f"client-{index}")

        number = 0
        while (sent := time.perf_counter()) < until:
            number += 1
            request.request_id = f"{request_id_prefix}-{number}"
            await method(request, metadata=metadata)
            done = time.perf_counter()
            if sent >= began and done <= until:
                latencies.append(done - sent)

    await asyncio.gather(*(call_repeatedly(index) for index in range(in_flight)))
    if not latencies:
        raise RuntimeError("no request completed during the measurement: raise --seconds or lower --in-flight")
    return len(latencies) / seconds, np.array(latencies)


def _list_peers(result: Result) -> list[Peer]:
    return [Peer("grpcio, echo", "calls a second", result["calls_per_s"], result["echo_calls_per_s"])]


BENCHMARK = Benchmark(run=run, short="--seconds 3", peers=_list_peers, missing=missing_for_server)
