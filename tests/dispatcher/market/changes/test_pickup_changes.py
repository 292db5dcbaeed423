"""A client moves the pickup of a job or changes its time, until the courier has arrived there."""

from datetime import UTC

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain import sentences
from dispatcher.languages import ENGLISH
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, intervention, place_at
from tests.support.logs import violations
from tests.support.market.changes import ELSEWHERE, FIRST, accept, answer, dropoff, quote, state_of
from tests.support.market.operations import AGREED, BY, to
from tests.support.market.scheduling import (
    HOUR,
    MINUTE,
    reservation_state,
    reserved,
    scheduled,
    scheduling,
    until_pickup,
)
from tests.support.zones import collection, square

NORTH = (HERE[0] + 0.03, HERE[1])


def ask(harness: MarketHarness, at: tuple[float, float] | None = None, in_s: float | None = None) -> pb.JobChange:
    after = None if in_s is None else timestamp(harness.now + round(in_s * SECOND))
    pickup = pb.Pickup(place=place_at(at) if at else None, after=after)
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", pickup=pickup)))
    change = pb.JobChange()
    change.CopyFrom(harness.job().change)
    return change


def north(**properties: object) -> str:
    return collection(square(NORTH[1] - 0.002, NORTH[0] - 0.002, 0.004, name="north", **properties))


def en_route() -> MarketHarness:
    harness = MarketHarness()
    harness.online(at=FIRST)
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def way_lines(price: pb.Price) -> list[int]:
    return [line.minor_units for line in price.lines if line.kind == pb.PRICE_LINE_KIND_MOVED_PICKUP]


def test_a_waiting_job_with_a_moved_pickup_costs_as_much_as_a_new_one_from_there() -> None:
    harness = MarketHarness()
    harness.place()
    job = accept(harness, ask(harness, NORTH))
    same = MarketHarness().place(pickup=NORTH)
    assert (job.stops[0].place, job.fare, job.pay) == (same.stops[0].place, same.fare, same.pay)


def test_the_surge_of_the_new_place_applies() -> None:
    harness = MarketHarness(zones=north(rule="surge_override", multiplier=2.0))
    fare = harness.place().fare.total.minor_units
    assert accept(harness, ask(harness, NORTH)).surge.multiplier_percent == 200
    job = accept(harness, ask(harness, HERE))
    assert (job.HasField("surge"), job.fare.total.minor_units) == (False, fare)


def test_a_pickup_cannot_move_into_a_zone_that_forbids_it() -> None:
    harness = MarketHarness(zones=north(rule="no_pickup"))
    harness.place()
    with pytest.raises(InvalidField) as raised:
        ask(harness, NORTH)
    assert raised.value.field == "pickup.place.position"


def test_a_pickup_cannot_move_into_a_paused_zone_even_with_an_earlier_quote() -> None:
    harness = MarketHarness(zones=north(rule="queue"))
    harness.place()
    change = ask(harness, NORTH)
    harness.do(
        Command(
            pb.PauseIntakeRequest(
                operator_id="olu", reason="flood", zone="north", until_time=timestamp(harness.now + HOUR * SECOND)
            )
        )
    )
    with pytest.raises(WrongState, match="no new pickups"):
        accept(harness, change)
    with pytest.raises(WrongState, match="no new pickups"):
        ask(harness, NORTH)
    assert state_of(accept(harness, ask(harness, NORTH, 2 * HOUR))) == "MADE"


def test_a_postponed_job_leaves_the_queue_until_its_time() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    accept(harness, ask(harness, in_s=5 * HOUR))
    assert (harness.state(), harness.courier_state(), queries.waiting_jobs(harness.market)) == ("SCHEDULED", "FREE", [])
    assert Market.restore(harness.market.snapshot()).next_due() == harness.market.next_due()
    until_pickup(harness, HOUR)
    assert harness.state() == "SCHEDULED"
    until_pickup(harness, 9 * MINUTE)
    harness.round()
    assert harness.state() == "OFFERED"
    assert not violations(harness.log)


def test_a_reserved_job_that_is_wanted_now_joins_the_queue() -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    job = accept(harness, ask(harness, in_s=0))
    assert (harness.state(), queries.reserved_jobs(harness.market, "bo")) == ("QUEUED", [])
    assert timestamp_us(job.promise_time) < harness.now + 2 * HOUR * SECOND
    assert not violations(harness.log)


def test_a_reserved_job_with_another_time_is_offered_again() -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    job = accept(harness, ask(harness, in_s=6 * HOUR))
    harness.wait(0)
    (offer,) = queries.reservation_offers(harness.market, "bo")
    assert offer.jobs[0].pickup_after == job.stops[0].after


def test_a_corrected_pickup_keeps_its_time_and_an_open_offer_to_reserve_it() -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    wanted_us = timestamp_us(scheduled(harness).stops[0].after)
    harness.wait(0)
    job = accept(harness, ask(harness, (HERE[0] + 0.0002, HERE[1])))
    assert (timestamp_us(job.stops[0].after), reservation_state(harness)) == (wanted_us, "OFFERED")


def test_a_courier_en_route_agrees_first_and_is_paid_for_the_longer_way() -> None:
    harness = en_route()
    announced_us = timestamp_us(harness.job().announced_pickup_time)
    metres = harness.job().pickup_distance_metres
    change = ask(harness, NORTH)
    assert state_of(accept(harness, change)) == "ASKED"
    assert "from the original one" in sentences.explain_change_request(change, ENGLISH.in_zone(UTC))
    job = answer(harness, change)
    (paid,) = way_lines(job.pay)
    assert job.pay.total.minor_units == MarketHarness().place(pickup=NORTH).pay.total.minor_units + paid
    assert timestamp_us(job.announced_pickup_time) > announced_us
    assert job.pickup_distance_metres > metres
    harness.progress("PICKED_UP")
    later = quote(harness, to=dropoff(ELSEWHERE))
    accept(harness, later)
    assert way_lines(answer(harness, later).pay) == [paid]
    harness.progress("COMPLETED")
    assert not violations(harness.log)
    assert check_ledger(harness.log)[1] == []


@pytest.mark.parametrize("how", ["given up", "reassigned"])
def test_the_amount_for_the_longer_way_leaves_with_the_courier(how: str) -> None:
    harness = en_route()
    same = MarketHarness().place(pickup=NORTH)
    change = ask(harness, NORTH)
    accept(harness, change)
    assert way_lines(answer(harness, change).fare)
    harness.online("cy", NORTH)
    if how == "reassigned":
        harness.do(intervention("reassign_job", "job", assignment=to("cy", AGREED), **BY))
    else:
        harness.progress("FAILED")
        harness.round()
        harness.answer(harness.job().offer_id, "cy")
    assert (harness.job().fare, harness.job().pay) == (same.fare, same.pay)
    harness.progress("PICKED_UP", courier_id="cy")
    harness.progress("COMPLETED", courier_id="cy")
    assert check_ledger(harness.log)[1] == []


def test_a_courier_en_route_does_not_wait_for_hours() -> None:
    harness = en_route()
    soon = ask(harness, in_s=5 * MINUTE)
    assert (soon.obstacles, soon.releases_courier) == ([], False)
    later = ask(harness, in_s=3 * HOUR)
    assert later.releases_courier
    answer(harness, accept(harness, later).change)
    assert (harness.state(), harness.courier_state()) == ("SCHEDULED", "FREE")


def test_the_pickup_stays_once_the_courier_has_arrived() -> None:
    harness = en_route()
    change = ask(harness, NORTH)
    accept(harness, change)
    harness.progress("ARRIVED")
    assert state_of(answer(harness, change)) == "WITHDRAWN"
    with pytest.raises(WrongState, match="already reached the pickup"):
        ask(harness, NORTH)


@pytest.mark.parametrize(
    ("in_s", "field"), [(-HOUR, "pickup.after"), (9000 * HOUR, "pickup.after"), (2 * HOUR, "pickup.before")]
)
def test_an_impossible_time_names_its_field(in_s: float, field: str) -> None:
    harness = MarketHarness()
    harness.place(pickup_before=timestamp(harness.now + HOUR * SECOND))
    with pytest.raises(InvalidField) as raised:
        ask(harness, in_s=in_s)
    assert raised.value.field == field
