"""A Cargo instance as a city, for `gig demo --cargo`."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from gig.v1 import types_pb2 as types_pb
from load_tests.research.cities.city import CityPoint, Demand, Leg
from load_tests.research.traces.cargo import CargoInstance


class CargoCity:
    """The requests and vehicles of an instance, with shortest paths at 10 m/s."""

    policy = "cargo"
    time_zone = ""
    zones_geojson = ""

    def __init__(self, instance: CargoInstance) -> None:
        self._instance = instance
        self.name = f"Cargo instance {instance.name}"
        self.source = f"{len(instance.customers)} recorded taxi requests; trips follow the road network at 10 m/s"
        self.length_s: float | None = max((customer.early for customer in instance.customers), default=0.0)

    @property
    def couriers(self) -> int:
        """The number of vehicles."""
        return len(self._instance.vehicles)

    def demands(self, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Demand]:  # noqa: ARG002 - recorded
        """Yield the requests in order of time."""
        for customer in sorted(self._instance.customers, key=lambda customer: customer.early):
            pickup, dropoff = self._point(customer.origin), self._point(customer.destination)
            direct = self.leg(pickup, dropoff, customer.early).seconds
            patience = max(customer.late - customer.early - direct, 0.0)
            yield Demand(
                customer.early,
                types_pb.JOB_KIND_RIDE,
                f"customer-{customer.name}",
                pickup,
                dropoff,
                patience_s=patience,
            )

    def homes(self, rng: np.random.Generator, couriers: int) -> list[CityPoint]:  # noqa: ARG002 - recorded
        """Return the points where couriers come online."""
        return [self._point(vehicle.node) for vehicle in self._instance.vehicles[:couriers]]

    def nearest(self, latitude: float, longitude: float) -> CityPoint:
        """Return the point of the city that is nearest to these coordinates."""
        roads = self._instance.roads
        return self._point(int(np.argmin((roads.latitude - latitude) ** 2 + (roads.longitude - longitude) ** 2)))

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return the distance and the travel time between two points."""
        return Leg(*self._instance.roads.leg(start.latitude, start.longitude, end.latitude, end.longitude, at_s))

    def _point(self, node: int) -> CityPoint:
        roads = self._instance.roads
        return CityPoint(float(roads.latitude[node]), float(roads.longitude[node]), node)
