"""An operator corrects a place, and waives a higher fare. The courier never earns less than they accepted."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, PICKUP_ID
from tests.support.kit import HERE, THERE, MarketHarness, Phone, place_at
from tests.support.logs import violations
from tests.support.market.changes import move_stop

FARTHER = (40.79, -73.95)
NEARER = (40.752, -73.978)


def move(harness: MarketHarness, place: tuple[float, float], stop: int = DROPOFF_ID, **more: object) -> list:
    live = Phone(more.pop("seen", None))
    return move_stop(harness, stop, place_at(place), live=live, **more)


def assign(harness: MarketHarness, **spec: object) -> None:
    harness.online()
    harness.place(**spec)
    harness.round()
    harness.answer(harness.job().offer_id)


def amounts(harness: MarketHarness) -> tuple[int, int]:
    job = harness.job()
    return job.fare.total.minor_units, job.pay.total.minor_units


def test_a_longer_way_raises_the_pay_and_not_the_fare() -> None:
    harness = MarketHarness()
    harness.place()
    fare, pay = amounts(harness)
    metres = harness.job().trip_distance_metres
    move(harness, FARTHER)
    assert amounts(harness)[0] == fare
    assert amounts(harness)[1] > pay
    assert harness.job().trip_distance_metres > metres


def test_a_shorter_way_lowers_the_fare_and_not_the_accepted_pay() -> None:
    harness = MarketHarness()
    assign(harness, dropoff=FARTHER)
    fare, pay = amounts(harness)
    move(harness, NEARER)
    assert amounts(harness)[0] < fare
    assert amounts(harness)[1] == pay


def test_the_plan_of_the_courier_leads_to_the_new_place() -> None:
    harness = MarketHarness()
    harness.assign()
    before = queries.courier(harness.market, "bo").plan[-1].expected_time.seconds
    move(harness, FARTHER, accept_late=True)
    assert queries.courier(harness.market, "bo").plan[-1].expected_time.seconds > before


def test_a_detour_on_the_way_is_paid_from_where_the_courier_is() -> None:
    detours = []
    for at in (HERE, THERE):
        harness = MarketHarness()
        harness.assign()
        harness.progress("PICKED_UP")
        move(harness, NEARER, seen=commands.PositionUpdate(*at, harness.now), accept_late=True)
        detours.append(harness.job().trip_distance_metres)
    assert detours[1] > detours[0]


def test_an_open_offer_is_withdrawn_because_its_terms_are_out_of_date() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    move(harness, FARTHER)
    assert (harness.state(), harness.courier_state()) == ("QUEUED", "FREE")
    harness.round()
    offer = next(iter(queries.offers(harness.market).values()))
    assert offer.pay == harness.job().pay.total


@pytest.mark.parametrize(("steps", "stop"), [(["ARRIVED"], PICKUP_ID), (["PICKED_UP", "COMPLETED"], DROPOFF_ID)])
def test_a_stop_that_the_courier_has_reached_stays(steps, stop) -> None:
    harness = MarketHarness()
    harness.assign()
    for step in steps:
        harness.progress(step)
    with pytest.raises(WrongState, match=r"already reached|only jobs that are in progress"):
        move(harness, FARTHER, stop)


def test_a_drop_off_after_the_promised_time_needs_acceptance() -> None:
    harness = MarketHarness(policy.load("shared"))
    assign(harness, dropoff_before=timestamp(harness.now + 1800 * SECOND))
    promised = harness.job().promise_time.seconds
    assert promised
    harness.wait(7200)
    with pytest.raises(WrongState, match="accept_late"):
        move(harness, FARTHER)
    move(harness, FARTHER, accept_late=True)
    assert harness.job().promise_time.seconds >= promised


def test_a_place_that_cannot_be_reached_is_refused_by_the_name_of_its_field() -> None:
    harness = MarketHarness()
    harness.place()
    with pytest.raises(InvalidField, match=r"moved_stop\.place\.position"):
        move(harness, (-40.0, 100.0))


def test_the_money_and_the_log_of_a_corrected_job_are_right() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.wait(60)
    move(harness, FARTHER, accept_late=True)
    harness.progress("COMPLETED")
    assert violations(harness.log) == []
    assert check_ledger(harness.log)[1] == []
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


@pytest.mark.parametrize("stop", [PICKUP_ID, DROPOFF_ID])
def test_later_steps_use_the_new_place_like_a_market_that_never_knew_the_old_one(stop: int) -> None:
    harness = MarketHarness()
    harness.assign()
    move(harness, FARTHER, stop, accept_late=True)
    restored = Market.restore(harness.market.snapshot())
    known = len(harness.log)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step)
    restored.apply(harness.log[known:])
    assert restored.snapshot() == harness.market.snapshot()
