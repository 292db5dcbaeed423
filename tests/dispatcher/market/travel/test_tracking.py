"""A client sees the courier of an accepted job, but neither the courier's home nor the stops for other clients."""

from itertools import pairwise
from math import ceil, dist

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, duration, duration_us, timestamp_us
from dispatcher.market import queries
from dispatcher.market.queries.tracking import JobCouriers
from geo.positions.live_index import LiveIndex, PositionUpdates
from geo.positions.presence import Sightings
from gig.v1 import pb
from tests.support.kit import HERE, LatLng, MarketHarness, north, place_at, stop
from tests.support.market.operations import AGREED, assign
from tests.support.policies import steady_policy

HOME = (40.72, -73.98)
ON_THE_WAY = (40.73912, -73.98056)


class Street:
    """A market whose couriers send positions."""

    def __init__(self, chosen: str = "plain") -> None:
        self.harness = MarketHarness(steady_policy(chosen))
        self._index = LiveIndex()
        self._trail = Sightings.none()
        self._couriers = JobCouriers(lambda: self.harness.market, self._index, lambda _: self._trail)

    def drive(self, to: LatLng, number: int = 1, seconds: float = 120.0) -> None:
        """Let a courier arrive at a place after some time."""
        self.harness.wait(seconds)
        self._trail = self._trail.with_position(self.harness.now, *to)
        latitude, longitude = (np.array([degrees]) for degrees in to)
        now_ms = np.array([self.harness.now // 1000])
        self._index.update(PositionUpdates(np.array([number]), latitude, longitude, now_ms))

    def seen(self, job_id: str = "job") -> pb.JobCourier | None:
        """Return what the client of a job sees now."""
        shown = self._couriers.track([job_id], self.harness.now).get(job_id)
        return None if shown is None else shown.courier

    def accept(self, home: LatLng = HOME, **job: object) -> None:
        """Let "bo" begin at home and accept a job."""
        self.harness.online(at=home)
        self.harness.place(**job)
        self.harness.round()
        self.harness.answer(self.harness.job().offer_id)


def test_a_client_sees_the_position_vehicle_and_arrival_of_the_courier() -> None:
    street = Street()
    street.accept()
    street.drive(ON_THE_WAY)
    courier = street.seen()
    assert (courier.position.latitude, courier.position.longitude) == pytest.approx((40.7391, -73.9806), abs=1e-9)
    assert courier.accuracy_metres == 8
    assert timestamp_us(courier.position_time) == street.harness.now
    assert courier.vehicle_type == pb.VEHICLE_TYPE_CAR
    assert courier.stops_before == 0
    assert street.harness.now < timestamp_us(courier.expected_pickup_time) < timestamp_us(courier.expected_dropoff_time)


def test_the_place_where_a_shift_began_stays_coarse() -> None:
    street = Street()
    street.accept()
    street.drive((40.7231, -73.9812))
    courier = street.seen()
    assert (courier.position.latitude, courier.position.longitude) == pytest.approx((40.72, -73.98), abs=1e-9)
    assert courier.accuracy_metres > 700
    assert timestamp_us(courier.expected_pickup_time) % (60 * SECOND) == 0


def test_a_client_does_not_see_where_the_courier_stops_for_others() -> None:
    street = Street("shared")
    street.harness.online(at=HOME, capacity=pb.Load(persons=4, parcels=8, weight_grams=100_000))
    for job_id in ("a", "b"):
        street.harness.place(job_id, kind=pb.JOB_KIND_DELIVERY)
    street.harness.round()
    street.harness.answer(street.harness.job("a").offer_id)
    street.drive(ON_THE_WAY)
    first, second = sorted((street.seen("a"), street.seen("b")), key=lambda courier: courier.stops_before)
    assert (first.stops_before, second.stops_before) == (0, 1)
    assert first.accuracy_metres < 10 < 700 < second.accuracy_metres


@pytest.mark.parametrize(("metres", "latitude"), [(0, 40.76), (190, 40.76), (210, 40.7609)])
def test_a_client_does_not_see_the_door_of_the_client_before(metres: int, latitude: float) -> None:
    street = Street("shared")
    street.accept(dropoff=north(1000))
    street.harness.progress("PICKED_UP")
    street.harness.place("next", "cy", pickup=north(2000))
    assign(street.harness, "next", mode=AGREED, accepted_violations=["reach", "latest"])
    street.harness.wait(300)
    street.harness.progress("COMPLETED")

    street.drive(north(1000 + metres))

    assert street.seen("next").position.latitude == pytest.approx(latitude, abs=1e-9)


def test_the_position_is_coarse_near_the_couriers_destination() -> None:
    street = Street()
    street.accept()
    street.harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=place_at(ON_THE_WAY).position)))

    street.drive(ON_THE_WAY)

    assert street.seen().position.latitude == pytest.approx(40.74, abs=1e-9)


def test_the_arrival_comes_closer_as_the_courier_drives() -> None:
    street = Street()
    street.accept()
    street.drive(ON_THE_WAY, seconds=30)
    before = timestamp_us(street.seen().expected_pickup_time)
    street.drive(ON_THE_WAY, seconds=90)
    assert timestamp_us(street.seen().expected_pickup_time) - before == pytest.approx(90 * SECOND, abs=10 * SECOND)
    street.drive(HERE, seconds=1)
    assert timestamp_us(street.seen().expected_pickup_time) < before + 90 * SECOND


def test_an_old_position_is_not_shown() -> None:
    street = Street()
    street.accept()
    street.drive(ON_THE_WAY)
    street.harness.wait(400)
    assert not street.seen().HasField("position")


def test_there_is_no_courier_before_the_acceptance_and_after_the_job() -> None:
    street = Street()
    street.harness.online(at=HOME)
    street.harness.place()
    street.harness.round()
    assert street.seen() is None
    street.harness.answer(street.harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP"):
        street.harness.progress(step)
        assert street.seen() is not None
    assert not street.seen().HasField("expected_pickup_time")
    street.harness.progress("COMPLETED")
    assert street.seen() is None


@pytest.mark.sampled
@pytest.mark.parametrize("every_m", [100, 700])
@pytest.mark.parametrize(
    "route",
    [
        [(2000, 0), (4000, 0)],
        [(1000, 0), (1000, 1500), (-1000, 1500), (-2000, 0)],
        [(2100, 0), (0, 0)],  # there and back
        [(1400, 0), (2800, 0), (1400, 0), (1400, 2000)],
    ],
)
def test_the_eta_follows_a_courier_whose_app_reports_no_stops(route: list[tuple[int, int]], every_m: int) -> None:
    street = Street()
    street.accept(stops=[stop(north(*at)) for at in route[:-1]], dropoff=north(*route[-1]))
    street.harness.progress("PICKED_UP")
    arrival_us = street.harness.now + duration_us(street.harness.job().trip_duration)
    for start, end in pairwise([(0, 0), *route]):
        steps = ceil(dist(start, end) / every_m)
        for at in np.linspace(start, end, steps + 1)[1:]:
            street.drive(north(*at), seconds=dist(start, end) / steps * 1.2 / 5.5)
            seen = street.seen()
            assert timestamp_us(seen.expected_dropoff_time) == pytest.approx(arrival_us, abs=90 * SECOND)
            assert len(seen.expected_stop_times) == len(route) - 1


@pytest.mark.parametrize("phase_m", [0, 160, 330, 490])
def test_the_eta_follows_a_courier_who_turns_round_between_two_positions(phase_m: int) -> None:
    street = Street()
    street.accept(stops=[stop(north(4000))], dropoff=HERE)
    street.harness.progress("PICKED_UP")
    for driven_m in range(phase_m, 8000, 660):
        street.drive(north(4000 - abs(driven_m - 4000)))
        if not 4000 < driven_m < 4700:
            left_s = (timestamp_us(street.seen().expected_dropoff_time) - street.harness.now) / SECOND
            assert left_s == pytest.approx((8000 - driven_m) * 1.2 / 5.5, abs=120)


def test_the_eta_stays_while_the_courier_serves_a_stop_without_a_report() -> None:
    street = Street()
    street.accept(stops=[stop(north(2000), service_time=duration(1800 * SECOND))], dropoff=north(4000))
    street.harness.progress("PICKED_UP")
    arrival_us = street.harness.now + duration_us(street.harness.job().trip_duration)
    for seconds in (436, 600, 600, 600):
        street.drive(north(2000), seconds=seconds)
        assert timestamp_us(street.seen().expected_dropoff_time) == pytest.approx(arrival_us, abs=60 * SECOND)


@pytest.mark.parametrize("metres", [1000, 8000, 30_000])
def test_in_a_quiet_market_that_shares_rides_the_eta_is_the_end_of_the_trip(metres: int) -> None:
    street = Street("shared")
    street.accept(north(-1000), dropoff=north(metres))
    street.harness.progress("PICKED_UP")
    street.drive(HERE, seconds=1)
    arrival_us = street.harness.now + duration_us(street.harness.job().trip_duration)
    assert timestamp_us(street.seen().expected_dropoff_time) == pytest.approx(arrival_us, abs=15 * SECOND)


# Degrees from the centre of a coarse cell to a place in it.
IN_CELL = st.tuples(st.floats(-0.0049, 0.0049), st.floats(-0.0049, 0.0049))


@given(IN_CELL, IN_CELL, st.integers(0, 3))
def test_a_link_shows_the_same_wherever_other_doors_are_in_their_cells(one: LatLng, other: LatLng, steps: int) -> None:
    def shown(offset: LatLng) -> list:
        street = Street()
        doors = [(latitude + offset[0], -73.98 + offset[1]) for latitude in (40.75, 40.78)]
        street.accept(HERE, pickup=doors[0], stops=[stop(doors[1])], dropoff=(40.81, -73.98))
        for step, stop_id in [("ARRIVED", 0), ("PICKED_UP", 0), ("COMPLETED", 1)][:steps]:
            street.harness.progress(step, stop=stop_id)
        route = [*doors, *((latitude, -73.98) for latitude in np.linspace(40.73, 40.81, 80))]
        seen = (pb.JobCourier(position=stop(at).place.position, accuracy_metres=8) for at in route)
        return [queries.courier_for_recipient(street.harness.market, street.harness.job(), courier) for courier in seen]

    views = shown(one)
    assert views == shown(other)
    coarse_views = views[:2] if steps == 3 else views
    assert min(view.accuracy_metres for view in coarse_views) > 700
    assert (views[-1].accuracy_metres == 8) == (steps == 3)
