"""Couriers can read which pay the policy guarantees, and which amount only serves for comparison."""

import pytest

from dispatcher import policy
from dispatcher.explain.guarantees import describe_earnings_comparison, describe_guarantees
from dispatcher.measures.records.policy_parameters import extract_policy_parameters
from dispatcher.pricing import floors
from tests.support.floors import with_fixed_rates

SENTENCES = {
    "plain": [],
    "fairwork": ["Over each shift, you earn at least $23.00 an hour while online."],
    "prop22": [
        "Every 2 weeks, you earn at least 120 % of $16.50 an hour plus $0.36 a mile for the time between accepting "
        "and finishing jobs."
    ],
    "nyc-tlc": ["Each ride pays at least $1.36 a mile plus $0.583 a minute."],
}


@pytest.mark.parametrize("name", sorted(SENTENCES))
def test_each_pay_floor_of_a_policy_has_a_sentence(name: str) -> None:
    assert list(describe_guarantees(with_fixed_rates(name))) == SENTENCES[name]


@pytest.mark.parametrize("name", policy.preset_names())
def test_a_policy_without_pay_floors_guarantees_nothing(name: str) -> None:
    chosen = policy.load(name)
    assert bool(list(describe_guarantees(chosen))) == bool(chosen.floors)
    chosen.ClearField("floors")
    assert list(describe_guarantees(chosen)) == []


@pytest.mark.parametrize("name", policy.preset_names())
def test_an_amount_for_comparison_is_described_as_such(name: str) -> None:
    chosen = policy.load(name)
    text = describe_earnings_comparison(chosen, extract_policy_parameters(chosen).get_floor_per_hour(0))
    assert ("doesn't affect your pay" in text) == bool(chosen.work.floor_per_hour)


def test_rates_and_minimums_have_the_digits_of_their_currency() -> None:
    chosen = with_fixed_rates("nyc-tlc")
    chosen.currency_code = "JPY"
    row = chosen.floors[0].rates[0]
    row.per_mile_thousandths = 150_250
    row.per_minute_thousandths = 0
    row.minimum = 700
    chosen.floors[0].utilisation_basis_points = 5800
    assert list(describe_guarantees(chosen)) == [
        "Each ride pays at least (¥150.25 a mile), divided by 58 % to allow for time between jobs, "
        "with a minimum of ¥700."
    ]


def test_a_guarantee_for_planned_hours_says_so() -> None:
    chosen = policy.load("fairwork")
    chosen.floors[0].counts = floors.PLANNED
    assert list(describe_guarantees(chosen)) == [
        "Over each shift, you earn at least $23.00 an hour while online. Time after the scheduled end doesn't count."
    ]


def test_a_policy_without_an_amount_for_comparison_has_no_sentence() -> None:
    assert describe_earnings_comparison(policy.load("plain"), 0) == ""


def test_couriers_read_the_rates_of_today_and_those_to_come() -> None:
    assert list(describe_guarantees(policy.load("nyc-tlc"), today="2026-01-01")) == [
        "Each ride pays at least $1.241 a mile plus $0.659 a minute. One of these rates is unconfirmed.",
        "From March 1, 2026: Each ride pays at least $1.283 a mile plus $0.681 a minute. "
        "One of these rates is unconfirmed.",
    ]
