"""`gig bench crash`: kill a server under load, and check that no acknowledged job is lost or duplicated.

- ``lost``: acknowledged jobs that are missing from the server.
- ``doubled``: requests that created two jobs, and offers that were delivered twice.
- ``violations``: violated event log invariants, or acknowledged changes missing from the log.
- ``recovery_s``: the longest time the server took to become ready after a restart.
"""

import asyncio
import shutil
import time
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import typer

from load_tests.benchmarks.harness import Benchmark, Result, describe_losses, missing_for_server, print_progress
from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.processes.server import ServerProcess, make_data_directory, prepare_city_flags
from services.cli.stored_log import verify_stored
from services.local.ports import free_port
from services.runtime.settings import resolve

SPEED = 60.0
COURIERS = 60
JOBS_PER_MINUTE = 90.0
# How many jobs must be active when the server is killed.
LIVE_JOBS = 200
MARKET = "crash"


async def run(
    kills: Annotated[int, typer.Option(min=1, max=10000, help="How many times to kill the server.")] = 5,
    seed: Annotated[int, typer.Option(min=0, help="Random seed for the generated load.")] = 7,
) -> Result:
    """Repeatedly kill the server with SIGKILL while it is under load.

    Exits with code 1 if an acknowledged job is lost or duplicated.
    """
    folder = make_data_directory()
    try:
        return await _crash(folder, kills, seed)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def _crash(folder: Path, kills: int, seed: int) -> dict[str, Any]:
    rng = np.random.default_rng(seed)
    city = GeneratedCity(rng)

    # Use a fixed port so that clients can reconnect after a restart.
    flags = ["--grpc-address", f"127.0.0.1:{free_port()}", "--market", MARKET]
    flags += prepare_city_flags(city, "plain", SPEED, folder / "zones.geojson")
    server = ServerProcess(
        *flags,
        data_dir=folder,
        output=folder / "server.log",
    )
    await server.start()

    load = LoadScenario(server.target, server.wallet, COURIERS, survives_restarts=True)
    recoveries: list[float] = []
    live_at_kill: list[int] = []
    try:
        await load.begin_city(city, seed, COURIERS, JOBS_PER_MINUTE)
        for number in range(1, kills + 1):
            live_at_kill.append(await load.until_busy(LIVE_JOBS))
            await asyncio.sleep(rng.uniform(0.0, 0.5))
            print_progress(f"Kill {number} of {kills}")
            await server.crash()

            began = time.perf_counter()
            await server.start()
            recoveries.append(time.perf_counter() - began)
            await load.resynchronise()

        await load.until_busy(LIVE_JOBS)
        await load.stop_placing()
        states = await load.count_job_states()
        await load.close()
        await server.stop()
    finally:
        await load.close()
        await server.crash()

    verification = await verify_stored(resolve({"data_dir": folder, "market": MARKET}), load.run.acks.lines())
    acks = load.run.acks
    tally = load.run.tally
    return {
        "kills": kills,
        "jobs": len(acks.placed),
        "lost": states["lost"],
        "doubled": states["doubled"] + tally.offers_doubled,
        "recovery_s": round(max(recoveries), 3),
        "recovery_mean_s": round(sum(recoveries) / len(recoveries), 3),
        "least_live_jobs_at_kill": min(live_at_kill),
        "offers": tally.offers,
        "acknowledgements": sum(1 for _ in acks.lines()),
        "unanswered": acks.without_response,
        "states": {state: count for state, count in sorted(states.items()) if state not in ("lost", "doubled")},
        "violations": verification.first_violations,
    }


BENCHMARK = Benchmark(run=run, short="--kills 1", problems=describe_losses, missing=missing_for_server)
