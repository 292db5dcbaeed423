"""Measure event loop lag and memory usage while pricing quotes through OSRM, as part of `gig bench roads`."""

import asyncio
import re
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import psutil
from prometheus_client import Histogram

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.ids import SECRET_BYTES
from dispatcher.core.times import SECOND
from dispatcher.market import Market
from dispatcher.market.travel.speeds import PROFILES
from geo.travel.models import Profile
from geo.travel.roads.files import get_network_folder
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.benchmarks.harness import Result
from matching.problem import OpenJobs
from services.routing.router import RouterConfig, Routers
from services.runtime.tasks import end_tasks
from services.worker.host.routes import Routes

NOW_US = 1_800_000_000 * SECOND
# The interval between event loop lag samples, in seconds.
SAMPLE_INTERVAL_S = 0.001


async def measure_quotes(table: RoadTable, profile: Profile, jobs: OpenJobs) -> Result:
    """Quote the jobs and return ``peak_mib`` and ``loop_blocked_ms_max``. Raises RuntimeError if OSRM routes none."""
    tasks: list[asyncio.Task[None]] = []
    routers = Routers(lambda work: tasks.append(asyncio.create_task(work)), Histogram("router", "", registry=None))
    router = routers.get_or_start(RouterConfig(network=table.path, profiles=(profile,)))
    routes = Routes(table, router)
    stalls_s = [0.0]

    try:
        await router.servers[0].checked.wait()
        market = Market.new(routes.roads)
        market.apply(
            market.decide_opening("bench", policy.load("plain"), NOW_US, secret=secrets.token_bytes(SECRET_BYTES))
        )

        quotes = _build_quote_commands(jobs, profile)
        await _quote(market, routes, quotes[0])  # warm-up: the first quote compiles the schema's validation rules
        tasks.append(asyncio.create_task(_watch_loop(stalls_s)))
        for command in quotes[1:]:
            await _quote(market, routes, command)
            await asyncio.sleep(SAMPLE_INTERVAL_S)

        if not router.routes:
            raise RuntimeError(f"OSRM routed no quotes: the router {router.servers[0].problem or 'was too slow'}")
        return {"peak_mib": _read_peak_mib(table, profile), "loop_blocked_ms_max": round(max(stalls_s) * 1000, 1)}
    finally:
        await end_tasks(tasks)


def _build_quote_commands(jobs: OpenJobs, profile: Profile) -> Sequence[Command]:
    def to_place(latitude: float, longitude: float) -> pb.Place:
        return pb.Place(position=pb.Position(latitude=latitude, longitude=longitude))

    vehicles = [vehicle for vehicle, vehicle_profile in PROFILES.items() if vehicle_profile is profile]
    spec = partial(pb.JobSpec, kind=pb.JOB_KIND_DELIVERY, vehicle_types=vehicles)
    pickups = map(to_place, jobs.latitude, jobs.longitude)
    dropoffs = map(to_place, jobs.to_latitude, jobs.to_longitude)

    commands = []
    for number, (pickup, dropoff) in enumerate(zip(pickups, dropoffs, strict=True)):
        request = pb.QuoteJobRequest(client_id=f"client-{number}", spec=spec(pickup=pickup, dropoff=dropoff))
        commands.append(Command(request, item_id=f"job-{number}"))
    return commands


async def _quote(market: Market, routes: Routes, command: Command) -> None:
    async def attempt(may_wait: bool) -> None:
        market.apply(routes.decide(partial(market.decide, command, NOW_US), may_wait))

    with suppress(DispatchError):  # a random trip may have no route
        await routes.retry_with_routes(attempt)


async def _watch_loop(stalls_s: list[float]) -> None:
    """Append event loop lag samples to ``stalls_s`` until cancelled."""
    while True:
        due_s = time.perf_counter() + SAMPLE_INTERVAL_S
        await asyncio.sleep(SAMPLE_INTERVAL_S)
        stalls_s.append(time.perf_counter() - due_s)


def _read_peak_mib(table: RoadTable, profile: Profile) -> int:
    """Return the MiB needed to serve a profile: osrm-routed's peak resident memory plus the whole travel-time table."""
    routed = next(child for child in psutil.Process().children() if child.name() == "osrm-routed")
    status = Path(f"/proc/{routed.pid}/status").read_text("utf-8-sig")
    peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", status)[0])

    files = get_network_folder(table.path).glob(f"{profile.name.lower()}.*.npy")
    table_bytes = sum(file.stat().st_size for file in files)
    return round((peak_kib * 1024 + table_bytes) / 2**20)
