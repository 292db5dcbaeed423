"""What a courier's vehicle carries: by the policy, or by their profile."""

from collections import Counter

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from dispatcher.market.state.travel_models import DEFAULT_STRAIGHT_LINE, Vehicles
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import MarketHarness, north


def in_a_shift(harness: MarketHarness, vehicle: int, **profile: object) -> tuple[int, int]:
    """Return the parcels and grams that the courier can carry in a new shift."""
    harness.online(vehicle_type=vehicle, **profile)
    capacity = queries.courier(harness.market, "bo").profile.capacity
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    return capacity.parcels, capacity.weight_grams


def test_a_couriers_own_capacity_lasts_across_shifts_for_its_vehicle() -> None:
    harness = MarketHarness()

    def set_own(vehicle: int, **load: int) -> None:
        harness.do(Command(pb.SetProfileRequest(person_id="bo", capacity={"vehicle_type": vehicle, "capacity": load})))

    set_own(pb.VEHICLE_TYPE_CARGO_BIKE, parcels=40)
    set_own(pb.VEHICLE_TYPE_VAN, weight_grams=500_000)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_CARGO_BIKE) == (40, 100_000)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_BICYCLE) == (2, 15_000)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_CARGO_BIKE, capacity={"parcels": 3}) == (3, 0)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_CARGO_BIKE) == (40, 100_000)
    set_own(pb.VEHICLE_TYPE_CARGO_BIKE)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_CARGO_BIKE) == (25, 100_000)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_VAN) == (60, 500_000)


def test_a_policy_without_the_cargo_bike_takes_it_for_a_bicycle() -> None:
    stored = copy_message(policy.load("plain"))
    stored.capacities.remove(next(row for row in stored.capacities if row.vehicle_type == pb.VEHICLE_TYPE_CARGO_BIKE))
    harness = MarketHarness(stored)
    assert in_a_shift(harness, pb.VEHICLE_TYPE_CARGO_BIKE) == in_a_shift(harness, pb.VEHICLE_TYPE_BICYCLE)
    pace = Vehicles(stored.travel, DEFAULT_STRAIGHT_LINE).pace
    assert (
        pace(pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CARGO_BIKE), 0)
        == pace(pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_BICYCLE), 0)
        > 1
    )


def test_a_vehicle_has_only_the_places_for_wheelchairs_that_somebody_gives_it() -> None:
    harness = MarketHarness()
    with pytest.raises(InvalidField, match=r"spec.load.wheelchairs: must be at most 0"):
        harness.place(load=pb.Load(wheelchairs=1))

    harness.do(
        Command(
            pb.SetProfileRequest(
                person_id="bo", capacity={"vehicle_type": pb.VEHICLE_TYPE_VAN, "capacity": {"wheelchairs": 1}}
            )
        )
    )
    assert harness.place("alone", load=pb.Load(wheelchairs=1)).stops[0].loaded == pb.Load(wheelchairs=1)
    assert harness.place("nobody named", load=pb.Load(wheelchairs=0)).stops[0].loaded == pb.Load(persons=1)
    with pytest.raises(InvalidField, match=r"spec.load.wheelchairs: must be at most 1"):
        harness.place(load=pb.Load(wheelchairs=2))


@pytest.mark.parametrize(("own", "places"), [({"persons": 8}, 1), ({"wheelchairs": 0}, 0), ({"wheelchairs": 3}, 3)])
def test_a_profile_can_keep_remove_or_add_places_for_wheelchairs(own: dict[str, int], places: int) -> None:
    vans = 'capacities = [{vehicle_type = "VEHICLE_TYPE_VAN", capacity = {persons = 6, wheelchairs = 1}}]'
    harness = MarketHarness(policy.apply_changes(policy.load("plain"), vans))
    harness.do(
        Command(pb.SetProfileRequest(person_id="bo", capacity={"vehicle_type": pb.VEHICLE_TYPE_VAN, "capacity": own}))
    )
    harness.online(vehicle_type=pb.VEHICLE_TYPE_VAN)
    assert queries.courier(harness.market, "bo").profile.capacity.wheelchairs == places


AMOUNTS = ("persons", "wheelchairs", "parcels", "weight_grams")
LOADS = st.fixed_dictionaries(dict.fromkeys(AMOUNTS, st.integers(0, 2))).filter(lambda load: any(load.values()))


@costly()
@given(loads=st.lists(LOADS, min_size=2, max_size=5), spare=LOADS, is_booked=st.booleans())
@example(loads=[{"wheelchairs": 1}] * 4, spare={"persons": 6}, is_booked=False)
@example(loads=[{"wheelchairs": 1}] * 4, spare={"persons": 6}, is_booked=True)
def test_pooled_rides_never_exceed_any_amount_of_a_capacity(
    loads: list[dict[str, int]], spare: dict[str, int], is_booked: bool
) -> None:
    capacity = Counter(loads[0]) + Counter(spare)
    harness = MarketHarness(policy.apply_changes(policy.load("shared"), "jobs.accept_any_load = true"))
    harness.online(capacity=capacity)
    booking = {"pickup_after": timestamp(harness.now + 3600 * SECOND)} if is_booked else {}
    for number, load in enumerate(loads):
        harness.place(str(number), f"rider-{number}", dropoff=north(3000), load=load, **booking)
    if is_booked:
        harness.wait(3590)

    for _ in loads:
        harness.wait(5)
        harness.round()
        for offer_id in list(queries.offers(harness.market)):
            harness.answer(offer_id)

    plan = queries.courier(harness.market, "bo").plan
    assert plan
    aboard = Counter[str]()
    for stop in plan:
        if stop.purpose == pb.STOP_PURPOSE_PICKUP:
            aboard.update(loads[int(stop.job_id)])
        else:
            aboard.subtract(loads[int(stop.job_id)])
        assert aboard <= capacity
