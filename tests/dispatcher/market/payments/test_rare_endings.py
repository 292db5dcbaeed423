"""Floors and limits on the paths that few jobs take."""

from datetime import UTC, datetime

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration
from dispatcher.market import queries
from dispatcher.market.payments.tips_and_expenses import MAX_EXPENSES
from dispatcher.pricing.floors import find_pay_period
from dispatcher.pricing.tariffs import MAX_JOB_AMOUNT
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import desk, end, floor, market_with, pay, policy_with, take
from tests.support.kit import MarketHarness, north
from tests.support.phones import PhoneBench
from tests.support.reasons import raises_reason


def ride(harness: MarketHarness) -> MarketHarness:
    take(harness)
    harness.progress("PICKED_UP")
    harness.wait(1500)
    harness.progress("COMPLETED")
    return harness


def test_a_ride_that_the_desk_completes_without_a_pickup_gets_its_floor() -> None:
    harness = market_with(floor())
    take(harness)
    harness.wait(1500)
    desk(harness, "complete_job")
    assert pay(harness) == 1500


def test_a_correction_keeps_the_floor_of_a_policy_that_has_been_replaced() -> None:
    harness = ride(market_with(floor()))
    chosen = copy_message(queries.policy(harness.market))
    chosen.ClearField("floors")
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))
    harness.wait(100 * 86_400)

    desk(harness, "correct_fare", correction={"fare_minor_units": 500})
    assert pay(harness) == 1500


def test_a_courier_who_drove_until_a_handover_gets_the_floor_at_once() -> None:
    bench = PhoneBench(policy_with(floor()))
    bench.online("cy", north(1000))
    bench.online()
    take(bench)
    bench.progress("PICKED_UP")
    bench.drive(north(900), 900)
    end(bench, "hand over")
    assert (pay(bench), bench.held()) == (900, 0)


def test_pay_periods_begin_on_their_first_day() -> None:
    def to_us(day: int) -> int:
        return int(datetime(2026, 1, day, tzinfo=UTC).timestamp()) * SECOND

    period = pb.PayPeriod(length=duration(14 * 86_400 * SECOND), first_day="2026-01-01")
    assert find_pay_period(period, to_us(20), UTC) == (to_us(15), to_us(29))


@pytest.mark.parametrize(
    ("rules", "reason"), [('remove = ["jobs.tip_window"]', "NO_TIPS"), ("", "TIP_TOO_HIGH")], ids=["off", "on"]
)
def test_a_tip_is_rejected_if_tips_are_off_or_too_high(rules: str, reason: str) -> None:
    harness = ride(market_with(rules=rules))
    tip = Command(pb.AddTipRequest(client_id="client-of-job", job_id="job", minor_units=MAX_JOB_AMOUNT + 1))
    with raises_reason(reason):
        harness.do(tip)


def test_a_job_takes_only_so_many_expenses() -> None:
    harness = ride(market_with(rules='expenses = [{ kind = "EXPENSE_KIND_TOLL", most_minor_units = 900 }]'))
    toll = Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=1))
    for _ in range(MAX_EXPENSES):
        harness.do(toll)
    with raises_reason("EXPENSES_FULL"):
        harness.do(toll)
