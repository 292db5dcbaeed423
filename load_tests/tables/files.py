"""Write rows to one file for each table, as Parquet or CSV."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Any, Self

import pyarrow as pa
import pyarrow.csv as pa_csv
import pyarrow.parquet as pq

from dispatcher.tables.columns import MARKET_ID, Table, Type
from dispatcher.tables.pseudonyms import TablePseudonyms

# Rows that are written together.
BATCH = 20_000
ARROW = {
    Type.TEXT: pa.string(),
    Type.INTEGER: pa.int64(),
    Type.NUMBER: pa.float64(),
    Type.BOOLEAN: pa.bool_(),
    Type.TIME: pa.timestamp("us", "UTC"),
}


class Format(Enum):
    """The format of the files. The value is also the ending of their names."""

    PARQUET = "parquet"
    CSV = "csv"


@dataclass(frozen=True, slots=True)
class Output:
    """Where and how to write tables.

    ``since_us``, ``until_us``: write only rows whose time is in this range, in Unix microseconds; None for all rows.
    ``secret``: key of the pseudonyms of people, or None to write their ids.
    """

    folder: Path
    format: Format
    market_id: str
    secret: bytes | None
    since_us: int | None = None
    until_us: int | None = None

    def contains(self, time_us: int | None) -> bool:
        """Return whether a time is in the range. Rows without a time are in no range."""
        first, end = self.since_us, self.until_us
        return time_us is not None and (first is None or time_us >= first) and (end is None or time_us < end)


class TableFile:
    """The file of one table. Rows have the values of all columns but the market."""

    def __init__(self, table: Table, output: Output) -> None:
        self._output, self._columns = output, table.columns[1:]
        self._time = table.index(table.time) - 1
        self._schema = pa.schema([(column.name, ARROW[column.type]) for column in table.columns])
        self._pseudonym = None if output.secret is None else TablePseudonyms(output.secret)
        self._rows: list[Sequence[Any]] = []
        path = output.folder / f"{table.name}.{output.format.value}"
        if output.format is Format.CSV:
            self._writer: Any = pa_csv.CSVWriter(path, self._schema)
        else:
            self._writer = pq.ParquetWriter(path, self._schema, compression="zstd")
        self.rows = 0

    def add(self, row: Sequence[Any]) -> None:
        """Add a row."""
        self._rows.append(row)
        if len(self._rows) >= BATCH:
            self._write()

    def extend(self, rows: Iterable[Sequence[Any]]) -> None:
        """Add several rows."""
        self._rows += rows
        if len(self._rows) >= BATCH:
            self._write()

    def close(self) -> None:
        """Write the remaining rows and close the file."""
        self._write()
        self._writer.close()

    def _write(self) -> None:
        """Write the rows whose time is in the range."""
        rows, self._rows = self._rows, []
        if self._output.since_us is not None or self._output.until_us is not None:
            rows = [row for row in rows if self._output.contains(row[self._time])]
        if not rows:
            return
        arrays = [pa.repeat(pa.scalar(self._output.market_id, ARROW[MARKET_ID.type]), len(rows))]
        for place, column in enumerate(self._columns):
            values = pa.array([row[place] for row in rows], ARROW[column.type])
            if column.person and self._pseudonym is not None:
                people = values.dictionary_encode()
                pseudonyms = [person and self._pseudonym(person) for person in people.dictionary.to_pylist()]
                values = pa.array(pseudonyms, ARROW[column.type]).take(people.indices)
            arrays.append(values)
        self._writer.write_table(pa.Table.from_arrays(arrays, schema=self._schema))
        self.rows += len(rows)


class TableFiles:
    """The files of several tables, by the names of the tables. They are closed at the end of a ``with`` block."""

    def __init__(self, tables: Iterable[Table], output: Output) -> None:
        self._files = {table.name: TableFile(table, output) for table in tables}

    def __getitem__(self, name: str) -> TableFile:
        return self._files[name]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for file in self._files.values():
            file.close()

    def counts(self) -> dict[str, int]:
        """Return the number of rows in each file, once they are closed."""
        return {name: file.rows for name, file in self._files.items()}
