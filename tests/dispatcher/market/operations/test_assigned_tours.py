"""Operators see the planned tours, and give one to a courier as a whole."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.market import queries
from gig.client import delivery
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, intervention
from tests.support.market.operations import AGREED, BY, assign, to

# More than a courier may hold of urgent jobs, from the nearest door to the farthest.
PARCELS = [f"p{number}" for number in range(12)]


@pytest.fixture
def harness() -> MarketHarness:
    """Return a market with parcels of two clients at one shop. One client's profile says that they are parcels."""
    harness = MarketHarness(policy.load("delivery"))
    harness.online(vehicle_type=pb.VEHICLE_TYPE_CARGO_BIKE)
    harness.do(Command(pb.SetProfileRequest(person_id="ann", goods=pb.GOODS_PARCEL)))
    for number in reversed(range(len(PARCELS))):
        spec = delivery(HERE, (HERE[0] + 0.002 * (number + 1), HERE[1]), goods=None if number else "parcel")
        harness.do(Command(pb.PlaceJobRequest(client_id="ann" if number else "dee", spec=spec), PARCELS[number]))
    return harness


def give(harness: MarketHarness, job_ids: list[str], **more: object) -> list:
    return harness.do(
        intervention("assign_job", job_ids[0], job_ids=job_ids, as_tour=True, assignment=to(**more), **BY)
    )


def test_a_planned_tour_is_listed_until_it_becomes_one_offer(harness: MarketHarness) -> None:
    harness.round()
    (tour,) = queries.planned_tours(harness.market, 10)
    assert (tour.courier_id, tour.job_ids) == ("bo", PARCELS)
    give(harness, PARCELS)
    (offer,) = queries.offers(harness.market).values()
    assert offer.tour_distance_metres == tour.distance_metres > 0
    assert not list(queries.planned_tours(harness.market, 10))


@pytest.mark.parametrize("job_ids", [["p9", "p1"], PARCELS[::2] + PARCELS[1::2]])
def test_the_doors_follow_all_pickups_in_the_given_order(harness: MarketHarness, job_ids: list[str]) -> None:
    give(harness, job_ids)
    harness.answer(harness.job("p1").offer_id)
    assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == job_ids * 2


def test_an_agreed_tour_replaces_the_open_offers_of_its_parcels(harness: MarketHarness) -> None:
    harness.online("cy")
    give(harness, PARCELS[6:], courier_id="cy")
    give(harness, PARCELS[:9], mode=AGREED)
    assert [harness.state(job_id) for job_id in PARCELS] == ["ASSIGNED"] * 9 + ["QUEUED"] * 3


def test_a_courier_gets_all_parcels_or_none(harness: MarketHarness) -> None:
    harness.online("cy", vehicle_type=pb.VEHICLE_TYPE_BICYCLE)
    with pytest.raises(WrongState, match="more room"):
        give(harness, PARCELS, courier_id="cy", mode=AGREED)
    assign(harness, "p11", courier_id="cy", mode=AGREED)
    with pytest.raises(WrongState, match="p11"):
        give(harness, PARCELS, mode=AGREED)
    assert {harness.state(job_id) for job_id in PARCELS[:-1]} == {"QUEUED"}


def test_the_record_of_a_client_names_only_their_parcels(harness: MarketHarness) -> None:
    records = [
        event.operator_acted.intervention for event in give(harness, PARCELS) if event.HasField("operator_acted")
    ]
    assert {one.client_id: one.job_ids for one in records} == {"dee": PARCELS[:1], "ann": PARCELS[1:], "": PARCELS}
