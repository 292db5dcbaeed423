"""`gig bench age`: time routine tasks in a market with a long history.

- ``tasks``: each task's duration (``seconds``) and the worst quote latency while it ran (``slowest_quote_s``).
- ``upgrade``: the seconds until a release that changes a measure serves, and until it has the measures.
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
from uuid import uuid4

import typer

from dispatcher import policy as policies
from dispatcher.core.roles import Role
from dispatcher.core.times import DAY_US, SECOND
from dispatcher.log.files import open_log, read_log
from dispatcher.log.store import compress_snapshot, open_pool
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

# The daily rides and the clients of a fleet of COURIERS. Both grow with the fleet.
RIDES_A_DAY = 250
CLIENTS = 2_000
COURIERS = 12
SETTLE_AT_ONCE = 500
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
    couriers: Annotated[int, typer.Option(min=COURIERS, help="Size of the fleet.")] = COURIERS,
) -> Result:
    """Time page loads, documents, checks, an erasure and a backup in a market with a long history."""
    folder = make_scratch_directory()
    try:
        write_history(folder / "events.log", days, couriers)
        market_id = await store_history(folder / "events.log", folder / "data")

        print_progress("Applying retention")
        await _run_command(folder, ["log", "retain", "--market", market_id, "--data-dir", "data"])
        tasks = await time_tasks(folder, market_id, days)
        return {"days": days, "couriers": couriers} | tasks | await time_upgrade(folder, market_id)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def write_history(file: Path, days: int, couriers: int = COURIERS) -> None:
    """Simulate ``days`` days of history, ending yesterday, and write the event log to ``file``."""
    today_us = int(time.time() * SECOND) // DAY_US * DAY_US
    rides, clients = (count * couriers // COURIERS for count in (RIDES_A_DAY, CLIENTS))
    trace = generate_days(today_us - days * DAY_US, days, rides, couriers, clients, HOURS)
    policy = policies.load("plain")
    policy.matching.batch_window.seconds = WINDOW_S
    policy.ClearField("surge")
    policy.payments.on_account = True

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


async def time_tasks(folder: Path, market_id: str, days: int) -> Result:
    """Start a server for the market in ``folder / "data"`` and time each task."""
    server = ServerProcess("--market", market_id, *UNLIMITED, data_dir=folder / "data", output=folder / "server.log")
    await server.start()
    target = Server(server.target, retries=Retries(limit_s=LIMIT_S))

    async def erase_client() -> None:
        # Erasure requires a recent sign-in, and a settled account.
        async with AsyncRiderClient(target, "client-1", server.wallet.token(Role.CLIENT, "client-1")) as client:
            await client.erase_my_data()

    try:
        async with (
            AsyncOperatorClient(target, "olu", server.wallet.token(Role.OPERATOR, "olu")) as operator,
            AsyncCourierClient(target, COURIER, server.wallet.token(Role.COURIER, COURIER)) as courier,
        ):
            for month in {f"{datetime.now(UTC) - timedelta(days=back):%Y-%m}" for back in range(days + 2)}:
                await _settle(operator, month, person_id="client-1")
            tasks = _list_tasks(folder, market_id, operator, courier) | {"erasure of a client": erase_client}
            rows = [await _time_task(name, task, operator) for name, task in tasks.items()]
    finally:
        await server.stop()

    return {
        "database_mb": _measure_mb(folder / "restored" / "postgres" / "base"),
        "backup_mb": _measure_mb(folder / "backups"),
        "tasks": rows,
    }


async def time_upgrade(folder: Path, market_id: str) -> Result:
    """Time the first start after the stored measures have become unusable, as after most upgrades."""
    postgres = EmbeddedPostgres(folder / "data")
    postgres.start()
    try:
        async with await open_pool(postgres.dsn) as pool:
            await pool.execute("UPDATE snapshot SET measures = $1", compress_snapshot(b""), timeout=LIMIT_S)
    finally:
        postgres.stop()

    print_progress("Timing the first start after an upgrade")
    server = ServerProcess("--market", market_id, *UNLIMITED, data_dir=folder / "data", output=folder / "server.log")
    began = time.perf_counter()
    await server.start()
    serving_s = time.perf_counter() - began
    try:
        async with AsyncOperatorClient(server.target, "olu", server.wallet.token(Role.OPERATOR, "olu")) as operator:
            while (await operator.call(pb.GetMarketRequest())).market.is_rebuilding_measures:
                await asyncio.sleep(QUOTE_EVERY_S)
        return {"upgrade": {"serving_s": round(serving_s, 1), "measures_s": round(time.perf_counter() - began, 1)}}
    finally:
        await server.stop()


async def _settle(operator: AsyncOperatorClient, month: str, **filters: Any) -> None:
    """Settle a month's open periods that match the filters of GetMonth, as the desk does."""
    listing = pb.GetMonthRequest(month=month, balance=pb.BALANCE_FILTER_OPEN, page_size=SETTLE_AT_ONCE, **filters)
    while periods := (await operator.call(listing)).periods:
        request = pb.SettleMonthRequest(request_id=uuid4().hex, operator_id="olu", reason=month, month=month)
        for period in periods:
            request.periods.add(
                person_id=period.person_id,
                account=period.account,
                open_minor_units=period.amounts.open,
                last_sequence=period.last_sequence,
            )
        await operator.call(request)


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
        "a month's export by job": partial(operator.export_month, month, by_job=True),
        "settling the couriers": partial(_settle, operator, month, account=pb.ACCOUNT_COURIER),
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
