"""Write each analytics table to a Parquet or CSV file, replacing people's IDs with pseudonyms."""

import hashlib
import secrets
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Any, Self

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.csv as pa_csv
import pyarrow.parquet as pq

from dispatcher.core.errors import DispatchError
from gig.v1 import pb
from services.analysis.tables.catalogue import CATALOGUE
from services.analysis.tables.columns import Table, Type
from services.analysis.tables.decoding import Arrays, map_values

# --- Pseudonyms

# Hashed with the market's secret to derive a separate key, so that pseudonyms cannot be linked to its other hashes.
PURPOSE = b"tables"
HEX_DIGITS = 20


def compute_pseudonym(secret: bytes, person_id: str) -> str:
    """Return a person's pseudonym: a SHA-256 hash keyed with the market's secret and truncated to 80 bits."""
    key = hashlib.sha256(secret + PURPOSE).digest()
    digest = hashlib.sha256(key + person_id.encode()).hexdigest()
    return f"p-{digest[:HEX_DIGITS]}"


# --- Files

# The number of rows or records written per batch.
BATCH_SIZE = 20_000
ARROW_TYPES = {
    Type.TEXT: pa.string(),
    Type.INTEGER: pa.int64(),
    Type.NUMBER: pa.float64(),
    Type.BOOLEAN: pa.bool_(),
    Type.TIME: pa.timestamp("us", "UTC"),
}


class Format(Enum):
    """An output file format. Each value is also the file extension."""

    PARQUET = "parquet"
    CSV = "csv"


@dataclass(frozen=True, slots=True, kw_only=True)
class Output:
    """Where and how to write tables.

    Attributes:
        secret: The key used to derive pseudonyms, or None to write real IDs.
        since_us, until_us: The time range of the rows to write, in Unix microseconds. None means unbounded.
    """

    folder: Path
    format: Format
    market_id: str
    secret: bytes | None
    since_us: int | None = None
    until_us: int | None = None


class TableFile:
    """A writer for one table's file."""

    def __init__(self, table: Table, output: Output) -> None:
        self._output = output
        self._table = table
        self._schema = pa.schema([(column.name, ARROW_TYPES[column.type]) for column in table.columns])

        path = output.folder / f"{table.name}.{output.format.value}"
        if output.format is Format.CSV:
            self._writer: Any = pa_csv.CSVWriter(path, self._schema)
        else:
            texts = [column.name for column in table.columns if column.type is Type.TEXT]
            self._writer = pq.ParquetWriter(path, self._schema, compression="zstd", use_dictionary=texts)
        self.rows = 0

    def write(self, arrays: Arrays) -> None:
        """Write the rows in the output's time range. ``arrays`` must contain every column except market_id."""
        output = self._output
        secret = self._output.secret

        columns = [pa.repeat(output.market_id, len(arrays[self._table.time]))]
        for column in self._table.columns[1:]:
            values = arrays[column.name].cast(ARROW_TYPES[column.type])
            if column.person and secret is not None:
                values = map_values(values, lambda person: person and compute_pseudonym(secret, person), values.type)
            columns.append(values)

        rows = pa.Table.from_arrays(columns, schema=self._schema)
        # Either bound also filters out rows without a time.
        if output.since_us is not None:
            rows = rows.filter(pc.field(self._table.time).cast(pa.int64()) >= output.since_us)
        if output.until_us is not None:
            rows = rows.filter(pc.field(self._table.time).cast(pa.int64()) < output.until_us)

        if len(rows):
            self._writer.write_table(rows)
            self.rows += len(rows)

    def close(self) -> None:
        """Close the file."""
        self._writer.close()


class Batch[Item]:
    """A buffer that writes its rows or records once it has collected BATCH_SIZE of them."""

    def __init__(self, write: Callable[[Sequence[Item]], None]) -> None:
        self._write = write
        self._items: list[Item] = []

    def add(self, item: Item) -> None:
        """Add an item, flushing the buffer if it is full."""
        self._items.append(item)
        if len(self._items) >= BATCH_SIZE:
            self.flush()

    def extend(self, items: Iterable[Item]) -> None:
        """Add several items, flushing the buffer if it is full."""
        self._items += items
        if len(self._items) >= BATCH_SIZE:
            self.flush()

    def flush(self) -> None:
        """Write the buffered items."""
        items = self._items
        self._items = []
        if items:
            self._write(items)


class TableFiles:
    """The output files for several tables. Leaving the ``with`` block flushes and closes them."""

    def __init__(self, tables: Iterable[Table], output: Output) -> None:
        self._files = {table.name: TableFile(table, output) for table in tables}
        self._batches: list[Batch[Any]] = []

    def new_record_batch[Item](self, to_columns: Callable[[Sequence[Item]], Mapping[str, Arrays]]) -> Batch[Item]:
        """Create a buffer for records. ``to_columns`` converts them to columns, keyed by table name."""

        def write(records: Sequence[Item]) -> None:
            for name, arrays in to_columns(records).items():
                self._files[name].write(arrays)

        batch = Batch(write)
        self._batches.append(batch)
        return batch

    def new_row_batch(self, table: Table) -> Batch[tuple[Any, ...]]:
        """Create a buffer for a table's rows. Each row must have a value for every column except market_id."""
        row_type = pa.struct([(column.name, ARROW_TYPES[column.type]) for column in table.columns[1:]])

        def to_columns(rows: Sequence[tuple[Any, ...]]) -> dict[str, Arrays]:
            columns = pa.array(rows, row_type).flatten()
            return {table.name: dict(zip(row_type.names, columns, strict=True))}

        return self.new_record_batch(to_columns)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for batch in self._batches:
            batch.flush()
        for file in self._files.values():
            file.close()

    def counts(self) -> dict[str, int]:
        """Return each table's row count, which is final once the files are closed."""
        return {name: file.rows for name, file in self._files.items()}


# --- Output folder

# The files that an export may replace.
NAMES = frozenset(f"{table.name}.{kind.value}" for table in CATALOGUE for kind in Format)
# The staging folder for tables being written. It is inside the output folder, so the same permissions protect it.
UNFINISHED = ".unfinished"


@contextmanager
def output_folder(out: Path) -> Iterator[Path]:
    """Yield a staging folder whose files replace the tables in ``out`` on success, and are discarded on error.

    Raises DispatchError if ``out`` is a file or contains unrelated files.
    """
    is_new = not out.exists()
    if not is_new and not out.is_dir():
        raise DispatchError("FOLDER_TAKEN", f"{out} is a file: choose another folder")

    out.mkdir(parents=True, exist_ok=True)
    old_names = {path.name for path in out.iterdir()} - {UNFINISHED}
    if others := old_names - NAMES:
        raise DispatchError("FOLDER_TAKEN", f"{out} contains other files, such as {min(others)}: choose another folder")

    folder = out / UNFINISHED
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    try:
        yield folder
        for name in old_names:
            (out / name).unlink()
        for path in list(folder.iterdir()):
            path.rename(out / path.name)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
        if is_new:
            with suppress(OSError):  # succeeds only after an error, which leaves the folder empty
                out.rmdir()


# --- Options

# The length of the random pseudonym key used when the log does not include the market's secret.
KEY_BYTES = 32
# A callback that receives the number of events read so far.
Report = Callable[[int], None]


@dataclass(frozen=True, slots=True)
class Choice:
    """The options of `gig tables`.

    Attributes:
        real_ids: Whether to write people's real IDs instead of pseudonyms.
        since_us, until_us: The time range of the rows to write, in Unix microseconds. None means unbounded.
    """

    format: Format = Format.PARQUET
    real_ids: bool = False
    since_us: int | None = None
    until_us: int | None = None

    def to_output(self, folder: Path, market_id: str, opened: pb.MarketOpened) -> Output:
        """Build the output settings for a market. ``opened`` is the body of its first event."""
        secret = None
        if not self.real_ids:
            secret = opened.secret or secrets.token_bytes(KEY_BYTES)

        return Output(
            folder=folder,
            format=self.format,
            market_id=market_id,
            secret=secret,
            since_us=self.since_us,
            until_us=self.until_us,
        )
