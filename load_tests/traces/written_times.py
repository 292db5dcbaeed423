"""Convert the times in users' own tables to UTC, keeping the times of each row in order."""

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.core.times import HOUR_US, to_unix_us
from geo.units import Bools, Ints
from load_tests.traces.columns import MAX_TRIP_US, MISSING_US, to_time_column, to_utc_us
from load_tests.traces.schema import TIME
from load_tests.traces.time_columns import DateOrder, LocalTimes, localise, to_iso_dates
from services.runtime.local_times import YEAR_LAST, parse_time, to_instants

# Arrow's time zone rules end in 2037.
LOCAL_ISO = r"^20([012]\d|3[0-6])-\d\d-\d\d[ T]\d\d:[\d:.]+$"
ONLY_DATE = re.compile(r"(\d{8}|\d{10}|\d{4}-[\dW-]{5}) ?[A-Za-z]*")
ONLY_CLOCK = r"^\d\d?:\d\d(:\d\d(\.\d+)?)?(\p{Z}?[AaPp]\.?[Mm]\.?)?$"
# Goods can be ready shortly before they are requested, as at 23:58 for 00:02. A deadline of 23:58 is a day later.
READY_TIME = "pickup_after"
MAX_EARLY_US = HOUR_US


@dataclass(frozen=True, kw_only=True)
class TimeReader:
    """The notation of one file's times.

    Attributes:
        order: The order of day and month, and the tally for notes.
        zone: The time zone of times that do not specify one. Without it, such times are invalid.
        notation: The ``strptime`` format that the user stated.
        shared_dates: The columns whose date comes from a column that another time also uses.
        allows_dates: Whether a date without a time of day is valid, and means midnight.
    """

    order: DateOrder
    zone: ZoneInfo | None = None
    notation: str | None = None
    shared_dates: Collection[str] = ()
    allows_dates: bool = False

    def read(self, table: pa.Table, steps: Sequence[str], others: Collection[str] = ()) -> dict[str, Ints]:
        """Return each column that the table has in UTC microseconds, with MISSING_US for missing or invalid times.

        A time without its own date, or in the hour that repeats when the clocks go back, is the first possible instant
        at or after the row's previous time, if that is at most 12 hours later. A ready time without a date can also be
        just before midnight on the day before.

        Args:
            table: A batch with string columns.
            steps: The times that follow each other in a row. The first has a date.
            others: Further times, such as deadlines, whose previous time is the first step.
        """
        if steps[0] not in table.column_names:
            return {name: self.parse(table[name]).first for name in (*steps, *others) if name in table.column_names}

        start = self.parse(table[steps[0]])
        names = [name for name in (*steps[1:], *others) if name in table.column_names]
        candidates = {name: self._list_instants(table[name], name, start.first) for name in names}
        times, span_us, is_backwards = _follow(start.first, candidates, others)
        times[steps[0]] = start.first

        # If the row also starts in the repeated hour, the shorter reading is the likely one.
        if start.ambiguous.any():
            later, later_span_us, is_later_backwards = _follow(start.second, candidates, others)
            later[steps[0]] = start.second
            is_later = (later_span_us < span_us) & ~is_later_backwards
            times = {name: np.where(is_later, later[name], values) for name, values in times.items()}

        self.order.tally.note(f"rows whose times run backwards from {steps[0]}", int(is_backwards.sum()))
        return times

    def _list_instants(self, column: pa.ChunkedArray, name: str, start_us: Ints) -> list[Ints]:
        """Return the instants that a column's times could mean, in ascending order."""
        is_clock = pc.match_substring_regex(column, ONLY_CLOCK).fill_null(False)
        has_clocks = pc.any(is_clock).as_py()
        if has_clocks:
            days = pc.strftime(self._to_wall_times(start_us), "%Y-%m-%d")
            column = pc.if_else(is_clock, pc.binary_join_element_wise(days, column, " "), column)

        times = self.parse(column, has_notation=not has_clocks)
        if not has_clocks and name not in self.shared_dates:
            return [times.first, times.second]

        undated_us = times.first if name in self.shared_dates else np.where(is_clock, times.first, MISSING_US)
        wall_times = self._to_wall_times(undated_us)
        day = pa.scalar(24 * HOUR_US, pa.duration("us"))
        next_day = localise(pc.add(wall_times, day), self._zone_name)

        first_us = times.first
        if name == READY_TIME:
            day_before_us = localise(pc.subtract(wall_times, day), self._zone_name).second
            is_just_before = (day_before_us < start_us) & (start_us <= day_before_us + MAX_EARLY_US)
            first_us = np.where(is_just_before, day_before_us, first_us)
        return [first_us, times.second, next_day.first, next_day.second]

    @property
    def _zone_name(self) -> str:
        return self.zone.key if self.zone else "UTC"

    def _to_wall_times(self, times_us: Ints) -> pa.ChunkedArray:
        return pc.local_timestamp(
            pa.chunked_array([to_time_column(times_us).cast(pa.timestamp("us", self._zone_name))])
        )

    def parse(self, column: pa.ChunkedArray, *, has_notation: bool = True) -> LocalTimes:
        """Parse a string column with ``parse_time``. ``has_notation`` is false to ignore the stated format."""
        notation = self.notation if has_notation else None
        no_rows = np.zeros(len(column), bool)
        with suppress(pa.ArrowInvalid):  # Arrow is much faster, but reads only ISO 8601 with an offset
            times_us = to_utc_us(column.cast(TIME))
            return LocalTimes(times_us, times_us, no_rows)

        if self.zone and not notation and pc.all(pc.match_substring_regex(column, LOCAL_ISO)).as_py():
            with suppress(pa.ArrowInvalid):  # it also fails for a time that the clocks skip, which is read below
                naive = column.cast(pa.timestamp("us"))
                pc.assume_timezone(naive, self.zone.key, ambiguous="earliest")
                return localise(naive, self.zone.key)

        texts = pa.chunked_array([column.unique()])
        stated = [_parse_stated(text, notation) for text in texts.to_pylist()] if notation else [None] * len(texts)
        others = pc.if_else(pa.array([time is None for time in stated], pa.bool_()), texts, None)
        if pc.any(pc.match_substring_regex(others, YEAR_LAST)).as_py():
            others, _ = to_iso_dates(others, self.order)

        cells = zip(stated, others.to_pylist(), strict=True)
        instants = np.array([self._to_instants(time, text, notation) for time, text in cells], np.int64).reshape(-1, 2)
        rows = pc.index_in(column, texts.chunk(0)).to_numpy()
        if notation:
            is_other = others.is_valid().to_numpy() & (instants[:, 0] != MISSING_US)
            self.order.tally.note("times that do not match time_format, read in their own", int(is_other[rows].sum()))
        return LocalTimes(instants[rows, 0], instants[rows, 1], no_rows)

    def _to_instants(self, time: datetime | None, text: str | None, notation: str | None) -> tuple[int, int]:
        if text is not None:
            time = parse_time(text, notation, self.zone)
            if time and not (self.allows_dates or (time.tzinfo and text.isdigit())) and ONLY_DATE.fullmatch(text):
                time = None

        if time is not None and time.tzinfo is not None:
            return to_unix_us(time), to_unix_us(time)
        return (MISSING_US, MISSING_US) if time is None or self.zone is None else to_instants(time, self.zone)


def _parse_stated(text: str | None, notation: str) -> datetime | None:
    with suppress(ValueError, re.error):
        return datetime.strptime(text or "", notation)
    return None


def _follow(
    start_us: Ints, candidates: Mapping[str, list[Ints]], others: Collection[str]
) -> tuple[dict[str, Ints], Ints, Bools]:
    """Choose among each column's instants. Also return each row's duration, and whether its steps run backwards."""
    times = {}
    previous_us = start_us
    is_backwards = np.zeros(start_us.size, bool)
    for name, instants in candidates.items():
        after_us = start_us if name in others else previous_us
        fits = [
            (instant != MISSING_US) & (after_us <= instant) & (instant <= after_us + MAX_TRIP_US)
            for instant in instants
        ]
        times[name] = np.select(fits, instants, instants[0])
        if name not in others:
            is_known = times[name] != MISSING_US
            is_backwards |= is_known & (times[name] < previous_us)
            previous_us = np.where(is_known, times[name], previous_us)
    return times, previous_us - start_us, is_backwards
