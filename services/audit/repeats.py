"""Recognise the same trips in two sources, such as a file and its copy, or a month as both CSV and Parquet."""

from collections import Counter, defaultdict
from datetime import date, time

import polars as pl

from services.audit.observations import AuditError
from services.audit.trips import DAY, FARE, METRES, PAY, TIME

# With fewer distinct trips in common, two couriers' records could be the same by chance.
MIN_DISTINCT_TRIPS = 10
# A time to the second makes that much less likely, so such a trip counts for this many.
EXACT_TIME_WEIGHT = 4
# The hash has 32 bits, so that its sums cannot overflow. Distances tell trips apart that have only a date.
TRIP_HASH = pl.struct(TIME, PAY, FARE, pl.when(TIME.dt.time() == time()).then(METRES.round())).hash() // 2**32


class RepeatCheck:
    """Compares sources by a checksum of each day's times and amounts, which does not depend on the order of rows."""

    def __init__(self) -> None:
        self._days: defaultdict[date | None, Counter[str]] = defaultdict(Counter)
        self._source_names: dict[tuple[date | None, int], str] = {}

    def add(self, trips: pl.DataFrame) -> None:
        """Add a batch of the current source's trips."""
        hashes = trips.select(day=DAY, hash=TRIP_HASH, is_exact=TIME.dt.second() > 0)
        exact = pl.col("hash").filter("is_exact").n_unique()
        sums = hashes.group_by("day").agg(checksum=pl.sum("hash"), distinct=pl.n_unique("hash"), exact=exact)
        for row in sums.iter_rows(named=True):
            self._days[row.pop("day")].update(row)

    def end_source(self, name: str) -> None:
        """End the current source. Raise AuditError if an earlier one has exactly the same trips on enough days."""
        in_common = Counter[str]()
        for day in sorted(self._days, key=str):
            sums = self._days.pop(day)
            first_name = self._source_names.setdefault((day, sums["checksum"]), name)
            if sums["distinct"] > 1 or sums["exact"]:  # one trip a day at a flat rate says nothing
                in_common[first_name] += sums["distinct"] + (EXACT_TIME_WEIGHT - 1) * sums["exact"]
            if first_name != name and in_common[first_name] >= MIN_DISTINCT_TRIPS:
                when = f" on {day}" if day else ""
                raise AuditError(f"{name} has the same trips{when} as {first_name}. Pass each trip only once")
