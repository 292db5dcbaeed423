"""Convert an event of an earlier version, from commit b5c4de13 on, to the present form.

A conversion never changes a sequence, a time or an amount of money, and leaves an event of the present form as it is.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from typing import Any

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message

from dispatcher.core.messages import descriptor_of, fields_towards
from dispatcher.market.job_model import stops
from dispatcher.market.job_model.orders import fill_order
from dispatcher.policy.defaults import fill_in
from dispatcher.policy.removed import drop_removed
from geo.travel.models import one_great_circle_m
from gig.v1 import earlier_pb2 as earlier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

OLDEST_COMMIT = "b5c4de13"


def convert(event: events_pb.Event) -> events_pb.Event:
    """Convert an event in place, and return it."""
    kind = event.WhichOneof("body")
    if kind in ("policy_set", "policy_announced"):
        drop_removed(getattr(event, kind).policy)
    if kind == "policy_set":
        fill_in(event.policy_set.policy)  # the market relies on the defaults, and early policies left some out
    if kind is not None:
        convert_stops(getattr(event, kind))
        getattr(event, kind).DiscardUnknownFields()  # the fields that the contract has lost
    return event


def is_too_old(event: events_pb.Event) -> bool:
    """Return whether an event has a form that only OLDEST_COMMIT can convert: a job without a number."""
    return event.HasField("job_placed") and not event.job_placed.job.number


# --- One list of stops
#
# Stops were known by their position, so they get their ids by position: PICKUP_ID, 1, 2, … and DROPOFF_ID. Plans,
# proofs and the reports that wait on a phone then still mean the same stop.


def convert_stops(record: Message) -> None:
    """Convert the stops that a record has or names, at any depth."""
    if type(record) in _CONVERSIONS:
        new_field, conversion = _CONVERSIONS[type(record)]
        if getattr(record, new_field):
            return
        conversion(record)
    for name, is_repeated in _fields_with_stops(descriptor_of(record)):
        if is_repeated or record.HasField(name):
            for part in getattr(record, name) if is_repeated else (getattr(record, name),):
                convert_stops(part)


@cache
def _fields_with_stops(record: Descriptor) -> set[tuple[str, bool]]:
    return {field for kind in _CONVERSIONS for field in fields_towards(record, descriptor_of(kind).full_name)}


def _job(job: job_pb.Job) -> None:
    earlier = earlier_pb.EarlierJob.FromString(job.SerializeToString())
    first, *between, last = _fill_stops(job, earlier)
    for old, stop, new in (
        ("arrive_time", first, "arrive_time"),
        ("pickup_time", first, "end_time"),
        ("usual_pickup_duration", first, "usual_duration"),
        ("dropoff_arrive_time", last, "arrive_time"),
        ("usual_dropoff_duration", last, "usual_duration"),
    ):
        if earlier.HasField(old):
            getattr(stop, new).CopyFrom(getattr(earlier, old))
    last.distance_metres = job.trip_distance_metres - sum(stop.distance_metres for stop in between)
    last.duration.seconds = (
        job.trip_duration.seconds - job.stop_duration.seconds - sum(stop.duration.seconds for stop in between)
    )
    number = earlier.follow_up.code_number
    first.code_seed, last.code_seed = "pickup", f"stop {number}" if number else "drop-off"
    if first.HasField("end_time"):
        first.state = job_pb.STOP_STATE_SERVED
    if job.state == job_pb.JOB_STATE_COMPLETED or earlier.follow_up.returned:
        last.MergeFrom(job_pb.JobStop(state=job_pb.STOP_STATE_SERVED, end_time=job.end_time))
    if earlier.follow_up.kind:
        _follow_up(job, earlier.follow_up)
    if job.HasField("end_time"):
        stops.close_stops(job)


def _change(change: job_pb.JobChange) -> None:
    earlier = earlier_pb.EarlierChange.FromString(change.SerializeToString())
    if earlier.HasField("spec"):
        change.stops.extend(_fill_stops(job_pb.Job(), earlier))


def _fill_stops(job: job_pb.Job, earlier: earlier_pb.EarlierJob | earlier_pb.EarlierChange) -> list[job_pb.JobStop]:
    """Give a job its order and the records of the stops between its ends. Return all its stops."""
    route = fill_order(job, earlier.spec).stops[:]
    for stop, record in zip(route[1:], earlier.stops, strict=False):
        kept = {field.name: value for field, value in record.ListFields() if hasattr(stop, field.name)}
        stop.MergeFrom(job_pb.JobStop(code_seed=f"stop {record.code_number or stop.stop_id}", **kept))
        if record.HasField("end_time"):
            stop.state = job_pb.STOP_STATE_FAILED if record.failed else job_pb.STOP_STATE_SERVED
        if record.HasField("handover_time"):
            stop.purpose = stops.HANDOVER
        elif failed_id := _failed_at_door(route[: stop.stop_id], stop):
            stop.purpose, stop.first_attempt_id = stops.SECOND_ATTEMPT, failed_id
    return route


def _failed_at_door(before: list[job_pb.JobStop], stop: job_pb.JobStop) -> int:
    """Return the id of the first stop ``before`` that has failed with the same position and contact, or 0."""
    door = stop.place.position, stop.details.contact_reference
    same = (one for one in before if (one.place.position, one.details.contact_reference) == door)
    return next((one.stop_id for one in same if one.state == job_pb.STOP_STATE_FAILED), 0)


def _follow_up(job: job_pb.Job, earlier: earlier_pb.EarlierFollowUp) -> None:
    """Find the ordered drop-off, and the purpose of the stop that has taken its place."""
    first, *between, last = job.stops
    tried = [stop for stop in between if stop.purpose == stops.BETWEEN and stop.HasField("end_time")]
    for dropoff in [stop for stop in tried if stop.HasField("unloaded")][-1:]:  # the follow-up has set its load
        dropoff.purpose, dropoff.code_seed = stops.DROPOFF, "drop-off"
    for stop in between:
        if stop.first_attempt_id and stop.HasField("end_time"):  # a further attempt keeps the recipient's code
            stop.code_seed = job.stops[stop.first_attempt_id].code_seed
    away_m = one_great_circle_m(*stops.point_of(first.place.position), *stops.point_of(last.place.position))
    if earlier.returned or (earlier.kind == job_pb.FOLLOW_UP_KIND_RETURN and away_m <= stops.SAME_PLACE_M):
        last.purpose = stops.RETURN
    else:  # a return that was sent elsewhere counted as a delivery
        last.purpose = stops.SECOND_ATTEMPT
        last.first_attempt_id = _failed_at_door(tried, last) or max(
            (stop.stop_id for stop in tried if stop.nobody_there), default=0
        )


def _name_by_id(form: Any, record: Any) -> None:
    """Set the ``stop_id`` of a record whose earlier ``form`` has the purpose and the number of a stop."""
    earlier = form.FromString(record.SerializeToString())
    record.stop_id = {stops.PICKUP: stops.PICKUP_ID, stops.DROPOFF: stops.DROPOFF_ID}.get(
        earlier.purpose, earlier.number
    )


def _stop_changed(body: events_pb.StopChanged) -> None:
    _name_by_id(earlier_pb.EarlierStopName, body)
    if body.follow_up:
        convert_stops(body.job)
        body.by, body.stop_id = job_pb.ACTOR_RULE, stops.open_stops(body.job)[0].stop_id


def _report(body: events_pb.StopReported) -> None:
    body.stop, body.purpose = (body.stop, stops.BETWEEN) if body.stop else (stops.DROPOFF_ID, stops.DROPOFF)


def _proof(proof: job_pb.ProofFile) -> None:
    proof.stop = stops.DROPOFF_ID


# By type of record: a field that is empty if the record needs a conversion, and that conversion.
_CONVERSIONS: dict[type[Message], tuple[str, Callable[[Any], None]]] = {
    job_pb.Job: ("stops", _job),
    job_pb.JobChange: ("stops", _change),
    job_pb.PlanStop: ("stop_id", partial(_name_by_id, earlier_pb.EarlierStopName)),
    job_pb.CashDue: ("stop_id", partial(_name_by_id, earlier_pb.EarlierCashDue)),
    job_pb.ProofFile: ("stop", _proof),
    transparency_pb.Intervention: ("stop_id", partial(_name_by_id, earlier_pb.EarlierIntervention)),
    events_pb.StopChanged: ("stop_id", _stop_changed),
    events_pb.StopReported: ("purpose", _report),
}
