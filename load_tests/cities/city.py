"""The city interface, random demand generation, and a synthetic city for when the Manhattan data is unavailable."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Protocol

import numpy as np

from dispatcher.core.times import SECOND
from geo.travel.models import StraightLine
from gig.v1 import pb
from load_tests.simulation.behaviour.orders import Request


@dataclass(frozen=True, slots=True)
class CityPoint:
    """A location in a city, with coordinates in degrees.

    Attributes:
        key: A city-specific identifier, such as a zone or node number.
        label: A human-readable description of the location.
    """

    latitude: float
    longitude: float
    key: int
    label: str = ""

    def place(self) -> pb.Place:
        """Convert the point to a protobuf Place."""
        position = pb.Position(latitude=self.latitude, longitude=self.longitude)
        return pb.Place(position=position, label=self.label)


@dataclass(frozen=True, slots=True, kw_only=True)
class Demand:
    """A ride or delivery request. Times are in market seconds since the start of the simulation.

    Attributes:
        ready_s: The earliest pickup time.
        doors: A delivery's intermediate stops. One parcel is unloaded at each.
    """

    at_s: float
    kind: pb.JobKind.ValueType
    client_id: str
    pickup: CityPoint
    dropoff: CityPoint
    ready_s: float | None = None
    doors: tuple[CityPoint, ...] = ()


@dataclass(frozen=True, slots=True)
class Leg:
    """The distance and travel time between two points."""

    metres: float
    seconds: float


class Traffic(Protocol):
    """A model of the locations that couriers drive between and the travel times between them."""

    def nearest(self, latitude: float, longitude: float) -> CityPoint:
        """Return the city point nearest to these coordinates."""
        ...

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return the actual distance and travel time between two points at time ``at_s``."""
        ...


class City(Traffic, Protocol):
    """A traffic model together with a market's demand, zones, policy, time zone and courier starting points.

    Methods must draw random numbers only from the generator passed to them.

    Attributes:
        source: A sentence stating which parts are based on real data.
        policy: The name of the city's policy preset.
        time_zone: An IANA time zone name, or an empty string if the city has none.
    """

    name: str
    source: str
    zones_geojson: str
    policy: str
    time_zone: str

    def demands(self, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Demand]:
        """Yield requests in chronological order."""
        ...

    def homes(self, rng: np.random.Generator, couriers: int) -> list[CityPoint]:
        """Return the points where couriers come online."""
        ...


def draw_requests(city: City, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Request]:
    """Yield a city's demand as simulation requests, for a day that starts at time 0."""
    for number, demand in enumerate(city.demands(rng, jobs_per_minute)):
        yield Request(
            number=number,
            client_id=demand.client_id,
            kind=demand.kind,
            at_us=round(demand.at_s * SECOND),
            places=(demand.pickup.latitude, demand.pickup.longitude, demand.dropoff.latitude, demand.dropoff.longitude),
            labels=(demand.pickup.label, demand.dropoff.label),
            load=pb.Load(parcels=len(demand.doors) + 1) if demand.doors else None,
            stops=[pb.Stop(place=door.place(), unloaded=pb.Load(parcels=1)) for door in demand.doors],
            ready_us=round((demand.ready_s or 0) * SECOND),
        )


# --- Demand as a Poisson process

DELIVERY_SHARE = 0.3
RIDERS = 2_000
RESTAURANTS = 120
# Meal preparation time in seconds, drawn uniformly from this range.
KITCHEN_S = (420.0, 1_200.0)
# Share of deliveries that have a second drop-off.
SECOND_DROPOFF_SHARE = 0.15

Trip = Callable[[np.random.Generator], tuple[CityPoint, CityPoint]]


def draw_poisson_demands(
    rng: np.random.Generator,
    jobs_per_minute: float,
    draw_ride: Trip,
    draw_dropoff: Callable[[np.random.Generator, int], CityPoint],
    kitchens: list[CityPoint],
) -> Iterator[Demand]:
    """Yield an endless stream of requests with Poisson arrivals.

    Args:
        rng: The random number generator.
        jobs_per_minute: The mean request rate.
        draw_ride: Draws a ride's pickup and drop-off.
        draw_dropoff: Draws a delivery's drop-off, given the kitchen's index.
        kitchens: The pickup points for deliveries.
    """
    # Extra stops use a separate random generator, so that they do not change the rest of the demand.
    stops_rng = rng.spawn(1)[0]

    at_s = 0.0
    while True:
        at_s += rng.exponential(60.0 / jobs_per_minute)
        if rng.random() >= DELIVERY_SHARE:
            pickup, dropoff = draw_ride(rng)
            yield Demand(
                at_s=at_s,
                kind=pb.JOB_KIND_RIDE,
                client_id=f"rider-{rng.integers(RIDERS)}",
                pickup=pickup,
                dropoff=dropoff,
            )
        else:
            kitchen = int(rng.integers(len(kitchens)))
            ready_s = at_s + rng.uniform(*KITCHEN_S)
            dropoff = draw_dropoff(rng, kitchen)
            extra_stops: tuple[CityPoint, ...] = ()
            if stops_rng.random() < SECOND_DROPOFF_SHARE:
                extra_stops = (draw_dropoff(stops_rng, kitchen),)

            client_id = f"restaurant-{kitchen}"
            pickup = kitchens[kitchen]
            yield Demand(
                at_s=at_s,
                kind=pb.JOB_KIND_DELIVERY,
                client_id=client_id,
                pickup=pickup,
                dropoff=dropoff,
                ready_s=ready_s,
                doors=extra_stops,
            )


# --- A generated city

# (latitude, longitude) pairs in degrees. Spreads are standard deviations.
CENTRE = (50.0, 8.0)
HALF_SIDE = (0.06, 0.09)
SPREAD = (0.018, 0.028)
# The side length of the city centre, as a fraction of the city's.
INNER = 0.3
MEAL_SPREAD = (0.007, 0.011)
TRAVEL = StraightLine(circuity=1.3, speeds_mps=(5.5,))


class GeneratedCity:
    """A randomly generated city with a centre and outskirts. ``centre`` is its (latitude, longitude)."""

    name = "Generated city"
    source = "All data is random; run `make setup` to install the data of Manhattan"
    policy = "city"
    time_zone = ""

    def __init__(self, rng: np.random.Generator, centre: tuple[float, float] = CENTRE) -> None:
        self._centre = centre

        lat, lng = centre
        half_height, half_width = HALF_SIDE
        features = []
        for name, scale in (("centre", INNER), ("outskirts", 1.0)):
            corners = ((-1, -1), (1, -1), (1, 1), (-1, 1), (-1, -1))
            ring = [[lng + scale * east * half_width, lat + scale * north * half_height] for east, north in corners]
            properties = {"name": name, "rule": "service_area", "class": name}
            geometry = {"type": "Polygon", "coordinates": [ring]}
            features.append({"type": "Feature", "properties": properties, "geometry": geometry})
        self.zones_geojson = json.dumps({"type": "FeatureCollection", "features": features})

        self._kitchens = [self._draw_point(rng, self._centre, SPREAD) for _ in range(RESTAURANTS)]

    def demands(self, rng: np.random.Generator, jobs_per_minute: float) -> Iterator[Demand]:
        """Yield requests in chronological order."""
        return draw_poisson_demands(rng, jobs_per_minute, self._draw_ride, self._draw_dropoff, self._kitchens)

    def homes(self, rng: np.random.Generator, couriers: int) -> list[CityPoint]:
        """Return the points where couriers come online."""
        return [self._draw_point(rng, self._centre, SPREAD) for _ in range(couriers)]

    def nearest(self, latitude: float, longitude: float) -> CityPoint:
        """Return a point at exactly these coordinates, since this city has no fixed set of points."""
        return CityPoint(latitude, longitude, 0)

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return the distance and travel time between two points."""
        return Leg(*TRAVEL.leg(start.latitude, start.longitude, end.latitude, end.longitude, at_s))

    def _draw_ride(self, rng: np.random.Generator) -> tuple[CityPoint, CityPoint]:
        return self._draw_point(rng, self._centre, SPREAD), self._draw_point(rng, self._centre, SPREAD)

    def _draw_dropoff(self, rng: np.random.Generator, kitchen: int) -> CityPoint:
        start = self._kitchens[kitchen]
        return self._draw_point(rng, (start.latitude, start.longitude), MEAL_SPREAD)

    def _draw_point(
        self, rng: np.random.Generator, centre: tuple[float, float], spread: tuple[float, float]
    ) -> CityPoint:
        """Draw a point from a normal distribution around ``centre``, clipped to the city limits."""
        max_offset = 0.999 * np.array(HALF_SIDE)
        city_centre = np.array(self._centre)
        lat, lng = np.clip(rng.normal(centre, spread), city_centre - max_offset, city_centre + max_offset)

        is_central = (abs(np.subtract((lat, lng), self._centre)) <= INNER * np.array(HALF_SIDE)).all()
        return CityPoint(float(lat), float(lng), 0, "Centre" if is_central else "Outskirts")
