"""`gig bench age`: time routine tasks in a small market with a long history.

- ``tasks``: each task's duration (``seconds``) and the worst quote latency while it ran (``slowest_quote_s``).
- ``database_mb``: the size of the restored database, excluding the write-ahead log.
- ``backup_mb``: the size of one backup.
"""

import asyncio
import shutil
import sys
import time
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from dispatcher import policy as policies
from dispatcher.core.roles import Role
from dispatcher.core.times import DAY_US, SECOND
from dispatcher.log.files import open_log, read_log
from dispatcher.log.store import open_pool
from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, Retries, Server, ride
from gig.v1 import pb
from load_tests.benchmarks.harness import Benchmark, Result, missing_for_server, print_progress
from load_tests.load_generator.processes.server import (
    UNLIMITED,
    ServerProcess,
    clean_environment,
    make_scratch_directory,
)
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.day import MAX_DAYS
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import CENTRE, generate_days
from services.cli.output import show_progress
from services.local.postgres import EmbeddedPostgres
from services.runtime.progress import progress_bar
from services.worker.recovery.restoring import restore

RIDES_A_DAY = 250
COURIERS = 12
CLIENTS = 2_000
HOURS = (9, 17)
WINDOW_S = 30
COURIER = "courier-1"
QUOTED_RIDE = ride(CENTRE, (CENTRE[0] + 0.01, CENTRE[1]))
QUOTE_EVERY_S = 0.25
# Timeout for RPCs and SQL statements, in seconds.
LIMIT_S = 3600.0

Task = Callable[[], Awaitable[object]]


async def run(
    days: Annotated[int, typer.Option(min=1, max=MAX_DAYS, help="Days of history.")] = 60,
) -> Result:
    """Time page loads, documents, checks, an erasure and a backup in a market with 250 rides per day."""
    folder = make_scratch_directory()
    try:
        write_history(folder / "events.log", days)
        market_id = await store_history(folder / "events.log", folder / "data")

        print_progress("Applying retention")
        await _run_command(folder, ["log", "retain", "--market", market_id, "--data-dir", "data"])
        return {"days": days} | await time_tasks(folder, market_id)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def write_history(file: Path, days: int) -> None:
    """Simulate ``days`` days of history, ending yesterday, and write the event log to ``file``."""
    today_us = int(time.time() * SECOND) // DAY_US * DAY_US
    trace = generate_days(today_us - days * DAY_US, days, RIDES_A_DAY, COURIERS, CLIENTS, HOURS)
    policy = policies.load("plain")
    policy.matching.batch_window.seconds = WINDOW_S
    policy.ClearField("surge")

    scenario = prepare_scenario(trace, policy, settings.load("lively"), seed=1)
    with open_log(file, "wb") as log, progress_bar(f"Replaying {days} days") as report:
        replay_day(scenario, keeps_jobs=False, log=log, progress=report)


async def store_history(file: Path, data_dir: Path) -> str:
    """Import a log file into a new data directory and return its market ID."""
    market_id = next(read_log(file)).market_opened.market_id
    postgres = EmbeddedPostgres(data_dir)
    postgres.start()
    try:
        async with await open_pool(postgres.dsn) as pool:
            with show_progress("Storing the log") as report:
                await restore(pool, market_id, read_log(file), report)
            await pool.execute("ANALYZE", timeout=LIMIT_S)
    finally:
        postgres.stop()
    return market_id


async def time_tasks(folder: Path, market_id: str) -> Result:
    """Start a server for the market in ``folder / "data"`` and time each task."""
    server = ServerProcess("--market", market_id, *UNLIMITED, data_dir=folder / "data", output=folder / "server.log")
    await server.start()
    target = Server(server.target, retries=Retries(limit_s=LIMIT_S))

    async def erase_client() -> None:
        # Erasure requires a recent sign-in.
        async with AsyncRiderClient(target, "client-1", server.wallet.token(Role.CLIENT, "client-1")) as client:
            await client.erase_my_data()

    try:
        async with (
            AsyncOperatorClient(target, "olu", server.wallet.token(Role.OPERATOR, "olu")) as operator,
            AsyncCourierClient(target, COURIER, server.wallet.token(Role.COURIER, COURIER)) as courier,
        ):
            tasks = _list_tasks(folder, market_id, operator, courier) | {"erasure of a client": erase_client}
            rows = [await _time_task(name, task, operator) for name, task in tasks.items()]
    finally:
        await server.stop()

    return {
        "database_mb": _measure_mb(folder / "restored" / "postgres" / "base"),
        "backup_mb": _measure_mb(folder / "backups"),
        "tasks": rows,
    }


def _list_tasks(
    folder: Path, market_id: str, operator: AsyncOperatorClient, courier: AsyncCourierClient
) -> dict[str, Task]:
    now = datetime.now(UTC)
    month = f"{now - timedelta(days=1):%Y-%m}"
    week: dict[str, Any] = {"worker_id": COURIER, "start_time": now - timedelta(days=7), "end_time": now}
    notice = pb.GetReportRequest(kind=pb.REPORT_KIND_NOTICE, format=pb.REPORT_FORMAT_PDF)

    def gig(command: str, data_dir: str = "data") -> Task:
        return partial(_run_command, folder, [*command.split(), "--market", market_id, "--data-dir", data_dir])

    return {
        "the newest jobs": partial(operator.call, pb.OperationsServiceListJobsRequest()),
        "a month's accounts": partial(operator.call, pb.GetMonthRequest(month=month)),
        "a week's statement": partial(courier.call, pb.GetStatementRequest(**week)),
        "a courier's decisions": partial(courier.call, pb.ListDecisionsRequest(person_id=COURIER)),
        "first receipt of a week": partial(courier.call, pb.GetReceiptRequest(**week)),
        "first notice": partial(courier.call, notice),
        "gig measures": gig("measures"),
        "gig ledger check": gig("ledger check"),
        "gig log check": gig("log check"),
        "export of a courier": courier.export_my_data,
        "gig backup": gig("backup backups"),
        "gig restore": gig("restore backups", "restored"),
    }


async def _run_command(folder: Path, words: list[str]) -> None:
    """Run a `gig` command in ``folder``. Raises RuntimeError with the command's error output if it fails."""
    command = [sys.executable, "-m", "services", *words]
    process = await asyncio.create_subprocess_exec(
        *command, cwd=folder, env=clean_environment(), stdout=DEVNULL, stderr=PIPE
    )
    _, errors = await process.communicate()
    if process.returncode:
        raise RuntimeError(f"gig {words[0]} failed: {errors.decode().strip()}")


async def _time_task(name: str, task: Task, operator: AsyncOperatorClient) -> Result:
    """Return a task's duration and the worst quote latency while it ran, both in seconds."""
    print_progress(f"Timing {name}")
    began = time.perf_counter()
    running = asyncio.ensure_future(task())
    quotes_s: list[float] = []

    async def quote_regularly() -> None:
        while not running.done():
            asked = time.perf_counter()
            client_id = f"client-{CLIENTS - 1 - len(quotes_s) % (CLIENTS // 2)}"
            await operator.call(pb.QuoteJobRequest(client_id=client_id, spec=QUOTED_RIDE))
            quotes_s.append(time.perf_counter() - asked)
            await asyncio.wait([running], timeout=QUOTE_EVERY_S)

    quoting = asyncio.create_task(quote_regularly())
    try:
        await running
        seconds = time.perf_counter() - began
    finally:
        await quoting
    return {"task": name, "seconds": round(seconds, 2), "slowest_quote_s": round(max(quotes_s, default=0.0), 2)}


def _measure_mb(folder: Path) -> int:
    return round(sum(path.stat().st_size for path in folder.rglob("*")) / 1e6)


BENCHMARK = Benchmark(run=run, short="--days 1", missing=missing_for_server)
