"""Select the work and the pay that a pay check compares, and match payments to trips."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

from dispatcher.times import SECOND
from load_tests.worker_data.figures.timeline import Span
from load_tests.worker_data.pay_check.result import Note
from load_tests.worker_data.records import Category, Outcome, Payment, Period, State, Trip, WorkRecords

# Files can cover different months. Work and pay are compared only within this time of each other's first and last row.
MARGIN_US = 86_400 * SECOND
# A payment belongs to a trip if it is booked within this time of the trip's request, acceptance or end.
MATCH_US = 120 * SECOND
# Trips are compared one by one if at least this share of the completed trips has a payment.
MATCHED_SHARE = 0.8


@dataclass(frozen=True, slots=True)
class Work:
    """The work and the pay of the time that all files cover.

    ``pay``: (time, amount) in the order of time; the pay of a trip counts at the trip's end. None without payments.
    ``trip_pay``: by index in ``trips``; None if too few payments match a trip.
    """

    periods: list[Period]
    trips: list[Trip]
    pay: list[tuple[int, int]] | None
    trip_pay: dict[int, int] | None
    notes: dict[Note, int]


def work_of(records: WorkRecords) -> Work:
    """Return the time online, the trips and the pay of a worker."""
    periods = [period for period in records.periods if period.state is not State.OFFLINE]
    trips = [trip for trip in records.trips if _times(trip)]
    payments = [payment for payment in records.payments if _is_pay(payment)]
    if not payments:
        return Work(periods, trips, None, None, {Note.NO_PAYMENTS: 1})
    rows, lines = len(periods) + len(trips), len(payments)
    times = [time for period in periods for time in (period.start_us, period.end_us)] + [end_of(t) for t in trips]
    if times and records.market_records is None:  # all parts of a market's own export cover the same time
        first, last = _widened([payment.time_us for payment in payments])
        periods = [period for period in periods if first <= period.end_us and period.start_us <= last]
        trips = [trip for trip in trips if first <= end_of(trip) <= last]
        first, last = _widened(times)
        payments = [payment for payment in payments if first <= payment.time_us <= last]
    notes = {Note.WORK_LEFT_OUT: rows - len(periods) - len(trips), Note.PAYMENTS_LEFT_OUT: lines - len(payments)}
    owners = _owners(trips, payments)
    if owners is None:
        return Work(periods, trips, sorted((payment.time_us, payment.amount) for payment in payments), None, notes)
    pay = []
    trip_pay: dict[int, int] = {}
    for payment, owner in zip(payments, owners, strict=True):
        pay.append((payment.time_us if owner is None else end_of(trips[owner]), payment.amount))
        if owner is not None:
            trip_pay[owner] = trip_pay.get(owner, 0) + payment.amount
    return Work(periods, trips, sorted(pay), trip_pay, notes)


def start_of(trip: Trip) -> int:
    """Return the time of acceptance, or else the first known time of a trip."""
    return _times(trip)[0] if trip.accept_us is None else trip.accept_us


def end_of(trip: Trip) -> int:
    """Return the last known time of a trip."""
    return _times(trip)[-1]


def _is_pay(payment: Payment) -> bool:
    return not payment.is_tax and payment.category not in (Category.TIPS, Category.TOLLS)


def _times(trip: Trip) -> list[int]:
    times = trip.request_us, trip.accept_us, trip.arrive_us, trip.pickup_us, trip.dropoff_us
    return [time for time in times if time is not None]


def _widened(times: Sequence[int]) -> Span:
    return min(times) - MARGIN_US, max(times) + MARGIN_US


def _owners(trips: Sequence[Trip], payments: Sequence[Payment]) -> list[int | None] | None:
    """Return the index of the trip of each payment, or None if too few trips get one.

    A platform books all trips at the same step. The step that explains the most completed trips counts.
    """
    completed = {index for index, trip in enumerate(trips) if trip.outcome is Outcome.COMPLETED}
    steps = [end_of(t) for t in trips], [start_of(t) for t in trips], [_times(t)[0] for t in trips]
    best = max((_nearest(times, payments) for times in steps), key=lambda found: len(completed.intersection(found)))
    return best if completed and len(completed.intersection(best)) >= MATCHED_SHARE * len(completed) else None


def _nearest(times: Sequence[int], payments: Sequence[Payment]) -> list[int | None]:
    order = sorted(range(len(times)), key=times.__getitem__)
    ordered = [times[index] for index in order]
    owners: dict[int, int | None] = {}
    for at_us in {payment.time_us for payment in payments}:
        place = bisect_left(ordered, at_us)
        if place and (place == len(ordered) or at_us - ordered[place - 1] < ordered[place] - at_us):
            place -= 1
        owners[at_us] = order[place] if ordered and abs(ordered[place] - at_us) <= MATCH_US else None
    return [owners[payment.time_us] for payment in payments]
