"""Nothing that a client sees tells apart two homes that have the same coarse position."""

from collections.abc import Iterator
from contextlib import suppress

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.decisions import explain
from dispatcher.explain.privacy import build_public_decision
from dispatcher.market import queries
from dispatcher.market.job_model.stops import PICKUP_ID
from dispatcher.market.queries.tracking import JobCouriers
from dispatcher.market.state.positions import PositionDelta
from geo.positions.live_index import LiveIndex
from geo.positions.presence import Sightings
from geo.units import to_e7
from gig.v1 import pb
from services.worker.host.responses import Recipient, finish
from tests.sizes import costly
from tests.support.kit import THERE, LatLng, MarketHarness, Phone, intervention, north, place_at
from tests.support.market.changes import accept, answer, dropoff, move_stop, quote
from tests.support.market.operations import AGREED, BY
from tests.support.market.operations import to as assignment
from tests.support.phones import PhoneBench

# All of these round to (40.74, -73.98).
HOMES = st.tuples(st.floats(40.7351, 40.7449), st.floats(-73.9849, -73.9751))
METRES = st.integers(-30, 30) | st.integers(-1500, 1500)
# Who moves the pickup, to where, the seconds until the latest arrival that they ask for, and the seconds to wait then.
PROBES = st.lists(
    st.tuples(
        st.sampled_from(["client", "operator"]),
        st.builds(north, METRES, METRES),
        st.none() | st.integers(500, 1500),
        st.integers(0, 20),
    ),
    min_size=1,
    max_size=4,
)


def seen_by_ann(preset: str, home: LatLng, probes: list[tuple[str, LatLng, int | None, int]]) -> Iterator[object]:
    """Yield all that a client learns about a courier who stays at home."""
    harness = MarketHarness(policy.load(preset))
    couriers = JobCouriers(lambda: harness.market, LiveIndex(), lambda _: Sightings.none())

    def look() -> pb.Job:
        job = copy_message(harness.job())
        job.courier.CopyFrom(couriers.track(["job"], harness.now)["job"].courier)
        finish(job, Recipient(Role.CLIENT, "ann", harness.market))
        return job

    harness.online(at=home)
    yield harness.market.estimate_availability(
        place_at(THERE).position, pb.JOB_KIND_RIDE, PositionDelta.none(), harness.now
    )
    harness.place()
    harness.round()
    made = next(event for event in harness.log if event.HasField("offer_made"))
    yield build_public_decision(explain(made, harness.job().offer_id, "bo", queries.policy(harness.market)))
    harness.answer(harness.job().offer_id)
    yield look()
    for number, (who, pickup, latest_s, wait_s) in enumerate(probes):
        seen = commands.PositionUpdate(*home, harness.now)
        place = place_at(pickup)
        place.label = f"door {number}"
        if who == "operator":
            move_stop(harness, PICKUP_ID, place, accept_late=True, live=Phone(seen))
        else:
            to = latest_s and dropoff(THERE, before=timestamp(harness.now + latest_s * SECOND))
            change = quote(harness, to=to, pickup=pb.Pickup(place=place), seen=seen)
            yield look()
            with suppress(WrongState):
                if accept(harness, change, seen=seen).change.state == pb.JOB_CHANGE_STATE_ASKED:
                    answer(harness, change, seen=seen)
        harness.wait(wait_s)
        yield look()


@given(st.sampled_from(["plain", "shared"]), HOMES, HOMES, PROBES)
@costly()
def test_no_price_or_time_reveals_more_than_the_coarse_position(
    preset: str, home: LatLng, other_home: LatLng, probes: list[tuple[str, LatLng, int | None, int]]
) -> None:
    for one, other in zip(seen_by_ann(preset, home, probes), seen_by_ann(preset, other_home, probes), strict=True):
        assert one == other


def show_car(home: LatLng, pickup: LatLng, here: LatLng, *, has_arrived: bool = False) -> pb.JobCourier:
    """Return how a rider sees a driver who accepted at home and is now ``here``."""
    harness = MarketHarness()
    index = LiveIndex()
    harness.online(at=home)
    harness.place(pickup=pickup)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.wait(60)
    if has_arrived:
        harness.progress("ARRIVED")

    index.set_position(1, *map(to_e7, here), harness.now // 1000)
    return (
        JobCouriers(lambda: harness.market, index, lambda _: Sightings.none())
        .track(["job"], harness.now)["job"]
        .courier
    )


@given(HOMES, st.integers(-140, 140), st.integers(-140, 140))
def test_a_car_at_home_looks_the_same_next_to_the_pickup_as_far_from_it(far: LatLng, metres: int, drift_m: int) -> None:
    pickup = (40.74, -73.98)
    near = (pickup[0] + metres / 111_195, pickup[1])
    drifted = (near[0] + drift_m / 111_195, near[1])
    assert show_car(near, pickup, drifted) == show_car(far, pickup, far)


@pytest.mark.parametrize(
    ("home_m", "here_m", "has_arrived", "is_shown"),
    [(400, 20, False, True), (400, 170, False, False), (100, 100, True, True), (400, 400, True, False)],
)
def test_a_car_near_home_is_shown_at_the_door_once_it_has_come_there(home_m, here_m, has_arrived, is_shown) -> None:
    pickup = (40.7360, -73.9840)
    home, here = ((pickup[0] + metres / 111_195, pickup[1]) for metres in (home_m, here_m))
    car = show_car(home, pickup, here, has_arrived=has_arrived)
    assert (car.position.latitude, car.position.longitude) == (pickup if is_shown else (40.74, -73.98))
    assert car.is_away_from_pickup == (has_arrived and not is_shown)


# Both round to (40.74, -73.98).
TWO_HOMES = (40.7360, -73.9840), (40.7440, -73.9760)


def test_why_a_job_waits_does_not_reveal_a_destination() -> None:
    def explanations(home: LatLng, *, for_client: bool) -> list[str]:
        harness = MarketHarness()
        harness.online()
        harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=place_at(home).position)))
        jobs = [harness.place(str(metres), dropoff=north(-metres)).job_id for metres in range(500, 4000, 500)]
        asked = PositionDelta.none(), harness.now
        return [harness.market.explain_wait(job_id, *asked, for_client=for_client).sentence for job_id in jobs]

    for for_client in (False, True):
        one, other = (explanations(home, for_client=for_client) for home in TWO_HOMES)
        assert (one == other) == for_client


def taken_home(home: LatLng) -> PhoneBench:
    """Return a market in which Bo has picked up a job, and driven home with it."""
    harness = PhoneBench(policy.load("plain"))
    harness.online(at=home)
    harness.accept(dropoff=(40.70, -73.98))
    harness.drive(north(0), 400)
    harness.progress("PICKED_UP")
    harness.drive(home, 400)
    return harness


def test_the_pay_of_a_failed_job_does_not_reveal_how_far_the_courier_came() -> None:
    jobs = []
    for harness in map(taken_home, TWO_HOMES):
        harness.progress("FAILED")
        jobs.append(copy_message(harness.job()))
    assert jobs[0].money != jobs[1].money
    for job in jobs:
        finish(job, Recipient(Role.CLIENT, "ann"))
    assert jobs[0] == jobs[1]


def test_a_handover_near_the_couriers_home_needs_a_meeting_place() -> None:
    harness = taken_home(TWO_HOMES[0])
    MarketHarness.online(harness, "cy")
    asked = {
        **BY,
        "assignment": assignment("cy", AGREED),
        "live": Phone(commands.PositionUpdate(*harness.at, harness.now)),
    }
    with pytest.raises(InvalidField, match="specify a meeting place"):
        harness.do(intervention("hand_over_job", "job", **asked))
    harness.do(intervention("hand_over_job", "job", handover_place=place_at(north(-900)), **asked))


# --- A rider in the car

PICKUP, DROPOFF = north(0), north(3000)


def start_ride(home: LatLng, *, home_metres: int | None = None, kind: str = "JOB_KIND_RIDE") -> PhoneBench:
    chosen = policy.load("plain")
    if home_metres is not None:
        chosen.client_view.home_metres = home_metres
    harness = PhoneBench(chosen)
    harness.online(at=home)
    harness.accept(pickup=PICKUP, dropoff=DROPOFF, kind=kind)
    return harness


def measure_errors_m(harness: PhoneBench) -> tuple[int, int]:
    """Return how far off the position may be for the client, and for whoever has the link."""
    index = LiveIndex()
    seen = harness.phone().seen("bo")
    index.set_position(1, to_e7(seen.latitude), to_e7(seen.longitude), seen.time_us // 1000)
    couriers = JobCouriers(lambda: harness.market, index, lambda _: harness.trail)
    view = couriers.track(["job"], harness.now)["job"].courier
    return view.accuracy_metres, queries.courier_for_recipient(harness.market, harness.job(), view).accuracy_metres


@pytest.mark.parametrize(("kind", "client_m"), [("JOB_KIND_RIDE", 8), ("JOB_KIND_DELIVERY", 787)])
def test_only_the_rider_in_the_car_sees_it_pass_the_drivers_home(kind: str, client_m: int) -> None:
    harness = start_ride(north(1500), kind=kind)
    harness.drive(PICKUP, 200)
    harness.progress("PICKED_UP")
    harness.drive(north(1500), 200)
    assert measure_errors_m(harness) == (client_m, 787)


@given(st.builds(north, st.integers(-2000, 2000), st.integers(1000, 2000)), st.none() | st.integers(10, 130))
@example(north(3000, 190), 130)
def test_a_driver_who_goes_home_with_the_ride_open_is_not_followed(home: LatLng, stop_s: int | None) -> None:
    harness = start_ride(home)
    harness.drive(PICKUP, 200)
    harness.progress("PICKED_UP")
    trip_s = harness.job().trip_duration.seconds
    if stop_s:
        harness.drive(DROPOFF, trip_s)
        harness.stay(stop_s)
        harness.drive(home, 120)
    else:
        harness.drive(home, 2 * trip_s + 60)
    assert measure_errors_m(harness) == (787, 787)


def test_a_pickup_that_is_tapped_at_home_reveals_nothing() -> None:
    harness = start_ride(north(1500))
    harness.stay(60)
    harness.progress("PICKED_UP")
    harness.stay(60)
    assert measure_errors_m(harness) == (787, 787)


def test_a_pickup_does_not_reveal_the_last_fix_of_a_locked_phone() -> None:
    harness = start_ride(north(1500))
    harness.wait(100)
    MarketHarness.progress(harness, "PICKED_UP")
    assert measure_errors_m(harness) == (787, 787)


@pytest.mark.parametrize(("home_metres", "client_m"), [(0, 8), (1, 787)])
def test_company_cars_are_not_rounded_near_their_depot(home_metres: int, client_m: int) -> None:
    harness = start_ride(north(1500), home_metres=home_metres)
    harness.drive(north(1200), 60)
    assert measure_errors_m(harness)[0] == client_m
