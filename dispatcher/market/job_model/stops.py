"""Helpers for working with a job's stops, each of which has an ID and a purpose.

Stops are never deleted, only marked as removed. A job's route consists of the stops that have not been removed, and
always includes the first and the last.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.stops import DROPOFF as DROPOFF
from dispatcher.core.stops import FIRST as FIRST
from dispatcher.core.stops import LAST as LAST
from dispatcher.core.stops import due_pickup_us as due_pickup_us
from dispatcher.core.stops import find_latest_attempt as find_latest_attempt
from dispatcher.core.stops import get_dropoff as get_dropoff
from dispatcher.core.stops import get_route as get_route
from dispatcher.core.stops import to_point as to_point
from dispatcher.core.stops import was_reached as was_reached
from dispatcher.core.times import duration_us, set_time, timestamp_us
from gig.v1 import pb

# The IDs of the ordered pickup and drop-off. Other stops are numbered from 1.
PICKUP_ID = 100
DROPOFF_ID = 200
# The maximum number of intermediate stops that a client can order.
MAX_STOPS = 8
# A sentinel for "no limit", later than any market time.
NEVER = 2**62
# Positions within this many metres of each other count as the same place.
SAME_PLACE_M = 100

PICKUP = pb.STOP_PURPOSE_PICKUP
BETWEEN = pb.STOP_PURPOSE_BETWEEN
SECOND_ATTEMPT = pb.STOP_PURPOSE_SECOND_ATTEMPT
RETURN = pb.STOP_PURPOSE_RETURN
HANDOVER = pb.STOP_PURPOSE_HANDOVER
ORDERED = (PICKUP, BETWEEN, DROPOFF)
PARCEL = pb.GOODS_PARCEL
_PURPOSE_NAMES = {
    PICKUP: "pickup",
    DROPOFF: "drop-off",
    SECOND_ATTEMPT: "second attempt",
    RETURN: "return",
    HANDOVER: "handover",
}

# --- Finding stops


def open_stops(job: pb.Job) -> list[pb.JobStop]:
    """Return the stops that are still open, in order."""
    return [stop for stop in job.stops[:] if stop.state == pb.STOP_STATE_OPEN]


def get_meeting_position(stop: pb.JobStop) -> pb.Position:
    """Return where the client meets the courier, which is on the street if a ride's pickup is far from it."""
    return stop.street_position if stop.HasField("street_position") else stop.place.position


def get_stop(job: pb.Job, stop_id: int, field: str = "stop") -> pb.JobStop:
    """Return the stop with the given ID. Raise InvalidField for ``field`` if there is no such stop."""
    for stop in job.stops:
        if stop.stop_id == stop_id:
            return stop

    ids = ", ".join(str(stop.stop_id) for stop in get_route(job))
    raise InvalidField(field, f"must be the id of a stop of job {job.job_id!r}: {ids}", "NO_SUCH_STOP")


def find_unretried_stops(route: Sequence[pb.JobStop]) -> list[pb.JobStop]:
    """Return the failed stops on a route that have not been retried."""
    latest = {stop.first_attempt_id or stop.stop_id: stop for stop in route}
    return [stop for stop in latest.values() if stop.state == pb.STOP_STATE_FAILED]


def format_stop_name(stop: pb.JobStop | pb.PlanStop) -> str:
    """Return a human-readable name for a stop."""
    return _PURPOSE_NAMES.get(stop.purpose, f"stop {stop.stop_id}")


def get_route_points(job: pb.Job) -> list[tuple[float, float]]:
    """Return the latitude and longitude of each stop on the route."""
    return [to_point(stop.place.position) for stop in get_route(job)]


# --- Stops in plans


class StopKey(NamedTuple):
    """The identity of a stop in a plan, independent of its timing."""

    job_id: str
    stop_id: int
    purpose: pb.StopPurpose.ValueType


def to_stop_key(stop: pb.PlanStop) -> StopKey:
    """Return the key of a stop in a plan."""
    return StopKey(stop.job_id, stop.stop_id, stop.purpose)


def get_open_stop_keys(job: pb.Job) -> list[StopKey]:
    """Return the keys of the open stops in order."""
    return [StopKey(job.job_id, stop.stop_id, stop.purpose) for stop in open_stops(job)]


def to_plan_stop(key: StopKey, expected_us: int | None = None) -> pb.PlanStop:
    """Build a plan stop from a key. If given, ``expected_us`` is its expected service start in market time."""
    stop = pb.PlanStop()
    stop.job_id, stop.stop_id, stop.purpose = key
    if expected_us is not None:
        set_time(stop.expected_time, expected_us)
    return stop


def expected_us(job: pb.Job, end: int, plan: Iterable[pb.PlanStop]) -> int:
    """Return a plan's expected market time for a job's FIRST or LAST stop, or 0 if the stop is not in the plan."""
    key = job.job_id, job.stops[end].stop_id
    for stop in plan:
        if (stop.job_id, stop.stop_id) == key:
            return timestamp_us(stop.expected_time)
    return 0


# --- Changing the route


def get_order_fields(stop: Message, *without: str) -> dict[str, Any]:
    """Return a stop's populated, client-specified fields as a dictionary, excluding those listed in ``without``."""
    names = pb.Stop.DESCRIPTOR.fields_by_name
    return {
        field.name: value for field, value in stop.ListFields() if field.name in names and field.name not in without
    }


def build_second_attempt(stop: pb.JobStop) -> pb.JobStop:
    """Build a new stop that retries a failed one, without its time window."""
    return pb.JobStop(
        purpose=SECOND_ATTEMPT,
        first_attempt_id=stop.first_attempt_id or stop.stop_id,
        code_seed=stop.code_seed or str(stop.stop_id),
        **get_order_fields(stop, "after", "before", "hard_window"),
    )


def with_route(job: pb.Job, route: Sequence[pb.JobStop]) -> pb.Job:
    """Return a copy of a job with a new route. All route changes go through this function.

    New stops are assigned an ID. Existing stops keep their progress, or are marked as removed if they are not in the
    new route. A recorded arrival is cleared if the stop moves or is no longer the next one. The trip's distance and
    duration are not recalculated.
    """
    new_job = copy_message(job)
    old_stops = {stop.stop_id: stop for stop in job.stops}
    next_id = len(job.stops) - 1  # IDs start at 1, not counting the pickup and drop-off

    del new_job.stops[:]
    for route_stop in route:
        new_job.stops.append(old_stops.get(route_stop.stop_id, route_stop))
        stop = new_job.stops[LAST]
        if old_stops.pop(route_stop.stop_id, None) is None:
            stop.stop_id = next_id
            stop.state = pb.STOP_STATE_OPEN
            stop.ClearField("street_position")
            next_id += 1
        if stop.place.position != route_stop.place.position:
            stop.ClearField("street_position")
        clear_fields(stop, get_order_fields(stop))
        stop.MergeFrom(pb.JobStop(code_seed=route_stop.code_seed, **get_order_fields(route_stop)))

    for index, stop in enumerate(open_stops(new_job)):
        if not stop.HasField("arrive_time"):
            continue
        if index != FIRST or stop.place.position != get_stop(job, stop.stop_id).place.position:
            stop.ClearField("arrive_time")

    # Anything left in old_stops is not in the new route.
    for index, stop in enumerate(job.stops):
        if stop.stop_id in old_stops:
            removed_stop = copy_message(stop)
            removed_stop.state = pb.STOP_STATE_REMOVED
            new_job.stops.insert(min(index, len(new_job.stops) - 1), removed_stop)

    if route[FIRST].after != job.stops[FIRST].after:  # a new pickup time invalidates earlier estimates and reports
        for field in ("due_pickup_time", "estimated_ready_time", "ready_spread", "ready_time", "ready_report_time"):
            new_job.ClearField(field)

    return new_job


# --- Stop progress


def end_stop(job: pb.Job, stop: pb.JobStop, at: Timestamp, *, failed: bool = False) -> None:
    """Mark a stop as served or failed, and its job as picked up."""
    job.state = pb.JOB_STATE_PICKED_UP
    stop.state = pb.STOP_STATE_FAILED if failed else pb.STOP_STATE_SERVED
    stop.end_time.CopyFrom(at)


def reach_last_stop(job: pb.Job, at: Timestamp) -> bool:
    """Mark any open stops before the last as served, as apps may skip reports. Return whether there were any."""
    skipped = open_stops(job)[:LAST]
    for stop in skipped:
        end_stop(job, stop, at)
    return bool(skipped)


def close_stops(job: pb.Job) -> None:
    """Cancel a finished job's open stops and derive its outcome from the stops that were served."""
    for stop in open_stops(job):
        stop.state = pb.STOP_STATE_CANCELLED

    if job.stops[LAST].state == pb.STOP_STATE_SERVED:
        job.outcome = pb.JOB_OUTCOME_RETURNED if is_returning(job) else pb.JOB_OUTCOME_DELIVERED
    elif job.stops[FIRST].state == pb.STOP_STATE_SERVED:
        job.outcome = pb.JOB_OUTCOME_FAILED


def count_passed_stops(job: pb.Job) -> int:
    """Count the stops that can no longer be changed: those already reached or finished, excluding the last stop."""
    return sum(stop.HasField("arrive_time") or stop.HasField("end_time") for stop in get_route(job)[:LAST])


def is_left_out(job: pb.Job, stop: pb.JobStop) -> bool:
    """Return whether a stop has failed only because the job was called off."""
    if job.HasField("agreed") or not job.follow_up.called_off_by:
        return stop.is_called_off
    # In older logs, such stops are recognisable only by their common end time.
    return stop.state == pb.STOP_STATE_FAILED and stop.end_time == get_dropoff(job).end_time and not stop.nobody_there


def is_returning(job: pb.Job) -> bool:
    """Return whether the job's last stop is a return of undelivered goods."""
    return job.stops[LAST].purpose == RETURN


# --- Job times


class BookedTime(NamedTuple):
    """The window bound that determines a job's pickup time: its stop index, "after" or "before", and market time."""

    rank: int
    bound: str
    at_us: int


def find_booked_time(kind: pb.JobKind.ValueType, route: Sequence[pb.JobStop]) -> BookedTime | None:
    """Return the start of the route's first window, falling back to the deadline for rides (goods can arrive early)."""
    for index, stop in enumerate(route):
        if stop.after.seconds:
            return BookedTime(LAST if stop is route[LAST] else index, "after", timestamp_us(stop.after))

    if kind == pb.JOB_KIND_RIDE and route[LAST].before.seconds and not route[FIRST].before.seconds:
        return BookedTime(LAST, "before", timestamp_us(route[LAST].before))
    return None


def ordered_start_us(job: pb.Job) -> int:
    """Return the earliest pickup time the order allows: the start of its window, or else when the job was placed."""
    first = job.stops[FIRST]
    return timestamp_us(first.after if first.HasField("after") else job.place_time)


def has_ready_time(job: pb.Job) -> bool:
    """Return whether a job has a reported or an estimated ready time, which overrides the requested pickup time."""
    return job.HasField("ready_time") or job.HasField("estimated_ready_time")


def is_ready_time_estimated(job: pb.Job) -> bool:
    """Return whether a job's ready time is only an estimate, because none has been reported."""
    return job.HasField("estimated_ready_time") and not job.HasField("ready_time")


def ready_us(job: pb.Job) -> int:
    """Return when a job should be ready for pickup, preferring the latest report, then the estimate, then the order.

    Only parcels can be picked up before the pickup time derived from the requested arrival.
    """
    if not job.HasField("ready_time"):
        return unreported_ready_us(job)
    if job.goods == PARCEL:
        return timestamp_us(job.ready_time)
    return max(timestamp_us(job.ready_time), timestamp_us(job.due_pickup_time))


def unreported_ready_us(job: pb.Job) -> int:
    """Return a job's estimated or ordered ready time, ignoring any reports."""
    if job.HasField("estimated_ready_time"):
        return timestamp_us(job.estimated_ready_time)
    return ordered_start_us(job) if job.goods == PARCEL else due_pickup_us(job)


def deadline_us(job: pb.Job) -> int:
    """Return the client's deadline for the last stop, or NEVER if there is none."""
    last = job.stops[LAST]
    return timestamp_us(last.before) if last.HasField("before") else NEVER


def trip_begun_us(job: pb.Job) -> int:
    """Return when a picked-up job's trip started, counting the ordered service time at the pickup as part of it."""
    first = job.stops[FIRST]
    arrived_us = max(timestamp_us(first.arrive_time) or timestamp_us(job.assign_time), due_pickup_us(job))
    ended_us = timestamp_us(first.end_time)
    return min(max(ended_us - duration_us(first.service_time), arrived_us), ended_us)
