"""Shifts and pay periods keep the guarantees with which they began, also if a new policy comes into force."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.floors import shift_floor, with_fixed_rates
from tests.support.kit import MarketHarness

AFTER_A_PERIOD_S = 15 * 86_400


def publish(harness: MarketHarness, chosen: pb.Policy) -> None:
    chosen.ClearField("notice_period")
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))


def guaranteed(per_online_hour: int) -> pb.Policy:
    chosen = policy.load("plain")
    chosen.floors.append(shift_floor(per_online_hour))
    return chosen


@pytest.mark.parametrize(("after", "pay"), [(0, 4600), (1000, 4600), (3000, 6000)])
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_new_policy_can_raise_the_guarantee_of_a_shift_and_not_lower_it(after, pay, is_restored) -> None:
    harness = MarketHarness(guaranteed(2300))
    harness.online()
    harness.wait(3600)
    publish(harness, guaranteed(after))
    if is_restored:
        harness.market = Market.restore(harness.market.snapshot())
    harness.wait(3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == pay
    publish(harness, guaranteed(after))
    assert not harness.market.snapshot().earlier_policies


def test_a_guarantee_that_was_raised_during_a_shift_stays() -> None:
    harness = MarketHarness(guaranteed(1000))
    harness.online()
    publish(harness, guaranteed(3000))
    harness.wait(8 * 3600)
    publish(harness, guaranteed(1000))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == 24_000


def with_wage(per_hour: int) -> pb.Policy:
    chosen = with_fixed_rates("prop22")
    for tariff in chosen.pays:
        tariff.base = 100
        tariff.per_km = 0
        tariff.per_minute = 0
        tariff.minimum = 0
        tariff.waiting_per_minute = 0
    chosen.floors[0].rates[0].per_hour = per_hour
    chosen.floors[0].rates[0].per_mile_thousandths = 0
    return chosen


def with_both(per_hour: int) -> pb.Policy:
    chosen = with_wage(per_hour)
    chosen.floors.append(shift_floor(per_hour))
    return chosen


def settled(harness: MarketHarness) -> list[pb.PeriodSettled]:
    return [event.period_settled for event in harness.log if event.HasField("period_settled")]


@pytest.mark.parametrize(
    ("after", "per_hour"), [(policy.load("plain"), 1000), (with_wage(500), 1000), (with_wage(2000), 2000)]
)
def test_a_new_policy_can_raise_the_guarantee_of_a_pay_period_and_not_lower_it(after, per_hour) -> None:
    harness = MarketHarness(with_wage(1000))
    harness.online()
    harness.serve(trip_s=3600.0)
    publish(harness, after)
    assert settled(harness) == []
    harness.wait(AFTER_A_PERIOD_S)
    (period,) = settled(harness)
    assert period.top_up.minor_units == per_hour * 1.2 - period.earned_minor_units


def test_a_guarantee_that_was_raised_during_a_pay_period_stays() -> None:
    harness = MarketHarness(with_wage(1000))
    harness.online()
    harness.serve("first", trip_s=60.0)
    publish(harness, with_wage(2000))
    harness.serve("second", trip_s=3540.0)
    publish(harness, with_wage(1000))
    harness.wait(AFTER_A_PERIOD_S)
    (period,) = settled(harness)
    assert period.top_up.minor_units == 2400 - period.earned_minor_units


def upgraded(log: list[pb.Event], source: str) -> MarketHarness:
    """Return the market after an upgrade: from a log, or a snapshot, whose policies an earlier version published.

    In that version, each new policy replaced the guarantees of all shifts and pay periods.
    """
    saved = Market.replay(log).snapshot()
    del saved.earlier_policies[:]
    for clock in saved.clocks:
        clock.ClearField("shift_policy_version")
        clock.ClearField("period_policy_version")
    for event in log:
        if event.HasField("policy_set"):
            event.policy_set.ClearField("keeps_terms")
    harness = MarketHarness.after(log)
    if source == "snapshot":
        harness.market = Market.restore(saved)
    return harness


@pytest.mark.parametrize("source", ["log", "snapshot"])
def test_an_upgrade_pays_nothing_for_a_guarantee_that_an_earlier_version_dropped(source) -> None:
    before = MarketHarness(with_wage(1000))
    before.online()
    before.serve("first", trip_s=3600.0)
    without = with_wage(1000)
    without.ClearField("floors")
    publish(before, without)
    for day in range(20):
        before.now += 86_400 * SECOND
        before.place(f"job-{day}")
        before.round()
        before.answer(before.job(f"job-{day}").offer_id)
        before.progress("PICKED_UP", f"job-{day}")
        before.now += 3600 * SECOND
        before.progress("COMPLETED", f"job-{day}")
    harness = upgraded(before.log, source)
    harness.wait(AFTER_A_PERIOD_S)
    assert settled(harness) == []
    publish(harness, with_wage(2000))
    harness.serve("last", trip_s=3600.0)
    harness.wait(AFTER_A_PERIOD_S)
    (period,) = settled(harness)
    assert (period.engaged.seconds, period.top_up.minor_units) == (3600, 2400 - 100)


@pytest.mark.parametrize("source", ["log", "snapshot"])
def test_the_guarantees_at_an_upgrade_stay(source) -> None:
    """Those in force then count, not those with which an earlier version began the shift and the pay period."""
    before = MarketHarness(with_both(3000))
    before.online()
    before.serve("first", trip_s=3600.0)
    publish(before, with_both(2000))
    harness = upgraded(before.log, source)
    publish(harness, with_both(1000))
    publish(harness, policy.load("plain"))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == 2000
    harness.wait(AFTER_A_PERIOD_S)
    (period,) = settled(harness)
    assert period.earned_minor_units + period.top_up.minor_units == 2400


def test_no_pay_period_begins_without_a_guarantee_for_engaged_time() -> None:
    harness = MarketHarness(with_wage(1000))
    harness.assign()
    harness.progress("PICKED_UP")
    publish(harness, policy.load("plain"))
    harness.wait(AFTER_A_PERIOD_S)
    assert len(settled(harness)) == 1
    harness.progress("COMPLETED")
    publish(harness, with_wage(1000))
    harness.wait(AFTER_A_PERIOD_S)
    assert len(settled(harness)) == 1
