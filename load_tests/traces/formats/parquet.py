"""The native trace format: a directory of Parquet tables written by `gig trace convert`."""

import json
from collections.abc import Iterator
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from load_tests.traces.checks import DuplicateIds, find_invalid_request_values
from load_tests.traces.columns import ARROW_ERRORS, find_valid_rows, get_places, read_parquet_table
from load_tests.traces.errors import TraceError
from load_tests.traces.parquet_batches import TimeFilter, scan_rows
from load_tests.traces.schema import (
    ACTIONS,
    FLAGS,
    GOODS,
    OFFERS,
    OMITTED,
    REQUESTS,
    SHIFTS,
    STOPS,
    Tally,
    build_table,
    get_columns,
)
from load_tests.traces.source import Format, Judge, Plane, ReadOptions, TraceMetadata, TraceSource
from load_tests.traces.time_range import TimeRange
from services.runtime.progress import ProgressCallback

METADATA_FILE = "about.json"
REQUEST_FILE = "requests.parquet"
SHIFT_FILE = "shifts.parquet"
OFFER_FILE = "offers.parquet"
# Only present in traces that have intermediate stops.
STOP_FILE = "stops.parquet"
# Only present in traces that have recorded quotes, ratings, contests or reviews.
ACTION_FILE = "actions.parquet"
# Only present in traces that lack some of their source's trips.
OMITTED_FILE = "omitted.parquet"
# The maximum absolute value of a coordinate, in degrees or in metres on a plane.
MAX_COORDINATE = 1e9
# Columns that a file may omit.
OPTIONAL = (
    "pickup_before",
    "dropoff_after",
    "dropoff_before",
    "pickup_service_s",
    "dropoff_service_s",
    "parcels",
    "weight_grams",
    "goods",
    "company",
    *FLAGS,
    "recorded_duration_s",
    "speed_mps",
    "capacity",
)


class ParquetFormat(Format):
    """A directory with one table each for requests, shifts and offers."""

    name = "parquet"
    title = "a trace written by gig trace convert"
    mapping = f"""\
{REQUEST_FILE}, {SHIFT_FILE} and {OFFER_FILE} have the schema itself, and {STOP_FILE} for intermediate stops.
{ACTION_FILE}: quotes, ratings, contests and reviews, if there are any. {OMITTED_FILE}: the time, company and pay of
the source's trips that the trace lacks. {METADATA_FILE}: their origin."""

    def recognises(self, path: Path) -> bool:
        """Return whether the path appears to be in this format."""
        return (path / REQUEST_FILE).is_file() and (path / METADATA_FILE).is_file()

    def open(self, path: Path, options: ReadOptions, report: ProgressCallback) -> TraceSource:
        """Open the trace. Raise TraceError if it is unreadable or invalid."""
        tally = Tally()
        tally.omit(get_columns(_read_optional_table(path / OMITTED_FILE, OMITTED)))
        return TraceSource(
            metadata=read_metadata(path / METADATA_FILE),
            batches=_read_batches(path / REQUEST_FILE, TimeRange.between(options.since, options.until), tally, report),
            tally=tally,
            shifts=partial(_read_table, path / SHIFT_FILE, SHIFTS),
            offers=partial(_read_table, path / OFFER_FILE, OFFERS),
            stops=partial(_read_optional_table, path / STOP_FILE, STOPS),
            actions=partial(_read_optional_table, path / ACTION_FILE, ACTIONS),
        )


def read_metadata(path: Path) -> TraceMetadata:
    """Read a trace's metadata file. Raise TraceError if it is unreadable or invalid."""
    try:
        values = json.loads(path.read_text("utf-8-sig"))
        plane = values.pop("plane")
        judge = values.pop("judge", None)
        ZoneInfo(values.get("time_zone") or "UTC")  # Raises KeyError for an unknown time zone.
        return TraceMetadata(
            **values,
            plane=Plane(**plane) if plane else None,
            judge=Judge(**judge) if judge else None,
        )
    except (OSError, ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
        raise TraceError(f"{path}: {error}") from error


def write_metadata(metadata: TraceMetadata, path: Path) -> None:
    """Write a trace's metadata file."""
    path.write_text(json.dumps(asdict(metadata), indent=2) + "\n", "utf-8")


def _read_batches(path: Path, time_range: TimeRange, tally: Tally, report: ProgressCallback) -> Iterator[pa.Table]:
    try:
        with pq.ParquetFile(path) as file:
            _check_schema(path, file.schema_arrow, REQUESTS)
            duplicates = DuplicateIds()

            time_filter = TimeFilter("request_time", time_range)
            for _, batch in scan_rows(file, file.schema_arrow.names, time_filter, tally, report):
                tally.rows += batch.num_rows
                table = build_table(REQUESTS, get_columns(batch))
                table.validate(full=True)

                keep = find_valid_rows(table.num_rows, _find_invalid_rows(table), tally)
                tally.omit(get_columns(table), ~keep)
                keep = duplicates.drop(table["request_id"], keep, tally)
                yield table if keep.all() else table.filter(pa.array(keep))
    except ARROW_ERRORS as error:
        raise TraceError(f"{path} cannot be read as Parquet: {error}") from error


def _find_invalid_rows(table: pa.Table) -> Iterator[tuple[str, Any]]:
    """Yield a (reason, mask of invalid rows) pair for each validation rule."""
    required = [field.name for field in REQUESTS if not field.nullable]
    nulls = np.any([table[name].is_null().to_numpy(zero_copy_only=False) for name in required], axis=0)
    yield "a required value is missing", nulls
    yield "a coordinate is not a number", ~(np.abs(get_places(table)) <= MAX_COORDINATE).all(axis=1)
    yield from find_invalid_request_values(table)

    is_known_kind = pc.is_in(table["kind"], value_set=pa.array(("ride", "delivery")))
    yield "kind is neither ride nor delivery", ~is_known_kind.to_numpy(zero_copy_only=False)

    is_known_goods = pc.is_in(table["goods"], value_set=pa.array([*GOODS, None]))
    yield "goods is not meal, express or parcel", ~is_known_goods.to_numpy(zero_copy_only=False)


def _read_optional_table(path: Path, schema: pa.Schema) -> pa.Table:
    return _read_table(path, schema) if path.exists() else schema.empty_table()


def _read_table(path: Path, schema: pa.Schema) -> pa.Table:
    table = read_parquet_table(path)
    _check_schema(path, table.schema, schema)
    return build_table(schema, get_columns(table))


def _check_schema(path: Path, actual: pa.Schema, expected: pa.Schema) -> None:
    """Raise TraceError unless a file's columns match the schema. Columns in OPTIONAL may be missing."""
    fields = [field for field in expected if field.name in actual.names or field.name not in OPTIONAL]
    if not actual.equals(pa.schema(fields)):
        raise TraceError(f"{path} was written by another version: convert the trace again")
