"""Build and check the JobSpec that results from a client's change."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.formatting import plural
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, micros
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.cash import check_cash
from dispatcher.market.jobs.checks import check_content, check_intake, check_windows, check_zones, find_pause
from dispatcher.market.jobs.stops import check_loads, places_of, stops_reached
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as pb

# --- The pickup

_PICKUP_FIELDS = ("pickup", "pickup_after", "pickup_before", "pickup_service_time")


def is_moved(before: job_pb.JobSpec, after: job_pb.JobSpec) -> bool:
    """Return whether the pickup is at another position."""
    return bool(before.pickup.position != after.pickup.position)


def is_retimed(before: job_pb.JobSpec, after: job_pb.JobSpec) -> bool:
    """Return whether the earliest pickup is at another time."""
    return bool(before.pickup_after != after.pickup_after)


def between_reached(job: job_pb.Job) -> int:
    """Return how many of ``JobSpec.stops`` the courier has reached."""
    return min(max(stops_reached(job) - 1, 0), len(job.spec.stops))


def check_not_arrived(job: job_pb.Job, spec: job_pb.JobSpec) -> None:
    """Raise WrongState if the place or a time of the pickup changes after the courier has arrived there."""
    has_arrived = job.state in (lifecycle.AT_PICKUP, lifecycle.PICKED_UP)
    if has_arrived and any(getattr(job.spec, name) != getattr(spec, name) for name in _PICKUP_FIELDS):
        text = "the courier has already reached the pickup: its place and time can no longer change"
        raise WrongState("STOP_REACHED", text, job_id=job.job_id)


def check_pause(state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise WrongState if a change moves the pickup into an intake pause that did not cover it before."""
    before, after = (
        find_pause(state, one.pickup.position, max(micros(one.pickup_after), now_us)) for one in (job.spec, spec)
    )
    if after != before:
        check_intake(state, spec, now_us)


# --- The whole JobSpec

# Stops between the pickup and the drop-off.
MOST_STOPS = 8
# Corrections that move places by at most this many metres in total do not affect the courier's work.
CORRECTION_M = 100
_TIMES = ("after", "before", "service_time")
# Fields of a JobSpec, and where QuoteChangeRequest has them.
_FIELDS = (
    (r"spec\.pickup\.position", "pickup.place.position"),
    (r"spec\.pickup_(\w+)", r"pickup.\1"),
    (r"spec\.dropoff\.position", "dropoff.place.position"),
    (r"spec\.dropoff_(\w+)", r"dropoff.\1"),
    (r"spec\.content", "stops"),
)


def changed_spec(
    job: job_pb.Job, pickup: pb.Pickup | None, stops: Sequence[job_pb.Stop] | None, dropoff: pb.Dropoff | None
) -> job_pb.JobSpec:
    """Return the job's spec with a new pickup, new open stops or a new drop-off. None leaves that part unchanged.

    Raises InvalidField if nothing changes, or if the job would have too many stops.
    """
    spec, done = copied(job.spec), between_reached(job)
    if pickup is not None:
        if pickup.HasField("place"):
            spec.pickup.CopyFrom(pickup.place)
        for name in _TIMES:
            if pickup.HasField(name):
                getattr(spec, f"pickup_{name}").CopyFrom(getattr(pickup, name))
        if pickup.HasField("details"):
            spec.content.pickup.CopyFrom(pickup.details)
    if stops is not None:
        del spec.stops[done:]
        spec.stops.extend(stops)
    if dropoff is not None:
        spec.dropoff.CopyFrom(dropoff.place)
        for name in _TIMES:
            spec.ClearField(f"dropoff_{name}")
            if dropoff.HasField(name):
                getattr(spec, f"dropoff_{name}").CopyFrom(getattr(dropoff, name))
        if dropoff.HasField("details") or spec.content.HasField("dropoff"):
            spec.content.dropoff.CopyFrom(dropoff.details)
    if len(spec.stops) > MOST_STOPS:
        before = f", because the courier has reached {plural(done, 'stop')}" if done else ""
        raise InvalidField("stops.stops", f"must have at most {MOST_STOPS - done} stops{before}", "TOO_MANY_STOPS")
    if spec == job.spec and stops is None and dropoff is None:
        raise InvalidField("pickup", "is as it was: set another place or time", "NO_CHANGE")
    if spec == job.spec:
        raise InvalidField("stops", "and dropoff are as they were: change one of them", "NO_CHANGE")
    return spec


def check_spec(state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise InvalidField if zones, times, loads or the size of the texts forbid the new description of a job.

    Raises WrongState if the courier has reached a pickup that changes, or if new pickups are paused there.
    """
    check_not_arrived(job, spec)
    if is_moved(job.spec, spec):
        check_zones(state.zones, spec.pickup.position, "pickup", "spec.pickup.position")
    check_pause(state, job, spec, now_us)
    present = places_of(job.spec)
    for index, stop in enumerate(spec.stops):
        if stop.place not in present:
            check_zones(state.zones, stop.place.position, "dropoff", f"spec.stops[{index}].place.position")
    if spec.dropoff not in present:
        check_zones(state.zones, spec.dropoff.position, "dropoff", "spec.dropoff.position")
    check_windows(state, _with_times_to_check(job, spec, now_us), now_us)
    check_content(spec)
    check_loads(spec)
    check_cash(state.policy_of(job), spec)


def correction_metres(state: MarketState, before: job_pb.JobSpec, after: job_pb.JobSpec) -> float:
    """Return how far a change moves places if it corrects only places and instructions, otherwise infinity."""
    assert state.travel is not None, "a market is opened with its policy"
    if _without_places(before) != _without_places(after):
        return float("inf")
    metres = 0.0
    for old, new in zip(places_of(before), places_of(after), strict=True):
        if old.position != new.position:
            ends = old.position.latitude, old.position.longitude, new.position.latitude, new.position.longitude
            metres += state.travel.leg(*ends, state.time_us / SECOND)[0]
    return metres


@contextmanager
def fields_of_request(job: job_pb.Job) -> Iterator[None]:
    """Name the fields of the client's request in errors, instead of those of a JobSpec."""
    done = between_reached(job)
    try:
        yield
    except InvalidField as error:
        field = re.sub(r"spec\.stops\[(\d+)\]", lambda found: f"stops.stops[{int(found[1]) - done}]", error.field)
        for pattern, name in _FIELDS:
            field = re.sub(pattern, name, field)
        raise InvalidField(field, error.description, error.reason) from error


def _with_times_to_check(job: job_pb.Job, spec: job_pb.JobSpec, now_us: int) -> job_pb.JobSpec:
    """Return a copy of ``spec`` without the times that need no check.

    These are the times of stops that the courier has reached, and unchanged ones that have passed.
    """
    checked, done = copied(spec), between_reached(job)
    if not is_retimed(job.spec, spec):
        if spec.pickup_before == job.spec.pickup_before:
            checked.ClearField("pickup_before")
        if micros(checked.pickup_after) <= now_us:
            checked.ClearField("pickup_after")
    for index, stop in enumerate(checked.stops):
        if index < done or (micros(stop.before) <= now_us and stop in job.spec.stops):
            stop.ClearField("after")
            stop.ClearField("before")
    if micros(spec.dropoff_before) <= now_us and spec.dropoff_before == job.spec.dropoff_before:
        checked.ClearField("dropoff_before")
    return checked


def _without_places(spec: job_pb.JobSpec) -> job_pb.JobSpec:
    rest = copied(spec)
    for name in ("pickup", "dropoff", "content"):
        rest.ClearField(name)
    for stop in rest.stops:
        stop.ClearField("place")
        stop.ClearField("details")
    return rest


def is_minor_correction(state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec) -> bool:
    """Return whether a change only corrects places and instructions, so that work and prices stay the same."""
    return job.corrected_metres + correction_metres(state, job.spec, spec) <= CORRECTION_M
