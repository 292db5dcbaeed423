"""The pay tests: does the same job pay differently depending on the courier, and does the take rate rise with fares?"""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import polars as pl
import scipy

from geo.units import Floats
from services.analysis.audit.observations import MIN_COURIERS, Observations, Sample, add_history
from services.analysis.audit.results import Finding, Verdict, judge, report_missing
from services.analysis.audit.statistics import (
    Controls,
    Estimate,
    build_indicators,
    encode,
    estimate_slope,
    estimate_spread,
)
from services.metrics.audit_tests import PAY_BY_ACCEPTANCE, PERSONALISED_PAY, RISING_TAKE_RATE, AuditTest

# Offers that differ in a label may legitimately follow different pay formulas. So may those with unknown inputs.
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
# The size of the grid that separates cities, in degrees.
REGION_DEGREES = 0.25
# Periods, areas and clients get their own effect, at about this granularity and up to MAX_CELLS of each.
OFFERS_PER_CELL = 40
MAX_CELLS = 200
# The quantiles at which pay may change its slope, for example at a minimum fare.
KNOTS = (0.1, 0.25, 0.5, 0.8)

PAY = pl.col("pay_minor_units")
FARE = pl.col("fare_minor_units")


def audit_pay(observations: Observations) -> list[Finding]:
    """Test for personalised pay and for pay that falls with the acceptance rate."""
    is_rare = _is_rare(TARIFF, MIN_TARIFF_OFFERS, MAX_TARIFFS)
    group = pl.when(~_is_rare(pl.col("courier_id"), MIN_COURIER_OFFERS, MAX_COURIERS)).then("courier_id")
    sample = _select_paid_offers(observations).exclude("tariff with few offers", is_rare)
    sample = replace(sample, offers=sample.offers.with_columns(group=group))
    sample = sample.exclude("courier with few offers", pl.len().over("group") < MIN_COURIER_OFFERS)

    missing = sample.find_shortfall()
    if not observations.has_all_offers:
        missing = "declined offers as well: without them, selective couriers appear to be paid more"
    if missing:
        return [report_missing(test, sample, missing) for test in (PERSONALISED_PAY, PAY_BY_ACCEPTANCE)]

    offers = add_history(sample.offers, observations.offers)
    findings = _compare_couriers(sample, offers)

    # Controlling for the fare protects honest platforms, but would hide one that personalises fares along with pay.
    without_fares = _compare_couriers(sample, offers.with_columns(FARE * 0))
    for index, other in enumerate(without_fares):
        if findings[index].verdict is Verdict.NOT_FOUND and other.verdict is Verdict.FOUND:
            missing = (
                "a column that explains the fares: pay differs between couriers, but so do the fares of their jobs"
            )
            findings[index] = report_missing(other.test, sample, missing)
    return findings


def _is_rare(label: pl.Expr, min_offers: int, max_labels: int) -> pl.Expr:
    offers = pl.len().over(label)
    return (offers < min_offers) | (pl.struct(offers, label).rank("dense", descending=True) > max_labels)


def _compare_couriers(sample: Sample, offers: pl.DataFrame) -> list[Finding]:
    pay_percent, controls = _model_pay(offers)
    spread = estimate_spread(pay_percent, encode(offers, "group"), controls)
    acceptance = offers["acceptance_rate"].to_numpy() / 0.1
    slope = estimate_slope(-pay_percent, acceptance, controls, encode(offers, "courier_id"))
    return [
        _conclude(PERSONALISED_PAY, sample, spread, "couriers with several offers each under the same tariff"),
        _conclude(PAY_BY_ACCEPTANCE, sample, slope, "couriers with different acceptance rates"),
    ]


def audit_take_rate(observations: Observations) -> Finding:
    """Test whether the platform's share of the fare rises with the fare."""
    # A minimum pay lowers the take rate on cheap jobs, which would look like a rising rate.
    # Unless it is itemised, take the lowest amount that occurs often to be the minimum.
    base_pay = (PAY - pl.col("surcharge_minor_units").fill_null(0)) / pl.col("surge_percent").fill_null(100) * 100
    is_frequent = pl.len().over(TARIFF, PAY) >= 2 + 0.01 * pl.len().over(TARIFF)
    sample = _select_paid_offers(observations)
    sample = replace(sample, offers=sample.offers.with_columns(frequent_pay=pl.when(is_frequent).then(PAY)))
    is_lowest = base_pay <= pl.min("frequent_pay").over(TARIFF) + 1
    is_minimum = pl.coalesce(pl.col("minimum_top_up_minor_units") > 0, is_lowest)
    sample = (
        sample.exclude("no fare", FARE.fill_null(0) < 1)
        .exclude("repeat offer of a job", ~pl.coalesce("job_id", "offer_id").is_first_distinct())
        .exclude("minimum pay", is_minimum)
    )
    if missing := sample.find_shortfall(min_couriers=1):
        return report_missing(RISING_TAKE_RATE, sample, missing)

    offers = sample.offers
    tariffs = encode(offers, TARIFF, "fare_tariff")
    surge = _read_surge(offers)
    fare = offers["fare_minor_units"].to_numpy()
    # Surge has its own take rate, so control for its share of the fare, whether it is a factor or a fixed amount.
    terms = np.ones(len(offers)), surge, surge**2, surge / fare
    controls = Controls(*(build_indicators(tariffs, term) for term in terms), *_build_context(offers))

    take_rate_percent = 100 * (1 - offers["pay_minor_units"].to_numpy() / fare)
    # One worker's archive has no couriers to cluster by.
    cluster_key = "courier_id" if offers["courier_id"].n_unique() >= MIN_COURIERS else "offer_id"
    slope = estimate_slope(take_rate_percent, np.log2(fare), controls, encode(offers, cluster_key))
    return _conclude(RISING_TAKE_RATE, sample, slope, "jobs with different fares")


def _select_paid_offers(observations: Observations) -> Sample:
    offers = observations.offers.sort("make_time", "offer_id")
    return Sample(offers).exclude_marked("excluded").exclude("no pay", PAY.fill_null(0) < 1)


def _conclude(test: AuditTest, sample: Sample, estimate: Estimate | None, missing: str) -> Finding:
    return report_missing(test, sample, missing) if estimate is None else judge(test, sample, estimate)


def _model_pay(offers: pl.DataFrame) -> tuple[Floats, Controls]:
    """Return each offer's pay as a percentage of the typical pay for its trip, and the controls that may explain it.

    Tariffs are sums, whereas noise and personal rates are usually percentages. Dividing both the pay and the tariff
    terms by the typical pay fits both in one linear model.
    """
    tariffs = encode(offers, TARIFF)
    pay = offers["pay_minor_units"].to_numpy()
    metres = offers["trip_distance_metres"].to_numpy()
    seconds = offers["trip_duration_s"].to_numpy()
    surge = _read_surge(offers)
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
    return 100 * pay / typical_pay, Controls(*tariff_blocks, *_build_context(offers))


def _read_surge(offers: pl.DataFrame) -> Floats:
    """Return the surge multiplier minus 1, shape (n,)."""
    return offers["surge_percent"].fill_null(100).to_numpy() / 100 - 1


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
