"""Generate a rush hour and measure the server's resource usage at steady state."""

from __future__ import annotations

import asyncio
import csv
import tempfile
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from math import inf
from pathlib import Path
from random import Random
from time import monotonic
from typing import Any

import aiohttp
import psutil
from prometheus_client.parser import text_string_to_metric_families

from load_tests.load_generator.processes.server import ServerProcess, list_process_tree
from load_tests.traces.reading import Trace, read_trace
from services.runtime.event_loop import LATENCY_BUCKETS_S

# --- The trace

START = datetime(2026, 1, 6, 18, tzinfo=UTC)
LENGTH_S = 3600
RIDES_PER_COURIER = 3
# Shift starts are staggered over this many seconds.
ARRIVAL_S = 120
CENTRE = (51.0, 13.0)
# Standard deviations in degrees of latitude and longitude: 4 km around the centre, and 1.7 km around a pickup.
CITY_SPREAD = (0.036, 0.057)
TRIP_SPREAD = (0.0153, 0.0243)


def build_rush_hour(couriers: int, seed: int, min_length_s: float = 0.0) -> Trace:
    """Generate a trace of rides at a constant rate, lasting an hour or ``min_length_s``, whichever is longer."""
    chance = Random(seed)
    length_s = max(LENGTH_S, min_length_s)
    ride_count = round(couriers * RIDES_PER_COURIER * length_s / 3600)

    def draw_near(point: tuple[float, float], spread: tuple[float, float]) -> tuple[float, float]:
        return chance.gauss(point[0], spread[0]), chance.gauss(point[1], spread[1])

    def format_time(seconds: float) -> str:
        return (START + timedelta(seconds=seconds)).isoformat(timespec="milliseconds")

    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "rush-hour.csv")
        with path.open("w", encoding="utf-8", newline="") as file:
            writer = csv.writer(file)
            writer.writerow(
                ["request_time", "pickup_latitude", "pickup_longitude", "dropoff_latitude", "dropoff_longitude"]
            )
            for at_s in sorted(chance.uniform(0, length_s) for _ in range(ride_count)):
                pickup = draw_near(CENTRE, CITY_SPREAD)
                writer.writerow([format_time(at_s), *pickup, *draw_near(pickup, TRIP_SPREAD)])

        with path.with_suffix(".shifts.csv").open("w", encoding="utf-8", newline="") as file:
            writer = csv.writer(file)
            writer.writerow(["courier_id", "online_time", "offline_time", "latitude", "longitude"])
            for number in range(couriers):
                times = format_time(ARRIVAL_S * number / couriers), format_time(length_s + LENGTH_S)
                writer.writerow([f"courier-{number}", *times, *draw_near(CENTRE, CITY_SPREAD)])

        return read_trace(path)


# --- The server

# Market seconds between metrics scrapes. Scraping is part of the load, as it would be with Prometheus.
SCRAPE_EVERY_S = 15
# The market is steady once the jobs ended in the last WINDOW_S market seconds reach STEADY_SHARE of those placed.
WINDOW_S = 300
STEADY_SHARE = 0.95


@dataclass(frozen=True, slots=True, kw_only=True)
class Sample:
    """A sample of the server's metrics. Counts and CPU times are cumulative since startup.

    Attributes:
        at_s: When the sample was taken, in monotonic seconds.
        placed: The number of jobs placed.
        ended: The number of jobs that have reached a final state.
        processor_s: The CPU time of the main server process.
        children_s: The CPU time of its child processes: solvers, snapshots and PostgreSQL.
        memory_bytes: The resident memory of the main process.
        lags: The event loop lag histogram, as cumulative counts keyed by each bucket's upper bound in seconds.
    """

    at_s: float
    placed: float
    ended: float
    processor_s: float
    children_s: float
    memory_bytes: float
    lags: dict[float, float]


class ServerWatch:
    """Monitors a local server's resource usage.

    Args:
        server: The running server.
        speed: Market seconds per wall-clock second.
        limit_s: How long to measure, in wall-clock seconds. None waits for a steady state, for up to a market hour.
        say: Called with a progress line after each scrape.
    """

    def __init__(self, server: ServerProcess, speed: float, limit_s: float | None, say: Callable[[str], None]) -> None:
        self._say = say
        self._server = server
        self._speed = speed
        self._limit_s = limit_s
        self._samples: list[Sample] = []

    async def measure(self) -> None:
        """Take samples until the time limit or, if there is none, until jobs finish as fast as they are placed."""
        await self._add_sample()
        end_s = monotonic() + (self._limit_s or LENGTH_S / self._speed)
        while (left_s := end_s - monotonic()) > 0:
            await asyncio.sleep(min(SCRAPE_EVERY_S / self._speed, left_s))
            await self._add_sample()

            usage = self.summarise()
            self._say(describe_usage(usage))
            if usage["steady"] and self._limit_s is None:
                return

    def summarise(self) -> dict[str, Any]:
        """Return the result of ``summarise_samples`` for the run so far."""
        return summarise_samples(self._samples, WINDOW_S / self._speed)

    async def _add_sample(self) -> None:
        """Scrape the server's metrics and read the CPU time of its process tree."""
        async with aiohttp.request("GET", f"http://127.0.0.1:{self._server.http_port}/metrics") as response:
            text = await response.text()

        totals = defaultdict[str, float](float)
        lags = {}
        for family in text_string_to_metric_families(text):
            for sample in family.samples:
                totals[sample.name] += sample.value
                if sample.name == "gig_event_loop_lag_seconds_bucket":
                    lags[float(sample.labels["le"])] = sample.value

        # The CPU time of a process that has exited is included in its parent's totals.
        tree_s = 0.0
        for pid in list_process_tree(self._server.pid):
            with suppress(psutil.NoSuchProcess):
                times = psutil.Process(pid).cpu_times()
                tree_s += times.user + times.system + times.children_user + times.children_system

        process = psutil.Process(self._server.pid)
        times = process.cpu_times()
        self._samples.append(
            Sample(
                at_s=monotonic(),
                placed=totals["gig_jobs_placed_total"],
                ended=totals["gig_jobs_ended_total"],
                processor_s=times.user + times.system,
                children_s=tree_s - times.user - times.system,
                memory_bytes=process.memory_info().rss,
                lags=lags,
            )
        )


def summarise_samples(samples: list[Sample], window_s: float) -> dict[str, Any]:
    """Summarise the server's load over the last ``window_s`` wall-clock seconds, or the whole run if it is shorter.

    ``max_stall_ms`` is the upper bound of a histogram bucket, or None if a stall exceeded the highest bound.
    """
    last = samples[-1]
    earlier = [sample for sample in samples if sample.at_s <= last.at_s - window_s]
    first = earlier[-1] if earlier else samples[0]

    seconds = max(last.at_s - first.at_s, 1e-9)
    placed = round(last.placed - first.placed)
    ended = round(last.ended - first.ended)
    lags = {edge_s: count - first.lags[edge_s] for edge_s, count in last.lags.items()}
    stall_s = min(edge_s for edge_s, count in lags.items() if count == lags[inf])

    return {
        "steady": bool(earlier) and ended >= STEADY_SHARE * placed > 0,
        "window_s": round(seconds, 1),
        "placed": placed,
        "ended": ended,
        "cores": round((last.processor_s - first.processor_s) / seconds, 3),
        "children_cores": round((last.children_s - first.children_s) / seconds, 3),
        "memory_mb": round(last.memory_bytes / 1e6),
        "max_stall_ms": None if stall_s == inf else stall_s * 1000,
    }


def describe_usage(usage: dict[str, Any]) -> str:
    """Format the result of ``summarise_samples`` for display."""
    stall_ms = usage["max_stall_ms"]
    stall = f"over {LATENCY_BUCKETS_S[-1]:g} s" if stall_ms is None else f"at most {stall_ms:g} ms"
    state = "Steady" if usage["steady"] else "Not steady yet"
    return (
        f"{state}: {usage['placed']:,} jobs began and {usage['ended']:,} ended in the last {usage['window_s']:.0f} s."
        f" Server: {usage['cores']:.2f} cores, {usage['memory_mb']:,} MB, longest stall {stall}."
        f" Solvers, snapshots and database: {usage['children_cores']:.2f} cores."
    )
