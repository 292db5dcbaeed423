"""The sidecar layout file that specifies a CSV file's column names, time zone and currency."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

import pyarrow as pa
import pyarrow.compute as pc
from pydantic import BaseModel, ConfigDict, Field, field_validator

from geo.units import Ints
from load_tests.traces.csv_tables import normalise_name
from load_tests.traces.errors import TraceError, wrap_settings_errors
from load_tests.traces.schema import REQUESTS, SHIFTS
from load_tests.traces.time_columns import parse_iso_times

# Columns of amounts in units of the currency, such as "12,50 €", and the columns of the schema that they fill.
AMOUNTS = {name: f"recorded_{name}_minor" for name in ("fare", "pay", "tip")}
# One column, or several that are joined with spaces, such as a date and a time.
Origin = str | Annotated[list[str], Field(min_length=1)]


class Layout(BaseModel):
    """How to read a CSV file. The defaults describe a file with the columns of the schema.

    Attributes:
        time_zone: The zone of times that have none.
        time_format: A ``strptime`` format for times that are not ISO 8601.
        currency: The currency of all amounts.
        kind: The kind of requests that have none.
        columns: The file's names of the columns of requests, by name in the schema.
        shift_columns: The same for the file of shifts.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    time_zone: ZoneInfo | None = None
    time_format: str | None = None
    currency: Annotated[str, Field(pattern="^[A-Z]{3}$")] = "USD"
    kind: Literal["ride", "delivery"] = "ride"
    columns: dict[str, Origin] = {}
    shift_columns: dict[str, Origin] = {}

    @field_validator("time_format")
    @classmethod
    def _validate_time_format(cls, notation: str) -> str:
        example = datetime(2026, 3, 14, 15, 9, tzinfo=UTC)
        try:
            round_trip = datetime.strptime(example.strftime(notation), notation).replace(tzinfo=UTC)
        except re.error as error:
            raise ValueError("must name each part of a time once") from error

        if round_trip != example:
            raise ValueError("must contain the date, the hour and the minute, such as %d/%m/%Y %H:%M")
        return notation

    @field_validator("columns")
    @classmethod
    def _validate_columns(cls, columns: dict[str, Origin]) -> dict[str, Origin]:
        return _require_known_columns(columns, [*REQUESTS.names, *AMOUNTS])

    @field_validator("shift_columns")
    @classmethod
    def _validate_shift_columns(cls, columns: dict[str, Origin]) -> dict[str, Origin]:
        return _require_known_columns(columns, SHIFTS.names)

    def parse_times(self, column: pa.ChunkedArray) -> Ints:
        """Parse a column of times into UTC microseconds; MISSING_US for other text."""
        return parse_iso_times(column, self.time_zone, self.time_format)


def _require_known_columns(columns: dict[str, Origin], names: list[str]) -> dict[str, Origin]:
    unknown = [name for name in columns if name not in names]
    if unknown:
        raise ValueError(f"{unknown[0]} is unknown; choose from {', '.join(names)}")
    return columns


def layout_path(path: Path) -> Path:
    """Return the path of a CSV file's layout."""
    return path.with_suffix(".layout.toml")


def read_layout(path: Path) -> Layout:
    """Return the layout of a CSV file, or the default if it has none. Raises TraceError that names the field."""
    file = layout_path(path)
    if not file.exists():
        return Layout()

    with wrap_settings_errors(file):
        return Layout.model_validate(tomllib.loads(file.read_text("utf-8-sig")))


def find_unread_columns(table: pa.Table, known: Collection[str], origins: Mapping[str, Origin]) -> list[str]:
    """Return the columns of a batch that have values, but that neither the schema nor a layout names."""
    read = {name for name in known if name not in origins}
    for origin in origins.values():
        read.update(map(normalise_name, list_parts(origin)))

    return [name for name in table.column_names if name not in read and table[name].null_count < table.num_rows]


def list_parts(origin: Origin) -> list[str]:
    """Return the columns of the file that make up one column."""
    return [origin] if isinstance(origin, str) else origin


def rename_columns(path: Path, table: pa.Table, origins: Mapping[str, Origin]) -> pa.Table:
    """Return a batch of the file with the columns that a layout names. Raises TraceError if the file lacks one."""
    columns = dict(zip(table.column_names, table.columns, strict=True))
    for name, origin in origins.items():
        parts = list_parts(origin)
        for part in parts:
            if normalise_name(part) not in table.column_names:
                available = ", ".join(table.column_names)
                raise TraceError(
                    f"{path}: has no column {part!r}, which the layout names for {name}; found: {available}"
                )
        columns[name] = pc.binary_join_element_wise(*(table[normalise_name(part)] for part in parts), " ")

    return pa.table(columns)
