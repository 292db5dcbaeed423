"""Match a worker's payments to trips, and divide the work into the trips, pay periods and shifts that have a floor."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from functools import partial
from itertools import accumulate, pairwise
from typing import NamedTuple

from dispatcher.core.times import SECOND
from dispatcher.money import floors
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb
from services.analysis.archives.figures.matching import MATCH_US, is_pay, unpaid_trips, weekly_pay
from services.analysis.archives.figures.timeline import Span, merged
from services.analysis.archives.pay_check.result import Floor, Note, Part, PayPeriodTerms, ShiftTerms, Terms, TripTerms
from services.analysis.archives.pay_check.statutes import Schedule
from services.analysis.archives.records import Outcome, Payment, Period, State, Trip, WorkRecords

# --- Work and pay

# Files can cover different months. Work and pay are compared only where their time ranges overlap, give or take this
# margin.
MARGIN_US = 86_400 * SECOND
# Trips are compared one by one if at least this share of the completed trips has a payment.
MATCHED_SHARE = 0.8


class Pay(NamedTuple):
    """A payment. The pay of a trip counts at the trip's end. ``trip``: its index in ``ComparedWork.trips``."""

    time_us: int
    amount: int
    trip: int | None
    city: str


@dataclass(frozen=True, slots=True)
class ComparedWork:
    """The work and the pay of the time that all files cover.

    ``pay``: in the order of time; None without payments.
    ``trip_pay``: by index in ``trips``; None if too few payments match a trip.
    ``guarantees``: the platform's top-ups. They are not in ``pay``, because the policy decides which work they are for.
    """

    periods: list[Period]
    trips: list[Trip]
    pay: list[Pay] | None
    trip_pay: dict[int, int] | None
    notes: dict[Note, int]
    guarantees: tuple[Pay, ...] = ()


def work_of(records: WorkRecords) -> ComparedWork:
    """Return the time online, the trips and the pay of a worker."""
    periods = [period for period in records.periods if period.state is not State.OFFLINE]
    trips = [trip for trip in records.trips if trip.times]
    weekly = weekly_pay(records)
    payments = [one for one in (weekly[0] if weekly else records.payments) if is_pay(one) and not one.is_guarantee]
    if not payments:
        return ComparedWork(periods, _with_cities(trips, []), None, None, {Note.NO_PAYMENTS: 1})
    rows, lines = len(periods) + len(trips), len(payments)
    times = [time for period in periods for time in (period.start_us, period.end_us)] + [end_of(t) for t in trips]
    if times and records.market_records is None:  # all parts of a market's own export cover the same time
        first, last = weekly[1] if weekly else _widened([payment.time_us for payment in payments])
        periods = [period for period in periods if first <= period.end_us and period.start_us <= last]
        trips = [trip for trip in trips if first <= end_of(trip) <= last]
        first, last = _widened(times)
        payments = [payment for payment in payments if first <= payment.time_us <= last]
    notes = {
        Note.WORK_LEFT_OUT: rows - len(periods) - len(trips),
        Note.PAYMENTS_LEFT_OUT: lines - len(payments),
        Note.UNCLASSIFIED_PAY: sum(bool(one.amount) and not one.is_classified for one in payments),
        Note.TRIPS_WITHOUT_PAY: unpaid_trips(records, trips),
        Note.PAID_WEEKLY: int(weekly is not None),
    }
    owners = None if weekly else _owners(trips, payments)
    pay = []
    trip_pay: dict[int, int] = {}
    for payment, owner in zip(payments, owners or [None] * len(payments), strict=True):
        pay.append(Pay(payment.time_us if owner is None else end_of(trips[owner]), payment.amount, owner, payment.city))
        if owner is not None:
            trip_pay[owner] = trip_pay.get(owner, 0) + payment.amount
    pay.sort(key=lambda one: one.time_us)
    guarantees = tuple(Pay(one.time_us, one.amount, None, one.city) for one in records.payments if one.is_guarantee)
    return ComparedWork(periods, _with_cities(trips, pay), pay, None if owners is None else trip_pay, notes, guarantees)


def _with_cities(trips: list[Trip], pay: list[Pay]) -> list[Trip]:
    """Give a trip without a city that of its pay, or else that of the nearest trip or payment in time."""
    paid_in = {one.trip: one.city for one in pay if one.city}
    named = [(end_of(trip), trip.city) for trip in trips] + [(one.time_us, one.city) for one in pay]
    known = sorted((time_us, city) for time_us, city in named if city)
    if not known:
        return trips

    def nearest(time_us: int) -> str:
        at = bisect_left(known, (time_us, ""))
        return min(known[max(at - 1, 0) : at + 1], key=lambda one: abs(one[0] - time_us))[1]

    return [replace(trip, city=trip.city or paid_in.get(at) or nearest(end_of(trip))) for at, trip in enumerate(trips)]


def start_of(trip: Trip) -> int:
    """Return ``Trip.start_us`` of a trip that has a time."""
    return trip.start_us or end_of(trip)


def end_of(trip: Trip) -> int:
    """Return the last known time of a trip."""
    return trip.times[-1]


def _widened(times: Sequence[int]) -> Span:
    return min(times) - MARGIN_US, max(times) + MARGIN_US


def _owners(trips: Sequence[Trip], payments: Sequence[Payment]) -> list[int | None] | None:
    """Return the index of the trip of each payment, or None if too few trips get one.

    A platform books every payment at the same step of a trip. Use the step that matches the most completed trips.
    """
    completed = {index for index, trip in enumerate(trips) if trip.outcome is Outcome.COMPLETED}
    steps = [end_of(t) for t in trips], [start_of(t) for t in trips], [t.times[0] for t in trips]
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


# --- Claims

# A shorter gap between two periods online does not end a shift. The gap itself does not count as time online.
SHIFT_GAP_US = 60 * SECOND


@dataclass(slots=True)
class Work:
    """Work with the same rates.

    ``formula``: maps seconds and metres to minor units of the policy's currency. ``spans``: the time that counts.
    ``distances``: (time, metres).
    """

    formula: Callable[[int, int], int]
    spans: list[Span] = field(default_factory=list)
    distances: list[tuple[int, float]] = field(default_factory=list)


@dataclass(slots=True)
class Claim:
    """The work for which one amount is due.

    ``trip``: the index in ``ComparedWork.trips``. ``pay_span``: the span whose payments count, excluding its start and
    including its end.
    """

    floor: Floor
    start_us: int
    end_us: int
    work: dict[Terms, Work] = field(default_factory=dict)
    trip: int | None = None
    pay_span: Span = (0, 0)

    def until(self, time_us: int) -> Iterator[Part]:
        """Yield the whole seconds and metres up to a time, and the amount due, for each set of rates."""
        for terms, work in self.work.items():
            seconds = sum(min(end, time_us) - start for start, end in work.spans if start < time_us) // SECOND
            metres = round(sum(metres for at_us, metres in work.distances if at_us <= time_us))
            yield Part(terms, seconds, metres, work.formula(seconds, metres))

    def last_us(self) -> int:
        """Return the last moment of work."""
        ends = [end - 1 for work in self.work.values() for _, end in work.spans]
        return max(ends + [at_us for work in self.work.values() for at_us, _ in work.distances])


def claims_of(
    work: ComparedWork, schedule: Schedule, zone: tzinfo, notes: Counter[Note]
) -> dict[Floor, list[Claim] | None]:
    """Return the claims under each floor of a policy, and add to ``notes``. None: the archive lacks the records.

    A trip has the rates of its city on the day of its acceptance. Work without a rate is in no claim.
    """
    claims: dict[Floor, list[Claim] | None] = {}
    rules = schedule.floor
    if job_floors(rules):
        claims[Floor.TRIP] = _trips(work, schedule, notes)
    if rules.engaged.per_hour or rules.engaged.per_mile_thousandths:
        claims[Floor.PAY_PERIOD] = _pay_periods(work, schedule, zone, notes)
    if rules.per_online_hour:
        claims[Floor.SHIFT] = _shifts(work, rules.per_online_hour, notes)
    return claims


def with_guarantees(work: ComparedWork, periods: list[Claim] | None, notes: Counter[Note]) -> ComparedWork:
    """Return the work with the platform's top-ups among its pay, and add to ``notes``.

    A top-up settles the pay period before the one in which it is paid (Business and Professions Code § 7453). Without
    pay periods, it counts like a bonus. It is left out if the records have no such work.
    """
    if work.pay is None or not work.guarantees:
        return work
    ends = [end_of(trip) for trip in work.trips] + [period.end_us for period in work.periods]
    first, last = _widened(ends or [one.time_us for one in work.guarantees])
    credited = []
    for one in work.guarantees:
        if not periods:
            credited += [one] if first <= one.time_us <= last else []
        for claim in periods or ():
            if claim.end_us <= one.time_us < 2 * claim.end_us - claim.start_us:
                credited.append(one._replace(time_us=claim.last_us()))
                notes[Note.GUARANTEES_CREDITED] += 1
                break
    notes[Note.PAYMENTS_LEFT_OUT] += len(work.guarantees) - len(credited)
    return replace(work, pay=sorted(work.pay + credited, key=lambda one: one.time_us))


def job_floors(rules: policy_pb.PayFloor) -> dict[bool, policy_pb.JobFloor]:
    """Return the floors of trips, by whether the trip is a delivery."""
    rows = [row for row in rules.per_job if row.per_mile_thousandths or row.per_minute_thousandths or row.minimum]
    return {row.kind == types_pb.JOB_KIND_DELIVERY: row for row in rows}


def _trips(work: ComparedWork, schedule: Schedule, notes: Counter[Note]) -> list[Claim] | None:
    if not work.trips:
        notes[Note.NO_TRIPS] = 1
        return None
    claims = []
    for index, trip in enumerate(work.trips):
        if trip.outcome is not Outcome.COMPLETED:
            continue
        if trip.is_delivery not in job_floors(schedule.floor):
            notes[Note.TRIPS_NOT_COVERED] += 1
            continue
        if (rules := schedule.floor_at(start_of(trip), trip.city)) is None:
            continue
        row = job_floors(rules)[trip.is_delivery]
        lacks_time = row.per_minute_thousandths and None in (trip.pickup_us, trip.dropoff_us)
        notes[Note.TRIPS_INCOMPLETE] += bool(lacks_time or (row.per_mile_thousandths and trip.metres is None))
        end = end_of(trip)
        start = end if trip.pickup_us is None else min(trip.pickup_us, end)
        terms = TripTerms(
            row.per_mile_thousandths, row.per_minute_thousandths, row.utilisation_basis_points, row.minimum
        )
        done = Work(partial(floors.job_due, row), [(start, end)], [(end, trip.priced_metres or trip.metres or 0)])
        claims.append(Claim(Floor.TRIP, start, end, {terms: done}, index))
    return claims


def _pay_periods(work: ComparedWork, schedule: Schedule, zone: tzinfo, notes: Counter[Note]) -> list[Claim] | None:
    if not work.trips:
        notes[Note.NO_TRIPS] = 1
        if not work.periods:
            return None
    rule = schedule.floor.engaged
    claims: dict[int, Claim] = {}

    def work_at(time_us: int, rates: policy_pb.EngagedFloor) -> Work:
        start, end = floors.pay_period(rule, time_us, zone)
        claim = claims.setdefault(end, Claim(Floor.PAY_PERIOD, start, end, pay_span=(start - 1, end - 1)))
        terms = PayPeriodTerms(rates.share_basis_points, rates.per_hour, rates.per_mile_thousandths)
        return claim.work.setdefault(terms, Work(partial(floors.engaged_due, rates)))

    on_trips = [(start_of(trip), end_of(trip)) for trip in work.trips]
    engaged = [(period.start_us, period.end_us) for period in work.periods if period.state is not State.WAITING]
    for start, end, rules in _by_trip(merged(engaged or on_trips), work.trips, schedule):
        at_us = start
        while at_us < end:
            until_us = min(end, floors.pay_period(rule, at_us, zone)[1])
            work_at(at_us, rules.engaged).spans.append((at_us, until_us))
            at_us = until_us
    incomplete = 0
    for trip in work.trips:
        if (found := schedule.floor_at(start_of(trip), trip.city)) is None:
            continue
        metres = (trip.to_pickup_metres or 0) + (trip.metres or 0)
        work_at(end_of(trip), found.engaged).distances.append((end_of(trip), metres))
        lacks_distance = rule.per_mile_thousandths and None in (trip.to_pickup_metres, trip.metres)
        lacks_time = not engaged and None in (trip.accept_us, trip.dropoff_us)
        notes[Note.TIME_FROM_REQUEST] += not engaged and trip.accept_us is None and trip.request_us is not None
        incomplete += trip.outcome is Outcome.COMPLETED and bool(lacks_distance or lacks_time)
    notes[Note.TRIPS_INCOMPLETE] = max(notes[Note.TRIPS_INCOMPLETE], incomplete)
    if rule.per_mile_thousandths:
        notes[Note.TRIPS_OVERLAP] = _sharing(work.trips)
    return list(claims.values())


def _by_trip(
    spans: Sequence[Span], trips: list[Trip], schedule: Schedule
) -> Iterator[tuple[int, int, policy_pb.PayFloor]]:
    """Cut spans where trips end, and yield each piece that has rates: those of the earliest trip in progress.

    Time between trips has the rates of its own day, in the city of the next trip or else of the last one.
    """
    trips = sorted(trips, key=start_of)
    ends = list(accumulate(map(end_of, trips), max))
    for start, end in spans:
        at_us = start
        while at_us < end:
            if (index := bisect_right(ends, at_us)) < len(trips):
                until_us, since_us, city = min(end, ends[index]), min(at_us, start_of(trips[index])), trips[index].city
            else:
                until_us, since_us, city = end, at_us, trips[-1].city if trips else ""
            if (rules := schedule.floor_at(since_us, city)) is not None:
                yield at_us, until_us, rules
            at_us = until_us


def _sharing(trips: list[Trip]) -> int:
    """Return the number of trips that are picked up before an earlier one is dropped off."""
    aboard = sorted(
        (trip.pickup_us, end_of(trip)) for trip in trips if trip.pickup_us and trip.metres and not trip.priced_metres
    )
    ends = accumulate((end for _, end in aboard), max)
    return sum(pickup < end for (pickup, _), end in zip(aboard[1:], ends, strict=False))


def _shifts(work: ComparedWork, per_hour: int, notes: Counter[Note]) -> list[Claim] | None:
    claims: list[Claim] = []
    terms = ShiftTerms(per_hour)
    for start, end in merged((one.start_us, one.end_us) for one in work.periods if one.start_us < one.end_us):
        if not claims or start - claims[-1].end_us >= SHIFT_GAP_US:
            claims.append(Claim(Floor.SHIFT, start, end, {terms: Work(partial(_online_due, per_hour))}))
        claims[-1].end_us = end
        claims[-1].work[terms].spans.append((start, end))
    if not claims:
        notes[Note.NO_ONLINE_TIME] = 1
        return None
    # Pay that is booked between two shifts belongs to the earlier one.
    boundaries = [-(2**63), *(claim.start_us - 1 for claim in claims[1:]), 2**63]
    for claim, span in zip(claims, pairwise(boundaries), strict=True):
        claim.pay_span = span
    return claims


def _online_due(per_hour: int, seconds: int, _metres: int) -> int:
    return floors.online_due(per_hour, seconds)
