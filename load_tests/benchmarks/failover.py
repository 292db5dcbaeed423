"""`gig bench failover`: inject failures into a cluster under load, and move markets between worker processes.

- ``handover_ms``: the worst request latency during a planned market move.
- ``by_kind``: recovery time in seconds for each kind of failure, in the slowest market. It runs from the failure until
  a new request is committed and acknowledged. For ``promote_replica``, it starts when the replica is promoted.
"""

import asyncio
import os
import signal
import statistics
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from time import monotonic
from typing import Annotated, Any

import typer

from load_tests.benchmarks.busy_cluster import MARKETS, BusyCluster, Load, busy_cluster
from load_tests.benchmarks.harness import Benchmark, Result, describe_losses, missing_for_cluster, print_progress
from load_tests.load_generator.processes.cluster import keep_logs
from load_tests.load_generator.processes.partition import interrupt_wires
from services.cli.failures import USAGE, fail
from services.cluster import operations
from services.local.postgres import EmbeddedPostgres

# Polling interval for process health checks, in seconds.
SUPERVISE_S = 0.02
# How many seconds a failover tool takes to detect that the primary is down.
DETECT_S = 4.0


@asynccontextmanager
async def kill_worker(busy: BusyCluster) -> AsyncIterator[None]:
    """Kill the worker that is hosting the first market."""
    name = busy.workers.find_worker(MARKETS[0])
    process = busy.cluster.workers[name]
    process.kill()

    yield

    await process.wait()
    busy.workers.forget(name)
    await busy.start_worker(name)


@asynccontextmanager
async def kill_edge(busy: BusyCluster) -> AsyncIterator[None]:
    """Kill the oldest edge. All clients are connected to it, having failed over when the other edge was last killed."""
    name, process = next(iter(busy.cluster.edges.items()))
    process.kill()

    yield

    await process.wait()
    del busy.cluster.edges[name]  # so that it is re-added as the newest edge
    await busy.start_edge(name)


@asynccontextmanager
async def kill_nats(busy: BusyCluster) -> AsyncIterator[None]:
    """Kill the NATS server that the first market's worker is connected to."""
    servers = busy.cluster.nats
    number = servers.find_connected_server(busy.workers.find_worker(MARKETS[0]))
    servers.kill(number)

    yield

    servers.respawn(number)
    async with busy.cluster.waiting_for("the restarted NATS server"):
        while not await asyncio.to_thread(servers.is_healthy, number):
            await asyncio.sleep(SUPERVISE_S)


@asynccontextmanager
async def kill_postgres(busy: BusyCluster) -> AsyncIterator[None]:
    """Kill PostgreSQL and restart it immediately, as a process supervisor would."""
    os.kill(busy.cluster.postgres.pid, signal.SIGKILL)
    supervisor = asyncio.create_task(_supervise(busy.cluster.postgres))
    try:
        yield
    finally:
        supervisor.cancel()


@asynccontextmanager
async def promote_replica(busy: BusyCluster) -> AsyncIterator[None]:
    """Pause the PostgreSQL primary and promote its synchronous replica. On exit, the old primary briefly runs again."""
    servers = busy.cluster.replication
    assert servers is not None, "call BusyCluster.add_replica first"
    with servers.paused_primary():
        await asyncio.sleep(DETECT_S)
        await servers.promote()
        yield

    await busy.until_busy()
    async with busy.cluster.waiting_for("the old primary to become a replica"):
        await servers.replicate()


def partition_nats(busy: BusyCluster) -> AbstractAsyncContextManager[None]:
    """Cut off the first market's worker from all NATS servers."""
    return interrupt_wires(*busy.networks[busy.workers.find_worker(MARKETS[0])].nats)


def partition_postgres(busy: BusyCluster) -> AbstractAsyncContextManager[None]:
    """Cut off the first market's worker from PostgreSQL."""
    return interrupt_wires(busy.networks[busy.workers.find_worker(MARKETS[0])].postgres)


async def _supervise(database: EmbeddedPostgres) -> None:
    # PostgreSQL cannot start until all of the killed server's processes have exited, so keep retrying.
    while True:
        if not database.alive:
            database.respawn()
        await asyncio.sleep(SUPERVISE_S)


# Returns a context manager that injects a failure on entry and repairs it on exit.
Failure = Callable[[BusyCluster], AbstractAsyncContextManager[None]]

# Failures by name. Call BusyCluster.add_replica before using PROMOTIONS, and add_networks before using PARTITIONS.
PROCESSES: dict[str, Failure] = {"worker": kill_worker, "edge": kill_edge, "nats": kill_nats, "postgres": kill_postgres}
PROMOTIONS: dict[str, Failure] = {"promotion": promote_replica}
PARTITIONS: dict[str, Failure] = {"partition_nats": partition_nats, "partition_postgres": partition_postgres}


async def run(
    kills: Annotated[int, typer.Option(min=1, max=1000, help="How many times to inject each failure.")] = 5,
    kind: Annotated[
        list[str] | None, typer.Option(help="Inject only this kind of failure. Repeatable.", show_default="all")
    ] = None,
) -> Result:
    """Inject failures into a local cluster under load, and move markets between worker processes.

    The benchmark kills a worker process, an edge, a NATS server and PostgreSQL. It also promotes a PostgreSQL replica
    and cuts a worker process off from NATS and PostgreSQL. Exits with code 1 if an acknowledged job is lost or
    duplicated, or if a request fails while a market is being moved.
    """
    all_kinds = [*PROCESSES, *PROMOTIONS, *PARTITIONS]
    kinds = kind or all_kinds
    if unknown := [name for name in kinds if name not in all_kinds]:
        fail(f"--kind: unknown kind {unknown[0]!r}; available: {', '.join(all_kinds)}", USAGE)

    print_progress("Starting the cluster")
    async with busy_cluster(Load()) as busy:
        print_progress("Waiting until its markets are busy")
        by_kind = await _inject_failures(busy, PROCESSES, kinds, kills)
        durations_s, failed_calls = await _hand_over(busy, kills)

        if not PROMOTIONS.keys().isdisjoint(kinds):
            await busy.add_replica()
            by_kind |= await _inject_failures(busy, PROMOTIONS, kinds, kills)
        if not PARTITIONS.keys().isdisjoint(kinds):
            await busy.add_networks()
            by_kind |= await _inject_failures(busy, PARTITIONS, kinds, kills)

        print_progress("Checking the logs")
        await busy.until_busy()
        counts = await busy.stop_and_check()
        if describe_losses(counts) or failed_calls:
            keep_logs(busy.cluster)

    durations_ms = [seconds * 1000 for seconds in durations_s]
    return counts | {
        "handover_ms": {"p50": round(statistics.median(durations_ms), 1), "max": round(max(durations_ms), 1)},
        "failed_calls_handover": failed_calls.total(),
        "failed_calls": dict(failed_calls),
        "by_kind": by_kind,
    }


async def _inject_failures(
    busy: BusyCluster, failures: Mapping[str, Failure], kinds: Collection[str], repeats: int
) -> dict[str, Any]:
    return {
        kind: await _repeat_failure(busy, kind, failure, repeats) for kind, failure in failures.items() if kind in kinds
    }


async def _repeat_failure(busy: BusyCluster, kind: str, failure: Failure, repeats: int) -> dict[str, Any]:
    waits: list[float] = []
    for number in range(1, repeats + 1):
        await busy.until_busy()
        async with failure(busy):
            waits.append(await busy.time_first_responses(monotonic()))
        print_progress(f"{kind}, {number} of {repeats}: calls waited {waits[-1]:.2f} s")
    return {"kills": repeats, "p50": round(statistics.median(waits), 3), "max": round(max(waits), 3)}


async def _hand_over(busy: BusyCluster, repeats: int) -> tuple[list[float], Counter[str]]:
    """Move markets between workers. Return each move's worst request latency in seconds, and the failed requests."""
    durations_s = []
    failed_calls = Counter[str]()
    for number in range(1, repeats + 1):
        await busy.until_busy()
        await busy.pop_failed_calls()
        for times in busy.call_times.values():
            times.max_call_s = 0.0

        if number % 2:
            await _stop_worker(busy)
        else:
            await _move(busy)
        await busy.time_first_responses(monotonic())

        durations_s.append(max(times.max_call_s for times in busy.call_times.values()))
        print_progress(f"Hand-over {number} of {repeats}: the longest call took {durations_s[-1]:.2f} s")
        failed_calls += await busy.pop_failed_calls()

    return durations_s, failed_calls


async def _move(busy: BusyCluster) -> None:
    """Move the first market to its standby worker, as `gig cluster move` does."""
    await operations.move(busy.workers.connection, MARKETS[0], busy.workers.find_standbys(MARKETS[0])[0])


async def _stop_worker(busy: BusyCluster) -> None:
    """Stop a worker with SIGTERM and restart it, as in a rolling upgrade."""
    await busy.restart_worker(busy.workers.find_worker(MARKETS[0]))


def _find_problems(result: Result) -> list[str]:
    failed_calls = result["failed_calls_handover"]
    problems = describe_losses(result)
    if failed_calls:
        problems.append(f"{failed_calls} requests failed while markets were being moved")
    return problems


BENCHMARK = Benchmark(run=run, short="--kills 1 --kind worker", problems=_find_problems, missing=missing_for_cluster)
