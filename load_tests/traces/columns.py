"""Helpers for reading Parquet tables and for converting and validating columns."""

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from dispatcher.core.times import SECOND
from geo.units import MAX_TRIP_S, Bools, Floats, Ints
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import TIME, Tally
from services.runtime.notations import fold_keyword, is_yes

# The exceptions that pyarrow raises for an unreadable table. UnicodeDecodeError covers text that is not UTF-8.
ARROW_ERRORS = (pa.ArrowException, OSError, UnicodeDecodeError)
BATCH_ROWS = 65_536
# The limits for a table that is read into memory. A month of New York's ride-hailing trips has 20 million rows.
MAX_ROWS = 25_000_000
MAX_BYTES = 4 << 30
MISSING_US = np.iinfo(np.int64).min
MAX_TRIP_US = MAX_TRIP_S * SECOND
METRES_PER_MILE = 1609.344
# The maximum load and service time, matching the API's limits.
MAX_PERSONS = 100
MAX_PARCELS = 10_000
MAX_WEIGHT_GRAMS = 50_000_000
MAX_SERVICE_S = 14_400
# The range of courier speeds that a market accepts.
MIN_COURIER_SPEED_MPS = 0.1
MAX_COURIER_SPEED_MPS = 60.0
# The largest plausible amount of money in minor units.
MAX_AMOUNT_MINOR = 2**31 - 1
NUMBER = r"^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?$"
NUMBERS = (pa.types.is_integer, pa.types.is_floating, pa.types.is_boolean, pa.types.is_decimal)
TIMES = (pa.types.is_timestamp,)
TEXTS = (pa.types.is_string, pa.types.is_large_string)
PLACES = ("pickup_latitude", "pickup_longitude", "dropoff_latitude", "dropoff_longitude")


def read_parquet_table(path: Path, max_rows: int = MAX_ROWS) -> pa.Table:
    """Read a whole Parquet file, unless its unpacked size is over the limit. Raise TraceError."""
    try:
        with pq.ParquetFile(path) as file:
            metadata = file.metadata
            check_row_count(path, metadata.num_rows, max_rows)
            declared = sum(metadata.row_group(index).total_byte_size for index in range(metadata.num_row_groups))
            if declared > MAX_BYTES or _estimate_decoded_bytes(path, file) > MAX_BYTES:
                raise TraceError(f"{path} is larger than {MAX_BYTES >> 30} GiB when unpacked: keep fewer columns")
            return file.read()
    except ARROW_ERRORS as error:
        raise TraceError(f"{path} cannot be read as Parquet: {error}") from error


def _estimate_decoded_bytes(path: Path, file: pq.ParquetFile) -> int:
    """Estimate a table's size in memory. The size that a file declares counts a repeated value only once."""
    schema = file.schema_arrow
    size: int = (
        file.metadata.num_rows * sum(kind.bit_width for kind in schema.types if pa.types.is_primitive(kind)) // 8
    )
    texts = [field.name for field in schema if any(is_text(field.type) for is_text in TEXTS)]

    # Arrow cannot read every encoding as a dictionary. Other errors are reported when the table itself is read.
    with suppress(*ARROW_ERRORS), pq.ParquetFile(path, read_dictionary=texts) as encoded:
        for batch in encoded.iter_batches(BATCH_ROWS, columns=texts):
            # In a damaged file, a column can be plain text despite ``read_dictionary``.
            for column in map(pc.dictionary_encode, batch.columns):
                size += pc.sum(pc.binary_length(column.dictionary).take(column.indices), min_count=0).as_py()
    return size


def check_row_count(path: Path, rows: int, max_rows: int = MAX_ROWS) -> None:
    """Raise TraceError if a table has too many rows to be kept in memory."""
    if rows > max_rows:
        raise TraceError(f"{path} has more than {max_rows:,} rows: select a shorter period")


def read_parquet_names(path: Path) -> set[str]:
    """Return a Parquet file's column names in lower case, or an empty set if it cannot be read as Parquet."""
    try:
        return {name.lower() for name in pq.read_schema(path).names}
    except ARROW_ERRORS:
        return set()


def require_columns(path: Path, table: pa.Table, names: Sequence[str]) -> None:
    """Raise TraceError if any of the named columns is missing from the table."""
    missing = [name for name in names if name not in table.column_names]
    if missing:
        raise TraceError(
            f"{path}: missing or empty columns: {', '.join(missing)}; found: {', '.join(table.column_names)}"
        )


def to_utc_us(column: pa.ChunkedArray) -> Ints:
    """Convert a timestamp column to UTC microseconds, with MISSING_US for nulls."""
    return np.asarray(column.cast(TIME).cast(pa.int64()).fill_null(MISSING_US), np.int64)


def to_floats(column: pa.ChunkedArray) -> Floats:
    """Convert a column of numbers, or of strings in plain notation, to floats. Nulls and other strings become NaN.

    Raises TraceError for any other column type.
    """
    if is_text(column):
        with suppress(pa.ArrowInvalid):  # this is much faster, but fails at the first invalid cell
            parsed = to_floats(column.cast(pa.float64()))
            return np.where(np.isfinite(parsed), parsed, np.nan)
        column = pc.utf8_trim_whitespace(column)
        column = pc.if_else(pc.match_substring_regex(column, NUMBER), column, None)
    elif not any(kind(column.type) for kind in NUMBERS):
        raise TraceError(f"expected a column of numbers, got {column.type}")

    numbers = column.cast(pa.float64(), safe=False)
    return np.asarray(numbers.fill_null(np.nan) if numbers.null_count else numbers, np.float64)


def fold_keywords(column: pa.ChunkedArray, known: Collection[str], name: str, tally: Tally) -> pa.ChunkedArray:
    """Convert a column of keywords to lower case and their usual spelling, and count unknown ones in ``tally``."""
    counts = column.drop_null().value_counts().to_pylist()
    folded = {row["values"]: fold_keyword(row["values"]) for row in counts}
    unknown = [row for row in counts if folded[row["values"]] not in known]
    if unknown:
        examples = ", ".join(sorted(repr(row["values"][:40]) for row in unknown[:3]))
        tally.note(f"{name}: {examples} is not one of {', '.join(known)}", sum(row["counts"] for row in unknown))

    keywords = pa.array(list(folded.values()), pa.string())
    return pc.take(keywords, pc.index_in(column, pa.array(list(folded), column.type)))


def note_unreadable(column: pa.ChunkedArray, numbers: Floats, name: str, tally: Tally) -> None:
    """Count non-numeric strings in ``tally``. ``numbers`` is the parsed column, with NaN for invalid cells."""
    if is_text(column):
        has_text = pc.not_equal(pc.utf8_trim_whitespace(column), "").fill_null(False).to_numpy()
        tally.note(f"{name}: not a number, ignored", int((has_text & np.isnan(numbers)).sum()))


def note_unknown_notation(column: pa.ChunkedArray, times_us: Ints, tally: Tally, advice: str = "") -> None:
    """Count unparsable timestamps in ``tally``, quoting an example. ``times_us`` is the parsed column."""
    if not is_text(column):
        return

    texts = column.filter(times_us == MISSING_US).drop_null()
    if not len(texts):
        return

    prefix = "times in an unknown notation or zone, such as"
    earlier_note = next((note for note in tally.noted if note.startswith(prefix)), None)
    tally.note(earlier_note or f"{prefix} {texts[0].as_py()[:40]!r}{advice}", len(texts))


def is_text(column: pa.ChunkedArray) -> bool:
    """Return whether a column contains strings."""
    return any(kind(column.type) for kind in TEXTS)


def to_whole_numbers(column: pa.ChunkedArray, minimum: int, maximum: int) -> Ints:
    """Convert a column to integers in [``minimum``, ``maximum``], mapping any other value to ``minimum - 1``."""
    numbers = to_floats(column)
    in_range = np.where((numbers >= minimum) & (numbers <= maximum), numbers, minimum - 1)
    return np.where(in_range % 1 == 0, in_range, minimum - 1).astype(np.int64)


def parse_persons(column: pa.ChunkedArray, tally: Tally) -> Ints:
    """Parse a column of passenger counts.

    Values outside the range 0 to MAX_PERSONS become 0 (unknown) and are counted in ``tally``.
    """
    persons = to_whole_numbers(column, 0, MAX_PERSONS)
    has_value = column.is_valid().to_numpy(zero_copy_only=False)
    tally.note("persons: invalid numbers, read as unknown", int((has_value & (persons < 0)).sum()))
    return np.maximum(persons, 0).astype(np.int32)


def get_places(requests: pa.Table) -> Floats:
    """Return an (n, 4) array with each pickup's latitude and longitude, followed by the drop-off's."""
    return np.column_stack([requests[name].to_numpy() for name in PLACES])


def find_valid_rows(rows: int, reasons: Iterable[tuple[str, Any]], tally: Tally) -> Bools:
    """Return a mask of the valid rows, shape (rows,). Invalid rows are counted under the first reason that applies."""
    keep = np.ones(rows, bool)
    for reason, invalid in reasons:
        tally.drop(reason, int((keep & invalid).sum()))
        keep &= ~invalid
    return keep


def parse_amounts(
    column: pa.ChunkedArray, name: str, tally: Tally, per_unit: int = 100, *, is_signed: bool = False
) -> pa.Array:
    """Parse a column of major currency units, such as dollars, as ``to_minor_units`` does. Count unparsable cells."""
    amounts = to_floats(column)
    note_unreadable(column, amounts, name, tally)
    return to_minor_units(amounts, name, tally, per_unit, is_signed=is_signed)


def to_minor_units(
    amounts: Floats, name: str, tally: Tally, per_unit: int = 100, *, is_signed: bool = False
) -> pa.Array:
    """Convert major currency units to minor units. NaN becomes null, as do impossible amounts, which are counted.

    Negative amounts are impossible unless ``is_signed``: a replay cannot use them, but a total must include them.
    """
    with np.errstate(over="ignore", invalid="ignore"):
        units = np.rint(amounts * per_unit)

    sizes = np.abs(units) if is_signed else units
    is_valid = (sizes >= 0) & (sizes <= MAX_AMOUNT_MINOR)
    if is_valid.all():
        return pa.array(units.astype(np.int64))

    tally.note(f"{name}: negative amounts, ignored", int((sizes < 0).sum()))
    tally.note(
        f"{name}: amounts above {MAX_AMOUNT_MINOR // per_unit:,}, ignored", int((sizes > MAX_AMOUNT_MINOR).sum())
    )
    return pa.array(np.where(is_valid, units, 0.0).astype(np.int64), mask=~is_valid)


def map_labels(column: pa.ChunkedArray, convert: Callable[[str], Any]) -> pa.DictionaryArray:
    """Apply a function to each distinct value of a column, as text. The results may repeat in the dictionary."""
    encoded = pc.dictionary_encode(column).combine_chunks()
    values = [convert(str(value)) for value in encoded.dictionary.to_pylist()]
    return pa.DictionaryArray.from_arrays(encoded.indices, pa.array(values or [convert("")]))


def parse_flags(column: pa.ChunkedArray, name: str, tally: Tally) -> pa.Array:
    """Parse a column of yes and no. Blank cells become null, as do other values, which are counted in ``tally``."""
    meanings = dict.fromkeys(("n", "no", "false", "0", "0.0"), False)
    words = map_labels(column, lambda text: text.strip().lower())
    flags = pa.array([is_yes(word) or meanings.get(word) for word in words.dictionary.to_pylist()], pa.bool_())

    is_unknown = pc.and_(flags.is_null(), pc.not_equal(words.dictionary, ""))
    if is_unknown.true_count:
        tally.note(f"{name}: neither yes nor no, ignored", is_unknown.take(words.indices).true_count)
    return flags.take(words.indices)


def to_time_column(times_us: Ints) -> pa.Array:
    """Convert UTC microseconds to a timestamp column, with null for MISSING_US."""
    return pa.array(times_us, mask=times_us == MISSING_US).cast(TIME)


def to_microseconds(seconds: pa.ChunkedArray) -> pa.ChunkedArray:
    """Convert a column of seconds to integer microseconds, preserving nulls."""
    return pc.round(pc.multiply(seconds, SECOND)).cast(pa.int64())


def to_nullable_column(values: Floats) -> pa.Array:
    """Convert floats to an Arrow column, with null for NaN and infinite values."""
    return pa.array(values, mask=~np.isfinite(values))
