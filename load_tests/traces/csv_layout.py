"""The sidecar layout file that specifies a CSV file's column names, time zone and currency."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

import pyarrow as pa
import pyarrow.compute as pc
from pydantic import BaseModel, ConfigDict, Field, field_validator

from dispatcher.core.toml_files import parse_toml, read_toml_text
from load_tests.traces.csv_tables import find_encoding, has_semicolons, normalise_name, without_gz
from load_tests.traces.errors import TraceError, wrap_settings_errors
from load_tests.traces.number_columns import LAYOUT_ADVICE, NumberReader
from load_tests.traces.schema import REQUESTS, SHIFTS, Tally
from load_tests.traces.time_columns import DateOrder
from load_tests.traces.written_times import TimeReader
from services.runtime.csv_files import get_code_page
from services.runtime.local_times import get_zone_country

# Maps columns of amounts in major currency units, such as "12,50 €", to the schema columns that they populate.
AMOUNTS = {name: f"recorded_{name}_minor" for name in ("fare", "pay", "tip")}
# A source column, or several to be joined with spaces, such as a date and a time.
Origin = str | Annotated[list[str], Field(min_length=1)]


class Notation(BaseModel):
    """How a table's cells are written, for whatever cannot be detected.

    Attributes:
        encoding: The encoding of the text, such as "cp1250".
        decimal_separator: Decides whether 1.200 is 1.2 or 1200.
        day_first: Decides whether 3/4/2026 is in April or in March.
        time_zone: The time zone for timestamps that do not specify one.
        time_format: A ``strptime`` format for timestamps that are not in ISO 8601.
        currency: The currency of all amounts.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    encoding: str | None = None
    decimal_separator: Literal[".", ","] | None = None
    day_first: bool | None = None
    time_zone: ZoneInfo | None = None
    time_format: str | None = None
    currency: Annotated[str, Field(pattern="^[A-Z]{3}$")] = ""

    @field_validator("encoding")
    @classmethod
    def _validate_encoding(cls, name: str) -> str:
        try:
            "a".encode(name)
        except LookupError:
            raise ValueError('must be an encoding such as "utf-8" or "cp1250"') from None
        return name

    def find_encoding(self, path: Path) -> str:
        """Return the stated encoding, or detect it with the help of the time zone's country."""
        country = get_zone_country(self.time_zone) if self.time_zone else None
        return self.encoding or find_encoding(path, country and get_code_page(country))

    def build_number_reader(
        self, path: Path, batches: Callable[[], Iterable[pa.Table]], numbers: Collection[str], amounts: Collection[str]
    ) -> NumberReader:
        """Return the reader for a table's numbers. ``batches`` reads the table, with the layout's column names."""
        degrees = [name for name in numbers if name.endswith(("latitude", "longitude"))]
        return NumberReader(
            origin=path,
            batches=batches,
            numbers=numbers,
            amounts=amounts,
            degrees=degrees,
            currency=self.currency,
            stated=self.decimal_separator,
            has_semicolons=has_semicolons(path),
            advice=LAYOUT_ADVICE,
        )

    def build_time_reader(
        self, path: Path, batches: Callable[[], Iterable[pa.Table]], origins: Mapping[str, Origin], tally: Tally
    ) -> TimeReader:
        """Return the reader for a table's times. ``batches`` reads its time columns, mapped from ``origins``."""
        day_first = self.day_first
        if day_first is None and (match := re.search(r"^[^%]*%([dm])", self.time_format or "")):
            day_first = match[1] == "d"

        uses = Counter(normalise_name(part) for origin in origins.values() for part in list_parts(origin))
        joined = {name: origin for name, origin in origins.items() if len(list_parts(origin)) > 1}
        return TimeReader(
            order=DateOrder(path, batches, day_first, tally, "set day_first = true or false in the layout file"),
            zone=self.time_zone,
            notation=self.time_format,
            shared_dates=[name for name, parts in joined.items() if uses[normalise_name(parts[0])] > 1],
        )


class Layout(Notation):
    """Describes how to read a CSV file. The defaults suit a file that already uses the schema's column names.

    Attributes:
        kind: The job kind for requests that do not specify one.
        columns: Maps the schema's request columns to the file's column names.
        shift_columns: Maps the schema's shift columns to the column names in the shifts file.
    """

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


def _require_known_columns(columns: dict[str, Origin], names: list[str]) -> dict[str, Origin]:
    unknown = [name for name in columns if name not in names]
    if unknown:
        raise ValueError(f"{unknown[0]} is unknown; choose from {', '.join(names)}")
    return columns


def layout_path(path: Path) -> Path:
    """Return the path of a CSV file's layout file."""
    return without_gz(path).with_suffix(".layout.toml")


def read_layout(path: Path) -> Layout:
    """Read a CSV file's layout, or return the default if there is none. Raise TraceError for an invalid field."""
    file = layout_path(path)
    if not file.exists():
        return Layout()

    with wrap_settings_errors(file):
        return Layout.model_validate(parse_toml(read_toml_text(file)))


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
                raise TraceError(f"{path} has no column {part!r}, which the layout maps to {name}; found: {available}")
        columns[name] = pc.binary_join_element_wise(*(table[normalise_name(part)] for part in parts), " ")

    return pa.table(columns)
