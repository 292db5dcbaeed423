"""Earnings inequality among couriers."""

import numpy as np

from dispatcher.measures.declaration import Family, Period, Value, gauge, measure, to_sample
from dispatcher.measures.reading import Population, Reading, courier_column, population_statistic
from dispatcher.measures.records.couriers import NO_WORK, CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from geo.units import Floats


def compute_gini(values: Floats) -> float | None:
    """Return the Gini coefficient: the mean absolute pairwise difference divided by twice the mean (Gini 1912).

    For sorted values, this equals 2 sum(i x_i) / (n sum x) - (n + 1) / n.

    Args:
        values: The values to compare, shape (n,).

    Returns:
        The coefficient, or None if the mean is not positive.
    """
    total = float(values.sum())
    n = values.size
    if total <= 0:
        return None

    ranks = np.arange(1, n + 1)
    return float(2 * (ranks * np.sort(values)).sum() / (n * total) - (n + 1) / n)


def compute_theil(values: Floats) -> float | None:
    """Return the Theil index (Theil 1967), mean(x/m ln(x/m)), or None if the mean m is not positive."""
    mean = float(values.mean())
    if mean <= 0:
        return None

    ratios = np.maximum(values, 0.0) / mean
    logs = np.log(ratios, out=np.zeros_like(ratios), where=ratios > 0)
    return float((ratios * logs).mean())


@population_statistic
def inequality(population: Population) -> dict[str, float | None]:
    is_included = population.was_online_an_hour()
    if not population.meets_min_group_size(is_included):
        return {"gini": None, "theil": None}

    hourly_earnings = population.earned[is_included] / population.online_h[is_included]
    return {"gini": compute_gini(hourly_earnings), "theil": compute_theil(hourly_earnings)}


@measure(
    "earnings_inequality",
    period=Period.WEEK,
    family=Family.MONETISATION,
    name="Inequality",
    unit=Unit.NUMBER,
    parts={
        "gini": "Gini index, from 0 (equal pay) to 1 (maximum inequality)",
        "theil": "Theil index (0 is equal pay, and higher is less equal)",
    },
    formula="Gini index: mean absolute difference between pairs of couriers, divided by twice the mean earnings; "
    "Theil index: mean of r times the natural logarithm of r, where r is a courier's earnings relative to the "
    "mean",
    source="Gini 1912; Theil 1967; Bokányi and Hannák, Scientific Reports 10 (2020), for ride-hailing",
    metrics=(
        gauge(
            "gig_courier_earnings_gini",
            "Gini coefficient of this week's hourly earnings",
            lambda reading: to_sample(inequality(reading)["gini"]),
            people=True,
        ),
    ),
)
def earnings_inequality(reading: Reading) -> Value:
    """Inequality in hourly earnings among couriers who were online for at least an hour.

    A value of 0 means that everyone earns the same.
    """
    indices = inequality(reading)
    return None if indices["gini"] is None else indices


@courier_column
def _earned(courier: CourierRecord, _records: Records) -> float:
    return courier.sum_earnings(NO_WORK)


@population_statistic
def fairness_gaps(population: Population) -> dict[str, float]:
    """Return the maximum absolute value and standard deviation of the gaps between earnings share and time share."""
    has_worked = population.online_us > 0
    if not population.meets_min_group_size(has_worked):
        return {}

    online_us = population.online_us[has_worked]
    earnings = population[_earned][has_worked]
    if earnings.sum() <= 0:
        return {}

    gaps = earnings / earnings.sum() - online_us / online_us.sum()
    return {"max": float(np.abs(gaps).max()), "sd": float(gaps.std())}


@measure(
    "earnings_fairness",
    period=Period.RECENT,
    family=Family.MONETISATION,
    name="Amortised fairness",
    unit=Unit.SHARE,
    parts={"max": "largest gap", "sd": "typical gap"},
    formula="largest absolute gap and standard deviation of the gaps, where a courier's gap is their share of total "
    "earnings minus their share of total online time",
    source="Sühr et al., Two-Sided Fairness for Repeated Matchings in Two-Sided Markets, KDD 2019",
)
def earnings_fairness(reading: Reading) -> Value:
    """The gap between a courier's share of total earnings and their share of total online time.

    A value of 0 means that earnings are proportional to time. The literature calls this amortised fairness.
    """
    return dict(fairness_gaps(reading)) or None
