"""Couriers can have several jobs: promises are kept, accepted stops keep their order, and plans are checked."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import duration_us, timestamp, timestamp_us
from dispatcher.languages.reasons import format_reason
from dispatcher.market import PositionDelta, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, PICKUP_ID
from dispatcher.measures import Measures
from dispatcher.measures.catalogue.market import Rounds
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import MarketHarness, north, place_at
from tests.support.market.offers import EAST, NEAR_EAST, NEAR_WEST, WEST, sharing
from tests.support.market.plans import checked_plan
from tests.support.zones import collection, square

BEYOND = (40.75, -73.930)


def riding(**changes: object) -> MarketHarness:
    """Return a market in which Bo is driving east with Ann."""
    harness = MarketHarness(sharing(**changes))
    harness.online("bo", WEST)
    harness.place("ann's", pickup=WEST, dropoff=EAST)
    harness.round()
    harness.answer(harness.job("ann's").offer_id)
    harness.progress("ARRIVED", "ann's")
    harness.progress("PICKED_UP", "ann's")
    return harness


def plan(harness: MarketHarness) -> list[tuple[str, int]]:
    return [(stop.job_id, stop.purpose) for stop in queries.courier(harness.market, "bo").plan]


def test_a_second_rider_joins_if_the_first_promise_is_kept() -> None:
    harness = riding()
    harness.place("cy's", client_id="cy", pickup=NEAR_WEST, dropoff=NEAR_EAST)
    harness.round()
    offer = queries.offers(harness.market)[harness.job("cy's").offer_id]
    assert offer.courier_id == "bo"
    assert (offer.plan[0].job_id, offer.plan[0].purpose) == ("cy's", pb.STOP_PURPOSE_PICKUP)
    harness.answer(offer.offer_id)
    assert sorted(plan(harness)) == sorted(
        [("cy's", pb.STOP_PURPOSE_PICKUP), ("ann's", pb.STOP_PURPOSE_DROPOFF), ("cy's", pb.STOP_PURPOSE_DROPOFF)]
    )
    for stop in queries.courier(harness.market, "bo").plan:
        if stop.purpose == pb.STOP_PURPOSE_DROPOFF:
            assert timestamp_us(stop.expected_time) <= timestamp_us(harness.job(stop.job_id).promise_time)
    direct = duration_us(harness.job("ann's").trip_duration)
    arrives = next(s for s in queries.courier(harness.market, "bo").plan if s.job_id == "ann's").expected_time
    assert timestamp_us(arrives) - timestamp_us(harness.job("ann's").stops[0].end_time) <= 1.5 * direct


def test_no_rider_joins_if_the_first_ride_would_be_too_long() -> None:
    harness = riding()
    harness.place("cy's", client_id="cy", pickup=(40.78, -73.990), dropoff=(40.78, -73.960))
    settled = harness.round()[0].round_settled
    assert harness.state("cy's") == "QUEUED"
    assert [(count.gate, count.removed) for count in settled.unmatched_gates] == [(pb.ELIGIBILITY_FILTER_PROMISE, 1)]


def test_appended_stops_come_after_accepted_ones() -> None:
    harness = riding(insertion=pb.INSERTION_APPEND)
    harness.place("cy's", client_id="cy", pickup=NEAR_EAST, dropoff=BEYOND)
    harness.round()
    harness.answer(harness.job("cy's").offer_id)
    assert plan(harness) == [
        ("ann's", pb.STOP_PURPOSE_DROPOFF),
        ("cy's", pb.STOP_PURPOSE_PICKUP),
        ("cy's", pb.STOP_PURPOSE_DROPOFF),
    ]


def test_two_deliveries_from_one_kitchen_are_offered_together() -> None:
    harness = MarketHarness(sharing())
    harness.online("bo", WEST)
    for number in range(2):
        harness.place(f"meal-{number}", kind=pb.JOB_KIND_DELIVERY, pickup=WEST, dropoff=(40.75, -73.97 - number / 500))
    events = harness.round()
    made = [event.offer_made.offer for event in events if event.HasField("offer_made")]
    assert [len(offer.jobs) for offer in made] == [2]
    assert [stop.purpose for stop in made[0].plan] == [
        pb.STOP_PURPOSE_PICKUP,
        pb.STOP_PURPOSE_PICKUP,
        pb.STOP_PURPOSE_DROPOFF,
        pb.STOP_PURPOSE_DROPOFF,
    ]
    assert events[0].round_settled.bundled == 1


@pytest.mark.parametrize(("overtaken", "offers"), [(False, 1), (True, 0)])
def test_the_last_round_counts_the_offers_that_it_made(overtaken: bool, offers: int) -> None:
    harness = MarketHarness(sharing())
    measures = Measures()
    harness.online("bo", WEST)
    for number in range(2):
        harness.place(f"meal-{number}", kind=pb.JOB_KIND_DELIVERY, pickup=WEST, dropoff=NEAR_WEST)
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    if overtaken:
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
    for event in harness.log:
        measures.apply(event)
    last = measures[Rounds].last
    assert (last.bundled, last.offers) == (1, offers)


def test_a_released_job_that_joins_a_bundle_does_not_keep_the_distance_of_its_first_courier() -> None:
    """The courier of a bundle drives to the pickup once, so the distance counts for one job."""
    meal = {"kind": pb.JOB_KIND_DELIVERY, "pickup": WEST, "dropoff": (40.75, -73.97)}
    harness = MarketHarness(sharing())
    harness.online("cy", EAST)
    harness.place("released", **meal)
    harness.round()
    harness.answer(harness.job("released").offer_id, "cy")
    assert harness.job("released").pickup_distance_metres > 1000
    harness.place("new", **meal)
    harness.progress("FAILED", "released", "cy")
    harness.do(Command(pb.GoOfflineRequest(courier_id="cy")))
    harness.online("bo", NEAR_WEST)
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert [offered.job_id for offered in offer.jobs] == ["new", "released"]
    harness.answer(offer.offer_id)
    assert harness.job("new").pickup_distance_metres == offer.pickup_distance_metres > 0
    assert harness.job("released").pickup_distance_metres == 0


def test_a_courier_with_a_destination_only_gets_jobs_towards_it() -> None:
    harness = MarketHarness(sharing())
    harness.online("bo", WEST)
    harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=place_at(EAST).position)))
    harness.place("away", pickup=WEST, dropoff=(40.75, -74.03))
    harness.place("there", pickup=WEST, dropoff=NEAR_EAST)
    harness.round()
    assert (harness.state("away"), harness.job("there").courier_id) == ("QUEUED", "bo")
    harness.answer(harness.job("there").offer_id, accept=False)
    harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=None)))
    harness.round()
    assert harness.job("away").courier_id == "bo"


def test_a_blocked_pair_is_never_matched() -> None:
    harness = MarketHarness()
    harness.online("bo")
    block = {"client_id": "ann", "courier_id": "bo", "operator_id": "op", "reason": "asked for it"}
    harness.do(Command(pb.SetBlockRequest(blocked=True, **block)))
    harness.place("job")
    settled = harness.round()[0].round_settled
    assert harness.state("job") == "QUEUED"
    assert [(count.gate, count.removed) for count in settled.unmatched_gates] == [(pb.ELIGIBILITY_FILTER_BLOCKED, 1)]
    harness.do(Command(pb.SetBlockRequest(blocked=False, **block)))
    harness.round()
    assert harness.job("job").courier_id == "bo"


def test_a_zone_can_bar_types_of_vehicles() -> None:
    zone = square(-74.0, 40.7, 0.2, name="old city", rule="no_entry")
    zone["properties"]["vehicles"] = ["car", "van"]
    harness = MarketHarness(zones=collection(zone))
    harness.online("driver")
    harness.place("job")
    harness.round()
    assert harness.state("job") == "QUEUED"
    harness.online("cyclist", vehicle_type=pb.VEHICLE_TYPE_BICYCLE, capacity=pb.Load(persons=1))
    harness.round()
    assert harness.job("job").courier_id == "cyclist"


def stops(*rows: tuple[str, int]) -> list[pb.PlanStop]:
    ids = {pb.STOP_PURPOSE_PICKUP: PICKUP_ID, pb.STOP_PURPOSE_DROPOFF: DROPOFF_ID}
    return [pb.PlanStop(job_id=job_id, stop_id=ids[purpose], purpose=purpose) for job_id, purpose in rows]


def test_a_plan_check_lists_each_violated_constraint_with_its_amount() -> None:
    harness = riding()
    harness.place("cy's", client_id="cy", pickup=(40.80, -73.990), dropoff=(40.80, -73.960))
    before = harness.market.snapshot()
    proposed = stops(
        ("cy's", pb.STOP_PURPOSE_PICKUP), ("cy's", pb.STOP_PURPOSE_DROPOFF), ("ann's", pb.STOP_PURPOSE_DROPOFF)
    )
    checked = checked_plan(harness, "bo", proposed)
    found = {(violation.constraint, violation.job_id): violation for violation in checked.violations}
    assert found["ride", "ann's"].amount > 60
    assert all(
        "ann's" in format_reason(v.why_with_job) or "cy's" in format_reason(v.why_with_job) for v in checked.violations
    )
    assert [timestamp_us(stop.expected_time) for stop in checked.stops] == sorted(
        timestamp_us(s.expected_time) for s in checked.stops
    )
    assert harness.market.snapshot() == before
    good = checked_plan(harness, "bo", stops(("ann's", pb.STOP_PURPOSE_DROPOFF)))
    assert list(good.violations) == []
    left_out = checked_plan(harness, "bo", stops(("cy's", pb.STOP_PURPOSE_PICKUP), ("cy's", pb.STOP_PURPOSE_DROPOFF)))
    assert ("missing_stop", "ann's") in {(v.constraint, v.job_id) for v in left_out.violations}


def test_a_courier_with_a_very_long_plan_still_gets_offers() -> None:
    harness = MarketHarness(policy.load("delivery"))
    harness.online()
    stops = [pb.Stop(place=place_at(north(50)))] * 8
    order = {"kind": pb.JOB_KIND_DELIVERY, "pickup_after": timestamp(harness.now), "stops": stops}
    for number in range(5):
        harness.place(f"job-{number}", f"client-{number}", **order)
        harness.round()
        for offer_id in list(queries.offers(harness.market)):
            harness.answer(offer_id)
    assert len(queries.courier(harness.market, "bo").job_ids) == 5
