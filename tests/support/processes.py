"""Look at a server's child processes, metrics and output, and let a replica of its database fall behind."""

import asyncio
import re
import time
import urllib.request
from collections.abc import Awaitable, Callable
from contextlib import suppress

import psutil
from prometheus_client.parser import text_string_to_metric_families

from load_tests.load_generator.processes.replication import CHECK_EVERY_S, ReplicatedPostgres, run_sql
from load_tests.load_generator.processes.server import ServerProcess, list_process_tree

METRICS_LIMIT_S = 10.0


def spawned_by(pid: int) -> set[int]:
    """Return the descendants that Python's multiprocessing started: solvers and background work."""
    return {child for child in list_process_tree(pid) if "spawn_main" in _command_line(child)}


def _command_line(pid: int) -> str:
    """Return the command line of a process; empty if it has ended."""
    try:
        return " ".join(psutil.Process(pid).cmdline())
    except psutil.NoSuchProcess:
        return ""


async def exported_by(server: ServerProcess) -> str:
    """Return all metrics in the format of Prometheus."""
    url = f"http://127.0.0.1:{server.http_port}/metrics"

    def read() -> str:
        with urllib.request.urlopen(url, timeout=METRICS_LIMIT_S) as response:
            return str(response.read().decode())

    return await asyncio.to_thread(read)


async def metric_of(server: ServerProcess, name: str, **labels: str) -> float:
    """Return the sum of a metric's samples with these labels."""
    families = text_string_to_metric_families(await exported_by(server))
    samples = (sample for family in families for sample in family.samples if sample.name == name)
    return sum(sample.value for sample in samples if labels.items() <= sample.labels.items())


async def until(is_true: Callable[[], Awaitable[object]]) -> None:
    """Wait for something in another process."""
    async with asyncio.timeout(180):
        while not await is_true():
            await asyncio.sleep(0.1)


def output_lines(server: ServerProcess, text: str) -> list[str]:
    """Return the lines of the output that contain this text."""
    with server.output.open(encoding="utf-8-sig", errors="replace") as output:
        return [line.strip() for line in output if text in line]


def incidents_of(server: ServerProcess) -> list[str]:
    """Return the unexpected errors in the output, each with its traceback."""
    return re.findall(r"incident .*(?:\n  .*)*", server.output.read_text("utf-8-sig", errors="replace"))


async def fall_behind(servers: ReplicatedPostgres) -> None:
    """Stop replicating, so that a promotion loses all later writes."""
    await run_sql(servers.primary, "ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
    await run_sql(servers.replica, "ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()")
    while await run_sql(servers.primary, "SELECT count(*) FROM pg_stat_replication"):
        await asyncio.sleep(CHECK_EVERY_S)


def wait_for_end(process: psutil.Process, limit_s: float = 60.0) -> None:
    """Return when a process has ended, even if its parent has not reaped it. Fail after ``limit_s``."""
    deadline_s = time.monotonic() + limit_s
    with suppress(psutil.NoSuchProcess):
        while process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
            assert time.monotonic() < deadline_s, f"{process} goes on"
            time.sleep(0.02)
