"""Compare a replay with recorded waits, trips, fares and pay."""

from __future__ import annotations

from typing import Any

import numpy as np
import polars as pl
import pyarrow as pa
from scipy.stats import ks_2samp, wasserstein_distance

from dispatcher.currencies import minor_units_in
from geo.units import Floats
from load_tests.traces.reading import Trace

QUANTILES = (0.1, 0.5, 0.9)
# Name and unit of each compared quantity.
QUANTITIES = (
    ("wait for the pickup", "s"),
    ("trip", "s"),
    ("fare", "currency"),
    ("pay", "currency"),
    ("pay an hour of trip", "currency"),
)
ERRORS = pa.schema(
    [
        ("quantity", pa.string()),
        ("unit", pa.string()),
        ("recorded", pa.int64()),
        ("replayed", pa.int64()),
        ("recorded_mean", pa.float64()),
        ("replayed_mean", pa.float64()),
        # replayed_mean / recorded_mean - 1.
        ("error", pa.float64()),
        *((f"{side}_p{round(q * 100)}", pa.float64()) for q in QUANTILES for side in ("recorded", "replayed")),
        # Largest difference between the distribution functions (Kolmogorov-Smirnov), 0 to 1.
        ("ks", pa.float64()),
        # Mean distance between the distributions' quantiles (Wasserstein), in the unit.
        ("wasserstein", pa.float64()),
    ]
)


def recorded_quantities(trace: Trace) -> dict[str, Floats]:
    """Return the recorded values of completed requests by quantity; empty if the trace has none."""
    table = pl.DataFrame(pl.from_arrow(trace.requests)).filter(pl.col("recorded_state") == "completed")
    wanted = pl.max_horizontal("request_time", "pickup_after")
    unit = minor_units_in(trace.metadata.currency)
    columns = table.select(
        wait=(pl.col("recorded_pickup_time") - wanted).dt.total_microseconds() / 1e6,
        trip=(pl.col("recorded_dropoff_time") - pl.col("recorded_pickup_time")).dt.total_microseconds() / 1e6,
        fare=pl.col("recorded_fare_minor") / unit,
        pay=pl.col("recorded_pay_minor") / unit,
    )
    quantities = _quantities(columns)
    if not trace.metadata.waits_recorded:
        quantities["wait for the pickup"] = np.empty(0)
    return quantities


def replayed_quantities(jobs: pa.Table, currency: str) -> dict[str, Floats]:
    """Return the same quantities of replayed jobs, of one or several replays."""
    table = pl.DataFrame(pl.from_arrow(jobs)).filter(pl.col("state") == "completed")
    unit = minor_units_in(currency)
    return _quantities(
        table.select(
            wait=pl.col("wait_s"),
            trip=(pl.col("end_time") - pl.col("pickup_time")).dt.total_microseconds() / 1e6,
            fare=pl.col("fare_minor") / unit,
            pay=pl.col("pay_minor") / unit,
        )
    )


def _quantities(columns: pl.DataFrame) -> dict[str, Floats]:
    paid = columns.filter(pl.col("pay").is_not_null() & (pl.col("trip") > 0))
    arrays = (
        columns["wait"].drop_nulls(),
        columns["trip"].drop_nulls(),
        columns["fare"].drop_nulls(),
        columns["pay"].drop_nulls(),
        paid["pay"] / paid["trip"] * 3600,
    )
    return {name: array.to_numpy().astype(np.float64) for (name, _), array in zip(QUANTITIES, arrays, strict=True)}


def errors_table(recorded: dict[str, Floats], replayed: dict[str, Floats]) -> pa.Table:
    """Return one row for each quantity that has recorded and replayed values."""
    rows: list[dict[str, Any]] = []
    for name, unit in QUANTITIES:
        replayed_values, recorded_values = replayed[name], recorded[name]
        if not replayed_values.size or not recorded_values.size:
            continue
        row: dict[str, Any] = {
            "quantity": name,
            "unit": unit,
            "recorded": recorded_values.size,
            "replayed": replayed_values.size,
            "recorded_mean": float(recorded_values.mean()),
            "replayed_mean": float(replayed_values.mean()),
            "error": float(replayed_values.mean() / recorded_values.mean() - 1) if recorded_values.mean() else None,
            "ks": float(ks_2samp(recorded_values, replayed_values, method="asymp").statistic),
            "wasserstein": float(wasserstein_distance(recorded_values, replayed_values)),
        }
        for q in QUANTILES:
            row[f"recorded_p{round(q * 100)}"] = float(np.quantile(recorded_values, q))
            row[f"replayed_p{round(q * 100)}"] = float(np.quantile(replayed_values, q))
        rows.append(row)
    return pa.Table.from_pylist(rows, schema=ERRORS)
