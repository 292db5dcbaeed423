"""`gig bench estimates`: evaluate ETAs and demand forecasts on Wolt's Helsinki orders."""

import csv
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from heapq import heappop, heappush
from pathlib import Path
from statistics import fmean
from typing import Annotated, NamedTuple
from zoneinfo import ZoneInfo

import typer

from dispatcher import policy
from dispatcher.core.times import HOUR_US, MINUTE_US, SECOND
from dispatcher.market.forecasts.model import forecast
from dispatcher.market.state.arrivals import Arrivals, EstimateInputs
from dispatcher.market.state.demand import WEEK_HOURS, DemandHistory
from geo.travel.models import scalar_great_circle_m
from load_tests.benchmarks.harness import Benchmark, Result

DAY_HOURS = 24
HELSINKI = ZoneInfo("Europe/Helsinki")
# Orders from this time onwards are scored. Earlier orders are used only for training.
SCORED_FROM = datetime(2020, 9, 17, tzinfo=UTC)
SCORED_US = round(SCORED_FROM.timestamp()) * SECOND
# Wolt's delivery hours, in UTC. Other hours are scored only if they have an order.
OPEN_HOURS = range(5, 21)
# The assumed straight-line speed for the direct trip. The estimator learns how much real trips deviate from it.
SPEED_MPS = 5.0


class Delivery(NamedTuple):
    """One order from the file, with its actual arrival time and Wolt's estimate, both in Unix microseconds."""

    inputs: EstimateInputs
    arrived_us: int
    wolt_us: int


def run(
    file: Annotated[Path, typer.Argument(exists=True, dir_okay=False, help="Wolt's orders_autumn_2020.csv.")],
) -> Result:
    """Evaluate the server's ETAs and hourly demand forecasts on Wolt's orders from 17 September 2020 onwards.

    Each estimate uses only the data available at the time. The file is published at
    github.com/woltapp/data-science-internship-2024.
    """
    deliveries = sorted(_read_deliveries(file), key=lambda delivery: delivery.inputs.queued_us)
    if not deliveries or not deliveries[0].inputs.queued_us < SCORED_US <= deliveries[-1].inputs.queued_us:
        raise RuntimeError(f"{file} needs orders before and after {SCORED_FROM:%Y-%m-%d}")

    orders_us = [delivery.inputs.queued_us for delivery in deliveries]
    return {"arrivals": _score_arrivals(deliveries), "orders_an_hour": _score_demand(orders_us)}


def _read_deliveries(file: Path) -> Iterator[Delivery]:
    with file.open(encoding="utf-8-sig", errors="replace", newline="") as text:
        rows = csv.DictReader(text, restval="")
        try:
            yield from map(_parse_delivery, rows)
        except KeyError as error:
            raise RuntimeError(f"{file} has no column {error}: pass Wolt's orders_autumn_2020.csv") from error
        except (ValueError, OverflowError, csv.Error) as error:
            raise RuntimeError(f"{file}, line {rows.line_num}: {error}") from error


def _parse_delivery(row: dict[str, str]) -> Delivery:
    at_us = round(datetime.fromisoformat(row["TIMESTAMP"]).replace(tzinfo=UTC).timestamp()) * SECOND
    venue = float(row["VENUE_LAT"]), float(row["VENUE_LONG"])
    dropoff = float(row["USER_LAT"]), float(row["USER_LONG"])
    direct_us = at_us + round(scalar_great_circle_m(*venue, *dropoff) / SPEED_MPS * SECOND)

    actual_us = int(row["ACTUAL_DELIVERY_MINUTES"]) * MINUTE_US
    wolt_us = int(row["ESTIMATED_DELIVERY_MINUTES"]) * MINUTE_US
    return Delivery(EstimateInputs(venue, at_us, at_us, direct_us), at_us + actual_us, at_us + wolt_us)


def _score_arrivals(deliveries: Sequence[Delivery]) -> Result:
    """Score the ETA for each order at the time it was placed, training only on orders completed by then."""
    arrivals = Arrivals()
    probability = policy.load("delivery").matching.promise.probability

    # A heap of (arrival time, job ID) for deliveries in progress.
    ends: list[tuple[int, str]] = []
    # Each delivery with its median estimate and its promised time.
    scored: list[tuple[Delivery, int, int]] = []
    for number, delivery in enumerate(deliveries):
        now_us = delivery.inputs.queued_us
        while ends and ends[0][0] <= now_us:
            ended_us, job_id = heappop(ends)
            arrivals.end(job_id, ended_us, ended_us)

        median_us = arrivals.median_us(delivery.inputs, now_us)
        if now_us >= SCORED_US:
            scored.append((delivery, median_us, arrivals.quantile_us(delivery.inputs, median_us, probability)))

        arrivals.begin(str(number), delivery.inputs, median_us)
        heappush(ends, (delivery.arrived_us, str(number)))

    error_us = fmean(abs(delivery.arrived_us - median) for delivery, median, _ in scored)
    wolt_error_us = fmean(abs(delivery.arrived_us - delivery.wolt_us) for delivery, _, _ in scored)
    on_time_share = fmean(delivery.arrived_us <= promise for delivery, _, promise in scored)
    promise_us = fmean(promise - delivery.inputs.queued_us for delivery, _, promise in scored)
    return {
        "orders": len(scored),
        "mean_error_min": round(error_us / MINUTE_US, 2),
        "wolt_mean_error_min": round(wolt_error_us / MINUTE_US, 2),
        "published_pct": round(100 * probability, 1),
        "within_promise_pct": round(100 * on_time_share, 1),
        "mean_promise_min": round(promise_us / MINUTE_US, 1),
    }


def _score_demand(orders_us: Sequence[int]) -> Result:
    """Make a one-week forecast at each UTC midnight, and score its first and last days.

    The two baselines are the same hour in the previous week, and that hour's mean over the previous four weeks.
    """
    counts = Counter(at_us // HOUR_US for at_us in orders_us)
    first_hour = SCORED_US // HOUR_US
    midnights = sorted({hour - hour % DAY_HOURS for hour in counts if hour >= first_hour})
    hours = [
        midnight + hour
        for midnight in midnights
        for hour in range(DAY_HOURS)
        if hour in OPEN_HOURS or counts[midnight + hour]
    ]

    last_day_offset = WEEK_HOURS - DAY_HOURS
    history = DemandHistory()
    pending_us = list(reversed(orders_us))
    weekly_forecasts = {}
    for midnight in sorted({*midnights, *(midnight - last_day_offset for midnight in midnights)}):
        while pending_us and pending_us[-1] < midnight * HOUR_US:
            history.add(pending_us.pop(), HELSINKI)
        weekly_forecasts[midnight] = forecast(history, midnight * HOUR_US, HELSINKI).total

    predictions = {
        "day_ahead": [weekly_forecasts[hour - hour % DAY_HOURS][hour % DAY_HOURS] for hour in hours],
        "week_ahead": [
            weekly_forecasts[hour - hour % DAY_HOURS - last_day_offset][last_day_offset + hour % DAY_HOURS]
            for hour in hours
        ],
        "last_week": [counts[hour - WEEK_HOURS] for hour in hours],
        "four_weeks": [fmean(counts[hour - back * WEEK_HOURS] for back in range(1, 5)) for hour in hours],
    }

    result = {"hours": len(hours), "mean": round(fmean(counts[hour] for hour in hours), 2)}
    for name, prediction in predictions.items():
        errors = [abs(counts[hour] - jobs) for hour, jobs in zip(hours, prediction, strict=True)]
        result[f"{name}_error"] = round(fmean(errors), 2)
    return result


BENCHMARK = Benchmark(run=run, short="")
