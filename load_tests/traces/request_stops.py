"""Validate intermediate stops, and extract them from the jobs in an event log."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.times import SECOND, duration_us, set_time, timestamp_us
from gig.v1 import pb
from load_tests.traces.columns import MAX_PARCELS, MAX_SERVICE_S
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import STOPS, build_table_from_rows

# The maximum number of intermediate stops per job, matching the API's limit.
MAX_STOPS = 8
# The columns that count persons or parcels.
LOADS = ("loaded", "unloaded")
WINDOW = ("after", "before")


def read_valid_stops(
    read_stops: Callable[[], pa.Table], is_storable: Callable[[pa.ChunkedArray], pa.ChunkedArray]
) -> pa.Table:
    """Read and validate a trace's stops.

    Args:
        read_stops: Returns the table of stops.
        is_storable: Returns a mask of the times that a market can store.

    Raises:
        TraceError: A stop is invalid. The message includes the request ID of the first invalid stop.
    """
    table = read_stops()
    for problem, invalid in _find_invalid_rows(table, is_storable):
        rows = np.flatnonzero(np.asarray(invalid))
        if rows.size:
            request_id = table["request_id"][int(rows[0])].as_py()
            raise TraceError(f"stops of request {request_id!r}: {problem}")
    return table


def _find_invalid_rows(
    table: pa.Table, is_storable: Callable[[pa.ChunkedArray], pa.ChunkedArray]
) -> Iterator[tuple[str, Any]]:
    """Yield a (reason, mask of invalid rows) pair for each validation check."""
    for name in ("latitude", "longitude"):
        yield f"{name} must be a number", ~np.isfinite(table[name].to_numpy())

    for name in WINDOW:
        is_valid = pc.or_(is_storable(table[name]), pc.is_null(table[name]))
        yield f"{name} is not a time that a market can store", pc.invert(is_valid)

    service_s = table["service_s"].fill_null(0).to_numpy()
    yield f"service_s must be from 0 to {MAX_SERVICE_S}", ~((service_s >= 0) & (service_s <= MAX_SERVICE_S))

    for name in LOADS:
        amount = table[name].to_numpy()
        yield f"{name} must be from 0 to {MAX_PARCELS}", (amount < 0) | (amount > MAX_PARCELS)

    _, request_index, counts = np.unique(table["request_id"].to_pylist(), return_inverse=True, return_counts=True)
    if table.num_rows:
        yield f"a request can have at most {MAX_STOPS}", counts[request_index] > MAX_STOPS


def build_stops_table(jobs: Sequence[pb.Job]) -> pa.Table:
    """Build a table of the jobs' client-ordered intermediate stops and their outcomes."""
    rows = []
    for job in jobs:
        load_kind = get_load_kind(job.kind)
        for stop in job.stops:
            if stop.purpose != pb.STOP_PURPOSE_BETWEEN or stop.state == pb.STOP_STATE_REMOVED:
                continue

            state = None
            end_us = None
            if stop.HasField("end_time"):
                state = "failed" if stop.state == pb.STOP_STATE_FAILED else "completed"
                end_us = timestamp_us(stop.end_time)

            rows.append(
                (
                    job.job_id,
                    stop.place.position.latitude,
                    stop.place.position.longitude,
                    timestamp_us(stop.after) if stop.HasField("after") else None,
                    timestamp_us(stop.before) if stop.HasField("before") else None,
                    get_service_s(stop),
                    getattr(stop.loaded, load_kind),
                    getattr(stop.unloaded, load_kind),
                    state,
                    end_us,
                )
            )

    return build_table_from_rows(STOPS, rows)


def get_service_s(stop: pb.JobStop) -> float | None:
    """Return a stop's ordered service time in seconds, or None if it is not set."""
    return duration_us(stop.service_time) / SECOND if stop.HasField("service_time") else None


def build_job_stops(table: pa.Table, kinds: dict[str, pb.JobKind.ValueType]) -> dict[str, list[pb.Stop]]:
    """Return each request's stops as ``Stop`` messages. ``kinds`` maps request IDs to job kinds."""
    stops_by_request = defaultdict(list)
    for name in WINDOW:
        table = table.set_column(table.schema.get_field_index(name), name, table[name].cast(pa.int64()))

    for row in table.to_pylist():
        request_id = row["request_id"]
        if request_id not in kinds:
            continue

        load_kind = get_load_kind(kinds[request_id])
        stop = pb.Stop()
        for name in LOADS:
            if row[name]:
                setattr(getattr(stop, name), load_kind, row[name])
        for name in WINDOW:
            if row[name] is not None:
                set_time(getattr(stop, name), row[name])

        stop.place.position.latitude = row["latitude"]
        stop.place.position.longitude = row["longitude"]
        if row["service_s"] is not None:
            stop.service_time.FromMicroseconds(round(row["service_s"] * 1_000_000))
        stops_by_request[request_id].append(stop)

    return dict(stops_by_request)


def get_load_kind(kind: pb.JobKind.ValueType) -> str:
    """Return the ``Load`` field that applies to this job kind: "persons" or "parcels"."""
    return "persons" if kind == pb.JOB_KIND_RIDE else "parcels"


def compute_pickup_load(stops: Sequence[pb.Stop], load_kind: str) -> int:
    """Return the minimum load at the pickup that covers everything unloaded at the stops.

    ``load_kind`` is "persons" or "parcels", as returned by ``get_load_kind``.
    """
    load = 0
    min_load = 0
    for stop in stops:
        min_load = min(min_load, load - getattr(stop.unloaded, load_kind))
        load += getattr(stop.loaded, load_kind) - getattr(stop.unloaded, load_kind)
    return -min_load
