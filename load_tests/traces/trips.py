"""A trace's recorded trips without their positions, for audits.

Unlike a replay, an audit needs no complete request. So every row is kept, and amounts can be negative.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.times import SECOND
from load_tests.traces.checks import DuplicateIds
from load_tests.traces.schema import FLAGS, Tally


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedTrips:
    """A stream of trips.

    Attributes:
        batches: Tables with the columns of ``services.audit.trips.TripSource``. They can also have ``courier_id`` and
            ``end``, which show overlapping trips, and ``waited_s``, from the arrival to the start. Reading them fills
            ``tally``.
        kind: The kind of all trips, if the batches have no such column.
        in_miles: Whether the source records distances in miles.
        is_from_tlc: Whether the records are from New York's Taxi and Limousine Commission.
        rounding: The steps in which it records metres and seconds, if its publisher states them.
    """

    batches: Iterable[pa.Table]
    tally: Tally
    currency: str
    time_zone: str
    kind: str | None = None
    in_miles: bool = False
    rounding: tuple[float, float] | None = None
    is_from_tlc: bool = False
    is_simulated: bool = False


def measure_seconds(start: Any, end: Any) -> Any:
    """Return the seconds between two Arrow columns of times."""
    return pc.divide(pc.microseconds_between(start, end), float(SECOND))


def select_trips(requests: pa.Table) -> pa.Table:
    """Return the trips in a batch of requests."""
    start = requests["recorded_pickup_time"]
    end = requests["recorded_dropoff_time"]
    return pa.table(
        {
            "company": requests["company"],
            **{audited: requests[name] for name, audited in FLAGS.items()},
            "kind": requests["kind"],
            "courier_id": requests["recorded_courier_id"],
            "time": pc.coalesce(start, requests["request_time"]),
            "end": end,
            **{name: requests[f"recorded_{name}_minor"] for name in ("pay", "fare", "tip")},
            "metres": requests["recorded_distance_m"],
            "seconds": pc.coalesce(requests["recorded_duration_s"], measure_seconds(start, end)),
            "waited_s": measure_seconds(requests["recorded_arrive_time"], start),
            "left_out": pc.if_else(pc.equal(requests["recorded_state"], "completed"), None, "not completed"),
        }
    )


def leave_out_duplicates(trips: pa.Table, ids: pa.ChunkedArray, duplicates: DuplicateIds) -> pa.Table:
    """Mark the trips whose ID has already occurred in this batch or an earlier one."""
    is_first = duplicates.drop(ids, np.ones(trips.num_rows, bool), Tally())
    reasons = trips["left_out"] if "left_out" in trips.column_names else pa.nulls(trips.num_rows, pa.string())
    kept = trips.select([name for name in trips.column_names if name != "left_out"])
    return kept.append_column("left_out", pc.if_else(is_first, reasons, "duplicate ID"))
