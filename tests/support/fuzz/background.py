"""Valid traffic beside a fuzz run: the simulated city, with couriers who accept every offer and arrive at once."""

import asyncio
import itertools
from collections.abc import Iterator

import numpy as np

from gig.v1 import pb
from load_tests.cities.city import CityPoint, Demand, GeneratedCity, Leg, draw_requests
from load_tests.load_generator.people.audit import AckLog
from load_tests.load_generator.people.courier import Shift
from load_tests.load_generator.people.run_context import RunContext
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.processes.server import ServerProcess
from load_tests.simulation.behaviour import settings
from load_tests.simulation.behaviour.population import Population

# The centre of the area, and half of its side length in degrees: about 2 km.
CENTRE = (40.7484, -73.9857)
REACH = 0.02
# Background couriers have this skill and background jobs require it, so that no other courier gets these jobs.
SKILL = "background"
COURIERS = 12
CLIENTS = 20
# Jobs in each wall-clock second.
JOBS_PER_S = 2.0


def random_position(rng: np.random.Generator) -> pb.Position:
    """Return a random position in the area."""
    latitude, longitude = (centre + float(rng.uniform(-REACH, REACH)) for centre in CENTRE)
    return pb.Position(latitude=latitude, longitude=longitude)


def random_job(rng: np.random.Generator, skill: str) -> pb.JobSpec:
    """Return a random ride or delivery in the area that requires a skill."""
    kind = pb.JOB_KIND_RIDE if rng.random() < 0.5 else pb.JOB_KIND_DELIVERY
    pickup, dropoff = (pb.Place(position=random_position(rng)) for _ in range(2))
    return pb.JobSpec(kind=kind, pickup=pickup, dropoff=dropoff, skills=[skill])


class _SmallCity(GeneratedCity):
    """A few square kilometres in which trips take no time."""

    def demands(self, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Demand]:
        """Yield rides and deliveries in turn, at a steady rate."""
        kinds = itertools.cycle((pb.JOB_KIND_RIDE, pb.JOB_KIND_DELIVERY))
        for number, kind in enumerate(kinds):
            pickup, dropoff = self.homes(rng, 2)
            yield Demand(
                at_s=number * 60 / jobs_per_minute,
                kind=kind,
                client_id=f"background-client-{number % CLIENTS}",
                pickup=pickup,
                dropoff=dropoff,
            )

    def homes(self, rng: np.random.Generator, couriers: int) -> list[CityPoint]:
        """Return random points of the area."""
        positions = (random_position(rng) for _ in range(couriers))
        return [CityPoint(position.latitude, position.longitude, 0) for position in positions]

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return the distance between two points, with a travel time of 0."""
        return Leg(super().leg(start, end, at_s).metres, 0.0)


class BackgroundTraffic:
    """The valid traffic of a fuzz run. Open it before the first fuzzed request, and close it at the end.

    ``acks``: all that the server has acknowledged. ``served``: the ids of completed jobs.
    """

    def __init__(self, server: ServerProcess, seed: int) -> None:
        self.acks = AckLog()
        self.served = set[str]()
        self._load = LoadScenario(server.target, server.wallet, COURIERS)
        self._seed = seed
        self._job_completed = asyncio.Event()

    async def open(self) -> None:
        """Start the couriers and the clients."""
        load = self._load
        rng = np.random.default_rng(self._seed)
        await load.connect()
        city = _SmallCity(rng, CENTRE)
        run = RunContext(
            wallet=load.wallet,
            clock=load.clock,
            city=city,
            population=Population(settings.load("fixed"), self._seed, load.policy),
            on_completed=self._count,
            acks=self.acks,
            skills=(SKILL,),
        )
        shifts = [
            Shift(courier_id=f"background-courier-{number}", home=home, number=number)
            for number, home in enumerate(city.homes(rng, COURIERS))
        ]
        load.begin(run, shifts, draw_requests(city, rng, JOBS_PER_S * 60 / load.clock.speed), max_open=1)

    async def serves(self, jobs: int, limit_s: float) -> bool:
        """Return whether couriers complete this many new jobs within the limit. Call it after each restart."""
        await self._load.resynchronise()
        earlier = set(self.acks.placed)
        try:
            async with asyncio.timeout(limit_s):
                while len(self.served - earlier) < jobs:
                    self._job_completed.clear()
                    await self._job_completed.wait()
        except TimeoutError:
            return False
        return True

    async def aclose(self) -> None:
        """Stop everyone and close the connections."""
        await self._load.close()

    def _count(self, job: pb.Job, _courier_id: str) -> None:
        self.served.add(job.job_id)
        self._job_completed.set()
