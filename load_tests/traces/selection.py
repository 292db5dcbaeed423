"""Select a trace's rows by time range and company."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from geo.units import Bools, Ints
from load_tests.traces.columns import MISSING_US, find_valid_rows, map_labels, to_utc_us
from load_tests.traces.errors import TraceError
from load_tests.traces.schema import Tally
from load_tests.traces.source import ReadOptions
from load_tests.traces.time_range import OUTSIDE_RANGE, TimeRange

OTHER_COMPANY = "not of the selected company"
# The companies that hold a high-volume licence in New York.
LICENCES = {"HV0002": "Juno", "HV0003": "Uber", "HV0004": "Via", "HV0005": "Lyft"}


def get_company_name(text: str) -> str:
    """Return the name of the company that holds a licence. Any other text is already a name."""
    return LICENCES.get(text.strip().upper(), text)


def select_rows(request_us: Ints, companies: pa.ChunkedArray | None, options: ReadOptions, tally: Tally) -> Bools:
    """Return a mask of the rows in the selected time range and company, and count the others as dropped.

    Args:
        request_us: The request times, shape (n,). A missing time is not outside the range: it is invalid.
        companies: Each row's company, or None if the source has no such column.
        options: The time range and company.
        tally: Also collects the companies in the time range, if one is selected.
    """
    is_outside = TimeRange.between(options.since, options.until).excludes(request_us)
    if options.company is None:
        return find_valid_rows(request_us.size, [(OUTSIDE_RANGE, is_outside)], tally)

    is_selected = np.zeros(request_us.size, bool)
    if companies is not None:
        tally.companies.update(companies.filter(~is_outside).unique().drop_null().to_pylist())
        keys = map_labels(companies, _fold_company).dictionary_decode()
        is_selected = pc.equal(keys, _fold_company(options.company)).fill_null(False).to_numpy(zero_copy_only=False)
    return find_valid_rows(request_us.size, [(OUTSIDE_RANGE, is_outside), (OTHER_COMPANY, ~is_selected)], tally)


def select_requests(path: Path, batches: Iterator[pa.Table], options: ReadOptions, tally: Tally) -> Iterator[pa.Table]:
    """Yield the requests in the selected time range and company, then narrow ``tally.omitted`` in the same way.

    Raises:
        TraceError: The range has trips, but none of the selected company.
    """
    has_range = TimeRange.between(options.since, options.until).is_limited
    for table in batches:
        requests = table.filter(select_rows(to_utc_us(table["request_time"]), table["company"], options, tally))
        if requests.num_rows:
            yield requests

    omitted = []
    for table in tally.omitted:
        request_us = to_utc_us(table["request_time"])
        is_selected = select_rows(request_us, table["company"], options, Tally(companies=tally.companies))
        omitted.append(table.filter(is_selected & (request_us != MISSING_US) if has_range else is_selected))
    tally.omitted = [table for table in omitted if table.num_rows]

    is_unknown = options.company is not None and _fold_company(options.company) not in map(
        _fold_company, tally.companies
    )
    if is_unknown and tally.dropped[OTHER_COMPANY]:
        where = " in the time range" if has_range else ""
        advice = f"choose one of {', '.join(sorted(tally.companies))}" if tally.companies else "it records no companies"
        raise TraceError(f"{path} has no trips of the company {options.company!r}{where}; {advice}")


def _fold_company(text: str) -> str:
    return get_company_name(text).strip().casefold()
