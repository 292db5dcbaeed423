"""A job is a list of stops, which its courier makes in order.

A JobSpec gives the first and the last stop fields of their own, such as ``pickup`` and ``dropoff_after``. Only this
module knows them. The rest of the market reads and writes lists, and names a stop by its number, which is its index in
these lists: FIRST, 1, 2, … and LAST.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import reduce
from itertools import product
from math import nan
from typing import Any, NamedTuple

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, micros, set_time, span
from dispatcher.market.job_model import lifecycle
from geo.travel.models import one_great_circle_m
from geo.units import Point
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# --- Numbers of stops

FIRST, LAST = 0, -1
# Stops between the pickup and the drop-off.
MOST_STOPS = 8
# Later than all times of a market. It means that there is no limit.
NEVER = 2**62
_KINDS = {FIRST: job_pb.STOP_KIND_PICKUP, LAST: job_pb.STOP_KIND_DROPOFF}
_STEPS_AT_FIRST = (
    courier_pb.PROGRESS_STEP_ARRIVED,
    courier_pb.PROGRESS_STEP_PICKED_UP,
    courier_pb.PROGRESS_STEP_NO_SHOW,
)
_NAMES = {FIRST: "pickup", LAST: "drop-off"}


class StopKey(NamedTuple):
    """Identifies a stop in a plan."""

    job_id: str
    number: int


def number_of(kind: job_pb.StopKind, between: int) -> int:
    """Return the number of a stop that the contract names by its kind and its place in ``JobSpec.stops``."""
    return FIRST if kind == job_pb.STOP_KIND_PICKUP else LAST if kind == job_pb.STOP_KIND_DROPOFF else between


def key_of(stop: job_pb.PlanStop) -> StopKey:
    """Return the key of a stop in a plan."""
    return StopKey(stop.job_id, number_of(stop.kind, stop.number))


def plan_stop(key: StopKey, expected_us: int | None = None) -> job_pb.PlanStop:
    """Return a stop of a plan. ``expected_us``: when it begins, in market time."""
    kind = _KINDS.get(key.number, job_pb.STOP_KIND_BETWEEN)
    stop = job_pb.PlanStop(job_id=key.job_id, kind=kind, number=max(key.number, 0))
    if expected_us is not None:
        set_time(stop.expected_time, expected_us)
    return stop


def stop_numbers(spec: job_pb.JobSpec) -> list[int]:
    """Return the numbers of all stops in order."""
    return [*range(len(spec.stops) + 1), LAST]


def keys_of(job: job_pb.Job) -> list[StopKey]:
    """Return the keys of all stops in order."""
    return [StopKey(job.job_id, number) for number in stop_numbers(job.spec)]


def reported_stop(step: courier_pb.ProgressStep, between: int) -> int:
    """Return the number of the stop that a report is about. FAILED without a stop counts for the last one."""
    return between or (FIRST if step in _STEPS_AT_FIRST else LAST)


def stop_text(number: int) -> str:
    """Return the name of a stop, for people."""
    return _NAMES.get(number, f"stop {number}")


# --- Stops as the client ordered them

# Where a JobSpec has the fields of its first and its last Stop.
_FIELDS: dict[int, dict[str, str]] = {
    FIRST: {
        "place": "pickup",
        "after": "pickup_after",
        "before": "pickup_before",
        "service_time": "pickup_service_time",
        "loaded": "load",
        "details": "content.pickup",
    },
    LAST: {
        "place": "dropoff",
        "after": "dropoff_after",
        "before": "dropoff_before",
        "service_time": "dropoff_service_time",
        "details": "content.dropoff",
    },
}
_HARD = {FIRST: "hard_pickup_window", LAST: "hard_dropoff_window"}


def stops_of(spec: job_pb.JobSpec) -> list[job_pb.Stop]:
    """Return copies of all stops."""
    first, last = (job_pb.Stop(proof=proof_of(spec, number)) for number in (FIRST, LAST))
    stops = [first, *map(copied, spec.stops), last]
    last.collect_minor_units = spec.collect_minor_units
    for number, fields in _FIELDS.items():
        if getattr(spec, _HARD[number]):
            stops[number].hard_window = True
        for name, path in fields.items():
            record, field = _holder(spec, path)
            if record.HasField(field):
                getattr(stops[number], name).CopyFrom(getattr(record, field))
    return stops


def with_stops(spec: job_pb.JobSpec, stops: Sequence[job_pb.Stop]) -> job_pb.JobSpec:
    """Return a copy of a spec with other stops, at least two. The last one unloads everything, whatever it says."""
    changed = copied(spec)
    changed.needs_pickup_code, changed.proof = stops[FIRST].proof == job_pb.PROOF_KIND_CODE, stops[LAST].proof
    changed.collect_minor_units = stops[LAST].collect_minor_units
    del changed.stops[:]
    changed.stops.extend(stops[1:-1])
    for number, fields in _FIELDS.items():
        setattr(changed, _HARD[number], stops[number].hard_window)
        for name, path in fields.items():
            record, field = _holder(changed, path)
            if stops[number].HasField(name):
                getattr(record, field).CopyFrom(getattr(stops[number], name))
            elif record.HasField(field):
                record.ClearField(field)
    return changed


def with_later_windows(spec: job_pb.JobSpec, delay_us: int) -> job_pb.JobSpec:
    """Return a copy of a spec in which all times of all stops are later by the same microseconds."""
    stops = stops_of(spec)
    for stop, bound in product(stops, ("after", "before")):
        if stop.HasField(bound):
            set_time(getattr(stop, bound), micros(getattr(stop, bound)) + delay_us)
    return with_stops(spec, stops)


def _holder(spec: job_pb.JobSpec, path: str) -> tuple[Any, str]:
    """Return the message that has the last field of a path, and the name of that field."""
    *parents, field = path.split(".")
    return reduce(getattr, parents, spec), field


def field_of(number: int, name: str) -> str:
    """Return where a request has a field of a stop, for errors. ``name``: a path in Stop, like "place.position"."""
    if number not in _FIELDS:
        return f"spec.stops[{number - 1}].{name}"
    head, dot, rest = name.partition(".")
    return f"spec.{_FIELDS[number].get(head, head)}{dot}{rest}"


def places_of(spec: job_pb.JobSpec) -> list[types_pb.Place]:
    """Return the places of all stops. They are parts of ``spec``, not copies."""
    return [spec.pickup, *(stop.place for stop in spec.stops), spec.dropoff]


def proof_of(spec: job_pb.JobSpec, number: int) -> job_pb.ProofKind:
    """Return the proof without which the courier cannot complete a stop."""
    if number == FIRST:
        return job_pb.PROOF_KIND_CODE if spec.needs_pickup_code else job_pb.PROOF_KIND_UNSPECIFIED
    return spec.proof if number == LAST else spec.stops[number - 1].proof


def cash_to_collect(spec: job_pb.JobSpec) -> dict[int, int]:
    """Return the cash on delivery in minor units, by the numbers of the stops that have any, in order."""
    found = {number: stop.collect_minor_units for number, stop in enumerate(spec.stops, 1) if stop.collect_minor_units}
    return found | {LAST: spec.collect_minor_units} if spec.collect_minor_units else found


def is_same_door(one: job_pb.Stop, other: job_pb.Stop) -> bool:
    """Return whether two stops have one position and one contact, as two attempts at a door do."""
    has_same_contact = one.details.contact_reference == other.details.contact_reference
    return has_same_contact and one.place.position == other.place.position


def point_of(position: types_pb.Position) -> Point:
    """Return the latitude and longitude of a position."""
    return position.latitude, position.longitude


# --- Stops as plain numbers


class Visit(NamedTuple):
    """Where and when a stop is served. Times are market time, and all values are in microseconds.

    ``after_us``, ``before_us``: the window; 0 and NEVER without one. ``service_us``: how long the stop takes by the
    client's order, or None. ``setup_us``: from the arrival until the stop can begin. ``stay_us``: from then until the
    courier leaves. ``is_hard``: whether the client has marked the end of the window as a hard limit. ``learned_us``:
    the part of the stay that the market has learned (see ``expected_visits``).
    """

    point: Point
    after_us: int
    before_us: int
    service_us: int | None
    setup_us: int
    stay_us: int
    is_hard: bool = False
    learned_us: int = 0

    @property
    def closes_us(self) -> int:
        """The time after which the stop must not be served: the end of a hard window, or NEVER."""
        return self.before_us if self.is_hard else NEVER

    @property
    def service_s(self) -> float:
        """The ordered or learned service time as rounds take it: in seconds, or NaN."""
        if self.learned_us:
            return (self.setup_us + self.stay_us) / SECOND
        return nan if self.service_us is None else self.service_us / SECOND


_TIMES = ("after", "before", "service_time", "hard_window")
_FIRST_TIMES, _LAST_TIMES = (tuple(_FIELDS[end].get(name, _HARD[end]) for name in _TIMES) for end in (FIRST, LAST))


def visits_of(job: job_pb.Job, usual_us: tuple[int, int]) -> list[Visit]:
    """Return the visits of all stops. The first one opens when the job is placed, unless it has a window.

    ``usual_us``: how long the first stop and each later one take by the travel model. A stop begins halfway through it.
    """
    spec, (first_us, later_us) = job.spec, usual_us
    return [
        _visit(spec.pickup, spec, _FIRST_TIMES, first_us, wanted_us(job)),
        *(_visit(stop.place, stop, _TIMES, later_us) for stop in spec.stops),
        _visit(spec.dropoff, spec, _LAST_TIMES, later_us),
    ]


def expected_visits(job: job_pb.Job, usual_us: tuple[int, int]) -> list[Visit]:
    """Return the visits as rounds, plans and ETAs expect them. Prices and checks use those of ``visits_of``.

    The first one opens when the goods are ready. The first and the last one take as long as the market has learned.
    """
    visits = visits_of(job, usual_us)
    if is_expected(job):
        visits[FIRST] = visits[FIRST]._replace(after_us=ready_us(job))
    for number, field in (FIRST, "usual_pickup_duration"), (LAST, "usual_dropoff_duration"):
        if job.HasField(field) and (visit := visits[number]).service_us is None:
            learned_us = span(getattr(job, field))
            visits[number] = visit._replace(stay_us=visit.stay_us + learned_us, learned_us=learned_us)
    return visits


def _visit(place: types_pb.Place, record: Any, fields: tuple[str, ...], usual_us: int, opens_us: int = 0) -> Visit:
    after, before, service_time, hard_window = fields
    service_us = span(getattr(record, service_time)) if record.HasField(service_time) else None
    setup_us = usual_us // 2
    return Visit(
        point_of(place.position),
        micros(getattr(record, after)) if record.HasField(after) else opens_us,
        micros(getattr(record, before)) if record.HasField(before) else NEVER,
        service_us,
        setup_us,
        max((usual_us if service_us is None else service_us) - setup_us, 0),
        getattr(record, hard_window),
    )


def wanted_us(job: job_pb.Job) -> int:
    """Return when the client wants the job to begin: at the window of its first stop, or when it was placed."""
    return micros(job.spec.pickup_after if job.spec.HasField("pickup_after") else job.place_time)


def has_ready_window(job: job_pb.Job) -> bool:
    """Return whether the client has ordered an earliest pickup."""
    return job.spec.HasField("pickup_after")


def is_expected(job: job_pb.Job) -> bool:
    """Return whether a report or an estimate says when the goods are ready, in place of the order."""
    return job.HasField("ready_time") or job.HasField("estimated_ready_time")


def is_estimated(job: job_pb.Job) -> bool:
    """Return whether the market's estimate is all that is known of when the goods are ready."""
    return job.HasField("estimated_ready_time") and not job.HasField("ready_time")


def ready_us(job: job_pb.Job) -> int:
    """Return when the pickup is expected to be possible: as last reported, or as estimated, or as ordered."""
    return micros(job.ready_time) if job.HasField("ready_time") else unreported_ready_us(job)


def unreported_ready_us(job: job_pb.Job) -> int:
    """Return when the pickup was expected to be possible before any report: as estimated, or as ordered."""
    return micros(job.estimated_ready_time) if job.HasField("estimated_ready_time") else wanted_us(job)


def deadline_us(job: job_pb.Job) -> int:
    """Return the latest arrival at the last stop that the client has set, or NEVER."""
    return micros(job.spec.dropoff_before) if job.spec.HasField("dropoff_before") else NEVER


def has_service(visits: Iterable[Visit]) -> bool:
    """Return whether the client has ordered time at one of these stops."""
    return any(visit.service_us is not None for visit in visits)


def has_ordered_time(visits: Sequence[Visit], since_us: int) -> bool:
    """Return whether one of these stops has a service time, or a window that opens after ``since_us`` (market time)."""
    return has_service(visits) or any(visit.after_us > since_us for visit in visits)


# --- Legs between stops


class Leg(NamedTuple):
    """The route from the stop before: whole metres and whole seconds."""

    metres: int
    seconds: int


def legs_of(job: job_pb.Job) -> list[Leg]:
    """Return the leg to each stop, as priced. The first stop has a leg of length 0."""
    legs = [Leg(0, 0), *(Leg(record.distance_metres, span(record.duration) // SECOND) for record in job.stops)]
    metres, seconds = map(sum, zip(*legs, strict=True))
    driving_s = (span(job.trip_duration) - span(job.stop_duration)) // SECOND
    return [*legs, Leg(job.trip_distance_metres - metres, driving_s - seconds)]


def set_legs(job: job_pb.Job, legs: Sequence[Leg], at_stops_s: int) -> None:
    """Record the leg to each stop, and the seconds that the courier spends at the stops."""
    del job.stops[len(legs) - 2 :]
    for index, leg in enumerate(legs[1:-1]):
        record = job.stops[index] if index < len(job.stops) else job.stops.add()
        record.distance_metres, record.duration.seconds = leg
    metres, seconds = map(sum, zip(*legs, strict=True))
    job.trip_distance_metres, job.trip_duration.seconds = metres, seconds + at_stops_s
    job.ClearField("stop_duration")
    if at_stops_s:
        job.stop_duration.seconds = at_stops_s


# --- Progress at the stops


# A corrected pin stays within this many metres of its place.
SAME_PLACE_M = 100


class StopProgress(NamedTuple):
    """When the courier arrived at a stop and ended it, in market time; 0 if there is no such report."""

    arrived_us: int
    ended_us: int
    failed: bool


def progress_of(job: job_pb.Job) -> list[StopProgress]:
    """Return what has happened at each stop."""
    end_us = micros(job.end_time) if job.state == lifecycle.COMPLETED else 0
    return [
        StopProgress(micros(job.arrive_time), micros(job.pickup_time), False),
        *(StopProgress(micros(record.arrive_time), micros(record.end_time), record.failed) for record in job.stops),
        StopProgress(micros(job.dropoff_arrive_time), end_us, False),
    ]


def trip_begun_us(job: job_pb.Job) -> int:
    """Return when the trip of a picked-up job began, with the ordered service at its first stop."""
    visit, first = visits_of(job, (0, 0))[FIRST], progress_of(job)[FIRST]
    there_us = max(first.arrived_us or micros(job.assign_time), visit.after_us)
    return min(max(first.ended_us - (visit.service_us or 0), there_us), first.ended_us)


def record_pickup(job: job_pb.Job, at: Timestamp) -> None:
    """Record that the first stop has ended, in place."""
    job.state = lifecycle.PICKED_UP
    job.pickup_time.CopyFrom(at)


def with_stop_reported(job: job_pb.Job, number: int, at: Timestamp, *, failed: bool) -> job_pb.Job:
    """Return a copy of a job whose courier ends a stop, or reaches the last one and so ends all before it."""
    after = copied(job)
    if is_open(job, FIRST):
        record_pickup(after, at)
    for between, record in enumerate(after.stops, 1):
        if number in (between, LAST) and is_open(job, between):
            record.failed = failed
            record.end_time.CopyFrom(at)
    return after


def stops_passed(job: job_pb.Job) -> int:
    """Return how many stops can no longer change: those that the courier has reached, except for the last stop."""
    reached = sum(bool(stop.arrived_us or stop.ended_us) for stop in progress_of(job))
    return min(reached, len(job.stops) + 1)


def with_spec(job: job_pb.Job, spec: job_pb.JobSpec) -> job_pb.Job:
    """Return a copy of a job with other stops. The records of the stops stay, but the trip is not measured again.

    A courier who has arrived at the last stop is en route again if it moves, or if other stops come before it.
    """
    changed = copied(job)
    changed.spec.CopyFrom(spec)
    if spec.pickup_after != job.spec.pickup_after:  # the client's new time replaces what was expected
        for field in ("estimated_ready_time", "ready_time", "ready_report_time"):
            changed.ClearField(field)
    del changed.stops[len(spec.stops) :]
    changed.stops.extend(job_pb.StopRecord() for _ in spec.stops[len(job.stops) :])
    if (len(spec.stops), spec.dropoff.position) != (len(job.spec.stops), job.spec.dropoff.position):
        changed.ClearField("dropoff_arrive_time")
    return changed


def is_open(job: job_pb.Job, number: int) -> bool:
    """Return whether a courier who holds the job still has to make this stop."""
    if number == FIRST:
        return job.state != lifecycle.PICKED_UP
    return number == LAST or not job.stops[number - 1].HasField("end_time")


def is_returning(job: job_pb.Job) -> bool:
    """Return whether the last stop brings undelivered goods back. It does not if the client has sent them elsewhere."""
    if job.follow_up.kind != job_pb.FOLLOW_UP_KIND_RETURN:
        return False
    return one_great_circle_m(*point_of(job.spec.pickup.position), *point_of(job.spec.dropoff.position)) <= SAME_PLACE_M


def next_stop(job: job_pb.Job) -> int:
    """Return the number of the first stop that is open."""
    return next(number for number in stop_numbers(job.spec) if is_open(job, number))
