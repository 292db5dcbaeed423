"""Every offer tells the courier where the trip goes, in words, and without the exact place."""

from math import cos, radians, sin

import pytest

from dispatcher import policy
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.sentences import describe_destinations
from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages import ENGLISH
from dispatcher.languages.places import format_rough_place
from dispatcher.log.privacy.old_positions import remove_coordinates, rewrite_places
from dispatcher.log.tree.leaves import encode_event
from geo.positions.cells import CELL_NAME
from gig.v1 import pb
from tests.sizes import Size
from tests.support.kit import HERE, LatLng, MarketHarness, intervention, north, place_at
from tests.support.logs import busy_events
from tests.support.translations import check_translated
from tests.support.zones import collection, square

COMPASS = ["north", "north-east", "east", "south-east", "south", "south-west", "west", "north-west"]
AIRPORT = (40.6413, -73.7781)


def make_offer(harness: MarketHarness, pickup: LatLng = HERE, **spec: object) -> pb.Event:
    harness.online(at=pickup, capacity={"persons": 4, "parcels": 4})
    harness.place(pickup=pickup, **spec)
    return next(event for event in harness.round() if event.HasField("offer_made"))


def find_place(pickup: LatLng, stop: LatLng, zones: str = "") -> pb.RoughPlace:
    event = make_offer(MarketHarness(zones=zones), pickup, dropoff=stop)
    return event.offer_made.offer.jobs[0].rough_stops[0]


@pytest.mark.parametrize(("number", "name"), list(enumerate(policy.preset_names())))
def test_each_preset_offers_and_explains_the_direction_and_distance_of_a_trip(number: int, name: str) -> None:
    chosen = policy.load(name)
    chosen.ClearField("employment")
    offset = 8000 * cos(radians(45 * number)), 8000 * sin(radians(45 * number))
    pickup, dropoff = ((0.0, 0.0), offset) if chosen.travel.HasField("planar") else (HERE, north(*offset))

    event = make_offer(MarketHarness(chosen), pickup, dropoff=dropoff, kind=chosen.pays[0].kind)
    offer = event.offer_made.offer
    words = offer.jobs[0].destination_area
    assert words == f"{COMPASS[number % 8]} of the pickup"
    assert offer.jobs[0].rough_stops[0].distance_km in (7, 8, 9)
    assert words in explain(event, offer.offer_id, "bo", chosen).sentence


@pytest.mark.parametrize("code", ["fr", "de"])
def test_the_destination_is_translated(code: str) -> None:
    offer = make_offer(MarketHarness(), dropoff=AIRPORT).offer_made.offer
    check_translated(describe_destinations(offer, ENGLISH), describe_destinations(offer, CATALOGUE.language(code)))


def test_each_offer_of_a_busy_day_names_its_destination_and_no_explanation_has_a_cell(size: Size) -> None:
    chosen = policy.load("plain")
    for event in busy_events(size):
        for key in find_decisions(event):
            sentence = explain(event, key.decision_id, key.person_id, chosen).sentence
            assert not CELL_NAME.search(sentence)
            assert ("Destination" in sentence) == (key.decision_id == event.offer_made.offer.offer_id)


def test_the_direction_of_a_handed_over_job_begins_at_the_handover() -> None:
    harness = MarketHarness()
    harness.answer(make_offer(harness, dropoff=north(6000)).offer_made.offer.offer_id)
    harness.progress("PICKED_UP")
    harness.online("cy", north(6000, 6000))

    assignment = {"courier_id": "cy", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "agreed by phone"}
    fields = {"operator_id": "olu", "reason": "a flat tyre", "handover_place": place_at(north(6000, 6000))}
    events = harness.do(intervention("hand_over_job", "job", assignment=assignment, **fields))
    (job,) = (job for event in events for job in event.offer_made.offer.jobs)
    assert [place.direction for place in job.rough_stops] == [pb.DIRECTION_WEST]


def test_a_zone_that_covers_the_whole_market_does_not_replace_the_direction() -> None:
    place = find_place(HERE, AIRPORT, collection(square(-74.5, 40, 1, name="New York", rule="service_area")))
    assert format_rough_place(place) == "New York, south-east of the pickup"


def test_neighbours_have_the_same_place_and_a_short_trip_has_no_direction() -> None:
    assert find_place(HERE, AIRPORT) == find_place(HERE, (AIRPORT[0] + 0.001, AIRPORT[1]))
    assert format_rough_place(find_place(HERE, north(50))) == "near the pickup"


def test_the_direction_is_right_across_the_date_line() -> None:
    assert find_place((-16.8, 179.95), (-16.8, -179.95)).direction == pb.DIRECTION_EAST


def test_retention_removes_the_position_of_the_destination_and_keeps_the_receipt() -> None:
    event = make_offer(MarketHarness(), dropoff=AIRPORT)
    sealed = encode_event(event, {})
    assert "latitude: 40.6" in str(event)

    rewrite_places(event, remove_coordinates)
    assert "latitude" not in str(event)
    assert not CELL_NAME.search(str(event))
    assert encode_event(event, {}) == sealed
