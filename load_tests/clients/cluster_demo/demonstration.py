"""Run two cities on a cluster. Kill the worker of one after a third of the time, and move the other after two."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field

import numpy as np
from nats.aio.client import Client

from gig.v1 import bus_pb2 as pb
from load_tests.clients.cities.generated import GeneratedCity
from load_tests.clients.cluster_demo.prober import Prober
from load_tests.clients.live.clock import policy_for_speed
from load_tests.clients.live.scenario import LoadScenario
from load_tests.clients.server.cluster import LocalCluster
from load_tests.clients.server.heartbeats import heartbeats
from services.cluster.moving import move
from services.cluster.overview import processes, serving, standing_by
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats_connection import connect_nats
from services.runtime.settings import resolve

# The markets of the demonstration, with the centre of each city.
CITIES = {"paris": (48.8566, 2.3522), "lyon": (45.7640, 4.8357)}
KILLED, MOVED = CITIES
WORKERS = 2
SPEED = 60.0


@dataclass(frozen=True, slots=True)
class Plan:
    """``seconds``: wall seconds of the load. ``couriers`` and ``jobs_per_minute``: in each city."""

    seconds: float
    couriers: int = 60
    jobs_per_minute: float = 12.0
    seed: int = 7


@dataclass(slots=True)
class CityRun:
    """One city under load. ``worker``: the process that serves it now."""

    market_id: str
    load: LoadScenario
    prober: Prober
    worker: str = ""
    counts: dict[str, int] = field(default_factory=dict)


class Demonstration:
    """Disturbs a cluster under load. ``report``: gets a sentence for each event.

    ``show``: gets the cities, and the share of the time that has passed.
    """

    def __init__(
        self,
        cluster: LocalCluster,
        plan: Plan,
        report: Callable[[str], None],
        show: Callable[[list[CityRun], float], None],
    ) -> None:
        self._cluster, self._plan, self._report, self._show = cluster, plan, report, show
        self.runs: list[CityRun] = []
        self._operator: Client

    async def start(self) -> None:
        """Start two edges, and two workers for each city. Return when one serves it, and the other stands by."""
        cluster, starting = self._cluster, []
        policy = policy_for_speed("city", SPEED, cluster.folder)
        for name, centre in CITIES.items():
            zones = cluster.folder / f"{name}.geojson"
            zones.write_text(GeneratedCity(np.random.default_rng(0), centre).zones_geojson, "utf-8")
            flags = ("--zones", str(zones), "--policy", policy, "--clock-speed", f"{SPEED:g}", "--solver-processes=1")
            starting += [cluster.add_worker(f"{name}-{number + 1}", [name], *flags) for number in range(WORKERS)]
        await asyncio.gather(*starting, *(cluster.add_edge(f"edge-{number + 1}") for number in range(2)))
        async with heartbeats(cluster.nats.urls("operator")) as workers:
            await workers.until(lambda: all(workers.worker_of(city) and workers.standbys_of(city) for city in CITIES))

    async def run(self) -> None:
        """Play both cities, and disturb them: the first at a third of the time, the second at two thirds."""
        plan = self._plan
        settings = resolve({"nats": self._cluster.nats.urls("operator")}, kind=ClusterSettings)
        self._operator = await connect_nats(settings, "demo")
        self.runs = [await self._begin(market_id, centre) for market_id, centre in CITIES.items()]
        probing = [asyncio.create_task(run.prober.run()) for run in self.runs]
        watching = asyncio.create_task(self._watch())
        try:
            await asyncio.sleep(plan.seconds / 3)
            await self._kill_worker(self.runs[0])
            await asyncio.sleep(plan.seconds / 3)
            await self._move(self.runs[1])
            await asyncio.sleep(plan.seconds / 3)
            await asyncio.gather(*(run.load.stop_placing() for run in self.runs))
            for task in (*probing, watching):
                if task.done():
                    task.result()  # it should not have ended
        finally:
            for task in (*probing, watching):
                task.cancel()
            await asyncio.gather(*probing, watching, return_exceptions=True)
            await self._operator.close()
        for run in self.runs:
            run.counts = await run.load.job_states()
            await run.load.close()

    async def _begin(self, market_id: str, centre: tuple[float, float]) -> CityRun:
        plan, wallet = self._plan, self._cluster.market_wallet(market_id)
        rng = np.random.default_rng(plan.seed)
        city = GeneratedCity(rng, centre)
        load = LoadScenario(self._cluster.target, wallet, plan.couriers, survives_restarts=True)
        await load.begin_city(city, plan.seed, plan.couriers, plan.jobs_per_minute)
        return CityRun(market_id, load, Prober(load.channels[0], wallet, *city.homes(rng, 2)))

    async def _kill_worker(self, run: CityRun) -> None:
        worker = _serving(await processes(self._operator))[run.market_id]
        self._report(f"killing {worker}, which serves {run.market_id}")
        self._cluster.workers[worker].kill()

    async def _move(self, run: CityRun) -> None:
        target = standing_by(await processes(self._operator), run.market_id)[0].process_id
        answer = await move(self._operator, run.market_id, target)
        self._report(f"moved {run.market_id} to {target}; the pause was {answer['pause_s'] * 1000:.0f} ms")

    async def _watch(self) -> None:
        """Show the state of the cities until cancelled."""
        began_s = asyncio.get_running_loop().time()
        while True:
            found = _serving(await processes(self._operator))
            for run in self.runs:
                run.worker = found.get(run.market_id, "nobody")
            self._show(self.runs, min((asyncio.get_running_loop().time() - began_s) / self._plan.seconds, 1.0))


def _serving(found: list[pb.Presence]) -> dict[str, str]:
    """Return the name of the worker that serves each market."""
    return {market_id: worker.process_id for market_id, worker in serving(found).items()}
