"""An order that no vehicle of the market can carry is refused, with the limit."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from gig.v1 import pb
from tests.support.kit import MarketHarness, north, stop

HEAVY = pb.Load(parcels=1, weight_grams=400_000)


def bicycles(*, accept_any_load: bool = False) -> MarketHarness:
    chosen = policy.load("plain")
    del chosen.capacities[:]
    chosen.capacities.add(vehicle_type=pb.VEHICLE_TYPE_BICYCLE, capacity=pb.Load(parcels=6, weight_grams=15_000))
    chosen.jobs.accept_any_load = accept_any_load
    return MarketHarness(chosen)


@pytest.mark.parametrize(
    ("order", "text"),
    [
        ({"load": HEAVY}, "weight_grams.* at most 15 kg"),
        ({"load": pb.Load(parcels=7)}, "parcels.* at most 6,"),
        ({"stops": [stop(north(300), loaded=pb.Load(parcels=6))]}, "parcels.* at most 6,"),
        ({"vehicle_types": [pb.VEHICLE_TYPE_VAN]}, "matches no vehicle"),
    ],
)
def test_an_order_beyond_all_vehicles_is_refused_unless_the_policy_accepts_it(order: dict, text: str) -> None:
    with pytest.raises(InvalidField, match=text):
        bicycles().place(kind=pb.JOB_KIND_DELIVERY, **order)
    assert bicycles(accept_any_load=True).place(kind=pb.JOB_KIND_DELIVERY, **order).number


def test_the_own_vehicle_of_a_courier_counts_after_the_shift() -> None:
    harness = bicycles()
    harness.online(vehicle_type=pb.VEHICLE_TYPE_VAN, capacity=HEAVY)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert harness.place(kind=pb.JOB_KIND_DELIVERY, load=HEAVY).number


def test_the_trailer_in_a_profile_counts_before_the_first_shift() -> None:
    harness = bicycles()
    trailer = {"vehicle_type": pb.VEHICLE_TYPE_BICYCLE, "capacity": pb.Load(weight_grams=400_000)}
    harness.do(Command(pb.SetProfileRequest(person_id="bo", capacity=trailer)))
    assert harness.place(kind=pb.JOB_KIND_DELIVERY, load=HEAVY).number
