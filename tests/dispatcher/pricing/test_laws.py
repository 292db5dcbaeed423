"""A market pays the dated rates of a law."""

import re
from dataclasses import astuple
from datetime import UTC, date
from typing import Any

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import PolicyError
from dispatcher.core.time_zones import day_start_us
from dispatcher.core.times import HOUR_US, SECOND
from dispatcher.explain.guarantees import describe_doubtful_rates, describe_guarantees
from dispatcher.market import Market
from dispatcher.policy.statutes import statutes
from dispatcher.pricing import floors
from dispatcher.pricing.terms import pays_driving
from gig.v1 import pb
from tests.support.floors import complete_new_rates
from tests.support.kit import MarketHarness

MONTHLY = {"counts": "COUNTED_WORK_ONLINE", "settled": "SETTLED_BY_PAY_PERIOD", "rates": [{"per_hour": 1000}]}


def top_ups(harness: MarketHarness) -> list[int]:
    return [event.period_settled.top_up.minor_units for event in harness.log if event.HasField("period_settled")]


@pytest.mark.parametrize(
    ("text", "day", "due"),
    [
        ('extends = "nyc-tlc"', "2026-12-01", 1747),
        ('extends = "nyc-tlc"', "2025-05-01", 1574),
        ('extends = "nyc-tlc"', "2030-01-01", 1747),
        ('extends = "prop22"', "2026-12-01", 676 + 111),
        ('extends = "city"\nstatute = "prop22/San Jose"', "2026-12-01", 738 + 111),
    ],
)
def test_three_miles_in_twenty_minutes_have_the_latest_rates_of_their_day(text: str, day: str, due: int) -> None:
    (floor,) = policy.parse(text, "mine.toml").floors
    assert floors.get_terms_on(floor, day).compute_due(1200 * SECOND, 4828) == due


def adopt(name: str) -> pb.Policy:
    law = statutes()[name]
    chosen = policy.load("plain")
    chosen.currency_code = law.currency_code
    tariffs = [{"kind": next((one["kind"] for one in law.floors if "kind" in one), "JOB_KIND_RIDE"), "base": 100}]
    return policy.apply_changes(chosen, {"statute": name, "fares": tariffs, "pays": tariffs})


@pytest.mark.parametrize("name", statutes())
def test_each_unverified_or_expired_rate_of_a_law_is_named_until_the_operator_follows_the_advice(name: str) -> None:
    chosen = adopt(name)
    rows = [row for floor in chosen.floors for row in floor.rates]
    cases = [(row.first_day, "unconfirmed") for row in rows if not row.verified]
    if any(floor.rates[-1].last_day for floor in chosen.floors):
        cases.append(("2040-01-01", "expired"))

    for day, word in cases:
        warning = describe_doubtful_rates(chosen, day)
        assert word in warning
        assert word in " ".join(describe_guarantees(chosen, today=day))

        corrected = policy.apply_changes(chosen, complete_new_rates(warning, 4321))
        assert not re.search("expired|unconfirmed", describe_doubtful_rates(corrected, day))
        assert any(4321 in astuple(floors.get_terms_on(floor, day)) for floor in corrected.floors)


def test_own_rates_and_verified_rates_up_to_their_last_day_need_no_warning() -> None:
    assert describe_doubtful_rates(policy.load("fairwork"), "2040-01-01") == ""
    assert describe_doubtful_rates(policy.load("nyc-tlc"), "2025-02-28") == ""
    assert "$1.36 a mile" in describe_doubtful_rates(policy.load("nyc-tlc"), "2025-03-01")


@pytest.mark.parametrize("name", statutes())
def test_a_market_can_adopt_each_law_and_has_its_rates_on_the_log(name: str) -> None:
    law = statutes()[name]
    harness = MarketHarness(adopt(name))
    (logged,) = (event.policy_set.policy for event in harness.log if event.HasField("policy_set"))
    assert len(list(describe_guarantees(logged, today="2030-01-01"))) == len(law.floors)


def test_each_calendar_month_pays_its_time_online_at_its_own_rate_also_after_a_restart() -> None:
    rates = [{"per_hour": 1000}, {"first_day": "2023-12-01", "per_hour": 1200}]
    harness = MarketHarness(policy.apply_changes(policy.load("plain"), {"floors": [MONTHLY | {"rates": rates}]}))
    harness.now = day_start_us(date(2023, 12, 1), UTC) - 3 * HOUR_US
    for hours in 1, 3:
        harness.online()
        for _ in range(hours):
            harness.wait(3600)
            harness.market = Market.restore(harness.market.snapshot())
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        harness.wait(3600)
    harness.wait(70 * 86_400)
    assert top_ups(harness) == [2000, 2400]


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"floor": {"per_online_hour": 900}}, "floor"),
        ({"new_rates": {"floor": 0}}, "new_rates"),
        ({"new_rates": [{"floor": 0, "per_hour": 1}]}, "new_rates[0].floor"),
        ({"floors": [MONTHLY], "new_rates": [{"floor": 0, "per_hour": 17.5}]}, "new_rates[0].per_hour"),
        ({"floors": [MONTHLY], "new_rates": [{"floor": 0, "per_hour": 1750}]}, "new_rates[0].first_day"),
        ({"statute": "germany"}, "statute"),
        ({"pay_period": {"first_day": "2026-01-05"}}, "pay_period.length"),
        ({"floors": [MONTHLY | {"settled": "SETTLED_BY_JOB"}]}, "floors[0].counts"),
        ({"floors": [MONTHLY | {"kind": "JOB_KIND_RIDE"}]}, "floors[0].kind"),
        ({"floors": [MONTHLY | {"rates": [{"minimum": 1}]}]}, "floors[0].rates[0]"),
        ({"floors": [MONTHLY | {"rates": [{"first_day": "2026-02-30"}]}]}, "floors[0].rates[0].first_day"),
    ],
)
def test_a_floor_that_a_market_cannot_settle_is_refused(changes: dict[str, Any], field: str) -> None:
    with pytest.raises(PolicyError) as refused:
        policy.apply_changes(policy.load("plain"), changes)
    assert [name for name, _ in refused.value.violations] == [field]


def test_a_floor_covers_driving_only_on_its_days_and_the_notice_states_its_end() -> None:
    rates = [{"first_day": "2026-01-01", "per_hour": 1000}, {"first_day": "2027-01-01", "per_hour": 0}]
    chosen = policy.apply_changes(policy.load("plain"), {"floors": [MONTHLY | {"rates": rates}]})
    assert [pays_driving(chosen, f"{year}-01-01") for year in (2025, 2026, 2027)] == [False, True, False]
    _, end = describe_guarantees(chosen, today="2026-12-29")
    assert "2027" in end
    assert "$0.00" in end
    assert not list(describe_guarantees(chosen, today="2027-01-01"))


def test_a_floor_for_deliveries_does_not_cover_the_driving_of_a_market_with_rides() -> None:
    assert not pays_driving(policy.apply_changes(policy.load("plain"), {"statute": "seattle"}), "2025-01-01")
