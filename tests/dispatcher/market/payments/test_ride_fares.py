"""Riders pay their driver, end a ride elsewhere, or pay what the taximeter shows."""

from math import cos, sin, tau

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration
from dispatcher.market import queries
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import OVERTURNED, contest, decide, decision_of
from tests.support.accounts import totals
from tests.support.kit import HERE, LatLng, Phone, intervention, north, place_at, stop
from tests.support.market.operations import AGREED, BY, to
from tests.support.phones import PhoneBench
from tests.support.zones import collection, square

RIDE = pb.JOB_KIND_RIDE


def taxi(*, base: int = 400, per_km: int = 200, on_account: bool = True, wage: int = 0, **order: object) -> PhoneBench:
    """Return a market in which Ann sits in Bo's car, for 5 km to the north. Bo gets $3 and $1.50 a km."""
    chosen = policy.load("plain")
    chosen.ClearField("surge")
    chosen.ClearField("cancellations")
    chosen.travel.straight_line.circuity = 1.0
    chosen.payments.CopyFrom(pb.PaymentPolicy(on_account=on_account, taximeter=True))
    chosen.employment.hourly_wage = wage
    del chosen.fares[:], chosen.pays[:]
    chosen.fares.add(kind=RIDE, base=base, per_km=per_km, waiting_free=duration(0), waiting_per_minute=base // 10)
    chosen.pays.add(kind=RIDE, base=300, per_km=150)

    bench = PhoneBench(chosen)
    bench.online()
    bench.accept(**{"dropoff": north(5000), **order})
    bench.progress("PICKED_UP")
    return bench


def reprice(bench: PhoneBench, at: LatLng | None = None, **fields: object) -> pb.Job:
    phone = Phone(PositionUpdate(*(at or bench.at), bench.now))
    bench.do(Command(pb.RepriceRideRequest(courier_id="bo", job_id="job", **fields), live=phone))
    return bench.job()


def fare_of(job: pb.Job) -> int:
    return job.fare.total.minor_units


# --- Paying in the car


@given(
    ordered_so=st.booleans(),
    on_account=st.booleans(),
    wage=st.sampled_from([0, 1800]),
    waited_min=st.integers(0, 3),
    extra=st.integers(0, 900),
)
def test_cash_pays_the_fare_and_the_rest_is_a_tip(
    ordered_so: bool, on_account: bool, wage: int, waited_min: int, extra: int
) -> None:
    bench = taxi(pays_cash=ordered_so, on_account=on_account, wage=wage)
    bench.drive(north(5000), 600)
    bench.progress("ARRIVED_AT_DROPOFF")
    bench.stay(60 * waited_min)
    fare = 1400 + 40 * waited_min
    bench.progress("COMPLETED", cash_minor_units=fare + extra)

    pay = 0 if wage else 1050
    assert totals(bench.market) == {"bo": pay - fare}
    assert (bench.job().money.fare_minor_units, bench.job().money.tip_minor_units) == (fare, extra)
    assert bench.balances() == (pay + extra, fare + extra)
    assert not queries.cash_differences(bench.market)
    bench.check_replays()


def test_cash_pays_a_toll_before_it_is_a_tip() -> None:
    bench = taxi()
    bench.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=250)))
    bench.drive(north(5000), 600)
    bench.progress("COMPLETED", cash_minor_units=2000)

    assert bench.job().money.tip_minor_units == 2000 - 1400 - 250
    assert totals(bench.market) == {"bo": 1050 - 1400}


def test_a_rider_who_pays_too_little_owes_the_rest_and_the_desk_sees_it() -> None:
    bench = taxi()
    bench.drive(north(5000), 600)
    with pytest.raises(InvalidField, match="cash_reason"):
        bench.progress("COMPLETED", cash_minor_units=1000)
    bench.progress("COMPLETED", cash_minor_units=1000, cash_reason="no more cash")

    assert totals(bench.market) == {"ann": -400, "bo": 1050 - 1000}
    assert len(list(queries.cash_differences(bench.market))) == 1


def test_a_rider_who_pays_what_an_outdated_app_asks_for_has_not_tipped() -> None:
    bench = taxi(pays_cash=True)
    bench.drive(north(5000), 600)
    bench.progress("COMPLETED", cash_minor_units=1600, shown_cash_minor_units=1600)

    assert totals(bench.market)["ann"] == 200


@pytest.mark.parametrize("on_account", [False, True])
def test_cash_in_a_late_report_pays_the_fare_and_a_tip(on_account: bool) -> None:
    bench = taxi(on_account=on_account)
    bench.drive(north(5000), 600)
    bench.do(intervention("CANCEL_JOB", "job", reason="the phone is silent"))
    bench.progress("COMPLETED", cash_minor_units=1500)
    bench.do(intervention("ACCEPT_REPORT", "job", reason="the rider confirms it"))

    assert "ann" not in totals(bench.market)
    assert bench.job().money.tip_minor_units == 100
    bench.check_replays()


# --- Ending elsewhere


@given(st.integers(500, 4800) | st.integers(5200, 12_000), st.floats(0, tau))
def test_a_ride_that_ends_anywhere_else_costs_the_trip_that_was_made(metres: int, bearing: float) -> None:
    end = north(metres * cos(bearing), metres * sin(bearing))
    bench = taxi()
    bench.drive(end, metres / 8)
    reprice(bench, ends_here=True)
    bench.progress("COMPLETED")

    assert bench.balances() == pytest.approx((300 + 0.15 * metres, 400 + 0.2 * metres), abs=4)
    assert bench.job().stops[-1].place.position.latitude == end[0]
    assert not bench.reviews()
    bench.check_replays()


def test_a_ride_to_the_drop_off_and_back_costs_both_legs() -> None:
    bench = taxi()
    bench.drive(north(5000), 600)
    bench.stay(300)
    bench.drive(HERE, 600)
    reprice(bench, ends_here=True)
    bench.progress("COMPLETED")

    assert bench.balances() == pytest.approx((300 + 1500, 400 + 2000), abs=2)


def test_stops_that_the_car_has_not_reached_cost_nothing() -> None:
    bench = taxi(stops=[stop(north(2000)), stop(north(2000, 9000))])
    bench.drive(north(2000), 300)
    bench.progress("COMPLETED", stop=1)
    bench.drive(north(2000, 1000), 200)

    assert fare_of(reprice(bench, ends_here=True)) == pytest.approx(400 + 600, abs=2)
    bench.progress("COMPLETED")
    assert not bench.reviews()


@pytest.mark.parametrize(("metres", "fare"), [(1000, 600), (4000, 900), (8000, 2000)])
def test_a_rider_with_a_flat_fare_pays_no_more_for_getting_out_early(metres: int, fare: int) -> None:
    chosen = copy_message(queries.policy(taxi().market))
    chosen.fares[0].zone_prices.add(to_zone="airport", amount=900, flat=True)
    latitude, longitude = north(4800, -400)
    zones = collection(square(-75, 40, 2, name="city"), square(longitude, latitude, 0.01, name="airport"))
    bench = PhoneBench(chosen, zones)
    bench.online()
    bench.accept(dropoff=north(5000))
    bench.progress("PICKED_UP")
    assert fare_of(bench.job()) == 900

    bench.drive(north(metres), metres / 8)
    reprice(bench, ends_here=True)
    bench.progress("COMPLETED")
    assert bench.balances() == pytest.approx((300 + 0.15 * metres, fare), abs=2)


def test_the_rider_can_contest_where_the_ride_ended() -> None:
    bench = taxi()
    bench.drive(north(8000), 900)
    change = reprice(bench, ends_here=True).change
    bench.progress("COMPLETED")

    decision = decision_of(bench, change.change_id, "ann")
    assert "$20.00" in decision.sentence
    assert "It was $14.00 before." in decision.sentence
    contest(bench, decision, person_id="ann")
    assert [review.subject_id for review in bench.reviews()] == ["ann"]


@given(st.integers(10_000, 90_000), st.sampled_from([0, 1800]))
def test_a_longer_ride_that_positions_do_not_show_is_neither_charged_nor_paid(metres: int, wage: int) -> None:
    bench = taxi(wage=wage)
    bench.drive(north(5000), 600)
    reprice(bench, north(metres), ends_here=True)
    with pytest.raises(WrongState, match="already"):
        reprice(bench, ends_here=True)
    bench.progress("COMPLETED")

    paid, charged = bench.balances()
    assert charged <= 1400 + 400 * 5000 / metres
    assert paid <= 0.75 * charged + 1
    assert bool(bench.held()) == (not wage)


@pytest.mark.parametrize(("driven_m", "is_held"), [(9000, False), (0, True)])
def test_the_pay_for_a_free_ride_needs_positions(driven_m: int, is_held: bool) -> None:
    bench = taxi(base=0, per_km=0)
    bench.drive(north(driven_m), 900)
    reprice(bench, north(9000), ends_here=True)
    bench.progress("COMPLETED")

    assert bench.balances() == pytest.approx((0 if is_held else 300 + 1350, 0), abs=1)


def test_a_ride_cannot_end_where_the_phone_was_before_the_pickup() -> None:
    bench = taxi()
    request = pb.RepriceRideRequest(courier_id="bo", job_id="job", ends_here=True)
    with pytest.raises(WrongState, match="no position"):
        bench.do(Command(request, live=Phone(PositionUpdate(*HERE, bench.now - 1))))


# --- The taximeter


@given(meter=st.integers(0, 9000) | st.sampled_from([1680, 1681]), in_car=st.booleans(), typo=st.integers(0, 90_000))
def test_the_meter_sets_the_fare_and_more_than_a_fifth_above_the_estimate_waits_unless_it_is_paid(
    meter: int, in_car: bool, typo: int
) -> None:
    bench = taxi(pays_cash=in_car)
    bench.drive(north(5000), 600)
    bench.progress("ARRIVED_AT_DROPOFF")
    reprice(bench, meter_minor_units=typo)
    reprice(bench, meter_minor_units=meter)
    bench.stay(120)
    bench.progress("COMPLETED")

    charged = meter if in_car else min(meter, 1680)
    assert bench.balances() == (pytest.approx(0.75 * charged, abs=1), charged)
    assert len(bench.reviews()) == (charged < meter)

    for review in bench.reviews():
        decide(bench, review.review_id, outcome=OVERTURNED)
    assert bench.balances() == (pytest.approx(0.75 * meter, abs=1), meter)
    bench.check_replays()


@given(st.integers(10_000, 90_000), st.integers(2500, 90_000), st.sampled_from([0, 1800]))
def test_a_longer_ride_that_positions_do_not_show_does_not_raise_the_limit_of_the_meter(
    metres: int, meter: int, wage: int
) -> None:
    bench = taxi(wage=wage)
    bench.drive(north(5000), 600)
    reprice(bench, north(metres), ends_here=True, meter_minor_units=meter)
    bench.progress("COMPLETED")

    paid, charged = bench.balances()
    assert charged <= 1680
    assert paid <= 0.75 * 1680 + 1

    for review in bench.reviews():
        decide(bench, review.review_id, outcome=OVERTURNED)
    assert bench.balances()[1] == meter


@pytest.mark.parametrize(("ending", "charged"), [("COMPLETE_JOB", 1680), ("CANCEL_JOB", 0)])
def test_a_high_meter_is_held_also_if_an_operator_ends_the_ride(ending: str, charged: int) -> None:
    bench = taxi()
    bench.drive(north(5000), 600)
    reprice(bench, meter_minor_units=100_000)
    bench.do(intervention(ending, "job", reason="the phone is broken"))

    assert bench.balances() == (0.75 * 1680, charged)
    assert bench.held() == 0.75 * (100_000 - 1680)
    bench.check_replays()


def test_a_handover_pays_nothing_for_the_meter() -> None:
    bench = taxi()
    bench.drive(north(4000), 500)
    reprice(bench, meter_minor_units=100_000)
    bench.online("cy", bench.at)
    bench.do(intervention("HAND_OVER_JOB", "job", assignment=to("cy", AGREED), handover_place=place_at(bench.at), **BY))

    assert bench.balances() == (300 + 600, 0)
    assert fare_of(bench.job()) == 1400


def test_the_meter_of_an_employee_is_held_too() -> None:
    bench = taxi(wage=1800)
    bench.drive(north(5000), 600)
    reprice(bench, meter_minor_units=5000)
    bench.progress("COMPLETED")

    assert bench.balances() == (0, 1680)
    for review in bench.reviews():
        decide(bench, review.review_id, outcome=OVERTURNED)
    assert bench.balances() == (0, 5000)


def test_a_market_with_fixed_prices_takes_no_meter() -> None:
    bench = PhoneBench(policy.load("plain"))
    bench.online()
    bench.accept()
    bench.progress("PICKED_UP")

    with pytest.raises(WrongState, match="fixed"):
        reprice(bench, meter_minor_units=1)
    with pytest.raises(InvalidField, match="meter_minor_units"):
        reprice(bench)


def test_a_driver_cannot_end_a_ride_before_taking_it_over() -> None:
    bench = taxi()
    bench.drive(north(2000), 300)
    bench.online("cy")
    bench.do(intervention("hand_over_job", "job", assignment=to("cy", AGREED), **BY))
    request = pb.RepriceRideRequest(courier_id="cy", job_id="job", ends_here=True)

    with pytest.raises(WrongState, match="report the handover first"):
        bench.do(Command(request, live=Phone(PositionUpdate(*HERE, bench.now))))
