"""Guaranteed pay equals an independent calculation with fractions of hours and miles."""

from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import NotYours, WrongState
from dispatcher.core.time_zones import FIRST_MONDAY_US
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.languages.reasons import format_record_reason
from dispatcher.ledger import journal
from dispatcher.log.verification import LogVerifier
from dispatcher.market import Market, queries
from dispatcher.pricing import floors
from gig.v1 import pb
from tests.support.floors import shift_floor, with_fixed_rates
from tests.support.kit import HERE, START, MarketHarness, place_at

RATE = st.integers(0, 500_000)
TOP_UP = pb.PRICE_LINE_KIND_TOP_UP


def nearest(amount: Fraction) -> int:
    """Return the nearest integer, with halves rounded up."""
    return (amount + Fraction(1, 2)).__floor__()


def topped(line: pb.PriceLine | None) -> int:
    return 0 if line is None else line.minor_units


@given(RATE, RATE, st.integers(100, 10_000), st.integers(0, 5000), st.integers(0, 10**6), st.integers(0, 10**5), RATE)
def test_the_floor_of_a_trip_is_miles_and_minutes_divided_by_utilisation(
    per_mile, per_minute, utilisation, minimum, metres, seconds, earned
) -> None:
    rule = floors.Terms(
        counts=floors.TRIP,
        per_mile_thousandths=per_mile,
        per_minute_thousandths=per_minute,
        utilisation_basis_points=utilisation,
        minimum=minimum,
    )
    miles = Fraction(metres * 1000, 1_609_344)
    minutes = Fraction(seconds, 60)
    raw = (Fraction(per_mile, 1000) * miles + Fraction(per_minute, 1000) * minutes) / Fraction(utilisation, 10_000)
    expected = max(nearest(raw), minimum, earned) - earned
    assert (
        topped(floors.build_top_up_line([rule], {floors.TRIP: (seconds * SECOND, metres)}, earned, "USD")) == expected
    )


@given(RATE, st.integers(1, 30_000), RATE, st.integers(0, 10**12), st.integers(0, 10**7), st.integers(0, 10**7))
def test_the_floor_for_engaged_time_is_a_share_of_the_wage_and_a_rate_per_mile(
    wage, share, per_mile, us, metres, earned
) -> None:
    rule = floors.Terms(counts=floors.ENGAGED, per_hour=wage, share_basis_points=share, per_mile_thousandths=per_mile)
    hours = Fraction(us // SECOND, 3600)
    expected = nearest(
        Fraction(share, 10_000) * wage * hours + Fraction(per_mile, 1000) * Fraction(metres * 1000, 1_609_344)
    )
    assert topped(floors.build_top_up_line([rule], {floors.ENGAGED: (us, metres)}, earned, "USD")) == max(
        expected - earned, 0
    )


def test_new_york_has_a_floor_for_each_trip() -> None:
    """March 2024: 1.360 USD per mile and 0.583 USD per minute."""
    chosen = with_fixed_rates("nyc-tlc")
    for tariff in chosen.pays:
        tariff.base = tariff.per_km = tariff.per_minute = tariff.minimum = 0
    chosen.ClearField("surge")
    harness = MarketHarness(chosen)
    harness.online()
    harness.serve(trip_s=1200.0)
    job = harness.job()
    miles = job.trip_distance_metres / 1609.344
    assert job.pay.total.minor_units == round(136.0 * miles + 58.3 * 20)
    line = job.pay.lines[-1]
    assert line.kind == TOP_UP
    assert "$1.36/mile" in format_record_reason(line)
    assert "$0.583/min × 20 min" in format_record_reason(line)
    assert job.money.pay_minor_units == job.pay.total.minor_units


def test_california_has_a_floor_for_engaged_time_without_waiting_between_jobs() -> None:
    chosen = with_fixed_rates("prop22")
    chosen.ClearField("surge")
    for tariff in chosen.pays:
        tariff.base = 100
        tariff.per_km = 0
        tariff.per_minute = 0
        tariff.minimum = 0
        tariff.waiting_per_minute = 0

    harness = MarketHarness(chosen)
    harness.online()
    engaged_s = 0
    metres = 0
    earned = 0

    for number in range(3):
        name = f"job-{number}"
        harness.place(name)
        harness.round()
        harness.answer(harness.job(name).offer_id)
        harness.wait(240)
        harness.progress("ARRIVED", name)
        harness.progress("PICKED_UP", name)
        harness.wait(900)
        harness.progress("COMPLETED", name)
        engaged_s += 1140
        metres += harness.job(name).pickup_distance_metres + harness.job(name).trip_distance_metres
        earned += 100
        harness.wait(3000)

    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert not any(event.HasField("period_settled") for event in harness.log)

    harness.wait(15 * 86_400)
    settled = [event.period_settled for event in harness.log if event.HasField("period_settled")]
    assert len(settled) == 1
    assert settled[0].engaged.seconds == engaged_s
    assert settled[0].engaged_metres == metres
    expected = 1.2 * 1650 * engaged_s / 3600 + 36 * metres / 1609.344 - earned
    assert settled[0].top_up.minor_units == round(expected)
    assert "120 % × $16.50/h" in format_record_reason(settled[0].top_up)


def test_a_pay_period_can_end_during_a_job() -> None:
    chosen = with_fixed_rates("prop22")
    chosen.pay_period.length.seconds = 3600
    harness = MarketHarness(chosen)
    harness.assign()
    harness.progress("PICKED_UP")
    harness.wait(3600)
    first = harness.log[-1].period_settled
    left = 3600 - first.engaged.seconds
    assert left == 0
    harness.wait(1800)
    harness.progress("COMPLETED")
    harness.wait(3600)
    second = [event.period_settled for event in harness.log if event.HasField("period_settled")][-1]
    assert first.end_time == second.start_time
    assert second.engaged.seconds == 1800


def settled_periods(harness: MarketHarness) -> list[pb.PeriodSettled]:
    return [event.period_settled for event in harness.log if event.HasField("period_settled")]


def test_a_pay_period_begins_with_the_first_work_and_not_with_the_end_of_a_shift() -> None:
    harness = MarketHarness(with_fixed_rates("prop22"))
    harness.online()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(15 * 86_400)
    assert settled_periods(harness) == []
    harness.online()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(60)
    harness.online()
    began_us = harness.now
    harness.serve()
    harness.wait(15 * 86_400)
    (settled,) = settled_periods(harness)
    assert timestamp_us(settled.start_time) == began_us


def test_a_log_in_which_a_period_without_work_was_settled_still_folds() -> None:
    """Earlier versions began a period when a courier went offline without work."""
    harness = MarketHarness(with_fixed_rates("prop22"))
    harness.online()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    start_time = timestamp(harness.now)
    harness.wait(15 * 86_400)
    event = pb.Event(sequence=harness.market.sequence + 1, time=timestamp(harness.now))
    event.period_settled.courier_id = "bo"
    event.period_settled.start_time.CopyFrom(start_time)
    event.period_settled.end_time.CopyFrom(event.time)
    event.period_settled.engaged.SetInParent()
    harness.take([event])
    harness.online()
    harness.serve()
    state = harness.market.snapshot()
    assert Market.replay(harness.log).snapshot() == Market.restore(state).snapshot() == state
    verifier = LogVerifier()
    for event in harness.log:
        verifier.check(event)
    verifier.finish()
    assert verifier.first_violations == []


def with_both_floors() -> MarketHarness:
    """Return a market that pays $1.00 a job, at least $30.00 an online hour, and a floor for engaged time each hour."""
    chosen = with_fixed_rates("prop22")
    chosen.ClearField("surge")
    chosen.floors.append(shift_floor(3000))
    chosen.floors[0].rates[0].per_mile_thousandths = 0
    chosen.pay_period.length.seconds = 3600
    for tariff in chosen.pays:
        tariff.base = 100
        tariff.per_km = 0
        tariff.per_minute = 0
        tariff.minimum = 0
        tariff.waiting_per_minute = 0
    harness = MarketHarness(chosen)
    # The next pay period begins in an hour.
    harness.wait(3600 - (START - FIRST_MONDAY_US) // SECOND % 3600)
    return harness


def earned_by_bo(harness: MarketHarness) -> int:
    postings = [getattr(getattr(event, event.WhichOneof("body")), "postings", None) for event in harness.log]
    return sum(journal.sum_earnings(one, "bo") for one in postings if one is not None)


def test_the_top_up_of_a_pay_period_counts_towards_the_guarantee_of_the_shift() -> None:
    harness = with_both_floors()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.wait(3600)
    harness.wait(1800)
    harness.progress("COMPLETED")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    (first,) = settled_periods(harness)
    assert first.top_up.minor_units == 1980
    assert earned_by_bo(harness) == 4500
    assert Market.replay(harness.log).snapshot() == Market.restore(harness.market.snapshot()).snapshot()


def test_a_shift_counts_only_its_part_of_the_top_up_of_a_pay_period() -> None:
    harness = with_both_floors()
    harness.online()
    harness.serve("first", trip_s=1200.0)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.online()
    harness.serve("second", trip_s=2400.0)
    (settled,) = settled_periods(harness)
    second = harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))[-1].courier_offline
    assert settled.top_up.minor_units == 1980 - 1000
    assert second.top_up.minor_units == 2000 - 100 - round(980 * 2 / 3)


def test_the_floor_per_online_hour_counts_all_time_online_and_no_tips() -> None:
    harness = MarketHarness(policy.load("fairwork"))
    harness.online()
    harness.serve(trip_s=600.0)
    earned = queries.courier(harness.market, "bo").shift_pay_minor_units
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=10_000)))
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == earned
    harness.wait(3000)
    events = harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert events[-1].courier_offline.top_up.minor_units == 2300 - earned


@pytest.mark.parametrize("is_closing", [False, True])
def test_the_floor_per_online_hour_counts_work_after_the_planned_end_of_the_shift(is_closing) -> None:
    harness = MarketHarness(policy.load("fairwork"))
    profile = pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR)
    online = pb.GoOnline(profile=profile, position=place_at(HERE).position)
    online.shift_end.CopyFrom(timestamp(harness.now + 3600 * SECOND))
    harness.do(Command(pb.GoOnlineRequest(courier_id="bo", online=online)))
    harness.wait(3000)
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    if is_closing:
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(4200)
    harness.progress("COMPLETED")
    if not is_closing:
        # The courier gets no more offers, so this hour does not count.
        harness.wait(3600)
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == 2 * 2300


def test_waiting_at_the_pickup_is_charged_and_paid_after_the_free_time() -> None:
    harness = MarketHarness()
    harness.assign()
    fare = harness.job().fare.total.minor_units
    pay = harness.job().pay.total.minor_units
    harness.progress("ARRIVED")
    harness.wait(420)
    harness.progress("PICKED_UP")
    job = harness.job()
    assert job.fare.total.minor_units - fare == 40 * 4
    assert job.pay.total.minor_units - pay == 35 * 5
    assert sum(line.minor_units for line in job.pay.lines) == job.pay.total.minor_units
    harness.progress("COMPLETED")
    assert job.money.pay_minor_units == job.pay.total.minor_units


def test_the_clocks_of_a_shift_add_up_to_the_time_online() -> None:
    harness = MarketHarness()
    harness.online()
    harness.wait(100)
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.wait(50)
    harness.progress("ARRIVED")
    harness.wait(30)
    harness.progress("PICKED_UP")
    harness.wait(400)
    harness.progress("COMPLETED")
    harness.wait(20)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    shift = harness.market.courier_view("bo").shift
    spent = [shift.waiting.seconds, shift.to_pickup.seconds, shift.at_pickup.seconds, shift.with_job.seconds]
    assert spent == [120, 50, 30, 400]


def test_only_the_client_can_tip_and_the_courier_gets_all_of_it() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    tip = Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=250))
    event = harness.do(tip)[0]
    assert [(leg.holder_id, leg.minor_units) for leg in event.tip_added.postings.legs] == [("ann", -250), ("bo", 250)]
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=50)))
    assert harness.job().money.tip_minor_units == 300
    with pytest.raises(NotYours):
        harness.do(Command(pb.AddTipRequest(client_id="eve", job_id="job", minor_units=1)))
    past = commands.PastJob(job=pb.Job.FromString(harness.job().SerializeToString()))
    harness.wait(8000)
    harness.place("another")
    assert "job" not in queries.jobs(harness.market)
    late = harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=50), past=past))[0]
    assert late.tip_added.job.money.tip_minor_units == 350
    harness.wait(15 * 86_400)
    with pytest.raises(WrongState, match="too late"):
        harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=50), past=past))


def test_a_job_can_have_ten_tips() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    for _ in range(10):
        harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=1)))
    with pytest.raises(WrongState, match="at most 10 tips"):
        harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=1)))
    assert harness.job().money.tip_minor_units == 10


def test_the_first_of_two_equal_floors_explains_the_top_up() -> None:
    terms = [floors.Terms(counts=floors.TRIP, per_hour=2000), floors.Terms(counts=floors.ENGAGED, per_hour=1000)]
    work = {floors.TRIP: (1800 * SECOND, 0), floors.ENGAGED: (3600 * SECOND, 0)}

    line = floors.build_top_up_line(terms, work, 400, "USD")

    assert line.minor_units == 600
    assert "$20.00" in format_record_reason(line)
