"""Run the algorithm audit from Python."""

from collections.abc import Sequence
from pathlib import Path

import polars as pl

from dispatcher.core.errors import DamagedLog
from dispatcher.log.files import LogFileError
from load_tests.audit.sources import normalise_attributes, read_observations
from load_tests.experiments.preparing import read_roads
from load_tests.traces.errors import ExperimentError, TraceError
from load_tests.traces.reading import Trace
from services.audit import run_audit
from services.audit.observations import AuditError
from services.audit.results import Audit


def audit(
    source: str | Path | pl.DataFrame | Trace,
    *,
    candidates: str | Path | pl.DataFrame | None = None,
    by: str | Sequence[str] = (),
    layout: str | Path | None = None,
    roads: str | Path | None = None,
) -> Audit:
    """Summarise pay and test whether couriers are treated unequally. This is the Python equivalent of `gig audit`.

    To audit replays, pass ``audit=True`` to ``compare`` or ``replay``, and read ``Results.audits``.

    Args:
        source: A table of trips or offers (CSV, Parquet or a Polars frame), an Uber archive, a trace or an event log.
        candidates: For a table of offers, a table of the couriers who were eligible for each offer.
        by: Numeric, boolean or categorical columns to test, in addition to the built-in attributes.
        layout: For a table, a TOML file with its column names and units.
        roads: For an event log, the road network that the market used.

    Returns:
        The pay summary, and each test's verdict, effect size and confidence interval.

    Raises:
        TraceError: The input cannot be read, or a column cannot be tested. Invalid rows are skipped and counted.
        ExperimentError: An argument has the wrong type, or the road network cannot be opened.

    Example::

        result = research.audit(trace)
        print(result.description.overall["pay_per_hour"], result.findings["pay:courier"].verdict)
    """
    if not isinstance(source, str | Path | pl.DataFrame | Trace):
        raise ExperimentError(f"source must be a path, a Polars frame or a trace, not {type(source).__name__}")
    if not isinstance(candidates, str | Path | pl.DataFrame | None):
        raise ExperimentError(f"candidates must be a path or a Polars frame, not {type(candidates).__name__}")

    names = normalise_attributes([by] if isinstance(by, str) else by)
    try:
        observations = read_observations(
            Path(source) if isinstance(source, str) else source,
            Path(candidates) if isinstance(candidates, str) else candidates,
            read_roads(Path(roads) if roads else None),
            Path(layout) if layout else None,
            names,
        )
        return run_audit(observations, names)
    except (AuditError, LogFileError, DamagedLog) as error:
        raise TraceError(str(error)) from error
