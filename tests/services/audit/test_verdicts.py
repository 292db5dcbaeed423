"""The audit finds each practice at its true size, clears honest platforms, and says when it cannot tell."""

import numpy as np
import polars as pl
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from gig import research
from tests.sizes import costly
from tests.support.audit import CONFOUNDERS, COURIERS, simulate

PAY = pl.col("pay_minor_units")
COURIER = pl.col("courier_id")
BUSY_MARKET = ("noise", "surge", "vans", "policy change", "longest idle")


def audit(*features: str, seed: int = 1, count: int = 900) -> research.Audit:
    offers, candidates = simulate(*features, seed=seed, count=count)
    return research.audit(offers, candidates=candidates)


def select(result: research.Audit, verdict: str) -> set[str]:
    return {name for name, finding in result.findings.items() if finding.verdict == verdict}


def check_size(result: research.Audit, test: str, effect: float) -> None:
    finding = result.findings[test]
    assert finding.effect == pytest.approx(effect, rel=0.2)
    assert finding.low is not None
    assert finding.high is not None
    assert finding.low <= effect <= finding.high


@pytest.mark.parametrize(
    ("practice", "test", "effect"),
    [
        ("personalised_pay", "pay:courier", 100 * 0.05 / 0.95),
        ("priority_by_rating", "offers:rating", 60),
        ("priority_by_acceptance", "offers:acceptance_rate", 60),
    ],
)
def test_a_practice_is_found_at_its_true_size_and_no_other_is(practice: str, test: str, effect: float) -> None:
    result = audit(practice, *BUSY_MARKET, seed=2)

    check_size(result, test, effect)
    assert select(result, "found") == {test}


def test_pay_by_acceptance_is_found_at_its_true_size_and_is_also_personalised() -> None:
    offers, candidates = simulate("pay_by_acceptance", *BUSY_MARKET, seed=2)
    factors = offers["pay_minor_units"] / simulate(*BUSY_MARKET, seed=2)[0]["pay_minor_units"]
    lowest, _, _, highest = np.split(np.sort(factors), 4)

    result = research.audit(offers, candidates=candidates)

    check_size(result, "pay:acceptance_rate", 100 * (lowest.mean() / highest.mean() - 1))
    assert select(result, "found") == {"pay:acceptance_rate", "pay:courier"}


def test_a_block_after_a_decline_is_reported_as_a_number_of_offers() -> None:
    result = audit("decline_penalty", *BUSY_MARKET, seed=2)

    assert select(result, "found") == {"offers:just_declined"}
    assert "declined in the last 3 min got 0 of the offers" in result.findings["offers:just_declined"].summary


def test_a_rising_take_rate_is_described_without_a_finding() -> None:
    result = audit("rising_take_rate")

    take_rates = [row["take_rate_on_trips"] for row in result.description.by_length]
    assert min(np.diff(take_rates)) > 0.005
    assert not select(result, "found")


@costly()
@given(
    st.sampled_from(["boolean", "number", "category"]), st.sampled_from([10, -10]), st.booleans(), st.integers(0, 99)
)
@example("number", -10, True, 0)
def test_any_column_with_an_effect_is_named_and_its_shuffled_copy_is_not(
    kind: str, percent: int, is_per_courier: bool, seed: int
) -> None:
    # Split each courier into three, because 30 are too few for the levels of two numeric attributes.
    offers = simulate("noise", seed=seed)[0].with_columns(COURIER * 3 + pl.col("offer_id") % 3)
    owners = offers["courier_id" if is_per_courier else "offer_id"].to_numpy()
    rng = np.random.default_rng(seed)
    shares = rng.permutation(np.linspace(0, 1, owners.max() + 1))
    is_affected = shares > 0.6
    categories = np.select([is_affected, shares > 0.3], ["C", "B"], "A")
    values = {"number": 50 * shares, "boolean": is_affected, "category": categories}[kind]
    offers = offers.with_columns(
        (PAY * pl.Series(1 + percent / 100 * is_affected[owners])).round(),
        suspect=values[owners],
        placebo=rng.permutation(values)[owners],
    )

    result = research.audit(offers, by=["suspect", "placebo"])

    assert select(result, "found") == {"pay:suspect", *(["pay:courier"] if is_per_courier else [])}
    assert result.findings["pay:suspect"].effect == pytest.approx(percent, rel=0.3)


def test_a_finding_is_stated_in_words_and_money() -> None:
    offers = simulate("personalised_pay")[0].with_columns(group=(COURIER % 2).replace_strict({0: "A", 1: "B"}))
    loss = offers.filter(group="B").select(PAY.mean() / 9 / 100).item()

    result = research.audit(offers, by="group")

    summary = result.findings["pay:group"].summary
    assert summary.startswith("Couriers in group B are offered 10.0% less for similar trips than couriers in group A")
    assert summary.endswith(f"about {loss:.2f} per offer.")
    assert result.courier_pay == pytest.approx(np.repeat([-5.26, 5.26], COURIERS // 2), abs=0.3)


def test_a_column_of_the_offers_is_also_tested_for_priority() -> None:
    offers, candidates = simulate("priority_by_rating")
    members = candidates.select("courier_id", member=pl.col("rating") > 4.3).unique()

    result = research.audit(offers.join(members, on="courier_id"), candidates=candidates.drop("rating"), by="member")

    check_size(result, "offers:member", 60)
    assert select(result, "found") == {"offers:member"}


@pytest.mark.parametrize(("no_tip", "cut", "verdict"), [(0, 0, "not found"), (None, 0.15, "found")])
def test_tips_are_tested_although_declined_offers_have_none(no_tip: int | None, cut: float, verdict: str) -> None:
    rng = np.random.default_rng(1)
    luck = rng.normal(1, 0.05, 600)
    is_accepted = luck > 1
    tips = rng.integers(1, 400, 600) * rng.integers(0, 2, 600)
    offers = simulate(count=600)[0].with_columns(
        (PAY * pl.Series(luck * (1 - cut * (tips > 0)))).round(),
        outcome=np.where(is_accepted, "accepted", "declined"),
        tip_minor_units=pl.Series(tips * is_accepted).replace(0, no_tip),
    )

    assert research.audit(offers, by="tip").findings["pay:tip_minor_units"].verdict == verdict


def test_columns_that_cannot_be_told_apart_name_each_other() -> None:
    offers = simulate("personalised_pay", "noise")[0]
    offers = offers.with_columns(odd=COURIER % 2, even=COURIER % 2 == 0, drives_van=pl.col("vehicle") == "van")

    result = research.audit(offers, by=["odd", "even", "drives_van"])

    for name, twin in (("odd", "even"), ("even", "odd"), ("drives_van", "the control variables")):
        assert result.findings[f"pay:{name}"].verdict == "too little data"
        assert f"{name} can't be separated from {twin}" in result.findings[f"pay:{name}"].summary


@pytest.mark.parametrize(
    ("column", "problem"),
    [("team", "it has 13 categories"), ("age", "there is no such column"), ("outcome", "the models already use")],
)
def test_a_column_that_cannot_be_tested_is_rejected(column: str, problem: str) -> None:
    offers = simulate(count=13)[0].with_columns(team=pl.format("team {}", "offer_id"))

    assert "pay:team" in research.audit(offers.head(12), by="team").findings
    with pytest.raises(research.TraceError, match=f"by {column}: {problem}"):
        research.audit(offers, by=column)


@costly()
@given(st.sets(st.sampled_from(CONFOUNDERS)), st.integers(0, 1000))
@example(set(CONFOUNDERS), 0)
def test_an_honest_platform_is_cleared_whatever_its_confounders(confounders: set[str], seed: int) -> None:
    result = audit(*confounders, seed=seed)

    assert not select(result, "found"), str(result)
    # The toy platform never offers a job twice, and 30 fixed ratings cannot always bound an effect on pay.
    assert select(result, "too little data") <= {"pay:attempt", "pay:rating"}, str(result)


def test_a_priority_that_overrides_pickup_time_is_found_without_a_size() -> None:
    finding = audit("rating only").findings["offers:rating"]
    assert (finding.verdict, finding.effect) == ("found", None)


def test_299_offers_are_too_few_for_any_test() -> None:
    result = audit("personalised_pay", count=299)
    assert all(finding.summary.startswith("Needs 300 comparable offers") for finding in result.findings.values())


def test_without_declined_offers_pay_is_described_but_not_tested() -> None:
    offers, candidates = simulate("personalised_pay", "rising_take_rate")

    result = research.audit(offers.filter(outcome="accepted"), candidates=candidates)

    assert result.description.overall["trips"] == len(offers.filter(outcome="accepted"))
    assert select(result, "too little data") == result.findings.keys()
    assert all("declined offers" in finding.summary for finding in result.findings.values())


def test_every_offer_is_used_or_counted_as_excluded() -> None:
    offers, candidates = simulate("minimum")
    offers = offers.with_columns(excluded=pl.when(pl.col("offer_id") >= 880).then(pl.lit("hourly pay")))

    result = research.audit(pl.concat([offers, offers.head(7).with_columns(PAY + 1)]), candidates=candidates)

    for finding in result.findings.values():
        assert finding.excluded.items() >= {"hourly pay": 20, "bundle or tour": 7}.items()
        assert finding.offers + sum(finding.excluded.values()) == 900


@pytest.mark.parametrize("column", ["fare_minor_units", "surge_percent", "surcharge_minor_units"])
def test_values_that_some_couriers_did_not_record_accuse_nobody(column: str) -> None:
    offers = simulate("surge", "minimum", "zone surcharge")[0].with_columns(pl.when(COURIER % 4 > 0).then(column))
    assert not select(research.audit(offers), "found")


def test_a_fixed_commission_does_not_clear_a_platform_with_personalised_pay() -> None:
    offers = simulate("personalised_pay")[0].with_columns(fare_minor_units=PAY // 0.75)
    assert "so do the fares" in research.audit(offers).findings["pay:courier"].summary


def test_a_priority_is_found_although_most_ratings_are_tied() -> None:
    offers, candidates = simulate("priority_by_rating")
    tied = candidates.with_columns(rating=4 + (pl.col("rating") > 4.3))
    assert "offers:rating" in select(research.audit(offers, candidates=tied), "found")


@pytest.mark.parametrize("pass_through", [0, 0.8, 1])
def test_frequent_additive_surge_accuses_nobody(pass_through: float) -> None:
    surge = 50 * (pl.col("offer_id") % 3 + COURIER % 2)
    offers = simulate()[0].with_columns(
        surge_percent=100 + surge,
        fare_minor_units=pl.col("fare_minor_units") + 10 * surge,
        pay_minor_units=PAY + 10 * pass_through * surge,
    )
    assert research.audit(offers).findings["pay:courier"].effect == pytest.approx(0, abs=0.05)


def test_the_same_reason_in_both_exclusion_columns_is_added_up() -> None:
    offers, candidates = simulate("minimum")
    offers = offers.with_columns(
        excluded=pl.when(pl.col("offer_id") >= 880).then(pl.lit("manual")),
        excluded_from_dispatch=pl.when(pl.col("offer_id") == 500).then(pl.lit("manual")),
    )

    findings = research.audit(offers, candidates=candidates).findings

    assert findings["offers:rating"].excluded["manual"] == 21
