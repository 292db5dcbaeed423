"""Read CSV files with any common separator and encoding, in batches of text columns."""

import codecs
import gzip
import io
import re
import unicodedata
import weakref
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, lru_cache
from itertools import islice
from pathlib import Path
from time import perf_counter, sleep
from typing import IO, cast

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv as pa_csv

from dispatcher.core.compression import EXPANDS_TOO_MUCH, compute_max_unpacked_bytes, expands_too_much, is_gzip
from load_tests.traces.columns import ARROW_ERRORS
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import Tally
from services.runtime.csv_files import SEPARATORS, Header, detect_encoding, find_header, open_as_text
from services.runtime.progress import ProgressCallback

SUFFIXES = (".csv", ".tsv", ".txt")
# The number of rows after the header that ``_count_surplus_columns`` inspects.
SAMPLE_ROWS = 20
MAX_PREAMBLE_LINES = 100
# The maximum length of a header line, in characters.
MAX_HEADER_LENGTH = 1 << 16
# The number of bytes to parse at a time. Small files use a smaller buffer.
BLOCK_BYTES = 1 << 22
# The maximum time to wait for Arrow's threads after reading.
MAX_RELEASE_S = 1.0
GZIP_MAGIC = b"\x1f\x8b"
READ_ERRORS = (OSError, EOFError, zlib.error)
CUT_OFF = "the file ends in the middle of this row, so it is incomplete: download it again, or delete the row"
UNCLOSED_QUOTE = 'has a quote (") that is not closed, so the following rows would be lost; remove it or close it'


def is_csv(path: Path) -> bool:
    """Return whether the file has the extension of a delimited text file, optionally followed by .gz."""
    return without_gz(path).suffix.lower() in SUFFIXES


def without_gz(path: Path) -> Path:
    """Return the name that a file would have when unpacked, which its companion files are named after."""
    return path.with_suffix("") if is_gzip(path) else path


def _open(path: Path) -> IO[bytes]:
    if not is_gzip(path):
        return path.open("rb")

    _check_gzip(path, compute_max_unpacked_bytes(path), path.stat().st_mtime_ns)
    return cast(IO[bytes], gzip.open(path))


@lru_cache
def _check_gzip(path: Path, _max_bytes: int, _modified_ns: int) -> None:
    """Raise TraceError if a gzip file is damaged or expands too much. Each version of a file is checked once.

    The parsed rows are no measure of the expansion, because blank lines and dropped rows are not among them.
    """
    with path.open("rb") as packed, gzip.open(packed) as file:
        if packed.peek(2)[:2] != GZIP_MAGIC:
            raise TraceError(
                f"{path} is not a gzip file: if it is already unpacked, remove {path.suffix} from its name"
            )

        try:
            if file.read(2) == GZIP_MAGIC:
                raise TraceError(f"{path} is compressed twice: unpack it first")
            if expands_too_much(path):
                raise TraceError(f"{path}: {EXPANDS_TOO_MUCH}")
        except READ_ERRORS as error:
            raise TraceError(f"{path} is incomplete or damaged ({error}): download or copy it again") from error


def read_csv_names(path: Path, encoding: str | None = None) -> list[str]:
    """Return a CSV file's column names, lower-cased and with underscores for spaces, or [] if it has no header.

    Raises:
        TraceError: A compressed file is damaged or expands too much.
    """
    header, _ = _read_head(path, encoding)
    return [normalise_name(name) for name in header.names] if header else []


def has_semicolons(path: Path) -> bool:
    """Return whether a file is a CSV file that is separated by semicolons."""
    header = _read_head(path)[0] if is_csv(path) else None
    return header is not None and header.separator == ";"


def find_encoding(path: Path, code_page: str | None = None) -> str:
    """Detect a file's encoding as ``detect_encoding`` does. Raise TraceError if the file cannot be opened."""
    try:
        with _open(path) as stream:
            return detect_encoding(stream, code_page)
    except READ_ERRORS as error:
        raise TraceError(f"{path} cannot be read: {getattr(error, 'strerror', None) or error}") from error


def read_csv_batches(
    path: Path, report: ProgressCallback, tally: Tally | None = None, encoding: str | None = None
) -> Iterator[pa.Table]:
    """Yield batches of string columns, named as in ``read_csv_names``. Cells are trimmed, and empty ones are null.

    The separator may be a comma, semicolon, tab or vertical bar. Unnamed columns are named after their position.
    Rows in which every cell is empty are skipped.

    Args:
        path: The file to read.
        report: Called for each batch.
        tally: Counts the rows that are dropped for having more or fewer columns than the header.
        encoding: The file's encoding, which is detected by default.

    Raises:
        TraceError: The file cannot be read, it has an unclosed quote, it ends in mid-row, or a row has the wrong number
            of columns and no ``tally`` was given.
    """
    encoding = encoding or find_encoding(path)
    header, rows = _read_head(path, encoding)
    if header is None:
        raise TraceError(f"{path} has no header line")

    separator = header.separator
    names = [normalise_name(name) for name in header.names]
    names += [""] * _count_surplus_columns(rows, separator, len(header.names))
    names = [name or f"column {position}" for position, name in enumerate(names, start=1)]
    duplicates = sorted({name for name in names if names.count(name) > 1})
    if duplicates:
        raise TraceError(f"{path}: duplicate columns: {', '.join(duplicates)}")

    types = {name: pa.string() for name in names}
    size = path.stat().st_size
    rows_read = 0
    row_errors: list[str] = []
    last_value = ""

    @cache
    def read_tail() -> str:
        with _open(path) as file:
            file.seek(max(file.seek(0, io.SEEK_END) - MAX_HEADER_LENGTH, 0))
            return file.read().replace(b"\0", b"").decode("ascii", "ignore")  # UTF-16 adds null bytes

    def drop_or_refuse(row: pa_csv.InvalidRow) -> str:
        number = row.number - header.end
        if not row.text.replace(separator, "").strip():
            return "skip"
        if "\n" in row.text.strip():
            row_errors.append(f"row {number}: {UNCLOSED_QUOTE}")
            return "error"
        if row.actual_columns < row.expected_columns and read_tail().endswith(f"\n{_keep_ascii(row.text)}"):
            row_errors.append(f"row {number}: {CUT_OFF}")
            return "error"
        if tally is None:
            row_errors.append(f"row {number} has {row.actual_columns} columns, the header has {row.expected_columns}")
            return "error"

        tally.rows += 1
        tally.drop("not as many columns as the header", 1)
        return "skip"

    callback_ref = weakref.ref(drop_or_refuse)
    file = None
    try:
        # Transcoding to UTF-8 can triple the size of the text.
        block_size = BLOCK_BYTES if is_gzip(path) else min(BLOCK_BYTES, 3 * size + 1)
        file = pa_csv.open_csv(
            pa.input_stream(path, compression="gzip") if is_gzip(path) else path,
            read_options=pa_csv.ReadOptions(
                column_names=names,
                skip_rows=header.end,
                block_size=block_size,
                # Arrow only reports row numbers when threads are disabled, and this reader is single-threaded anyway.
                use_threads=False,
                # Decode the text before Arrow parses it. With plain "utf8", Arrow skips decoding, and then prints an
                # error for any row that has too many columns and is not valid UTF-8.
                encoding="utf-8-sig" if codecs.lookup(encoding).name == "utf-8" else encoding,
            ),
            parse_options=pa_csv.ParseOptions(
                delimiter=separator, newlines_in_values=True, invalid_row_handler=drop_or_refuse
            ),
            convert_options=pa_csv.ConvertOptions(column_types=types, strings_can_be_null=True, null_values=[""]),
        )

        for batch in file:
            if batch.num_rows:
                last_value = batch.columns[-1][-1].as_py() or ""
            rows_read += batch.num_rows
            report(None)
            yield _drop_empty_rows(pa.table(list(map(_trim_cells, batch.columns)), names=names))

        if "\n" in last_value.strip() and not read_tail().rstrip().endswith('"'):
            raise TraceError(f"{path}, row {rows_read}: {UNCLOSED_QUOTE}")
    except UnicodeError as error:
        raise TraceError(f"{path} is not all in the encoding {encoding}: save it as UTF-8") from error
    except ARROW_ERRORS as error:
        if row_errors:
            raise TraceError(f"{path}, {row_errors[0]}") from None
        raise TraceError(
            f"{path} cannot be read as CSV separated by {SEPARATORS[separator]}, after row {rows_read}: {error}"
        ) from error
    finally:
        del file, drop_or_refuse
        _wait_for_release(callback_ref)


def _keep_ascii(text: str) -> str:
    return text.encode("ascii", "ignore").decode()


def _wait_for_release(callback_ref: Callable[[], object]) -> None:
    """Wait until Arrow has released a Python callback, given a weak reference to it.

    Arrow may release it from a background thread shortly after the last batch. If the interpreter were shutting down
    at that moment, the process would abort.
    """
    deadline = perf_counter() + MAX_RELEASE_S
    while callback_ref() is not None and perf_counter() < deadline:
        sleep(0.0001)


def _drop_empty_rows(table: pa.Table) -> pa.Table:
    if not all(column.null_count for column in table.columns):
        return table
    return table.filter(pc.is_valid(pc.coalesce(*table.columns)))


def _count_surplus_columns(rows: list[str], separator: str, header_width: int) -> int:
    """Count the trailing empty columns that every row has beyond the header, as in New York's 2013 to 2016 files."""
    surplus = {row.count(separator) + 1 - header_width for row in rows}
    if len(surplus) != 1:
        return 0

    count = surplus.pop()
    if count > 0 and all(row.endswith(separator * count) for row in rows):
        return count
    return 0


def _trim_cells(column: pa.Array) -> pa.Array:
    trimmed = pc.utf8_trim_whitespace(column)
    has_blanks = pc.min(pc.binary_length(trimmed)).as_py() == 0
    return pc.if_else(pc.equal(trimmed, ""), None, trimmed) if has_blanks else trimmed


def _read_head(path: Path, encoding: str | None = None) -> tuple[Header | None, list[str]]:
    """Return the header (None if the file cannot be read) and the first non-empty lines after it."""
    with suppress(*READ_ERRORS, UnicodeError), _open(path) as stream:
        encoding = encoding or detect_encoding(io.BytesIO(stream.read(MAX_HEADER_LENGTH)))
        stream.seek(0)
        with open_as_text(stream, encoding) as file:
            all_lines = iter(lambda: file.readline(MAX_HEADER_LENGTH), "")
            lines = list(islice(all_lines, MAX_PREAMBLE_LINES + SAMPLE_ROWS))
        if header := find_header(lines[:MAX_PREAMBLE_LINES]):
            rows = (row.rstrip("\r\n") for row in lines[header.end : header.end + SAMPLE_ROWS])
            return header, [row for row in rows if row.strip()]

    return None, []


def normalise_name(name: str) -> str:
    """Lower-case a column name and replace its spaces with underscores."""
    unquoted = unicodedata.normalize("NFC", name).strip().strip('"').strip()
    return re.sub(r"\s", "_", unquoted.lower())
