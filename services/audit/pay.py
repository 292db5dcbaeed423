"""The pay model: does a similar trip pay differently depending on the courier or on another attribute?"""

from collections.abc import Sequence

import numpy as np
import polars as pl
import scipy

from geo.units import Bools, Floats, Ints
from services.audit.attributes import Comparison, Design, add_history
from services.audit.observations import DECLINES, FARE, LABELS, NO_DECLINES, PAY, Observations, Sample, format_amount
from services.audit.results import Finding, Verdict, count_offers, judge, judge_attribute, report_missing
from services.audit.statistics import Controls, Estimate, Regression, build_indicators, encode, estimate_spread

NEGLIGIBLE_PERCENT = 1
TARGET_PERCENT = 5
# Pay is capped at this percentage of the typical pay, so that a single typo cannot mask an effect.
MAX_PERCENT = 300
CONTROLS = {
    "trip_distance_metres": "distance",
    "trip_duration_s": "duration",
    "make_time": "date and time of day",
    "fare_minor_units": "fare",
    "surge_percent": "surge",
    "surcharge_minor_units": "surcharges",
    "pickup_distance_metres": "pickup distance",
    "pickup_latitude": "area",
    "vehicle": "vehicle",
    "tariff": "tariff",
    "policy_version": "policy version",
    "client_id": "frequent clients",
}
# Offers may legitimately follow different pay formulas if their labels differ or some inputs are unknown.
TARIFF = pl.struct(
    "policy_version",
    "tariff",
    "vehicle",
    pl.col("fare_minor_units", "pickup_distance_metres", "surcharge_minor_units", "surge_percent").is_null(),
).alias("tariff")
MIN_TARIFF_OFFERS = 10
# Couriers with fewer offers are pooled, because a single unusual offer would look like a personal rate.
MIN_COURIER_OFFERS = 5
# The running time is cubic in these two numbers.
MAX_TARIFFS = 100
MAX_COURIERS = 2_000
# The cell size, in degrees, of the grid that separates cities.
REGION_DEGREES = 0.25
# Periods, areas and clients get their own effect, at about this granularity and up to MAX_CELLS of each.
OFFERS_PER_CELL = 40
MAX_CELLS = 200
# The quantiles at which pay may change its slope, for example at a minimum fare.
KNOTS = (0.1, 0.25, 0.5, 0.8)


def audit_pay(
    observations: Observations, names: Sequence[str], tail: float
) -> tuple[dict[str, Finding], list[str], list[float]]:
    """Test whether pay varies by courier or attribute, and return the findings, controls and ``Audit.courier_pay``."""
    tests = [f"pay:{name}" for name in ("courier", *names)]
    offers = observations.offers
    is_pay_hidden = offers.filter(pl.col("outcome").is_in(DECLINES)).select((PAY.fill_null(0) < 1).mean() > 0.5).item()
    if is_pay_hidden or not observations.has_all_offers:
        return dict.fromkeys(tests, report_missing(NO_DECLINES)), [], []

    if not offers["pickup_distance_metres"].count():  # the model is linear, so the time can stand in for the distance
        pickups = observations.candidates.select("offer_id", "courier_id", pickup_distance_metres="pickup_s")
        offers = offers.update(pickups, on=["offer_id", "courier_id"])
    if "attempt" not in offers:
        is_repeat = pl.col("make_time") > pl.min("make_time").over(pl.coalesce("job_id", "offer_id"))
        offers = offers.with_columns(attempt=is_repeat)
    sample = (
        Sample(offers)
        .exclude_marked("excluded")
        .exclude("no pay", PAY.fill_null(0) < 1)
        .exclude_unknown("courier_id", "make_time", "trip_distance_metres", "trip_duration_s")
        .exclude("tariff with few offers", _is_rare(TARIFF, MIN_TARIFF_OFFERS, MAX_TARIFFS))
    )
    pooled = _pool_rare_couriers(sample.offers)
    is_small_pool = np.bincount(pooled)[pooled] < MIN_COURIER_OFFERS
    sample = sample.exclude("courier with few offers", pl.lit(is_small_pool))
    if missing := sample.find_shortfall():
        return dict.fromkeys(tests, count_offers(report_missing(missing), sample)), [], []

    offers = add_history(sample.offers, observations.offers)
    design = Design(offers, names, observations.currency)
    offers = offers.with_columns(pl.lit(None, pl.String).alias(name) for name in names if name in LABELS)
    findings, courier_pay = _PayModel(offers, design, observations.currency).test_all(tail)

    # Controlling for the fare protects honest platforms, but would hide one that personalises fares along with pay.
    without_fares, _ = _PayModel(offers.with_columns(FARE * 0), design, observations.currency).test_all(tail)
    for index, other in enumerate(without_fares):
        if findings[index].verdict is Verdict.NOT_FOUND and other.verdict is Verdict.FOUND:
            findings[index] = report_missing("a column that explains the fares. Pay differs, but so do the fares")

    counted = {test: count_offers(finding, sample) for test, finding in zip(tests, findings, strict=True)}
    return counted, [label for column, label in CONTROLS.items() if offers[column].count()], courier_pay


def _is_rare(label: pl.Expr, min_offers: int, max_labels: int) -> pl.Expr:
    offers = pl.len().over(label)
    return (offers < min_offers) | (pl.struct(offers, label).rank("dense", descending=True) > max_labels)


def _pool_rare_couriers(offers: pl.DataFrame) -> Ints:
    return encode(offers, pl.when(~_is_rare(pl.col("courier_id"), MIN_COURIER_OFFERS, MAX_COURIERS)).then("courier_id"))


class _PayModel:
    """A regression of each offer's pay, as a percentage of the typical pay for its trip, on all attributes."""

    def __init__(self, offers: pl.DataFrame, design: Design, currency: str) -> None:
        self.design = design
        self._offers = offers
        self._currency = currency
        self._couriers = _pool_rare_couriers(offers)
        self._typical_pay, self._controls = _model_tariffs(offers)
        self._percent = np.minimum(100 * offers["pay_minor_units"].to_numpy() / self._typical_pay, MAX_PERCENT)
        self._regression = Regression(self._percent, design.matrix, self._controls, design.couriers)
        self.gram = self._regression.gram

    def test_all(self, tail: float) -> tuple[list[Finding], list[float]]:
        """Return the findings for personalised pay and for each attribute, and the sorted per-courier effects."""
        findings = [judge_attribute(self, name, tail) for name in self.design.comparisons]
        spread, effects = estimate_spread(self._percent, self._couriers, self._controls, tail)
        if spread is None:
            return [report_missing("couriers with several offers each under the same tariff"), *findings], []

        amount = format_amount(spread.effect / 100 * self._typical_pay.mean(), self._currency)
        sentence = (
            f"For similar trips, a typical courier is offered {spread.effect:.1f}% more or less than the average"
            f" ({spread.low:.1f} to {spread.high:.1f}%), about {amount} per offer."
        )
        return [judge(spread, sentence, "%", NEGLIGIBLE_PERCENT, TARGET_PERCENT), *findings], sorted(effects.tolist())

    def compare(self, name: str, pair: Comparison, tail: float) -> Finding:
        """Estimate the pay gap as a percentage of what the reference group would be offered for the same trips."""
        contrast = self.design.build_contrast(name, pair, self.gram)
        points = self._regression.estimate_sum(contrast, self.design.count_couriers(pair), tail)
        rows = pair.subject.rows
        reference_percent = max(float(self._percent[rows].mean()) - points.effect, 1)
        estimate = Estimate(*(100 * value / reference_percent for value in points))

        # The residuals correct the amount if the rule is a fixed sum rather than a percentage.
        unexplained = self._regression.residuals * self._typical_pay
        correction = unexplained[rows].mean() - unexplained[pair.reference.rows].mean()
        amount = format_amount(abs(points.effect * self._typical_pay[rows].mean() + correction) / 100, self._currency)

        size = estimate.to_magnitude()
        sentence = (
            f"{pair.subject.label} are offered {size.effect:.1f}% {'more' if points.effect > 0 else 'less'} for"
            f" similar trips than {pair.reference.label} ({size.low:.1f} to {size.high:.1f}%),"
            f" about {amount} per offer."
        )
        finding = judge(estimate, sentence, "%", NEGLIGIBLE_PERCENT, TARGET_PERCENT)
        if finding.verdict is Verdict.FOUND and (missing := self._find_reverse_cause(name, rows, points.effect)):
            return report_missing(missing)
        return finding

    def _find_reverse_cause(self, name: str, rows: Bools, effect: float) -> str:
        """Describe the data needed to rule out reverse causation, or return an empty string if none is needed."""
        if name == "tip_minor_units" and effect > 0 and not self._offers["fare_minor_units"].sum():
            return "the fares. Better-paid trips have higher tips, but clients may simply tip a share of the fare"

        if name == "attempt" and self._offers["job_id"].count():
            unexplained = self._offers.select("job_id", percent=self._controls.remove_from(self._percent))
            changes = unexplained.select(pl.col("percent") - pl.first("percent").over("job_id")).to_numpy()
            if changes[rows].mean() / effect < 0.5:
                return "a column that explains why declined jobs pay differently, even on their first offer"
        return ""


def _model_tariffs(offers: pl.DataFrame) -> tuple[Floats, Controls]:
    """Return the typical pay for each offer's trip, and the controls that may explain deviations from it.

    Tariffs are additive, whereas noise and personal rates are usually multiplicative. Dividing the pay and the tariff
    terms by the typical pay lets one linear model fit both.
    """
    tariffs = encode(offers, TARIFF)
    pay = offers["pay_minor_units"].to_numpy()
    metres = offers["trip_distance_metres"].to_numpy()
    seconds = offers["trip_duration_s"].to_numpy()
    surge = offers["surge_percent"].fill_null(100).to_numpy() / 100 - 1
    amounts = offers.select("fare_minor_units", "surcharge_minor_units", "pickup_distance_metres").fill_null(0)
    fare, surcharge, pickup_metres = amounts.to_numpy().T
    constant = np.ones(len(offers))

    log_terms = [constant, surge, *np.log1p([metres, seconds, surcharge]), np.log1p(metres) ** 2]
    rough_model = Controls(*(build_indicators(tariffs, term) for term in log_terms))
    typical_pay = pay / np.exp(rough_model.remove_from(np.log(pay)))

    # The fare stands in for anything about the job that the other columns miss.
    terms = [constant, typical_pay, fare, surcharge, pickup_metres, surge, surge * metres, surge * seconds]
    for length in (metres, seconds):
        terms += [np.maximum(length - knot, 0) for knot in (0, *np.quantile(length, KNOTS))]

    tariff_blocks = [build_indicators(tariffs, term / typical_pay) for term in terms]
    return typical_pay, Controls(*tariff_blocks, *_build_context(offers))


def _build_context(offers: pl.DataFrame) -> list[scipy.sparse.csr_array]:
    """Return indicators for the period, the hour of the day, the pickup area and each frequent client."""
    cells = min(len(offers) // OFFERS_PER_CELL, MAX_CELLS)
    side = round(cells**0.5)
    is_frequent = pl.len().over("client_id") >= max(MIN_TARIFF_OFFERS, len(offers) / MAX_CELLS)

    def split(column: str, parts: int) -> pl.Expr:
        return (pl.col(column).rank("min") / (len(offers) + 1) * parts).floor()

    labels = [
        encode(offers, split("make_time", cells)),
        encode(offers, pl.col("make_time").dt.hour()),
        encode(offers, split("pickup_latitude", side), split("pickup_longitude", side)),
        encode(offers, pl.col("pickup_latitude", "pickup_longitude") // REGION_DEGREES),
        encode(offers, pl.when(is_frequent).then("client_id")),
    ]
    return [build_indicators(codes) for codes in labels]
