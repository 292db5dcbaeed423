"""Locate the trip, online period and payment CSV files in an Uber or Uber Eats archive.

File names vary between archives, so files are identified by their columns. ZIP files are read in memory, with limits to
guard against ZIP bombs.
"""

import csv
import io
import re
import zipfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import IO, Literal

from dispatcher.core.compression import compute_max_unpacked_bytes
from load_tests.traces.csv_tables import MAX_HEADER_LENGTH, SUFFIXES
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import Tally
from services.runtime.csv_files import detect_encoding, detect_separator, open_as_text

# --- Layouts


@dataclass(frozen=True, kw_only=True)
class Layout:
    """The column layout of one type of file.

    Attributes:
        columns: The space-separated candidate column names for each field; the first one found in the file is used.
            Matching ignores case and punctuation. Time fields end in ``_utc`` or ``_local``.
        required: Regular expressions that must each match at least one field found in the file.
    """

    content: Literal["trips", "periods", "payments"]
    columns: Mapping[str, str]
    required: Sequence[str]
    platform: Literal["Uber", "Uber Eats"] = "Uber"


def _timestamps(**prefixes: str) -> dict[str, str]:
    """Return the UTC and local column names for each time field, given its column prefix."""
    return {
        f"{time}_{clock}": f"{prefix}_timestamp_{clock}"
        for time, prefix in prefixes.items()
        for clock in ("utc", "local")
    }


def _coordinates(**prefixes: str) -> dict[str, str]:
    """Return the latitude and longitude column names for each position, given its column prefix."""
    return {
        f"{position}_{axis}": f"{prefix}_{axis} {prefix}_{long_name}"
        for position, prefix in prefixes.items()
        for axis, long_name in (("lat", "latitude"), ("lng", "longitude"))
    }


_COMMON_COLUMNS = {
    "worker": "courier_uuid driver_uuid earner_uuid",
    "time_zone": "timezone",
    "currency": "currency_code currency",
}
LAYOUTS = (
    # Driver Online Offline.csv
    Layout(
        content="periods",
        columns={"state": "earner_state driver_state status", "duration_ms": "duration_ms"}
        | _timestamps(start="begin", end="end")
        | _coordinates(start="begin", end="end"),
        required=("state", "start_(utc|local)", "end_(utc|local)|duration_ms"),
    ),
    # Driver Lifetime Trips.csv
    Layout(
        content="trips",
        columns={
            "status": "status",
            "product": "global_product_name product_type_name",
            "duration_s": "trip_duration_seconds",
            "miles": "trip_distance_miles",
            "fare": "original_fare_local",
        }
        | _timestamps(request="request", pickup="begintrip", dropoff="dropoff")
        | _coordinates(pickup="begintrip", dropoff="dropoff"),
        required=("status", "(request|pickup)_(utc|local)"),
    ),
    # driver_lifetime_trips-0.csv, with headings such as "Local Request Timestamp"
    Layout(
        content="trips",
        columns={
            "status": "status",
            "product": "global_product_name product_type_name",
            "duration_s": "duration_seconds",
            "miles": "trip_distance_miles",
            "fare": "local_original_fare",
            "request_local": "local_request_timestamp",
            "dropoff_local": "local_dropoff_timestamp",
        },
        required=("request_local", "dropoff_local"),
    ),
    # Trip details (Driver).csv
    Layout(
        content="trips",
        columns={
            "status": "status",
            "product": "fare_profile",
            "miles": "distance",
            "fare": "fare",
            "request_utc": "request_time",
            "pickup_utc": "begintrip_time",
            "dropoff_utc": "dropoff_time",
        }
        | _coordinates(pickup="begintrip", dropoff="dropoff"),
        required=("status", "pickup_utc", "fare"),
    ),
    # Courier Lifetime Trip Data.csv
    Layout(
        content="trips",
        platform="Uber Eats",
        columns={"status": "delivery_status", "miles": "courier_begintrip_to_dropoff_miles"}
        | _timestamps(request="restaurant_request", accept="courier_accept", arrive="courier_arrival_pickup")
        | _timestamps(pickup="courier_begintrip", dropoff="courier_dropoff")
        | _coordinates(pickup="courier_begintrip", dropoff="courier_dropoff"),
        required=("(request|accept|pickup)_(utc|local)",),
    ),
    # Driver Payments.csv
    Layout(
        content="payments",
        columns={
            "amount": "amount_local local_amount",
            "category": "category",
            "classification": "classification",
            "time_utc": "recognize_timestamp_utc",
            "time_local": "recognize_timestamp_local local_timestamp request_timestamp_local",
        },
        required=("time_(utc|local)", "amount", "currency"),
    ),
)
# Archives also list the rides that the worker took as a passenger, with nearly the same columns.
_PASSENGER_FILE = re.compile(r"(?<![a-z])rider", re.IGNORECASE)
_PASSENGER_COLUMNS = ("fareamount", "clientupfrontfarelocal")


@dataclass(frozen=True)
class Header:
    """A header line that matches a layout. ``indices`` maps each field to its column index."""

    layout: Layout
    names: list[str]
    indices: dict[str, int]


def _match_header(names: list[str]) -> Header | None:
    """Match the column names against each layout in turn and return the first match, or None."""
    keys = [_normalise(name) for name in names]
    if any(key in keys for key in _PASSENGER_COLUMNS):
        return None

    for layout in LAYOUTS:
        indices = {}
        for field, columns in (_COMMON_COLUMNS | dict(layout.columns)).items():
            if present := [key for key in map(_normalise, columns.split()) if key in keys]:
                indices[field] = keys.index(present[0])

        if all(any(re.fullmatch(pattern, field) for field in indices) for pattern in layout.required):
            return Header(layout, names, indices)
    return None


def _normalise(name: str) -> str:
    return re.sub(r"[\W_]+", "", name.lower())


# --- CSV files

MAX_ROWS = 1_000_000
MAX_TITLE_LINES = 10
# A repeated run of rows counts as a copy only if it has at least this many distinct times, because batched deliveries
# can also produce identical rows.
MIN_TIMES_OF_COPY = 3
_NULLS = frozenset({"\\N", "NULL", "null", "NaN", "nan", "NA", "N/A", "None"})

# A row's cells, keyed by field. A field is absent if the file has no such column, and an empty string if it is null.
Row = dict[str, str]


@dataclass(frozen=True)
class Table:
    """The rows under one header, stored as a list of strings per field."""

    file_name: str
    layout: Layout
    columns: dict[str, list[str]]

    def __len__(self) -> int:
        return len(next(iter(self.columns.values())))

    def __iter__(self) -> Iterator[Row]:
        return (dict(zip(self.columns, cells, strict=True)) for cells in zip(*self.columns.values(), strict=True))


def read_tables(path: Path, tally: Tally) -> Iterator[Table]:
    """Yield the tables with a recognised layout from a ZIP file, folder or CSV file, in file name order.

    Raises:
        TraceError: A file is corrupt, or the archive exceeds a limit.
    """
    row_count = 0
    for name, stream in _open_files(path):
        sections: list[tuple[Header, list[tuple[str, ...]]]] = []
        with _wrap_errors(name), open_as_text(stream, detect_encoding(stream)) as text:
            for header, cells in _read_rows(text):
                row_count += 1
                if row_count > MAX_ROWS:
                    raise TraceError(f"{name}: the archive has more than {MAX_ROWS:,} rows. Pass fewer files.")

                if not sections or sections[-1][0] is not header:
                    sections.append((header, []))
                if len(cells) > max(header.indices.values()):
                    sections[-1][1].append(tuple(cells[index].strip() for index in header.indices.values()))
                else:
                    tally.note(f"{header.layout.content}: rows with missing columns, ignored", 1)

        yield from (_build_table(name, header, rows) for header, rows in sections)


def _read_rows(text: IO[str]) -> Iterator[tuple[Header, list[str]]]:
    """Yield each row with its header. The header changes where a second export was appended to the file."""
    lines = filter(str.strip, iter(partial(text.readline, MAX_HEADER_LENGTH), ""))
    for line in islice(lines, MAX_TITLE_LINES + 1):
        separator = detect_separator(line)
        if header := _match_header(next(csv.reader([line], delimiter=separator))):
            break
    else:
        return

    names = set(header.names) - {""}
    for cells in filter(any, csv.reader(lines, delimiter=separator, strict=True)):
        if not names.isdisjoint(cells) and (next_header := _match_header(cells)):
            header = next_header
        else:
            yield header, cells


def _build_table(file_name: str, header: Header, rows: list[tuple[str, ...]]) -> Table:
    fields = list(header.indices)
    times = [field for field in fields if field.endswith(("_utc", "_local"))]
    rows = _drop_copied_runs(rows, [fields.index(field) for field in times])

    columns = {
        field: ["" if row[index] in _NULLS else row[index] for row in rows] for index, field in enumerate(fields)
    }
    return Table(file_name, header.layout, columns)


def _drop_copied_runs(rows: list[tuple[str, ...]], time_indices: Sequence[int]) -> list[tuple[str, ...]]:
    """Drop runs of rows that duplicate an earlier run, which happens when overlapping exports are concatenated."""
    unique_rows: list[tuple[str, ...]] = []
    first_index: dict[tuple[str, ...], int] = {}
    index = 0
    while index < len(rows):
        earlier = first_index.setdefault(rows[index], len(unique_rows))
        length = 0
        max_length = min(len(unique_rows) - earlier, len(rows) - index)
        while length < max_length and unique_rows[earlier + length] == rows[index + length]:
            length += 1

        run = rows[index : index + max(length, 1)]
        if len({tuple(row[column] for column in time_indices) for row in run}) < MIN_TIMES_OF_COPY:
            unique_rows += run
        index += len(run)

    return unique_rows


# --- ZIP files and folders

MB = 1 << 20
MAX_FILES = 10_000
MAX_ZIP_DEPTH = 4
MAX_INNER_ZIP_BYTES = 128 * MB
MAX_UNPACKED_BYTES = 2048 * MB
# zipfile raises RuntimeError for unsupported features, and ValueError for corrupt offsets and names.
_READ_ERRORS = (zipfile.BadZipFile, zlib.error, csv.Error, EOFError, OSError, RuntimeError, ValueError, OverflowError)


@dataclass(slots=True)
class _Budget:
    """The remaining allowance of bytes and files to extract from a ZIP file, including nested ZIP files."""

    size: int
    files: int = MAX_FILES


def _open_files(source: Path) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield each CSV file's name (for error messages) and stream. A stream is only valid until the next iteration."""
    paths = [source]
    if source.is_dir():
        paths = sorted(path for path in source.rglob("*") if _is_wanted(path.name) and path.is_file())

    for path in paths:
        with _wrap_errors(str(path)), path.open("rb") as stream:
            if path.suffix.lower() == ".zip" or stream.peek().startswith(b"PK\3\4"):
                max_size = min(MAX_UNPACKED_BYTES, compute_max_unpacked_bytes(path))
                yield from _open_zip(str(path), stream, _Budget(max_size), depth=1)
            else:
                yield str(path), stream


def _open_zip(zip_name: str, stream: IO[bytes], budget: _Budget, depth: int) -> Iterator[tuple[str, IO[bytes]]]:
    with zipfile.ZipFile(stream) as archive:
        for entry in sorted(archive.infolist(), key=lambda entry: entry.filename):
            # Leave folder names out of error messages, because they often include the worker's name.
            file_name = PurePosixPath(entry.filename.replace("\\", "/")).name
            if not _is_wanted(file_name):
                continue

            name = f"{zip_name}: {file_name}"
            is_zip = file_name.lower().endswith(".zip")
            budget.files -= 1
            budget.size -= entry.file_size
            if problem := _find_problem(entry, is_zip, budget, depth):
                raise TraceError(f"{name}: {problem}. If you trust the archive, unpack it and pass the folder.")

            with _wrap_errors(name), archive.open(entry) as content:
                if is_zip:
                    yield from _open_zip(name, io.BytesIO(content.read(entry.file_size)), budget, depth + 1)
                else:
                    yield name, content


def _find_problem(entry: zipfile.ZipInfo, is_zip: bool, budget: _Budget, depth: int) -> str | None:
    """Return the reason to reject an entry, or None. zipfile never returns more bytes than the entry declares."""
    if entry.flag_bits & 1:
        return "the file is password-protected"
    if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        # zipfile decompresses bzip2 and LZMA without a memory limit.
        return "the file is not compressed with Deflate"
    if budget.files < 0:
        return f"the archive has more than {MAX_FILES:,} files"
    if budget.size < 0 or (is_zip and entry.file_size > MAX_INNER_ZIP_BYTES):
        return "the archive is too large to unpack safely"
    if is_zip and depth == MAX_ZIP_DEPTH:
        return f"ZIP files are nested more than {MAX_ZIP_DEPTH} deep"
    return None


def _is_wanted(file_name: str) -> bool:
    """Return whether a file may contain the worker's records, skipping passenger files and hidden macOS files."""
    is_readable = file_name.lower().endswith((*SUFFIXES, ".zip"))
    return is_readable and not file_name.startswith(".") and not _PASSENGER_FILE.search(file_name)


@contextmanager
def _wrap_errors(name: str) -> Iterator[None]:
    """Wrap read errors in a TraceError that includes the file name."""
    try:
        yield
    except TraceError:
        raise
    except _READ_ERRORS as error:
        if isinstance(error, OSError) and error.filename:
            raise TraceError(f"{name}: cannot be read: {error.strerror}") from error
        raise TraceError(f"{name}: the file is damaged ({error}). Download the archive again.") from error
