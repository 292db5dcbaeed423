"""`gig bench overload`: latency of accepted calls, and memory, while clients send far more than the server accepts.

``p99_ratio``: the p99 latency of accepted calls during the flood, divided by the p99 latency before it.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import shutil
import struct
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Any

import grpc
import numpy as np
import psutil
import typer

from gig.v1 import job_service_pb2_grpc as rpc
from load_tests.benchmarks.harness import Benchmark, Result, missing_for_server, progress
from load_tests.load.people.clients import place_request
from load_tests.load.people.wallet import Wallet
from load_tests.load.processes.server import ServerProcess, running_server

FLOOD = "h2load"
FLOOD_MISSING = f"{FLOOD} is not installed (on Debian: apt-get install nghttp2-client)"
# Requests per second on each connection of the flood.
RATE_OF_CONNECTION = 10
# The measured calls: their share of the capacity, and the number of clients.
MEASURED_SHARE, CLIENTS = 0.75, 50
WARM_UP_S = 2.0
# Seconds from the start of the flood to its full rate.
RISE_S = 2.0
# After the flood: length and number of the windows in which to measure p99.
WINDOW_S, WINDOWS = 1.0, 10
CALL_LIMIT_S = 10.0
# Counts calls that ended, accepted or refused.
CALLS = "gig_grpc_calls_total"


@dataclass
class CallResults:
    """Latencies of accepted calls in milliseconds after their scheduled times, and the status codes of all calls."""

    latencies_ms: list[float] = field(default_factory=list)
    codes: Counter[str] = field(default_factory=Counter)

    def summary(self) -> dict[str, Any]:
        """Return percentiles of the latencies, and the number of calls by status code."""
        latencies_ms = np.array(self.latencies_ms or [float("nan")])
        p50, p99 = np.percentile(latencies_ms, [50, 99])
        return {"p50_ms": round(float(p50), 2), "p99_ms": round(float(p99), 2), "calls": dict(self.codes)}


async def run(
    capacity: Annotated[int, typer.Option(min=10, help="Calls per second that the server accepts.")] = 200,
    times: Annotated[float, typer.Option(min=1, help="How many times its capacity to send.")] = 10.0,
    seconds: Annotated[float, typer.Option(min=2, help="Seconds to measure, before and during the overload.")] = 20.0,
) -> Result:
    """Send ten times as many calls as the server accepts, and measure the latency of accepted calls."""
    if not shutil.which(FLOOD):
        raise RuntimeError(FLOOD_MISSING)
    flags = ("--capacity", str(capacity), "--calls-per-second", "1000000")
    options = [("grpc.use_local_subchannel_pool", 1)]
    async with running_server(*flags) as server, grpc.aio.insecure_channel(server.target, options) as channel:
        client = Caller(rpc.JobServiceStub(channel).PlaceJob, server.wallet, capacity * MEASURED_SHARE)
        await client.run(WARM_UP_S, "warm")
        progress("Measuring normal load")
        calm = await client.run(seconds, "calm")
        resident = [_resident_mib(server.pid)]
        with _flood(server, capacity * times, seconds):
            await asyncio.sleep(2 * RISE_S)
            progress("Measuring the overload")
            before = await server.metric(CALLS, method="JobService/PlaceJob")
            began = time.perf_counter()
            flooded = await client.run(seconds, "flood")
            offered = (await server.metric(CALLS, method="JobService/PlaceJob") - before) / (
                time.perf_counter() - began
            )
            resident.append(_resident_mib(server.pid))
        progress("Measuring the recovery")
        recovery_s = await _recovery(client, calm.summary()["p99_ms"])
        resident.append(_resident_mib(server.pid))
    before_flood, during_flood = calm.summary(), flooded.summary()
    return {
        "capacity": capacity,
        "offered_per_s": round(offered),
        "offered_times": round(offered / capacity, 1),
        "calm": before_flood,
        "flooded": during_flood,
        "p99_ratio": round(during_flood["p99_ms"] / before_flood["p99_ms"], 2),
        "recovery_s": recovery_s,
        "resident_mib": resident,
    }


class Caller:
    """Places jobs at a constant rate, without waiting for the responses."""

    def __init__(self, place: Any, wallet: Wallet, rate: float) -> None:
        self._place, self._wallet, self._rate = place, wallet, rate

    async def run(self, seconds: float, name: str) -> CallResults:
        """Place jobs for this many seconds and wait for the responses."""
        results, began = CallResults(), time.perf_counter()
        calls = []
        for number in range(int(self._rate * seconds)):
            due = began + number / self._rate
            await asyncio.sleep(max(due - time.perf_counter(), 0.0))
            calls.append(asyncio.create_task(self._one(results, due, number, name)))
        await asyncio.gather(*calls)
        return results

    async def _one(self, results: CallResults, due: float, number: int, name: str) -> None:
        client_id = f"{name}-{number % CLIENTS}"
        request = place_request(client_id, f"{name}-{number}")
        try:
            await self._place(request, metadata=self._wallet.client(client_id), timeout=CALL_LIMIT_S)
        except grpc.aio.AioRpcError as error:
            results.codes[error.code().name] += 1
            return
        results.codes["OK"] += 1
        results.latencies_ms.append((time.perf_counter() - due) * 1000)


@contextlib.contextmanager
def _flood(server: ServerProcess, rate: float, seconds: float) -> Iterator[None]:
    """Repeat one request over many connections at a constant rate, like apps that retry without a response.

    The flood must be cheap to send, because the server runs on the same machine.
    """
    with tempfile.TemporaryDirectory() as folder:
        body = place_request("flood", "again").SerializeToString()
        path = Path(folder, "request")
        # A gRPC frame: one byte for "not compressed", four bytes for the length.
        path.write_bytes(b"\0" + struct.pack(">I", len(body)) + body)
        headers = {"authorization": server.wallet.client("flood")[0][1], "te": "trailers"}
        headers["content-type"] = "application/grpc"
        connections = math.ceil(rate / RATE_OF_CONNECTION)
        command = ["nice", FLOOD, f"--clients={connections}", f"--rps={RATE_OF_CONNECTION}", "--threads=1"]
        # Open the connections one after another, so that their requests are staggered too.
        command += ["--rate=1", f"--rate-period={max(round(1000 * RISE_S / connections), 1)}ms"]
        command += [f"--requests={math.ceil(rate * (seconds + 4 * RISE_S))}"]
        command += [f"--data={path}", *(part for name, value in headers.items() for part in ("-H", f"{name}: {value}"))]
        url = f"http://{server.target}/gig.v1.JobService/PlaceJob"
        quiet = subprocess.DEVNULL
        with subprocess.Popen([*command, url], stdout=quiet, stderr=quiet) as flood:
            yield
            flood.terminate()


async def _recovery(client: Caller, calm_p99_ms: float) -> float | None:
    """Return the seconds until p99 is under twice the normal one and nothing is refused; None if that takes longer."""
    for window in range(WINDOWS):
        results = await client.run(WINDOW_S, f"after-{window}")
        if set(results.codes) == {"OK"} and results.summary()["p99_ms"] < 2 * calm_p99_ms:
            return (window + 1) * WINDOW_S
    return None


def _resident_mib(pid: int) -> int:
    return psutil.Process(pid).memory_info().rss // 2**20


def _missing() -> str | None:
    return missing_for_server() if shutil.which(FLOOD) else FLOOD_MISSING


BENCHMARK = Benchmark(run, short="--seconds 3", missing=_missing)
