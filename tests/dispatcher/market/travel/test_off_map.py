"""The desk can accept a trip that leaves the map, and the part outside it is estimated from the straight line."""

from itertools import pairwise, product
from math import dist, inf

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.roles import Role
from geo.travel.models import Profile, scalar_great_circle_m
from geo.travel.roads.model import Roads, Route, RouteQuery
from gig.v1 import pb
from tests.support.kit import HERE, LatLng, MarketHarness, north, place_at, spec, stop
from tests.support.phones import PhoneBench
from tests.support.policies import steady_policy
from tests.support.river import RiverCity

DESK = {"role": Role.OPERATOR, "caller_id": "olu"}
# 10 km beyond the edge of RiverCity.
AIRPORT = north(-40_000)
COORDINATES = st.integers(-3_000, 3_000) | st.integers(-40_000, 40_000)


def order(harness: MarketHarness, **more: object) -> None:
    harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=spec(**more)), item_id="job", **DESK))


def redirect(harness: MarketHarness, place: LatLng, **caller: object) -> None:
    ids = {"client_id": "ann", "job_id": "job"}
    harness.do(Command(pb.QuoteChangeRequest(dropoff=pb.Dropoff(place=place_at(place)), **ids), **caller))
    harness.do(
        Command(pb.ChangeJobRequest(change_id=harness.job().change.change_id, accept_late=True, **ids), **caller)
    )


def route_on_square(start: tuple[int, int], end: tuple[int, int]) -> Route:
    """Route at 5.5 m/s on a map that reaches 2 km from HERE. Points are in metres."""
    first, last = ([min(max(metres, -2_000), 2_000) for metres in point] for point in (start, end))
    return Route(dist(first, last), dist(first, last) / 5.5, dist(start, first), dist(end, last))


@given(
    points=st.lists(st.tuples(COORDINATES, COORDINATES), min_size=3, max_size=4, unique=True),
    limit_m=st.sampled_from([0, 50, 100_000]),
    table=st.sampled_from([None, RiverCity()]),
    has_router=st.booleans(),
)
def test_a_trip_is_never_shorter_than_its_straight_line(points, limit_m, table, has_router) -> None:
    chosen = steady_policy()
    chosen.travel.street_distance_metres = limit_m
    chosen.jobs.longest_trip.seconds = 86_400
    legs = product(points, points) if has_router else ()
    routes = {RouteQuery(north(*start), north(*end), Profile.CAR): route_on_square(start, end) for start, end in legs}
    harness = MarketHarness(chosen, roads=Roads(table, (Profile.CAR,), routes))
    pickup, *between, dropoff, new_dropoff = (north(*point) for point in points)
    # A stop within 500 m of a street is on the map, so the legs to and from it end at that street.
    snaps_m = [route_on_square(point, point).start_off_m for point in points]
    walked_m = 2 * sum(metres for metres in snaps_m if metres <= 500) if has_router else 0

    def check(end: LatLng) -> None:
        job = harness.job()
        straight_m = sum(scalar_great_circle_m(*a, *b) for a, b in pairwise([pickup, *between, end]))
        min_m = straight_m - walked_m - job.corrected_metres - 3  # legs are rounded, and moving a pin slightly is free
        assert job.trip_distance_metres >= min_m
        assert job.trip_duration.seconds >= min_m / 5.5

    order(harness, pickup=pickup, stops=list(map(stop, between)), dropoff=dropoff)
    check(dropoff)
    redirect(harness, new_dropoff, **DESK)
    check(new_dropoff)


@pytest.mark.parametrize(
    ("pickup", "route", "metres", "seconds"),
    [
        (HERE, Route(33_000, 2_000, 20, 10_000), 33_000 + 12_000, 2_000 + 12_000 / 5.5),
        (HERE, None, 30_000 + 12_000, 42_000 / 5.5),
        (HERE, Route(inf, inf, 20, inf), 48_000, 48_000 / 5.5),
        (north(-39_000), Route(0, 0, 9_000, 10_000), 1_200, 1_200 / 5.5),
    ],
)
def test_the_part_outside_the_map_has_the_circuity_of_the_policy(pickup, route, metres, seconds) -> None:
    routes = {RouteQuery(pickup, AIRPORT, Profile.CAR): route} if route else {}
    harness = MarketHarness(steady_policy(), roads=Roads(RiverCity(profiles=(Profile.CAR,)), routes=routes))
    order(harness, pickup=pickup, dropoff=AIRPORT)
    job = harness.job()
    assert job.trip_source == pb.TRIP_SOURCE_OFF_MAP
    assert (job.trip_distance_metres, job.trip_duration.seconds) == pytest.approx((metres, seconds), abs=2)


def test_only_the_desk_moves_a_destination_off_the_map() -> None:
    harness = MarketHarness(roads=Roads(RiverCity()))
    order(harness)
    with pytest.raises(InvalidField, match="ask the dispatch desk"):
        redirect(harness, AIRPORT)
    redirect(harness, AIRPORT, **DESK)
    assert harness.job().trip_source == pb.TRIP_SOURCE_OFF_MAP
    redirect(harness, north(-2_000), **DESK)
    assert harness.job().trip_source == pb.TRIP_SOURCE_TABLE


@pytest.mark.parametrize("preset", ["plain", "rides", "shared"])
def test_a_ride_that_leaves_the_map_is_dispatched_and_paid_in_full(preset: str) -> None:
    bench = PhoneBench(steady_policy(preset), roads=Roads(RiverCity()))
    bench.online()
    order(bench, dropoff=AIRPORT)
    quoted = bench.job().pay.total.minor_units, bench.job().fare.total.minor_units
    bench.round()
    bench.answer(bench.job().offer_id)
    bench.progress("PICKED_UP")
    bench.drive(AIRPORT, 2_400)
    bench.progress("COMPLETED")
    assert bench.balances() == quoted
    bench.check_replays()
