"""Compute summary statistics for a trace in a single pass: counts, times, locations, totals and distributions.

Warn if most requests are far from the zones or couriers, for example because latitude and longitude are swapped.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.money import get_minor_units_per_unit
from geo.travel.fitting import find_trip_violations
from geo.travel.models import great_circle_m
from geo.units import Floats
from load_tests.traces.columns import get_places, to_floats
from load_tests.traces.schema import WINDOWS
from load_tests.traces.source import TraceMetadata, TraceSource

# --- Warnings about positions

# A bounding box: south, west, north and east, in degrees.
Box = tuple[float, float, float, float]
# Latitude and longitude in degrees.
Place = tuple[float, float]

MAX_COURIER_DISTANCE_M = 1_000_000.0
# No real market is south of this latitude, but American cities appear to be if their coordinates are swapped.
MIN_MARKET_LATITUDE = -60.0


def find_location_warnings(pickups: Floats, shifts: pa.Table, zones: Box | None = None) -> Iterator[str]:
    """Yield a warning if most requests start outside the zones, or far from most couriers.

    Args:
        pickups: Latitude and longitude, shape (n, 2).
        shifts: The trace's shifts.
        zones: The bounding box of the zones, if there are any.
    """
    if not len(pickups):
        return

    request_centre = _compute_median(pickups)
    if zones is not None and not _is_inside(request_centre, zones):
        hint = _format_swap_hint("requests") if _is_inside(request_centre[::-1], zones) else ""
        yield (
            f"most requests start outside the zones: around {_format_place(request_centre)}, the zones are in "
            f"{_format_place(zones[:2])} to {_format_place(zones[2:])}{hint}"
        )

    if not shifts.num_rows:
        return

    courier_centre = _compute_median(np.column_stack([shifts["latitude"].to_numpy(), shifts["longitude"].to_numpy()]))
    metres = _distance_m(request_centre, courier_centre)
    if metres > MAX_COURIER_DISTANCE_M:
        misplaced = []
        for name, place in (("requests", request_centre), ("couriers", courier_centre)):
            is_outside = zones is not None and not _is_inside(place, zones)
            if is_outside or place[0] < MIN_MARKET_LATITUDE:
                misplaced.append(name)

        hint = ""
        if _distance_m(request_centre[::-1], courier_centre) <= MAX_COURIER_DISTANCE_M:
            hint = _format_swap_hint(*misplaced)
        yield f"couriers start {metres / 1000:,.0f} km from the requests, around {_format_place(courier_centre)}{hint}"


def _compute_median(places: Floats) -> Place:
    """Return the median latitude and longitude, without interpolation, so that it also works at the antimeridian."""
    latitude, longitude = np.quantile(places, 0.5, axis=0, method="lower").tolist()
    return latitude, longitude


def _is_inside(place: Place, box: Box) -> bool:
    latitude, longitude = place
    south, west, north, east = box
    return south <= latitude <= north and west <= longitude <= east


def _distance_m(start: Place, end: Place) -> float:
    coordinates = [np.array([value]) for value in (*start, *end)]
    return float(great_circle_m(*coordinates)[0])


def _format_swap_hint(*misplaced: str) -> str:
    """Format a hint about swapped coordinates. If ``misplaced`` is empty, it mentions both requests and couriers."""
    names = " or ".join(misplaced or ("requests", "couriers"))
    return f"; latitude and longitude of the {names} seem to be swapped"


def _format_place(place: Place) -> str:
    return "{:.3f}, {:.3f}".format(*place)


# --- The description

QUANTILES = (0.1, 0.5, 0.9, 0.99)
AMOUNTS = ("fare", "pay", "tip")


def describe(source: TraceSource, zones: Box | None = None) -> dict[str, Any]:
    """Read the whole trace and return its summary statistics, in seconds, metres and major currency units.

    Args:
        source: A trace whose batches have not been consumed yet.
        zones: The bounding box of the zones that should contain the requests.
    """
    kinds = Counter[str]()
    hours = np.zeros(24, np.int64)
    first = None
    last = None
    box = np.array([np.inf, np.inf, -np.inf, -np.inf])
    pickups: list[Floats] = [np.zeros((0, 2), np.float32)]
    recorded: dict[str, list[Floats]] = {}
    states = Counter[str]()
    implausible = Counter[str]()
    stated = Counter[str]()
    trip_hours = 0.0
    minor_units = Counter[str]()
    courier_ids = set[str]()

    for table in source.batches:
        kinds.update(_count_values(table["kind"]))
        courier_ids.update(pc.unique(table["recorded_courier_id"].drop_null()).to_pylist())
        states.update(_count_values(table["recorded_state"].drop_null()))
        stated.update(
            _count_non_null(table, *WINDOWS, "pickup_service_s", "dropoff_service_s", "parcels", "weight_grams")
        )

        request_times = table["request_time"]
        hours += np.bincount(pc.hour(request_times).to_numpy(), minlength=24)
        earliest = pc.min(request_times).as_py()
        latest = pc.max(request_times).as_py()
        first = earliest if first is None else min(first, earliest)
        last = latest if last is None else max(last, latest)

        positions = get_places(table)
        pickups.append(positions[:, :2].astype(np.float32))
        south_west = positions[:, [0, 1]].min(axis=0), positions[:, [2, 3]].min(axis=0)
        north_east = positions[:, [0, 1]].max(axis=0), positions[:, [2, 3]].max(axis=0)
        box[:2] = np.minimum(box[:2], np.minimum(*south_west))
        box[2:] = np.maximum(box[2:], np.maximum(*north_east))

        if source.metadata.plane is None:
            implausible.update(_count_implausible(table, positions))
        for name, values in _get_recorded_values(table, source.metadata).items():
            recorded.setdefault(name, []).append(values.astype(np.float32))

        trip_hours += _seconds_between(table["recorded_pickup_time"], table["recorded_dropoff_time"]).sum() / 3600
        minor_units.update(_sum_amounts(table))

    shifts = source.shifts()
    shift_hours = _seconds_between(shifts["online_time"], shifts["offline_time"]) / 3600
    total_hours = {"online": shift_hours.sum(), "on trips": trip_hours}
    offers = source.offers()
    stops = source.stops()
    warnings = []
    if source.metadata.plane is None:
        warnings = list(find_location_warnings(np.concatenate(pickups), shifts, zones))

    return {
        "name": source.metadata.name,
        "format": source.metadata.format,
        "source": source.metadata.source,
        "rows": source.tally.rows,
        "requests": source.tally.kept_rows,
        "dropped": dict(source.tally.dropped.most_common()),
        "noted": dict(source.tally.noted.most_common()),
        "warnings": warnings,
        "from": first.isoformat() if first else None,
        "until": last.isoformat() if last else None,
        "kinds": dict(kinds),
        "recorded_states": dict(states),
        "by_hour_utc": hours.tolist(),
        "box": box.round(5).tolist() if source.tally.kept_rows else None,
        "implausible": dict(implausible.most_common()),
        "recorded": {name: _summarise(np.concatenate(parts)) for name, parts in recorded.items()},
        "couriers": pc.count_distinct(shifts["courier_id"]).as_py(),
        "recorded_couriers": len(courier_ids),
        "shifts": shifts.num_rows,
        "shift_hours": _summarise(shift_hours),
        "total_hours": {name: round(float(total), 2) for name, total in total_hours.items() if total},
        "total_minor_units": dict(minor_units),
        "currency": source.metadata.currency,
        "offers": dict(_count_values(offers["outcome"])),
        "stops": stops.num_rows,
        "stated": dict(stated) | _count_non_null(shifts, "speed_mps", "capacity"),
    }


def _count_non_null(table: pa.Table, *columns: str) -> dict[str, int]:
    """Count the non-null values in each column, omitting columns that have none."""
    counts = {name: table.num_rows - table[name].null_count for name in columns}
    return {name: count for name, count in counts.items() if count}


def _sum_amounts(table: pa.Table) -> dict[str, int]:
    """Return the total for each of AMOUNTS in minor units, omitting amounts that are never recorded."""
    totals = {name: pc.sum(table[f"recorded_{name}_minor"]).as_py() for name in AMOUNTS}
    return {name: total for name, total in totals.items() if total is not None}


def _count_values(column: pa.ChunkedArray) -> dict[str, int]:
    return {row["values"].as_py(): row["counts"].as_py() for row in pc.value_counts(column)}


def _seconds_between(start: pa.ChunkedArray, end: pa.ChunkedArray) -> Floats:
    durations_us = pc.subtract(end.cast(pa.int64()), start.cast(pa.int64())).drop_null()
    return np.asarray(durations_us, np.float64) / 1e6


def _count_implausible(table: pa.Table, positions: Floats) -> Counter[str]:
    """Count the trips whose distance or duration is implausible, by reason.

    These trips still count as requests, but are not used to estimate travel times.
    """
    pickup_us = table["recorded_pickup_time"].cast(pa.int64())
    dropoff_us = table["recorded_dropoff_time"].cast(pa.int64())
    seconds = pc.subtract(dropoff_us, pickup_us).to_numpy().astype(np.float64) / 1e6

    recorded_m = to_floats(table["recorded_distance_m"])
    straight_m = great_circle_m(positions[:, 0], positions[:, 1], positions[:, 2], positions[:, 3])
    metres = np.where(np.isnan(recorded_m), straight_m, recorded_m)

    counts = Counter[str]()
    skip = np.isnan(seconds)
    for reason, rows in find_trip_violations(metres, seconds).items():
        counts[reason] += int((rows & ~skip).sum())
        skip |= rows

    return +counts  # Unary plus drops zero counts.


def _get_recorded_values(table: pa.Table, metadata: TraceMetadata) -> dict[str, Floats]:
    """Return the non-null recorded values, keyed by label."""
    trip_s = _seconds_between(table["recorded_pickup_time"], table["recorded_dropoff_time"])
    recorded = {
        "wait for the pickup, s": _seconds_between(table["request_time"], table["recorded_pickup_time"]),
        "wait at the pickup, s": _seconds_between(table["recorded_arrive_time"], table["recorded_pickup_time"]),
        "trip, s": trip_s[trip_s >= 0],
        "distance, m": table["recorded_distance_m"].drop_null().to_numpy(),
    }
    for name in AMOUNTS:
        recorded[name] = table[f"recorded_{name}_minor"].drop_null().to_numpy() / get_minor_units_per_unit(
            metadata.currency
        )
    if not metadata.waits_recorded:
        del recorded["wait for the pickup, s"]

    return {name: values for name, values in recorded.items() if values.size}


def _summarise(values: Floats) -> dict[str, float] | None:
    """Return the count, mean and quantiles, or None if there are no values."""
    if not values.size:
        return None

    edges = np.quantile(values, QUANTILES)
    percentiles = {f"p{share * 100:g}": round(float(edge), 2) for share, edge in zip(QUANTILES, edges, strict=True)}
    return {"known": int(values.size), "mean": round(float(values.mean(dtype=np.float64)), 2)} | percentiles
