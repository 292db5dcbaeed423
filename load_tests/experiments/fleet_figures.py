"""Figures of a replay's whole fleet, to compare with the statistics that a city publishes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import isfinite
from typing import Any

import pyarrow.compute as pc

from dispatcher.currencies import minor_units_in
from load_tests.experiments.findings import Findings
from load_tests.traces.errors import TraceError

# The meaning of each figure, by its name in --published.
FIGURES = {
    "trips": "completed trips",
    "couriers": "couriers",
    "hours": "hours online",
    "utilisation": "share of hours on jobs",
    "fares_per_hour": "fares an hour online",
    "earnings_per_hour": "earnings an hour online",
    "wait_s": "mean wait for the pickup, s",
}


def published_figures(given: Sequence[str]) -> dict[str, float]:
    """Parse options of the form NAME=NUMBER. Raises TraceError."""
    figures = {}
    for text in given:
        name, _, number = text.partition("=")
        if name not in FIGURES:
            raise TraceError(f"--published {text}: the name must be one of {', '.join(FIGURES)}")
        try:
            figures[name] = float(number)
        except ValueError:
            figures[name] = 0.0
        if not (isfinite(figures[name]) and figures[name] > 0):
            raise TraceError(f"--published {text}: give a number above 0, such as {name}=0.5")
    return figures


def fleet_rows(findings: Findings, seeds: int, published: Mapping[str, float]) -> list[dict[str, Any]]:
    """Return each figure as a mean over seeds, with its published value and relative error; None if unknown."""
    couriers, jobs = findings.couriers, findings.jobs.filter(pc.equal(findings.jobs["state"], "completed"))
    seconds = {name: pc.sum(couriers[name]).as_py() or 0.0 for name in ("p1_s", "p2_s", "p2w_s", "p3_s")}
    hours, unit = sum(seconds.values()) / 3600, minor_units_in(findings.currency)

    def per_hour(total: float | None, scale: float) -> float | None:
        return (total or 0) / scale / hours if hours else None

    replayed = {
        "trips": jobs.num_rows / seeds,
        "couriers": couriers.num_rows / seeds,
        "hours": hours / seeds,
        "utilisation": per_hour(seconds["p3_s"], 3600),
        "fares_per_hour": per_hour(pc.sum(jobs["fare_minor"]).as_py(), unit),
        "earnings_per_hour": per_hour(pc.sum(couriers["earned_minor"]).as_py(), unit),
        "wait_s": pc.mean(jobs["wait_s"]).as_py(),
    }
    return [
        {
            "figure": name,
            "published": published.get(name),
            "replayed": value,
            "error": value / published[name] - 1 if name in published and value is not None else None,
        }
        for name, value in replayed.items()
    ]
