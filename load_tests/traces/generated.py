"""Generate a reproducible day of rides at any scale, for benchmarks or for trying commands without real data."""

from dataclasses import replace
from typing import Any

import numpy as np
import pyarrow as pa

from dispatcher.core.times import DAY_US, HOUR_US, SECOND
from geo.units import Floats, Ints
from load_tests.traces.reading import Trace
from load_tests.traces.schema import OFFERS, REQUESTS, SHIFTS, STOPS, Tally, build_table
from load_tests.traces.source import TraceMetadata

# Monday 2026-01-05, 00:00 UTC.
START_US = 1_767_571_200 * SECOND
CENTRE = (50.0, 8.0)
# The standard deviation of latitude and longitude in degrees, about one kilometre.
SPREAD = (0.009, 0.014)
# Half the city's height and width in degrees.
HALF_SIDE = (0.055, 0.085)
# The percentage of requests in each hour: low at night, with morning and evening peaks.
MORNING = (1.6, 1.1, 0.8, 0.6, 0.7, 1.5, 3.1, 5.2, 6.0, 5.2, 4.6, 4.6)
AFTERNOON = (4.9, 4.9, 4.9, 5.2, 5.7, 6.4, 6.9, 6.6, 5.7, 5.0, 4.4, 4.4)
HOURLY_SHARES = np.array((*MORNING, *AFTERNOON))
SHIFT_H = (10.5, 13.5)
WHOLE_DAY = (0, 24)
DEFAULT_SEED = 7
# The maximum number of intermediate stops per ride.
MAX_STOPS = 3
# The range of service times at an intermediate stop.
STOP_S = (30.0, 180.0)


def generate_day(
    requests: int,
    couriers: int,
    seed: int,
    all_day: bool = False,
    hours: tuple[int, int] = WHOLE_DAY,
    stops_share: float = 0.0,
) -> Trace:
    """Generate a day of rides around a city centre.

    Args:
        requests: The number of rides.
        couriers: The number of couriers. Each works one shift of 10.5 to 13.5 hours, usually covering the peak.
        seed: The random seed.
        all_day: Whether every courier works the whole day.
        hours: The day's start and end, in whole hours. Shifts are clipped to this range.
        stops_share: The fraction of rides with 1 to MAX_STOPS intermediate stops. It does not affect any other
            generated values.
    """
    rng = np.random.default_rng(seed)
    request_us = _draw_request_times(rng, requests, hours)
    pickup = _draw_positions(rng, requests)
    dropoff = _draw_positions(rng, requests)
    homes = _draw_positions(rng, couriers)

    length_us = rng.uniform(*SHIFT_H, couriers) * HOUR_US
    first_us = START_US + hours[0] * HOUR_US
    # Each shift covers a random request time, so that supply follows demand.
    covered_us = _draw_request_times(rng, couriers, hours)
    online_us = np.clip(covered_us - rng.uniform(0, 1, couriers) * length_us, first_us, None)
    online_us = np.sort(np.rint(online_us).astype(np.int64))
    if all_day:
        online_us = np.full(couriers, first_us)
        length_us = np.full(couriers, 26.0 * HOUR_US)

    offline_us = online_us + np.rint(length_us).astype(np.int64)
    if hours != WHOLE_DAY:
        offline_us = np.minimum(offline_us, START_US + hours[1] * HOUR_US)

    metadata = TraceMetadata(
        name=f"generated-{requests}-{couriers}-{seed}",
        format="generated",
        source="generated from a seed",
        currency="USD",
    )
    return Trace(
        metadata=metadata,
        requests=build_table(
            REQUESTS,
            {
                "request_id": [f"job-{number}" for number in range(requests)],
                "kind": ["ride"] * requests,
                "client_id": [f"client-{number}" for number in range(requests)],
                "request_time": request_us,
                "pickup_latitude": pickup[:, 0],
                "pickup_longitude": pickup[:, 1],
                "dropoff_latitude": dropoff[:, 0],
                "dropoff_longitude": dropoff[:, 1],
            },
        ),
        shifts=build_table(
            SHIFTS,
            {
                "courier_id": [f"courier-{number}" for number in range(couriers)],
                "online_time": online_us,
                "offline_time": offline_us,
                "latitude": homes[:, 0],
                "longitude": homes[:, 1],
                "vehicle": ["car"] * couriers,
            },
        ),
        offers=OFFERS.empty_table(),
        tally=Tally(rows=requests),
        stops=_draw_stops(np.random.default_rng([seed, 1]), pickup, dropoff, stops_share),
    )


def generate_days(
    start_us: int, days: int, requests: int, couriers: int, clients: int, hours: tuple[int, int]
) -> Trace:
    """Generate consecutive days with the same couriers and clients.

    Args:
        start_us: Midnight at the start of the first day, in Unix microseconds.
        days: The number of days. Each day is seeded with its index.
        requests: The number of rides per day.
        couriers: The number of couriers, all of whom work throughout ``hours``.
        clients: The number of clients, who take turns to order.
        hours: Each day's start and end, in whole hours.
    """
    traces = [generate_day(requests, couriers, seed, all_day=True, hours=hours) for seed in range(days)]
    offsets_us = start_us - START_US + np.arange(days) * DAY_US

    def join(tables: list[pa.Table], *time_columns: str) -> dict[str, Any]:
        table = pa.concat_tables(tables)
        shift_us = np.repeat(offsets_us, len(tables[0]))
        times = {name: table[name].cast(pa.int64()).to_numpy() + shift_us for name in time_columns}
        return dict(zip(table.column_names, table.columns, strict=True)) | times

    numbers = range(days * requests)
    rides = join([trace.requests for trace in traces], "request_time")
    rides["request_id"] = [f"job-{number}" for number in numbers]
    rides["client_id"] = [f"client-{number % clients}" for number in numbers]
    shifts = join([trace.shifts for trace in traces], "online_time", "offline_time")
    return replace(
        traces[0],
        requests=build_table(REQUESTS, rides),
        shifts=build_table(SHIFTS, shifts),
        tally=Tally(rows=len(numbers)),
    )


def _draw_stops(rng: np.random.Generator, pickup: Floats, dropoff: Floats, share: float) -> pa.Table:
    """Generate stops of up to a few minutes for a fraction of the rides, near the line from pickup to drop-off."""
    has_stops = rng.random(len(pickup)) < share
    count = np.where(has_stops, rng.integers(1, MAX_STOPS + 1, len(pickup)), 0)
    # Compute each stop's ride and its index within that ride.
    ride = np.repeat(np.arange(len(pickup)), count)
    number = np.arange(ride.size) - np.repeat(np.cumsum(count) - count, count)

    progress = ((number + 1) / (count[ride] + 1))[:, None]
    offsets = rng.normal(0, 0.2, (ride.size, 2)) * np.array(SPREAD)
    places = pickup[ride] + progress * (dropoff - pickup)[ride] + offsets

    return build_table(
        STOPS,
        {
            "request_id": [f"job-{row}" for row in ride.tolist()],
            "latitude": places[:, 0],
            "longitude": places[:, 1],
            "service_s": rng.uniform(*STOP_S, ride.size),
        },
    )


def _draw_request_times(rng: np.random.Generator, count: int, hours: tuple[int, int]) -> Ints:
    """Draw request times within ``hours``, and return them sorted, in Unix microseconds."""
    shares = HOURLY_SHARES[slice(*hours)]
    times_h = hours[0] + rng.choice(shares.size, count, p=shares / shares.sum()) + rng.uniform(0, 1, count)
    return START_US + np.sort(np.rint(times_h * HOUR_US).astype(np.int64))


def _draw_positions(rng: np.random.Generator, count: int) -> Floats:
    """Draw positions in the city, normally distributed around its centre; shape (n, 2)."""
    max_offset = 0.999 * np.array(HALF_SIDE)
    return np.clip(rng.normal(CENTRE, SPREAD, (count, 2)), np.array(CENTRE) - max_offset, np.array(CENTRE) + max_offset)
