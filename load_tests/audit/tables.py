"""Read a user's tables of trips, offers and candidates, as their layout file describes them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from zoneinfo import ZoneInfo

import polars as pl
import pyarrow as pa

from dispatcher.core.toml_files import parse_toml, read_toml_text
from load_tests.traces.columns import check_row_count, read_parquet_names, read_parquet_table, to_time_column
from load_tests.traces.csv_layout import Notation, Origin, layout_path, list_parts, rename_columns
from load_tests.traces.csv_tables import is_csv, normalise_name, read_csv_batches, read_csv_names
from load_tests.traces.errors import TraceError, wrap_settings_errors
from load_tests.traces.formats import FORMATS
from load_tests.traces.schema import Tally
from services.audit.observations import CANDIDATES, Observations
from services.audit.tables import (
    AMOUNTS,
    OFFER_INPUTS,
    TIME_FORMAT,
    DurationUnit,
    Units,
    has_pay,
    observe_tables,
)
from services.audit.trips import DistanceUnit
from services.runtime.progress import ignore_progress

Table = Path | pl.DataFrame
# An audit needs about 1 GB of memory per million rows.
MAX_TABLE_ROWS = 5_000_000
TIMES = ("make_time", "answer_time")


class TableLayout(Notation):
    """A layout file, which maps the audit's column names to the user's. The format is the same as for traces."""

    time_zone: ZoneInfo = ZoneInfo("UTC")
    distance_unit: DistanceUnit | None = None
    duration_unit: DurationUnit | None = None
    columns: Mapping[str, Origin] = {}
    candidate_columns: Mapping[str, Origin] = {}


def is_table(path: Path) -> bool:
    """Return whether a path is a CSV or Parquet file that is not a trace."""
    names = set(read_csv_names(path)) if is_csv(path) else read_parquet_names(path)
    if not names:
        return False

    if (sidecar := layout_path(path)).exists():
        with wrap_settings_errors(sidecar):
            layout = read_toml_text(sidecar)
        has_make_time = "make_time" in names or "make_time" in layout
        has_request_time = "request_time" in names or "request_time" in layout
        return has_make_time or not has_request_time
    if has_pay(names) and "request_time" not in names:
        return True
    return not any(trace_format.recognises(path) for trace_format in FORMATS)


def read_tables(source: Table, candidates: Table | None, layout_file: Path | None, by: Sequence[str]) -> Observations:
    """Read a table of trips or offers, keeping the extra columns in ``by``. Raise TraceError or AuditError."""
    if layout_file is None and isinstance(source, Path) and layout_path(source).exists():
        layout_file = layout_path(source)
    with wrap_settings_errors(layout_file):
        layout = TableLayout.model_validate(parse_toml(read_toml_text(layout_file)) if layout_file else {})

    tally = Tally()
    offer_table = _read_table(source, layout, layout.columns, by, tally)
    candidate_table = (
        None if candidates is None else _read_table(candidates, layout, layout.candidate_columns, by, tally)
    )
    units = Units(layout.currency, layout.time_zone.key, layout.distance_unit, layout.duration_unit)
    return observe_tables(offer_table, candidate_table, units, by, tally.list_notes(), tally.dropped)


def _read_table(
    source: Table, layout: TableLayout, origins: Mapping[str, Origin], by: Sequence[str], tally: Tally
) -> pl.DataFrame:
    """Read a table with the audit's column names, plain numbers and UTC times. Invalid cells keep their text."""
    path = source if isinstance(source, Path) else Path("table")
    for name, origin in origins.items():
        if len(list_parts(origin)) > 1 and not name.endswith(("_time", "_id")):
            raise TraceError(f"layout: {name} must be a single column. Only times and IDs can span multiple columns")

    mapped = {normalise_name(part) for origin in origins.values() for part in list_parts(origin)}
    try:
        table = (source if isinstance(source, pl.DataFrame) else _read_file(path, layout, tally)).rename(normalise_name)
        table = table.with_columns(pl.selectors.duration().dt.total_milliseconds().truediv(1000).cast(pl.String) + "s")
        typed = {name for name, kind in table.schema.items() if kind.is_numeric()}
        typed = (typed - origins.keys()) | {
            name for name in origins if normalise_name(list_parts(origins[name])[0]) in typed
        }
        if origins:
            texts = pa.table({column.name: _to_text(column) for column in table if not column.dtype.is_nested()})
            table = pl.DataFrame(rename_columns(path, texts, origins)).drop(mapped - origins.keys())
    except (OSError, pa.ArrowException, pl.exceptions.PolarsError) as error:
        raise TraceError(f"{path} is not a readable CSV or Parquet table ({error})") from None

    names = [name for name, kind in (OFFER_INPUTS | dict(CANDIDATES)).items() if kind.is_numeric()] + list(by)
    cells = pa.table({name: _to_text(table[name]) for name in names if table.schema.get(name) == pl.String})
    # A data frame's own numbers become text when its columns are renamed, and must not be read in another notation.
    cells = cells.drop_columns([name for name in cells.column_names if name in typed])
    numbers = layout.build_number_reader(path, lambda: [cells], names, AMOUNTS).normalise(cells)
    table = table.with_columns(pl.Series(name, numbers[name]) for name in numbers.column_names)

    times = pa.table(
        {name: _to_text(table[name]) for name in TIMES if name in table and not table[name].dtype.is_nested()}
    )
    reader = replace(layout.build_time_reader(path, lambda: [times], origins, tally), allows_dates=True)
    for name, times_us in reader.read(times, TIMES).items():
        parsed = pl.Series(name, to_time_column(times_us)).dt.to_string(TIME_FORMAT)
        table = table.with_columns(pl.coalesce(parsed, pl.col(name).cast(pl.String)))
    return table


def _to_text(column: pl.Series) -> pa.ChunkedArray:
    return pa.chunked_array([column.cast(pl.String).str.strip_chars().to_arrow().cast(pa.string())])


def _read_file(path: Path, layout: TableLayout, tally: Tally) -> pl.DataFrame:
    if not is_csv(path):
        return pl.DataFrame(read_parquet_table(path, MAX_TABLE_ROWS))
    encoding = layout.find_encoding(path)
    header = pl.DataFrame(schema=dict.fromkeys(filter(None, read_csv_names(path, encoding)), pl.String))
    batches = [header]
    for batch in read_csv_batches(path, ignore_progress, tally, encoding):
        batches.append(pl.DataFrame(batch))
        check_row_count(path, sum(map(len, batches)), MAX_TABLE_ROWS)
    return pl.concat(batches, how="diagonal")
