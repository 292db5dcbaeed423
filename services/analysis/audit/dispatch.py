"""The dispatch tests: which of the eligible couriers received each offer?

One conditional logit predicts the recipient from legitimate factors, such as pickup time, and from the courier's
rating, acceptance rate and recent declines. Fitting them together keeps one practice from being mistaken for another.
"""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import polars as pl

from geo.units import Floats
from services.analysis.audit.observations import Observations, Sample, add_history
from services.analysis.audit.results import Finding, Verdict, judge, report_missing
from services.analysis.audit.statistics import (
    compute_log_probabilities,
    encode,
    estimate_shortfall,
    fit_choices,
)
from services.metrics.audit_tests import DECLINE_PENALTY, PRIORITY_BY_ACCEPTANCE, PRIORITY_BY_RATING, AuditTest

TESTS = (PRIORITY_BY_RATING, PRIORITY_BY_ACCEPTANCE, DECLINE_PENALTY)
# Legitimate reasons to prefer a courier, each with the unit in which it enters the model.
FACTORS = {
    "pickup_s": 60,
    "idle_s": 60,
    "extra_trip_s": 60,
    "early_s": 60,
    "late_s": 60,
    "shift_time_s": 60,
    "income_gap": 0.25,
}
# Couriers are grouped by percentile rank. Narrow groups between the quartiles locate a threshold that falls there.
RANK_EDGES = (0.25, 0.35, 0.45, 0.55, 0.65, 0.75)
RIDGE = 0.04
# The test covers the first period after a decline. The second keeps a longer penalty out of the other estimates.
PENALTY_S = 180
LONG_PENALTY_S = 900
# The number of offers for which couriers from the top and bottom quartiles must have competed.
MIN_CONTESTS = 30
NO_RIVALS = "no other eligible courier on record"


def audit_dispatch(observations: Observations) -> list[Finding]:
    """Test for priority by rating, priority by acceptance rate, and a penalty for declining."""
    contested_ids = observations.candidates.filter(pl.len().over("offer_id") > 1)["offer_id"].unique()
    sample = (
        Sample(observations.offers)
        .exclude_marked("excluded")
        .exclude_marked("excluded_from_dispatch")
        .exclude(NO_RIVALS, ~pl.col("offer_id").is_in(contested_ids.implode()))
    )

    missing = sample.find_shortfall()
    if observations.candidates.is_empty() and NO_RIVALS in sample.excluded:
        missing = "the couriers who were eligible for each offer"
    elif not observations.has_all_offers:
        missing = "declined offers as well"
    if missing:
        return [report_missing(test, sample, missing) for test in TESTS]

    recipients = sample.offers.select("offer_id", "make_time", recipient_id="courier_id")
    rows = add_history(observations.candidates.join(recipients, on="offer_id"), observations.offers)
    choices = _Choices(sample, rows)
    return [
        choices.test_priority(PRIORITY_BY_RATING, "rating"),
        choices.test_priority(PRIORITY_BY_ACCEPTANCE, "acceptance_rate"),
        choices.test_decline_penalty(),
    ]


class _Choices:
    """The model of a platform's choices. ``rows`` has one row per candidate, grouped by offer."""

    def __init__(self, sample: Sample, rows: pl.DataFrame) -> None:
        self._sample = sample
        self._features = _build_features(rows)
        self._sets = rows["offer_id"].rle_id().to_numpy().astype(np.int64)
        self._is_chosen = (rows["courier_id"] == rows["recipient_id"]).to_numpy()
        couriers = encode(rows, "courier_id")
        self._model = fit_choices(self._features.to_numpy(), self._is_chosen, self._sets, couriers, RIDGE)

    def test_priority(self, test: AuditTest, column: str) -> Finding:
        """Estimate how much pickup time it takes to offset the gap between the top and bottom quartiles.

        Comparing halves would underestimate a head start whose threshold is not exactly the median.
        """
        sample = self._sample
        top = f"{column}_{len(RANK_EDGES)}"
        bottom = f"{column}_0"
        has_top, has_bottom = (np.bincount(self._sets, self._features[name].to_numpy()) > 0 for name in (top, bottom))
        if np.count_nonzero(has_top & has_bottom) < MIN_CONTESTS:
            return report_missing(test, sample, f"competing couriers who differ in {column.replace('_', ' ')}")

        advantage = self._to_vector({top: 1, bottom: -1})
        one_second = self._to_vector({"pickup_s": -1 / FACTORS["pickup_s"]})
        if self._model.is_predictive(one_second):
            return judge(test, sample, self._model.estimate_ratio(advantage, one_second))
        if self._model.estimate_sum(advantage).low > 0:
            return Finding(test=test, verdict=Verdict.FOUND, offers=len(sample.offers), excluded=sample.excluded)
        return report_missing(test, sample, "more offers that were decided by pickup time")

    def test_decline_penalty(self) -> Finding:
        """Compare the number of offers just after a decline with the number that all other factors predict."""
        without_penalty = self._model.coefficients * (1 - self._to_vector({"just_declined": 1, "declined_earlier": 1}))
        probabilities = np.exp(compute_log_probabilities(self._features.to_numpy() @ without_penalty, self._sets))

        has_declined = self._features["just_declined"].to_numpy() > 0
        expected = float(probabilities[has_declined].sum())
        if expected < 1:
            return report_missing(DECLINE_PENALTY, self._sample, "couriers who were eligible soon after declining")

        observed = int(self._is_chosen[has_declined].sum())
        return judge(DECLINE_PENALTY, self._sample, estimate_shortfall(observed, expected))

    def _to_vector(self, weights: Mapping[str, float]) -> Floats:
        return np.array([weights.get(name, 0.0) for name in self._features.columns])


def _build_features(rows: pl.DataFrame) -> pl.DataFrame:
    features = {name: pl.col(name) / unit for name, unit in FACTORS.items()}

    for column in ("rating", "acceptance_rate"):
        # Rank within each hour, because scores drift and the workforce changes.
        # The best and worst values always belong to the outer groups, even if most couriers are tied there.
        value = pl.col(column)
        midrank = (value.rank() - 0.5) / value.count()
        rank = pl.when(value == value.max()).then(1).when(value == value.min()).then(0).otherwise(midrank)
        ranks = rows.select(rank.over(pl.col("make_time").dt.truncate("1h"))).to_series()
        group = pl.sum_horizontal([ranks >= edge for edge in RANK_EDGES], ignore_nulls=False)
        features |= {f"{column}_{index}": group == index for index in range(len(RANK_EDGES) + 1)}

    since_decline_s = (pl.col("make_time") - pl.col("decline_time")).dt.total_seconds()
    features["just_declined"] = since_decline_s < PENALTY_S
    features["declined_earlier"] = since_decline_s.is_between(PENALTY_S, LONG_PENALTY_S)
    return rows.select(**features).cast(pl.Float64).fill_null(0)
