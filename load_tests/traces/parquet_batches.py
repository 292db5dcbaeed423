"""Read Parquet files in batches, skipping the rows outside a time range without converting them."""

import json
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from geo.units import Ints
from load_tests.traces.columns import ARROW_ERRORS, BATCH_ROWS, MISSING_US, NUMBERS, TEXTS, TIMES
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import TIME, Tally, get_columns
from load_tests.traces.time_range import OUTSIDE_RANGE, TimeRange
from services.runtime.progress import ProgressCallback

NANOSECONDS_PER_UNIT = {"milliseconds": 1_000_000, "microseconds": 1000, "nanoseconds": 1}


class Batch(NamedTuple):
    """Some of a file's rows, with their zero-based positions in the file, shape (n,)."""

    row_numbers: Ints
    table: pa.Table


class TimeFilter(NamedTuple):
    """The range of a column's timestamps to read. Timestamps without a time zone are compared as if they were UTC.

    Rows without a time always pass, as do all rows if the column is missing or contains text.
    """

    column: str
    time_range: TimeRange


def read_parquet_batches(
    path: Path,
    columns: Sequence[str],
    tally: Tally,
    report: ProgressCallback,
    *,
    time_columns: Collection[str] = (),
    labels: Collection[str] = (),
    time_filter: TimeFilter | None = None,
) -> Iterator[Batch]:
    """Yield the rows of a Parquet file that another program wrote.

    Args:
        path: The file to read.
        columns: The columns to read, if present. Names are matched case-insensitively. A column that contains only
            nulls, and therefore has no type, is treated as absent.
        tally: Counts the rows that ``time_filter`` skips.
        report: Called with the fraction of rows read so far.
        time_columns: The columns that must contain timestamps. All others must be numeric. Strings are always accepted.
        labels: The columns with few distinct strings, which may be returned dictionary-encoded.
        time_filter: A filter on one of ``columns``.

    Raises:
        TraceError: The file cannot be read, or a column is duplicated or has the wrong type.
    """
    try:
        encoded = [name for name in pq.read_schema(path).names if name.lower() in map(str.lower, labels)]
        # By default, Arrow keeps whole row groups in memory, and a month can be a single one.
        with pq.ParquetFile(path, read_dictionary=encoded, buffer_size=1 << 20, pre_buffer=False) as file:
            stored_names = _find_stored_names(path, file.schema_arrow, columns, time_columns)
            if time_filter is not None:
                time_filter = time_filter._replace(column=stored_names.get(time_filter.column, ""))

            for row_numbers, table in scan_rows(file, list(stored_names.values()), time_filter, tally, report):
                arrays = {
                    name: table[stored] if stored in encoded else _decode_categories(table[stored])
                    for name, stored in stored_names.items()
                }
                yield Batch(row_numbers, pa.table(arrays))
    except ARROW_ERRORS as error:
        raise TraceError(f"{path} cannot be read as Parquet: {error}") from error


def scan_rows(
    file: pq.ParquetFile, columns: Sequence[str], time_filter: TimeFilter | None, tally: Tally, report: ProgressCallback
) -> Iterator[Batch]:
    """Yield the rows that pass a filter on one of ``columns``. Count the others in ``tally``, as read and dropped."""
    if time_filter is not None and not _can_apply(time_filter, file.schema_arrow):
        time_filter = None

    def skip(count: int) -> None:
        tally.rows += count
        tally.drop(OUTSIDE_RANGE, count)

    next_row = 0
    for index in range(file.num_row_groups):
        group = file.metadata.row_group(index)
        if time_filter is not None and _is_outside(group, time_filter):
            skip(group.num_rows)
            next_row += group.num_rows
            continue

        for batch in file.iter_batches(BATCH_ROWS, [index], columns, use_threads=False):
            row_numbers = np.arange(next_row, next_row + batch.num_rows)
            next_row += batch.num_rows
            report(next_row / max(file.metadata.num_rows, 1))

            table = pa.table(get_columns(batch))
            if time_filter is not None:
                times_us = table[time_filter.column].cast(TIME, safe=False).cast(pa.int64()).fill_null(MISSING_US)
                rows = np.flatnonzero(~time_filter.time_range.excludes(times_us.to_numpy()))
                skip(batch.num_rows - rows.size)
                row_numbers = row_numbers[rows]
                table = table.take(rows)
            if row_numbers.size:
                yield Batch(row_numbers, table)


def _can_apply(time_filter: TimeFilter, schema: pa.Schema) -> bool:
    name = time_filter.column
    return time_filter.time_range.is_limited and name in schema.names and pa.types.is_timestamp(schema.field(name).type)


def _is_outside(group: pq.RowGroupMetaData, time_filter: TimeFilter) -> bool:
    """Return whether a row group's statistics prove that none of its rows pass the filter."""
    chunks = map(group.column, range(group.num_columns))
    statistics = next((chunk.statistics for chunk in chunks if chunk.path_in_schema == time_filter.column), None)
    if statistics is None or not statistics.has_min_max or statistics.null_count != 0:
        return False

    # The raw values avoid datetime, which cannot represent every timestamp.
    scale = NANOSECONDS_PER_UNIT.get(json.loads(statistics.logical_type.to_json()).get("timeUnit"))
    if scale is None:
        return False

    first_us: int = statistics.min_raw * scale // 1000
    last_us: int = statistics.max_raw * scale // 1000
    return last_us < time_filter.time_range.since_us or first_us >= time_filter.time_range.until_us


def _find_stored_names(
    path: Path, schema: pa.Schema, columns: Sequence[str], time_columns: Collection[str]
) -> dict[str, str]:
    """Map each of the columns that a file has to its spelling there. Raise TraceError if one is unusable."""
    spellings = {field.name.lower(): field.name for field in schema if not pa.types.is_null(field.type)}
    stored_names = {name: spellings[name.lower()] for name in columns if name.lower() in spellings}

    lower_names = [name.lower() for name in schema.names]
    duplicates = [name for name in stored_names.values() if lower_names.count(name.lower()) > 1]
    if duplicates:
        raise TraceError(f"{path}: duplicate columns: {', '.join(duplicates)}")

    for name, stored in stored_names.items():
        _check_type(path, schema.field(stored), TIMES if name in time_columns else NUMBERS)
    return stored_names


def _check_type(path: Path, field: pa.Field, kinds: Sequence[Callable[[pa.DataType], bool]]) -> None:
    """Raise TraceError unless the column has a string type or satisfies one of the predicates in ``kinds``."""
    value_type = field.type.value_type if pa.types.is_dictionary(field.type) else field.type
    if not any(kind(value_type) for kind in (*kinds, *TEXTS)):
        expected = "times" if kinds is TIMES else "numbers"
        raise TraceError(f"{path}: column {field.name} must contain {expected}, not {value_type}")


def _decode_categories(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Decode a dictionary-encoded column to plain values."""
    return column.cast(column.type.value_type) if pa.types.is_dictionary(column.type) else column
