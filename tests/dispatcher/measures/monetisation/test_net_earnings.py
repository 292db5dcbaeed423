"""Net earnings, the share below the floor and top-ups follow from the ledger and the policy."""

from datetime import UTC

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import DAY_US, HOUR_US
from dispatcher.measures import Measures, Reading, Window
from dispatcher.measures.catalogue.monetisation.hourly_earnings import hourly_earnings
from dispatcher.measures.catalogue.monetisation.inequality import inequality
from dispatcher.measures.catalogue.monetisation.net_earnings import (
    below_floor,
    floor_top_up,
    net_of_cost,
    shares_below_floor,
)
from dispatcher.measures.report import compute_reading
from tests.dispatcher.measures.recomputed import Day
from tests.support.floors import shift_floor
from tests.support.kit import MarketHarness


def test_costs_are_those_of_all_kilometres(day: Day, reading: Reading) -> None:
    costs_per_km = reading.records.policy.costs_per_km
    costs = sum(costs_per_km[one.vehicle] * one.metres / 1000 for one in reading.records.couriers.values())
    hours = sum(map(sum, day.phases().values())) / HOUR_US
    assert costs > 0
    assert net_of_cost(reading) == pytest.approx((sum(day.accrued_earnings.values()) - costs) / hours, abs=1.5)


def test_the_share_below_the_floor_counts_couriers_online_for_an_hour(day: Day, reading: Reading) -> None:
    earned = day.accrued_earnings
    online = {courier: sum(phases) for courier, phases in day.phases().items()}
    hourly = [earned[courier] / spent * HOUR_US for courier, spent in online.items() if spent >= HOUR_US]
    floor = reading.records.floor_per_hour
    assert below_floor(reading)["gross"] == pytest.approx(np.mean([earnings < 0.999 * floor for earnings in hourly]))


@pytest.mark.full
def test_top_ups_are_a_share_of_pay_without_tips(day: Day, reading: Reading) -> None:
    rows = day.postings.execute("SELECT lower(line), sum(amount) FROM leg WHERE account = 'COURIER' GROUP BY line")
    lines = dict(rows.fetchall())
    assert reading.records.money.pay == lines
    without_tips = sum(amount for line, amount in lines.items() if line != "tip")
    assert floor_top_up(reading) == pytest.approx(
        {"minor_units": lines["top_up"], "share": lines["top_up"] / without_tips}
    )


def test_there_are_no_statistics_of_fewer_than_ten_couriers() -> None:
    harness = MarketHarness()

    def reading() -> Reading:
        measures = Measures()
        for event in harness.log:
            measures.apply(event)
        measures.advance_to(harness.now)
        return Reading(measures)

    for number in range(9):
        harness.online(f"courier-{number}")
    harness.wait(7200)
    few = reading()
    assert (inequality(few)["gini"], hourly_earnings(few), shares_below_floor(few)) == (None, {}, {})
    harness.online("courier-9")
    harness.wait(7200)
    enough = reading()
    assert shares_below_floor(enough) == {"gross": 1.0, "net": 1.0}
    assert hourly_earnings(enough)["online"]["count"] == 10


@pytest.mark.parametrize(("days", "share"), [(0, 0), (3, 1)])
def test_earnings_are_compared_with_the_rate_of_their_time_and_not_of_the_policys_first_day(days, share) -> None:
    chosen = policy.load("plain")
    chosen.work.floor_per_hour = 0
    chosen.employment.hourly_wage = 1600
    chosen.floors.append(shift_floor(1500))
    chosen.floors[0].rates.add(first_day=str(to_local_day(MarketHarness().now + 2 * DAY_US, UTC)), per_hour=1700)

    harness = MarketHarness(chosen)
    harness.wait(days * 86_400)
    window = Window(harness.now, harness.now + 2 * HOUR_US)
    for number in range(10):
        harness.online(f"courier-{number}")
    harness.wait(3 * 86_400)
    harness.place()
    assert below_floor(compute_reading(harness.log, window))["gross"] == share
