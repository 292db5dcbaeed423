"""Find a worker's periods in the best source that an archive has."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from dispatcher.times import SECOND
from load_tests.worker_data.records import Content, OfferCounts, Period, State, Trip, WorkRecords

Span = tuple[int, int]
# A longer period online comes from a wrong clock, and would add years of work.
LONGEST_PERIOD_US = 31 * 86_400 * SECOND


@dataclass(frozen=True, slots=True)
class Timeline:
    """The periods online, in order of time.

    ``source``: None if no file has times. Trips say nothing about waiting. Counts of offers give the length of each
    state in a window, but not its place in it. ``n``: the number of records of the source that have times.
    ``too_long``: the number of periods that are left out for their length.
    """

    source: Content | None
    periods: list[Period]
    n: int
    too_long: int = 0


def timeline_of(records: WorkRecords) -> Timeline:
    """Return the periods from the file of states, or else from the counts of offers, or else from the trips."""
    if online := [period for period in records.periods if period.state is not State.OFFLINE]:
        return _plausible(Content.PERIODS, online, len(online))
    if periods := list(counted_periods(records.offers)):
        return _plausible(Content.OFFERS, periods, sum(map(_has_times, records.offers)))
    if periods := trip_periods(records.trips):
        return _plausible(Content.TRIPS, periods, sum(_on_job(trip) is not None for trip in records.trips))
    return Timeline(None, [], 0)


def _plausible(source: Content, periods: list[Period], n: int) -> Timeline:
    kept = [period for period in periods if period.end_us - period.start_us <= LONGEST_PERIOD_US]
    too_long = min(len(periods) - len(kept), n)
    return Timeline(source, kept, n - too_long, too_long)


def counted_periods(windows: Iterable[OfferCounts]) -> Iterator[Period]:
    """Yield the times that the windows count, as periods that begin with their window."""
    for window in filter(_has_times, windows):
        online, engaged, on_job = window.online_s or 0, window.engaged_s or 0, window.on_job_s or 0
        for state, seconds in (
            (State.WAITING, online - engaged),
            (State.EN_ROUTE, engaged - on_job),
            (State.ON_JOB, on_job),
        ):
            if seconds > 0:
                yield Period(state, window.start_us, window.start_us + round(seconds * SECOND))


def trip_periods(trips: list[Trip]) -> list[Period]:
    """Return the periods en route and on job. With several trips at a time, the one furthest along decides."""
    on_job = merged(span for trip in trips if (span := _on_job(trip)))
    en_route = [
        (start_us, trip.pickup_us)
        for trip in trips
        if (start_us := trip.accept_us or trip.request_us) and trip.pickup_us and start_us < trip.pickup_us
    ]
    periods: list[Period] = []
    index = 0
    for start_us, end_us in merged([*on_job, *en_route]):
        at_us = start_us
        while index < len(on_job) and on_job[index][0] < end_us:
            periods += (Period(State.EN_ROUTE, at_us, on_job[index][0]), Period(State.ON_JOB, *on_job[index]))
            at_us = on_job[index][1]
            index += 1
        periods.append(Period(State.EN_ROUTE, at_us, end_us))
    return [period for period in periods if period.start_us < period.end_us]


def merged(spans: Iterable[Span], gap_us: int = 0) -> list[Span]:
    """Return the union of spans in order of time. Spans that are at most ``gap_us`` apart become one."""
    union: list[Span] = []
    for start_us, end_us in sorted(spans):
        if union and start_us <= union[-1][1] + gap_us:
            union[-1] = (union[-1][0], max(union[-1][1], end_us))
        else:
            union.append((start_us, end_us))
    return union


def spans_of(periods: Iterable[Period], *states: State) -> list[Span]:
    """Return the spans of the periods in the states; of all periods if no state is given."""
    return [(period.start_us, period.end_us) for period in periods if not states or period.state in states]


def length_us(spans: Iterable[Span]) -> int:
    """Return the sum of the lengths. Overlaps count twice."""
    return sum(end_us - start_us for start_us, end_us in spans)


def _has_times(window: OfferCounts) -> bool:
    return None not in (window.online_s, window.engaged_s, window.on_job_s)


def _on_job(trip: Trip) -> Span | None:
    if trip.pickup_us is None or trip.dropoff_us is None or trip.dropoff_us < trip.pickup_us:
        return None
    return trip.pickup_us, trip.dropoff_us
