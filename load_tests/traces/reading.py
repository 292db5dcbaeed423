"""Stream a trace in any supported format, or load it into memory."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.compression import is_gzip
from load_tests.traces.checks import clear_impossible_amounts, drop_repeated_shifts, find_invalid_shift_values
from load_tests.traces.columns import check_row_count, find_valid_rows, fold_keywords, read_parquet_names
from load_tests.traces.csv_layout import layout_path
from load_tests.traces.csv_tables import MAX_HEADER_LENGTH, is_csv, read_csv_names
from load_tests.traces.errors import TraceError
from load_tests.traces.formats import FORMATS
from load_tests.traces.request_stops import read_valid_stops
from load_tests.traces.schema import ACTIONS, REQUESTS, STATES, STOPS, TIME, WINDOWS, Tally, get_columns
from load_tests.traces.selection import select_requests
from load_tests.traces.source import MANHATTAN, Format, ReadOptions, TraceMetadata, TraceSource
from services.runtime.progress import ProgressCallback, ignore_progress

DEFAULT_OPTIONS = ReadOptions()
# The range of times that a market can store, with a margin of several years for the last jobs to finish.
MIN_TIME = datetime(1970, 1, 1, tzinfo=UTC)
MAX_TIME = datetime(2190, 1, 1, tzinfo=UTC)
YEARS = f"from {MIN_TIME.year} to {MAX_TIME.year - 1}"
# The magic numbers of gzip, zip, zstd, bzip2 and xz files.
COMPRESSED = (b"\x1f\x8b", b"PK\x03\x04", b"\x28\xb5\x2f\xfd", b"BZh", b"\xfd7zXZ")
WORKBOOKS = (".xlsx", ".xlsm", ".xls", ".ods", ".numbers")


@dataclass(frozen=True, slots=True)
class Coverage:
    """What a trace's original source contains in the selected time range and company, including unusable rows.

    Attributes:
        trips: The number of trips.
        pay_minor: Their total recorded pay, without negative amounts, or None if no pay is recorded.
    """

    trips: int
    pay_minor: int | None


@dataclass(frozen=True, slots=True)
class Trace:
    """A trace stored as in-memory Arrow tables. To list a table's columns, use its schema, as in ``requests.schema``.

    Times are in UTC and amounts are in minor units. Coordinates are WGS 84 degrees, or metres in a planar trace.

    Attributes:
        metadata: The trace's name, origin and currency.
        requests: One row per request, ordered by time.
        shifts: One row per courier shift. May be empty.
        offers: One row per recorded offer. May be empty.
        tally: Counts of rows read or dropped, and of values ignored, corrected or estimated.
        stops: Intermediate stops, including those of dropped requests.
        actions: Recorded quotes, ratings, contests and reviews.
    """

    metadata: TraceMetadata
    requests: pa.Table
    shifts: pa.Table
    offers: pa.Table
    tally: Tally
    stops: pa.Table = field(default_factory=STOPS.empty_table)
    actions: pa.Table = field(default_factory=ACTIONS.empty_table)

    @property
    def has_recorded_shifts(self) -> bool:
        """Whether replays use the trace's own shifts rather than drawing them from a model."""
        return bool(self.shifts.num_rows) or self.metadata.shifts_recorded

    @property
    def coverage(self) -> Coverage:
        """The trips and pay of the original source, of which ``requests`` may be only a part.

        Conversions, samples and cuts by time or company keep it exact. It counts only ``requests`` if they have been
        filtered in memory, or if the trace was converted by 0.8.0 or earlier.
        """
        tables = [self.requests, *self._get_omitted()]
        totals = [pc.sum(table["recorded_pay_minor"]).as_py() for table in tables]
        known = [total for total in totals if total is not None]
        return Coverage(trips=sum(table.num_rows for table in tables), pay_minor=sum(known) if known else None)

    def _get_omitted(self) -> list[pa.Table]:
        # After an arbitrary filter, there is no telling which of the omitted trips it would have kept.
        return self.tally.omitted if self.tally.kept_rows == self.requests.num_rows else []

    def __repr__(self) -> str:
        return f"<Trace {self.metadata.name}: {self.requests.num_rows:,} requests, {self.shifts.num_rows:,} shifts>"

    def source(self) -> TraceSource:
        """Return the trace as a stream.

        Returns:
            A single-use stream with all requests in one batch.
        """
        return TraceSource(
            metadata=self.metadata,
            batches=iter([self.requests]),
            tally=replace(self.tally, omitted=self._get_omitted()),
            shifts=lambda: self.shifts,
            offers=lambda: self.offers,
            stops=lambda: self.stops,
            actions=lambda: self.actions,
        )


def find_format(path: Path, name: str | None = None) -> Format:
    """Look up a format by name, or detect it from the file if ``name`` is None. Raise TraceError if none matches."""
    if path.suffix.lower() in WORKBOOKS:
        raise TraceError(f"{path} is a workbook; open it, save the sheet as CSV, and pass that file")

    if name is not None:
        for trace_format in FORMATS:
            if trace_format.name == name:
                return trace_format
        raise TraceError(f"unknown trace format {name!r}; known formats: {_list_formats()}")

    if not path.exists():
        raise TraceError(f"{path}: no such file or folder")

    for trace_format in FORMATS:
        if trace_format.recognises(path):
            return trace_format

    advice = ""
    if is_csv(path) and read_csv_names(path):
        advice = f"; map your column names in {layout_path(path).name}"
    raise TraceError(f"{path} is not in any of the formats {_list_formats()}{_suggest_format(path)}{advice}")


def open_trace(
    path: Path,
    options: ReadOptions = DEFAULT_OPTIONS,
    format_name: str | None = None,
    report: ProgressCallback = ignore_progress,
) -> TraceSource:
    """Open a trace as a stream.

    Args:
        path: A file or folder.
        options: The read options. Requests outside the time range or company count as dropped, and shifts outside the
            range are ignored.
        format_name: The name of one of FORMATS, or None to detect the format.
        report: A progress callback, called as batches are read.

    Raises:
        TraceError: The trace cannot be read. This can also be raised later, while the stream is being consumed.
    """
    if not path.exists():
        raise TraceError(f"{path}: no such file or folder")

    trace_format = find_format(path, format_name)
    if options.zones == MANHATTAN and not trace_format.has_taxi_zones(path):
        raise TraceError(f"{path} has no taxi zones, so --zones manhattan cannot select its trips; omit the option")

    source = trace_format.open(path, options, report)
    source.batches = _drop_impossible_times(source.batches, source.tally)
    source.batches = select_requests(path, source.batches, options, source.tally)
    source.batches = (
        _fold_states(clear_impossible_amounts(table, source.tally), source.tally) for table in source.batches
    )

    source.shifts = partial(_read_usable_shifts, source.shifts, options, source.tally)
    source.stops = partial(read_valid_stops, source.stops, _is_storable)
    source.actions = partial(_read_actions_in_range, source.actions, options)
    return source


def read_trace(
    path: Path,
    options: ReadOptions = DEFAULT_OPTIONS,
    format_name: str | None = None,
    report: ProgressCallback = ignore_progress,
) -> Trace:
    """Read a trace into memory. The arguments are the same as for ``open_trace``.

    Returns:
        The trace, with requests sorted by time. Ties keep their order in the source.

    Raises:
        TraceError: The trace cannot be read.
    """
    source = open_trace(path, options, format_name, report)
    batches = []
    rows = 0
    for batch in source.batches:
        rows += batch.num_rows
        check_row_count(path, rows)
        batches.append(batch)

    requests = pa.concat_tables(batches) if batches else REQUESTS.empty_table()
    requests = requests.take(pc.sort_indices(requests, [("request_time", "ascending")])).combine_chunks()

    return Trace(
        metadata=source.metadata,
        requests=requests,
        shifts=source.shifts(),
        offers=source.offers(),
        tally=source.tally,
        stops=source.stops(),
        actions=source.actions(),
    )


def _drop_impossible_times(batches: Iterator[pa.Table], tally: Tally) -> Iterator[pa.Table]:
    """Drop requests with times outside the range that a market can store."""
    for table in batches:
        reasons = [
            (f"{name} is not {YEARS}", pc.and_not(table[name].is_valid(), _is_storable(table[name])).to_numpy())
            for name in ("request_time", *WINDOWS)
        ]
        keep = find_valid_rows(table.num_rows, reasons, tally)
        tally.omit(get_columns(table), ~keep)
        yield table.filter(keep)


def _fold_states(requests: pa.Table, tally: Tally) -> pa.Table:
    states = fold_keywords(requests["recorded_state"], STATES, "recorded_state", tally)
    return requests.set_column(requests.schema.get_field_index("recorded_state"), "recorded_state", states)


def _read_usable_shifts(read_shifts: Callable[[], pa.Table], options: ReadOptions, tally: Tally) -> pa.Table:
    """Read the shifts, dropping duplicates and those that have invalid times or are outside the time range."""
    table = read_shifts()
    for rule, broken in find_invalid_shift_values(table):
        if broken.any():
            raise TraceError(f"shifts, row {int(broken.argmax()) + 1}: {rule}")

    storable = pc.and_(_is_storable(table["online_time"]), _is_storable(table["offline_time"]))
    table = _filter_shifts(table, storable, f"times that are not {YEARS}", tally)
    table = _filter_shifts(table, pc.less(table["online_time"], table["offline_time"]), "end before they begin", tally)

    if options.since is not None:
        in_range = pc.greater(table["offline_time"], pa.scalar(options.since, TIME))
        table = _filter_shifts(table, in_range, "outside the time range", tally)
    if options.until is not None:
        in_range = pc.less(table["online_time"], pa.scalar(options.until, TIME))
        table = _filter_shifts(table, in_range, "outside the time range", tally)

    return drop_repeated_shifts(table, tally)


def _read_actions_in_range(read_actions: Callable[[], pa.Table], options: ReadOptions) -> pa.Table:
    """Return the actions within the time range. Ratings are always kept, because they belong to their requests."""
    table = read_actions()
    for compare, limit in ((pc.greater_equal, options.since), (pc.less, options.until)):
        if limit is not None:
            in_range = compare(table["time"], pa.scalar(limit, TIME))
            table = table.filter(pc.or_(in_range, pc.equal(table["action"], "rating")))
    return table


def _filter_shifts(shifts: pa.Table, usable: pa.ChunkedArray, problem: str, tally: Tally) -> pa.Table:
    """Return the usable shifts, and count the rest under ``problem`` in ``tally``."""
    remaining = shifts.filter(usable)
    tally.note(f"shifts: {problem}, ignored", shifts.num_rows - remaining.num_rows)
    return remaining


def _is_storable(times: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return a mask of the times in [MIN_TIME, MAX_TIME). Nulls map to false."""
    in_range = pc.and_(pc.greater_equal(times, pa.scalar(MIN_TIME, TIME)), pc.less(times, pa.scalar(MAX_TIME, TIME)))
    return pc.fill_null(in_range, False)


def _suggest_format(path: Path) -> str:
    """Return an error message suffix that suggests the closest format and lists the missing columns."""
    candidates = {}
    for trace_format in FORMATS:
        names = trace_format.read_column_names(path)
        missing = [name for name in trace_format.required_columns if name.lower() not in names]
        if names and missing and len(missing) < len(trace_format.required_columns):
            candidates[trace_format.name] = (len(missing) / len(trace_format.required_columns), missing, names)

    if not candidates:
        return f"; {_find_encoding_problem(path) or 'use --format to see which columns are missing'}"

    nearest = min(candidates, key=lambda name: candidates[name][0])
    _, missing, names = candidates[nearest]
    return f"; it is closest to {nearest}, but is missing {', '.join(missing)}; found: {', '.join(sorted(names))}"


def _find_encoding_problem(path: Path) -> str:
    """Explain why a file is unreadable in any format, or return an empty string."""
    if not path.is_file():
        return ""

    with path.open("rb") as file:
        head = file.read(MAX_HEADER_LENGTH)
    if not head.strip():
        return "the file is empty"
    if head.startswith(COMPRESSED) and not (is_csv(path) and read_csv_names(path) and is_gzip(path)):
        return "the file is compressed: unpack it first"
    if head.startswith(b"PAR1") and not read_parquet_names(path):
        return "the Parquet file is incomplete or damaged: download or copy it again"

    names = read_csv_names(path)
    is_garbled = "\ufffd" in "".join(names) or not any(name.isprintable() for name in names)
    if is_csv(path) and is_garbled:
        return "the file has no readable header line: save it as UTF-8"
    return ""


def _list_formats() -> str:
    return ", ".join(trace_format.name for trace_format in FORMATS)
