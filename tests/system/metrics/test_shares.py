"""Every share on a dashboard stays between 0 and 100 %, even over the shortest windows of a busy market."""

import re
from collections.abc import Sequence
from math import isnan

import pytest

from dispatcher.core.times import SECOND
from gig.v1 import pb
from load_tests.simulation.busy_market import BusyMarket
from services.metrics.boards import BOARDS
from services.metrics.boards.parts import PanelKind, Unit
from tests.support.measures.days import generate_day
from tests.system.metrics.client import serve_samples
from tests.system.metrics.scrapes import MARKET, format_series, record_pages
from tests.system.metrics.stored import RULES, filled

STEP_S = 30
START_S = 1_700_000_000
SHARES = [panel for board in BOARDS for row in board.rows for panel in row.panels if panel.unit is Unit.SHARE]
QUERIES = {
    f"{panel.title}: {legend}".removesuffix(": "): expr for panel in SHARES for legend, expr in panel.queries.items()
}
QUERIES |= {
    f"{panel.title}: total": " + ".join(f"sum({expr})" for expr in panel.queries.values())
    for panel in SHARES
    if panel.kind is PanelKind.STACK
}

# The shares that can leave the range by definition.
UNBOUNDED = {
    "Take rate",  # wages and top-ups can exceed fares, and pay can be taken back
    "Take rate over time: take rate",
    "Surge pass-through",  # a policy can pay more surge than it charges
    "Change in pay for the same jobs",  # a cut is negative
    "Change for the same jobs: pay",
    "Change for the same jobs: fares",
    "CPU: {{role}}",  # a process can use several cores
}
# The logs have no promised times and no process metrics. Each of these divides a part of one counter by the whole.
NO_DATA = {
    "Cancellations by area: {{area}}",
    "On-time rate",
    "Highest error rates: {{method}}",
    "Prices by source: {{source}}",
    "Prices by source: total",
}
# These come from process gauges that are either 0 or 1.
NO_DATA |= {"Server and database availability: server", "Server and database availability: database"}
# These come from a process's counter of busy seconds.
NO_DATA |= {"Event loop utilisation: utilisation", "Event loop utilisation: backpressure"}


def evaluate_shares(log: Sequence[pb.Event], folders: pytest.TempPathFactory) -> dict[str, list[float]]:
    """Return the values of each query over every window of one, two and ten scrape intervals."""
    pages = record_pages(log, STEP_S * SECOND)
    times = {"start": str(START_S), "end": str(START_S + (len(pages) - 1) * STEP_S), "step": str(STEP_S)}
    metrics = set(re.findall(r"gig_\w+", " ".join(QUERIES.values())))
    lines = [
        f"{line} {START_S + scrape * STEP_S}"
        for scrape, page in enumerate(pages)
        for line in page.splitlines()
        if line.partition("{")[0] in metrics
    ]

    # Prometheus does not apply rules to the past, so a first one computes what it would have recorded.
    with serve_samples(lines, folders.mktemp("scraped")) as client:
        for series in client.get("query_range", query=RULES["gig:totals"], **times)["data"]["result"]:
            name = format_series("gig:totals", series["metric"])
            lines += [f"{name} {value} {time_s}" for time_s, value in series["values"]]

    shares: dict[str, list[float]] = {name: [] for name in QUERIES}
    with serve_samples(lines, folders.mktemp("recorded")) as client:
        for name, expr in QUERIES.items():
            for steps in (1, 2, 10):
                query = filled(expr, MARKET, f"{steps * STEP_S + 1}s")
                for series in client.get("query_range", query=query, **times)["data"]["result"]:
                    shares[name] += [float(value) for _, value in series["values"] if not isnan(float(value))]
    return shares


def test_shares_stay_in_range_over_short_windows(tmp_path_factory: pytest.TempPathFactory) -> None:
    # The first log has late reports, cancellations and wages. The second adds reviews and standing changes.
    logs = (generate_day(0).log, BusyMarket(couriers=40, jobs_an_hour=400, hours=1.2).run())
    days = [evaluate_shares(log, tmp_path_factory) for log in logs]
    shares = {name: [round(share, 9) for day in days for share in day[name]] for name in QUERIES.keys() - UNBOUNDED}
    ranges = {name: (min(values), max(values)) for name, values in shares.items() if values}

    assert not {name: (low, high) for name, (low, high) in ranges.items() if low < 0 or high > 1}
    assert shares.keys() - ranges.keys() == NO_DATA
    assert QUERIES.keys() >= UNBOUNDED
