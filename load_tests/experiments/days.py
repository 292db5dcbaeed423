"""Split a trace into calendar days, which last 23 or 25 hours when daylight saving time starts or ends."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import numpy as np
import pyarrow.compute as pc

from dispatcher.core.times import SECOND
from load_tests.experiments.design import Experiment
from load_tests.experiments.preparing import TRACE_FOLDER
from load_tests.traces.columns import to_utc_us
from load_tests.traces.reading import Trace, open_trace
from load_tests.traces.source import ReadOptions
from load_tests.traces.writing import write_trace
from services.cli.failures import USAGE, fail

# Every time zone's offset is a multiple of this.
QUARTER_HOUR_S = 900
# Days with less than this share of a typical day's requests contain only stray records, such as from faulty clocks.
STRAY_SHARE = 0.1


def parse_time_zone(name: str | None) -> ZoneInfo | None:
    """Parse the --time-zone option. Exits with code 2 if the time zone is unknown."""
    try:
        return None if name is None else ZoneInfo(name)
    except ZoneInfoNotFoundError, ValueError, OSError:
        fail(f"--time-zone: {name!r} is not a time zone such as America/New_York", USAGE)


def count_requests_by_day(trace: Trace, zone: ZoneInfo) -> Counter[date]:
    """Count requests by local date, in chronological order. Dates without requests are omitted."""
    quarters, counts = np.unique(
        to_utc_us(trace.requests["request_time"]) // (QUARTER_HOUR_S * SECOND), return_counts=True
    )
    days = Counter[date]()
    for quarter, count in zip(quarters.tolist(), counts.tolist(), strict=True):
        days[datetime.fromtimestamp(quarter * QUARTER_HOUR_S, zone).date()] += count
    return days


def find_full_days(requests: Mapping[date, int]) -> list[date]:
    """Return the days with at least STRAY_SHARE of a typical day's requests, given each day's count."""
    counts = list(requests.values())
    # Weight each day by its request count, so that even a large number of stray days barely lowers the mean.
    typical_count = np.average(counts, weights=counts)
    return [day for day, count in requests.items() if count >= STRAY_SHARE * typical_count]


def prepare_day_experiment(experiment: Experiment, day: date, zone: ZoneInfo, folder: Path) -> Experiment:
    """Write one day of the trace to ``folder`` and return a copy of the experiment that uses it."""
    since, until = _get_day_bounds(day, zone)
    write_trace(open_trace(experiment.trace, ReadOptions(since=since, until=until)), folder / TRACE_FOLDER)
    return replace(experiment, trace=folder / TRACE_FOLDER)


def select_days(trace: Trace, days: Sequence[date], zone: ZoneInfo) -> Trace:
    """Filter a trace to the requests made on these days, along with their offers."""
    request_us = to_utc_us(trace.requests["request_time"])
    rows = []
    for day in days:
        bounds_us = [round(midnight.timestamp()) * SECOND for midnight in _get_day_bounds(day, zone)]
        first, end = np.searchsorted(request_us, bounds_us)
        rows.append(np.arange(first, end))

    requests = trace.requests.take(np.concatenate(rows))
    offers = trace.offers.filter(pc.is_in(trace.offers["job_id"], value_set=requests["request_id"].combine_chunks()))
    return replace(trace, requests=requests, offers=offers)


def _get_day_bounds(day: date, zone: ZoneInfo) -> tuple[datetime, datetime]:
    return datetime.combine(day, time(), zone), datetime.combine(day + timedelta(1), time(), zone)
