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

# Maps columns of amounts in major currency units, such as "12,50 €", to the schema columns that they populate.
AMOUNTS = {name: f"recorded_{name}_minor" for name in ("fare", "pay", "tip")}
# A source column, or several to be joined with spaces, such as a date and a time.
Origin = str | Annotated[list[str], Field(min_length=1)]


class Layout(BaseModel):
    """Describes how to read a CSV file. The defaults suit a file that already uses the schema's column names.

    Attributes:
        time_zone: The time zone for timestamps that do not specify one.
        time_format: A ``strptime`` format for timestamps that are not in ISO 8601.
        currency: The currency of all amounts.
        kind: The job kind for requests that do not specify one.
        columns: Maps the schema's request columns to the file's column names.
        shift_columns: Maps the schema's shift columns to the column names in the shifts file.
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
            raise ValueError("must not repeat a format directive") from error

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
        """Parse a column of timestamps into UTC microseconds, with MISSING_US for unparsable values."""
        return parse_iso_times(column, self.time_zone, self.time_format)


def _require_known_columns(columns: dict[str, Origin], names: list[str]) -> dict[str, Origin]:
    unknown = [name for name in columns if name not in names]
    if unknown:
        raise ValueError(f"{unknown[0]} is unknown; choose from {', '.join(names)}")
    return columns


def layout_path(path: Path) -> Path:
    """Return the path of a CSV file's layout file."""
    return path.with_suffix(".layout.toml")


def read_layout(path: Path) -> Layout:
    """Read a CSV file's layout, or return the default if there is none. Raise TraceError for an invalid field."""
    file = layout_path(path)
    if not file.exists():
        return Layout()

    with wrap_settings_errors(file):
        return Layout.model_validate(tomllib.loads(file.read_text("utf-8-sig")))


def find_unread_columns(table: pa.Table, known: Collection[str], origins: Mapping[str, Origin]) -> list[str]:
    """Return the non-empty columns in a batch that neither the schema nor the layout refers to."""
    read = {name for name in known if name not in origins}
    for origin in origins.values():
        read.update(map(normalise_name, list_parts(origin)))

    return [name for name in table.column_names if name not in read and table[name].null_count < table.num_rows]


def list_parts(origin: Origin) -> list[str]:
    """Return the source columns that make up one schema column."""
    return [origin] if isinstance(origin, str) else origin


def rename_columns(path: Path, table: pa.Table, origins: Mapping[str, Origin]) -> pa.Table:
    """Apply a layout's column mapping to a batch. Raise TraceError if a source column is missing."""
    columns = dict(zip(table.column_names, table.columns, strict=True))
    for name, origin in origins.items():
        parts = list_parts(origin)
        for part in parts:
            if normalise_name(part) not in table.column_names:
                available = ", ".join(table.column_names)
                raise TraceError(f"{path}: has no column {part!r}, which the layout maps to {name}; found: {available}")
        columns[name] = pc.binary_join_element_wise(*(table[normalise_name(part)] for part in parts), " ")

    return pa.table(columns)
