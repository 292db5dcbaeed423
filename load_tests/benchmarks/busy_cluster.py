"""Put a cluster under load with simulated clients and couriers in several markets."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from time import monotonic
from typing import Any

import numpy as np

from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.processes.cluster import Heartbeats, LocalCluster, running_cluster, track_heartbeats
from load_tests.load_generator.processes.partition import Network, open_network
from load_tests.load_generator.processes.server import UNLIMITED, prepare_city_flags
from services.cli.stored_log import verify_stored
from services.local.ports import free_port
from services.runtime.settings import resolve

MARKETS = ("north", "south")
WORKERS = ("worker-1", "worker-2")
EDGES = ("edge-1", "edge-2")
NATS_SERVERS = 3
# Market seconds per wall-clock second.
SPEED = 30.0
# A successful response from this RPC shows that the market is committing events again.
WRITE_METHOD = "PlaceJob"
# Status codes for expected rejections, such as when a courier accepts a job that the client has just cancelled.
REFUSALS = frozenset({"FAILED_PRECONDITION", "NOT_FOUND"})


@dataclass(frozen=True, slots=True)
class Load:
    """The load on each market. ``live_jobs`` is how many jobs must be active before a failure is injected."""

    couriers: int = 60
    jobs_per_minute: float = 40.0
    live_jobs: int = 25


class CallTimes:
    """A CallTiming implementation that records request latencies and failures for one market.

    Attributes:
        failed_calls: The number of failed requests, by method and status code. Callers retry these requests.
        max_call_s: The highest unary RPC latency, including retries, in wall-clock seconds.
    """

    def __init__(self) -> None:
        self.failed_calls: Counter[str] = Counter()
        self.max_call_s = 0.0
        self._waiting: list[tuple[float, asyncio.Future[float]]] = []

    def record_response(self, method: str, due: float, sent: float) -> None:  # noqa: ARG002
        """Record a response, and resolve the ``time_first_response`` calls that were waiting for it."""
        now_s = monotonic()
        if "/" not in method:  # skip couriers' stream messages, which may wait for a shared acknowledgement
            self.max_call_s = max(self.max_call_s, now_s - sent)

        if method == WRITE_METHOD:
            for since_s, future in self._waiting:
                if since_s <= sent and not future.done():
                    future.set_result(now_s - since_s)
            self._waiting = [(since_s, future) for since_s, future in self._waiting if not future.done()]

    def record_failure(self, method: str, code: str) -> None:
        """Count a failed request, unless it was an expected rejection."""
        if code not in REFUSALS:
            self.failed_calls[f"{method}: {code}"] += 1

    async def time_first_response(self, moment_s: float) -> float:
        """Return the seconds from ``moment_s`` until the first successful PlaceJob request sent after that time."""
        future: asyncio.Future[float] = asyncio.get_running_loop().create_future()
        self._waiting.append((moment_s, future))
        return await future


class BusyCluster:
    """A cluster under load.

    Attributes:
        loads: The simulated clients and couriers, keyed by market.
        call_times: Their request latencies and failures, keyed by market.
        networks: The relays to NATS and PostgreSQL, keyed by worker. Empty until ``add_networks`` is called.
    """

    def __init__(self, cluster: LocalCluster, workers: Heartbeats, size: Load, flags: tuple[str, ...]) -> None:
        self.cluster = cluster
        self.workers = workers
        self._size = size
        self._flags = flags

        self.loads: dict[str, LoadScenario] = {}
        self.call_times = {market_id: CallTimes() for market_id in MARKETS}
        self.networks: dict[str, Network] = {}
        self._edge_flags = {name: (*UNLIMITED, "--grpc-address", f"127.0.0.1:{free_port()}") for name in EDGES}
        self._stack = AsyncExitStack()

    async def start(self, city: GeneratedCity, seed: int) -> None:
        """Start the workers and edges, then the simulated clients and couriers."""
        await asyncio.gather(*map(self.start_worker, WORKERS), *map(self.start_edge, EDGES))
        await self.until_redundant()

        targets = [process.target for process in self.cluster.edges.values()]
        for number, market_id in enumerate(MARKETS):
            # Each market's clients prefer a different edge, and fail over to the others if it goes down.
            target = f"ipv4:{','.join(targets[number:] + targets[:number])}"
            wallet = self.cluster.market_wallet(market_id)
            load = LoadScenario(target, wallet, self._size.couriers, survives_restarts=True)
            self.loads[market_id] = load
            await load.begin_city(city, seed + number, self._size.couriers, self._size.jobs_per_minute)
            load.run.timing = self.call_times[market_id]

    async def start_worker(self, name: str) -> None:
        """Start a worker that can host any of the markets. A restarted worker keeps its relays."""
        flags = [*self._flags, "--solver-processes", "1"]
        if name in self.networks:
            flags += self.networks[name].flags
        await self.cluster.add_worker(name, MARKETS, *flags)

    async def start_edge(self, name: str) -> None:
        """Start an edge. A restarted edge keeps its address."""
        await self.cluster.add_edge(name, *self._edge_flags[name])

    async def add_networks(self) -> None:
        """Restart each worker in turn behind relays, so that its connections can be interrupted."""
        for name in WORKERS:
            self.networks[name] = await self._stack.enter_async_context(open_network(self.cluster))
            await self.restart_worker(name)

    async def add_replica(self) -> None:
        """Start a synchronous database replica, then restart each worker in turn with a URL that includes it."""
        async with self.cluster.waiting_for("the replica of the database"):
            await self.cluster.add_replica()
        for name in WORKERS:
            await self.restart_worker(name)

    async def restart_worker(self, name: str) -> None:
        """Restart a worker gracefully and wait until every market has a standby again."""
        await self.cluster.workers[name].stop()
        self.workers.forget(name)
        await self.start_worker(name)
        await self.until_redundant()

    async def until_redundant(self) -> None:
        """Wait until every market has an active worker and a standby."""
        await self.cluster.until_redundant(self.workers, *MARKETS)

    async def until_busy(self) -> None:
        """Wait until every market is busy and has a standby worker."""
        await self.until_redundant()
        async with self.cluster.waiting_for(f"{self._size.live_jobs} live jobs in each market, one of them on board"):
            await self.for_each(lambda load: load.resynchronise())
            await self.for_each(lambda load: load.until_busy(self._size.live_jobs))

    async def time_first_responses(self, since_s: float) -> float:
        """Return the seconds from ``since_s`` until every market has completed a PlaceJob request sent after it."""
        async with self.cluster.waiting_for(f"a response to {WRITE_METHOD} in each market"):
            return max(
                await asyncio.gather(*(times.time_first_response(since_s) for times in self.call_times.values()))
            )

    async def pop_failed_calls(self) -> Counter[str]:
        """Return the failed request counts, by method and status code, and reset them.

        Waits for in-flight requests first, so that a request delayed by one fault is not attributed to the next.
        """
        await self.for_each(lambda load: load.until_responded())

        failed = Counter[str]()
        for times in self.call_times.values():
            failed += times.failed_calls
            times.failed_calls.clear()
        return failed

    async def for_each(self, work: Callable[[LoadScenario], Coroutine[Any, Any, Any]]) -> list[Any]:
        """Run ``work`` concurrently on every market's load scenario and return the results."""
        return list(await asyncio.gather(*map(work, self.loads.values())))

    async def find_violations(self) -> list[str]:
        """Verify the event logs, and return any invariant violations and acknowledged changes that are missing."""
        violations = []
        for market_id, load in self.loads.items():
            settings = resolve({"database_url": self.cluster.postgres.dsn, "market": market_id})
            verification = await verify_stored(settings, list(load.run.acks.lines()))
            violations += verification.first_violations
        return violations

    async def close(self) -> None:
        """Stop the simulated clients and couriers, and close the relays."""
        await self.for_each(lambda load: load.close())
        await self._stack.aclose()

    async def stop_and_check(self) -> dict[str, Any]:
        """Shut everything down gracefully and verify the event logs against all acknowledgements.

        Returns:
            The run's totals. "lost" counts acknowledged jobs that are missing from the markets. "doubled" counts
            requests that created two jobs, and offers that were delivered twice. "violations" lists violated event log
            invariants, and acknowledged changes missing from the logs.
        """
        await self.for_each(lambda load: load.stop_placing())
        states = await self.for_each(lambda load: load.count_job_states())
        await self.for_each(lambda load: load.close())
        await self.cluster.stop()

        runs = [load.run for load in self.loads.values()]
        return {
            "jobs": sum(len(run.acks.placed) for run in runs),
            "acknowledgements": sum(1 for run in runs for _ in run.acks.lines()),
            "lost": sum(counts["lost"] for counts in states),
            "doubled": sum(counts["doubled"] for counts in states) + sum(run.tally.offers_doubled for run in runs),
            "unanswered": sum(run.acks.without_response for run in runs),
            "violations": await self.find_violations(),
        }


@asynccontextmanager
async def busy_cluster(size: Load, seed: int = 5) -> AsyncIterator[BusyCluster]:
    """Yield a cluster under load, with two edges, two workers, three NATS servers and a database."""
    async with running_cluster(NATS_SERVERS) as cluster, track_heartbeats(cluster.nats.urls()) as workers:
        city = GeneratedCity(np.random.default_rng(seed))
        busy = BusyCluster(
            cluster, workers, size, prepare_city_flags(city, "plain", SPEED, cluster.folder / "zones.geojson")
        )
        try:
            await busy.start(city, seed)
            yield busy
        finally:
            await busy.close()
