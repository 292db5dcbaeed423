"""Read the audit's observations from a log file, a table of offers, or a trace of completed trips."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from pathlib import Path

import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

from geo.travel.roads.table import RoadTable
from load_tests.traces.csv_tables import is_csv, read_csv_batches, read_csv_names
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.event_log import EventLogFormat
from load_tests.traces.reading import Trace, read_trace
from services.analysis.audit.event_log import observe_log_file
from services.analysis.audit.observations import BUNDLED, CANDIDATES, OFFERS, OUTCOMES, TIME, Observations
from services.runtime.progress import ignore_progress, progress_bar

REQUIRED_OFFER_COLUMNS = (
    "offer_id",
    "courier_id",
    "make_time",
    "pay_minor_units",
    "trip_distance_metres",
    "trip_duration_s",
)
REQUIRED_CANDIDATE_COLUMNS = ("offer_id", "courier_id", "pickup_s")
SIGNED_COLUMNS = ("pickup_latitude", "pickup_longitude", "income_gap", "shift_time_s", "extra_trip_s")
MAX_VALUE = 1e9

Table = Path | pl.DataFrame


def read_observations(source: Table | Trace, candidates: Table | None, roads: RoadTable | None) -> Observations:
    """Read any input of the audit, detecting its kind.

    Raises:
        TraceError: A table or trace is invalid.
        LogFileError, DamagedLog: A log is damaged.
    """
    if isinstance(source, pl.DataFrame) or (isinstance(source, Path) and _is_offer_table(source)):
        return _read_tables(source, candidates)
    if candidates is not None:
        raise TraceError("candidates: applies only to a table of offers, which has the columns offer_id and make_time")
    if isinstance(source, Trace):
        return _observe_trips(source)
    if (source / "cells").is_dir():
        raise TraceError(f"{source}: contains replay results. To audit them, run gig replay again with --audit")

    with progress_bar(f"Reading {source.name}") as report:
        if EventLogFormat().recognises(source):
            return observe_log_file(source, roads, report=report)
        return _observe_trips(read_trace(source, report=report))


def _observe_trips(trace: Trace) -> Observations:
    trips = pl.DataFrame(trace.requests).select(
        offer_id="request_id",
        courier_id="recorded_courier_id",
        make_time="request_time",
        pay_minor_units="recorded_pay_minor",
        fare_minor_units="recorded_fare_minor",
        pickup_latitude="pickup_latitude",
        pickup_longitude="pickup_longitude",
        tariff="kind",
        excluded=pl.when(pl.col("recorded_state") != "completed").then(pl.lit("not completed")),
    )
    return Observations(pl.concat([OFFERS.to_frame(), trips], how="diagonal_relaxed"))


# --- Tables


def _is_offer_table(path: Path) -> bool:
    if not path.is_file():
        return False
    try:
        names = read_csv_names(path) if is_csv(path) else pq.read_schema(path).names
    except (OSError, pa.ArrowException):  # not a table, but it may be a log or an archive
        return False
    return not {"offer_id", "make_time"}.isdisjoint(names)


def _read_tables(offer_source: Table, candidate_source: Table | None) -> Observations:
    offers = _parse_table(offer_source, "offers", OFFERS, REQUIRED_OFFER_COLUMNS)
    offers = offers.with_columns(pl.col("outcome").str.to_lowercase())
    _check(offers, "offers", "outcome", ~pl.col("outcome").is_in(OUTCOMES), f"must be one of {', '.join(OUTCOMES)}")
    _check(offers, "offers", "answer_time", pl.col("answer_time") < pl.col("make_time"), "is before make_time")
    is_shared = pl.col("courier_id").n_unique().over("offer_id") > 1
    _check(offers, "offers", "offer_id", is_shared, "occurs for several couriers: give each offer its own ID")

    bundled = pl.when(pl.col("offer_id").is_duplicated()).then(pl.lit(BUNDLED))
    offers = offers.with_columns(excluded=pl.coalesce("excluded", bundled)).unique("offer_id", keep="first")
    has_all_offers = bool(offers["outcome"].is_in(["declined", "timed_out"]).any())
    if candidate_source is None:
        return Observations(offers, has_all_offers=has_all_offers)

    candidates = _parse_table(candidate_source, "candidates", CANDIDATES, REQUIRED_CANDIDATE_COLUMNS)
    pair = pl.struct("offer_id", "courier_id")
    _check(candidates, "candidates", "courier_id", pair.is_duplicated(), "occurs twice for the same offer")

    recipients = offers.select("offer_id", recipient_id="courier_id")
    joined = candidates.join(recipients, on="offer_id", how="left", maintain_order="left")
    is_absent = (pl.col("courier_id") != pl.col("recipient_id")).all(ignore_nulls=False).over("offer_id")
    _check(joined, "candidates", "offer_id", is_absent, "has no row for the courier who received the offer")
    return Observations(offers, candidates, has_all_offers)


def _parse_table(source: Table, label: str, schema: pl.Schema, required: Collection[str]) -> pl.DataFrame:
    """Return a table with exactly the columns of the schema. Raises TraceError for the first invalid cell."""
    table = source if isinstance(source, pl.DataFrame) else _read_file(source)
    if absent := [name for name in required if name not in table.columns]:
        raise TraceError(f"{label}: missing columns: {', '.join(absent)}. See docs/guides/audit.md")

    for name, kind in schema.items():
        if name not in table.columns:
            table = table.with_columns(pl.lit(None, kind).alias(name))
            continue

        try:
            text = table[name].cast(pl.String).str.strip_chars().replace(["", "NaN"], None)
        except pl.exceptions.PolarsError:
            raise TraceError(f"{label}: column {name} has the unsupported type {table[name].dtype}") from None
        if name in required:
            _check(table, label, name, text.is_null(), "is empty")

        parsed = text
        if kind == TIME:
            parsed = text.map_elements(_parse_time, TIME)
            _check(table, label, name, text.is_not_null() & parsed.is_null(), "must be like 2026-03-04T18:30:00Z")
        elif kind == pl.Float64:
            parsed = text.cast(pl.Float64, strict=False)
            lowest = -MAX_VALUE if name in SIGNED_COLUMNS else 0
            is_invalid = text.is_not_null() & ~parsed.is_between(lowest, MAX_VALUE).fill_null(False)
            _check(table, label, name, is_invalid, f"must be a number from {lowest:g} to {MAX_VALUE:g}")
            if name.endswith("_minor_units"):
                _check(table, label, name, parsed % 1 != 0, "must be in minor units, such as 1250 for $12.50")
        table = table.with_columns(parsed)

    return table.select(schema.names())


def _read_file(path: Path) -> pl.DataFrame:
    try:
        if not is_csv(path):
            return pl.DataFrame(pq.read_table(path))
        header = pl.DataFrame(schema=dict.fromkeys(read_csv_names(path), pl.String))
        return pl.concat([header, *map(pl.DataFrame, read_csv_batches(path, ignore_progress))], how="diagonal")
    except (OSError, pa.ArrowException) as error:
        raise TraceError(f"{path}: is not a readable CSV or Parquet file ({error})") from None


def _parse_time(text: str) -> datetime | None:
    try:
        time = datetime.fromisoformat(text)
        return time.astimezone(UTC) if time.tzinfo else time.replace(tzinfo=UTC)
    except (ValueError, OverflowError):
        return None


def _check(table: pl.DataFrame, label: str, column: str, is_invalid: pl.Expr | pl.Series, problem: str) -> None:
    rows = table.select(is_invalid).to_series().arg_true()
    if len(rows):
        value = table[column][rows[0]]
        cell = column if value is None else f"{column} {str(value)[:60]!r}"
        raise TraceError(f"{label}: row {rows[0] + 1}: {cell} {problem}")
