"""The audit finds each practice at its true size, clears honest platforms, and says when it cannot tell."""

from __future__ import annotations

import polars as pl
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from gig import research
from tests.sizes import costly
from tests.support.audit import CONFOUNDERS, simulate


def audit(*features: str, seed: int = 1, count: int = 900) -> research.Audit:
    offers, candidates = simulate(*features, seed=seed, count=count)
    return research.audit(offers, candidates=candidates)


def select(result: research.Audit, verdict: str) -> set[str]:
    return {name for name, finding in result.findings.items() if finding.verdict == verdict}


@pytest.mark.parametrize(
    ("practice", "effect"),
    [
        ("personalised_pay", 100 * 0.05 / 0.95),
        ("pay_by_acceptance", 3),
        ("rising_take_rate", 4),
        ("priority_by_rating", 60),
        ("priority_by_acceptance", 60),
        ("decline_penalty", 100),
    ],
)
def test_a_practice_is_found_at_its_true_size_and_no_other_is(practice: str, effect: float) -> None:
    result = audit(practice, "noise", "surge", "vans", "policy change", "longest idle", seed=2)

    finding = result.findings[practice]
    assert finding.effect == pytest.approx(effect, rel=0.2)
    assert finding.low is not None
    assert finding.high is not None
    assert finding.low <= effect <= finding.high
    # Pay that depends on a courier's acceptance rate is also personalised.
    assert select(result, "found") == {practice, *(["personalised_pay"] if practice == "pay_by_acceptance" else [])}


@costly()
@given(st.sets(st.sampled_from(CONFOUNDERS)), st.integers(0, 1000))
@example(set(CONFOUNDERS), 0)
def test_an_honest_platform_is_cleared_whatever_its_confounders(confounders: set[str], seed: int) -> None:
    result = audit(*confounders, seed=seed)
    assert select(result, "not found") == result.findings.keys(), str(result)


def test_a_priority_that_overrides_pickup_time_is_found_without_a_size() -> None:
    finding = audit("rating only").findings["priority_by_rating"]
    assert (finding.verdict, finding.effect) == ("found", None)


def test_299_offers_are_too_few_for_any_test() -> None:
    result = audit("personalised_pay", count=299)
    assert all(finding.missing.startswith("300 comparable offers") for finding in result.findings.values())


def test_without_declined_offers_only_the_take_rate_is_tested() -> None:
    offers, candidates = simulate("personalised_pay", "rising_take_rate")

    result = research.audit(offers.filter(outcome="accepted"), candidates=candidates)

    assert select(result, "found") == {"rising_take_rate"}
    assert len(select(result, "too little data")) == 5
    assert "declined offers" in result.findings["personalised_pay"].missing


def test_every_offer_is_used_or_counted_as_excluded() -> None:
    offers, candidates = simulate("minimum")
    offers = offers.with_columns(excluded=pl.when(pl.col("offer_id") >= 880).then(pl.lit("hourly pay")))

    result = research.audit(pl.concat([offers, offers.head(7)]), candidates=candidates)

    for finding in result.findings.values():
        assert finding.excluded.items() >= {"hourly pay": 20, "bundle or tour": 7}.items()
        assert finding.offers + sum(finding.excluded.values()) == 900


@pytest.mark.parametrize("column", ["fare_minor_units", "surge_percent", "minimum_top_up_minor_units"])
def test_values_that_some_couriers_did_not_record_accuse_nobody(column: str) -> None:
    offers = simulate("surge", "minimum")[0].with_columns(pl.when(pl.col("courier_id") % 4 > 0).then(column))
    assert not select(research.audit(offers), "found")


def test_a_fixed_commission_does_not_clear_a_platform_with_personalised_pay() -> None:
    offers = simulate("personalised_pay")[0].with_columns(fare_minor_units=pl.col("pay_minor_units") // 0.75)
    assert "so do the fares" in research.audit(offers).findings["personalised_pay"].missing


def test_a_priority_is_found_although_most_ratings_are_tied() -> None:
    offers, candidates = simulate("priority_by_rating")
    tied = candidates.with_columns(rating=4 + (pl.col("rating") > 4.3))
    assert "priority_by_rating" in select(research.audit(offers, candidates=tied), "found")


@pytest.mark.parametrize("pass_through", [0, 0.8, 1])
def test_frequent_additive_surge_is_not_a_rising_take_rate(pass_through: float) -> None:
    surge = 50 * (pl.col("offer_id") % 4)
    offers = simulate()[0].with_columns(
        surge_percent=100 + surge,
        fare_minor_units=pl.col("fare_minor_units") + 10 * surge,
        pay_minor_units=pl.col("pay_minor_units") + 10 * pass_through * surge,
    )
    assert research.audit(offers).findings["rising_take_rate"].effect == pytest.approx(0, abs=0.05)


def test_the_same_reason_in_both_exclusion_columns_is_added_up() -> None:
    offers, candidates = simulate("minimum")
    offers = offers.with_columns(
        excluded=pl.when(pl.col("offer_id") >= 880).then(pl.lit("manual")),
        excluded_from_dispatch=pl.when(pl.col("offer_id") == 500).then(pl.lit("manual")),
    )

    findings = research.audit(offers, candidates=candidates).findings

    assert findings["priority_by_rating"].excluded["manual"] == 21
