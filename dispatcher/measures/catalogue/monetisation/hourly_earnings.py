"""Courier earnings per online hour and per engaged hour."""

from collections.abc import Callable

import numpy as np

from dispatcher.core.times import HOUR_US, MINUTE_US
from dispatcher.measures.accumulators import MIN_GROUP, ratio
from dispatcher.measures.declaration import (
    Family,
    Period,
    Samples,
    Value,
    Values,
    gauge,
    measure,
    to_currency_samples,
)
from dispatcher.measures.reading import Population, Reading, population_statistic
from dispatcher.measures.records.couriers import NO_WORK, CourierRecord, Totals
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import SINCE_THE_START, Part, Unit


@population_statistic
def hourly_earnings(population: Population) -> dict[str, dict[str, float | None]]:
    """Return hourly earnings statistics in minor units, keyed by basis ("online" or "engaged")."""
    statistics: dict[str, dict[str, float | None]] = {}
    for basis, hours in (("online", population.online_h), ("engaged", population.engaged_h)):
        mean = population.compute_hourly(population.earned, hours)
        if mean is None:
            continue

        has_worked = hours > 0
        rates = population.earned[has_worked] / hours[has_worked]
        p50, p90 = np.quantile(rates, (0.5, 0.9)).tolist() if rates.size >= MIN_GROUP else (None, None)
        statistics[basis] = {"count": rates.size, "mean": mean, "p50": p50, "p90": p90}
    return statistics


def _read_earnings(reading: Reading) -> Samples:
    samples = {
        (basis, name): value
        for basis, statistics in hourly_earnings(reading).items()
        for name, value in statistics.items()
        if name != "count" and value is not None
    }
    return to_currency_samples(reading, samples)


def compute_hourly_by_period(
    courier: CourierRecord, get_earnings: Callable[[Totals], float], get_time_us: Callable[[Totals], int]
) -> Values:
    """Return a courier's hourly earnings for this week and for all time. A rate is None if based on under a minute.

    Args:
        courier: The courier's record.
        get_earnings: Extracts the earnings, in minor units, from a period's totals.
        get_time_us: Extracts the time worked, in microseconds, from a period's totals.
    """
    periods = {"this week": courier.this_week(), SINCE_THE_START: courier.sum_work(NO_WORK)}

    rates: dict[str, float | None] = {}
    for name, totals in periods.items():
        time_us = get_time_us(totals)
        if time_us >= MINUTE_US:
            rates[name] = ratio(get_earnings(totals), time_us / HOUR_US)
        else:
            rates[name] = None
    return rates


def _read_courier_online_earnings(courier: CourierRecord, _records: Records) -> Values:
    return compute_hourly_by_period(courier, lambda totals: totals.earned, lambda totals: totals.online_us)


@measure(
    "hourly_earnings_online",
    period=Period.WEEK,
    family=Family.MONETISATION,
    name="Hourly earnings, online",
    unit=Unit.MONEY_AN_HOUR,
    parts={
        "count": Part("couriers", Unit.COUNT),
        "mean": "all couriers",
        "p50": "median courier",
        "p90": "90th percentile",
    },
    formula="earnings (excluding tips) divided by online time",
    source="Hara et al. 2018: unpaid time counts",
    metrics=(
        gauge(
            "gig_courier_hourly_earnings",
            "Hourly earnings this week, excluding tips, in minor units: overall mean and quantiles across couriers",
            _read_earnings,
            {"basis": "online, engaged", "statistic": "mean, p50, p90", "currency": "ISO 4217"},
            people=True,
        ),
    ),
    courier_values=_read_courier_online_earnings,
)
def hourly_earnings_online(reading: Reading) -> Value:
    """Courier earnings per online hour.

    The mean is total earnings divided by total hours, so longer shifts carry more weight. Job pay, wages and top-ups
    are counted as they accrue.
    """
    return hourly_earnings(reading).get("online")


def _read_courier_engaged_earnings(courier: CourierRecord, _records: Records) -> Values:
    return compute_hourly_by_period(courier, lambda totals: totals.earned, lambda totals: totals.engaged_us)


@measure(
    "hourly_earnings_engaged",
    period=Period.WEEK,
    family=Family.MONETISATION,
    name="Hourly earnings, engaged",
    unit=Unit.MONEY_AN_HOUR,
    parts={
        "count": Part("couriers", Unit.COUNT),
        "mean": "all couriers",
        "p50": "median courier",
        "p90": "90th percentile",
    },
    formula="earnings (excluding tips) divided by the time from acceptance to completion",
    source="California Business and Professions Code 7453 (Proposition 22)",
    courier_values=_read_courier_engaged_earnings,
)
def hourly_earnings_engaged(reading: Reading) -> Value:
    """Courier earnings per engaged hour, from accepting a job to completing it.

    This excludes time spent waiting for jobs, so read it alongside unpaid time and earnings per online hour.
    """
    return hourly_earnings(reading).get("engaged")
