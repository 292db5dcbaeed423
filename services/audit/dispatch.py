"""The dispatch model: which of the eligible couriers received each offer?

One conditional logit predicts the recipient from legitimate factors, such as pickup time, and from the courier's
attributes. Fitting them together keeps one practice from being mistaken for another.
"""

from collections.abc import Sequence

import numpy as np
import polars as pl

from services.audit.attributes import Comparison, Design, add_history, describe_attribute
from services.audit.observations import NO_DECLINES, Observations, Sample
from services.audit.results import Finding, Verdict, count_offers, judge, judge_attribute, report_missing
from services.audit.statistics import build_indicators, compute_log_probabilities, estimate_shortfall, fit_choices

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
RIDGE = 0.04
NEGLIGIBLE_S = 10
NEGLIGIBLE_LOG_ODDS = 0.5
TARGET_S = 60
# The minimum number of offers for which the two sides of a comparison must have competed.
MIN_CONTESTS = 30
# A side with fewer wins than this may be blocked outright, an effect that cannot be expressed in seconds.
MIN_WINS = 10
MIN_BLOCKED_PERCENT = 25
NO_RIVALS = "no other eligible courier on record"


def audit_dispatch(
    observations: Observations, names: Sequence[str], tail: float
) -> tuple[dict[str, Finding], list[str]]:
    """Test whether each attribute affects who gets an offer, and return the findings and the controls."""
    tests = {f"offers:{name}": name for name in names}
    if not observations.has_all_offers:
        return dict.fromkeys(tests, report_missing(NO_DECLINES)), []

    contested_ids = observations.candidates.filter(pl.len().over("offer_id") > 1)["offer_id"].unique()
    sample = (
        Sample(observations.offers)
        .exclude_marked("excluded")
        .exclude_marked("excluded_from_dispatch")
        .exclude_unknown("courier_id", "make_time")
        .exclude(NO_RIVALS, ~pl.col("offer_id").is_in(contested_ids.implode()))
    )
    missing = sample.find_shortfall()
    if observations.candidates.is_empty() and NO_RIVALS in sample.excluded:
        missing = "a list of the eligible couriers for each offer"
    if missing:
        return dict.fromkeys(tests, count_offers(report_missing(missing), sample)), []

    recipients = sample.offers.select("offer_id", "make_time", recipient_id="courier_id")
    rows = add_history(observations.candidates.join(recipients, on="offer_id"), observations.offers)
    controls = [name for name in FACTORS if name not in names and rows[name].count()]
    model = _DispatchModel(rows, Design(rows, names, observations.currency), controls)
    return {test: count_offers(judge_attribute(model, name, tail), sample) for test, name in tests.items()}, controls


class _DispatchModel:
    """The model of a platform's choices. ``rows`` has one row per candidate, grouped by offer."""

    def __init__(self, rows: pl.DataFrame, design: Design, controls: Sequence[str]) -> None:
        factors = rows.select(*(pl.col(name) / FACTORS[name] for name in controls), "declined_earlier")
        # An unknown value gets its own effect, instead of counting as zero.
        unknown = [column.is_null().alias(f"no {column.name}") for column in factors if column.has_nulls()]
        factors = factors.with_columns(unknown)
        self.design = design
        self._columns = np.array([*design.owners, *factors.columns])
        self._features = np.hstack([design.matrix, factors.cast(pl.Float64).fill_null(0).to_numpy()])
        self._sets = rows["offer_id"].rle_id().to_numpy().astype(np.int64)
        self._is_chosen = (rows["courier_id"] == rows["recipient_id"]).to_numpy()
        self._model = fit_choices(self._features, self._is_chosen, self._sets, design.couriers, RIDGE)

        # Only differences between the candidates for the same offer carry information.
        totals = build_indicators(self._sets).T @ design.matrix
        self.gram = design.matrix.T @ design.matrix - totals.T @ (totals / np.bincount(self._sets)[:, None])

    def compare(self, name: str, pair: Comparison, tail: float) -> Finding:
        """Estimate how much pickup time it takes to offset the difference between the two sides."""
        has_subject = np.bincount(self._sets, pair.subject.rows) > 0
        is_contest = has_subject & (np.bincount(self._sets, pair.reference.rows) > 0)
        if np.count_nonzero(is_contest) < MIN_CONTESTS:
            return report_missing(f"competing couriers who differ in {describe_attribute(name)}")

        model = self._model
        utility = self._features @ (model.coefficients * (self._columns != name))
        neutral_chances = np.exp(compute_log_probabilities(utility, self._sets))
        for side, rival in ((pair.reference, pair.subject), (pair.subject, pair.reference)):
            rows = side.rows & is_contest[self._sets]
            wins = int(self._is_chosen[rows].sum())
            expected = max(float(neutral_chances[rows].sum()), 1)
            counts = f"{wins:,} of the offers instead of the expected {expected:,.0f}"
            unsized = Finding(Verdict.FOUND, f"when competing with {rival.label}, {side.label} got {counts}.")
            if wins < MIN_WINS and estimate_shortfall(wins, expected, tail).low > MIN_BLOCKED_PERCENT:
                return unsized

        contrast = self.design.build_contrast(name, pair, self.gram)
        advantage = np.pad(contrast, (0, self._columns.size - contrast.size))
        one_second = (self._columns == "pickup_s") / -FACTORS["pickup_s"]
        couriers = self.design.count_couriers(pair)
        if not model.is_predictive(one_second, tail):
            is_found = model.estimate_sum(advantage, couriers, tail).to_magnitude().low > NEGLIGIBLE_LOG_ODDS
            return unsized if is_found else report_missing("more offers that were decided by pickup time")

        estimate = model.estimate_ratio(advantage, one_second, couriers, tail)
        size = estimate.to_magnitude()
        sentence = (
            f"{pair.subject.label} are treated as if they were {size.effect:.0f} s"
            f" {'closer to' if estimate.effect > 0 else 'further from'} the pickup than {pair.reference.label}"
            f" ({size.low:.0f} to {size.high:.0f} s). Head to head, they got {counts}."
        )
        # Unobserved delays, such as a river crossing, correlate with declines and idle time, so widen the margin when
        # pickup time is a weak predictor.
        negligible_s = max(NEGLIGIBLE_S, NEGLIGIBLE_LOG_ODDS / float(one_second @ model.coefficients))
        return judge(estimate, sentence, " s of pickup time", negligible_s, TARGET_S)
