"""The stops of a job: the pickup, the stops between, and the drop-off. The courier makes them in this order."""

from __future__ import annotations

from collections.abc import Iterator
from math import isnan, nan
from typing import NamedTuple

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, micros, span
from dispatcher.market.jobs import lifecycle
from geo.travel.models import TravelTime
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

PICKUP, DROPOFF, BETWEEN = job_pb.STOP_KIND_PICKUP, job_pb.STOP_KIND_DROPOFF, job_pb.STOP_KIND_BETWEEN
ONE_PERSON, ONE_PARCEL = types_pb.Load(persons=1), types_pb.Load(parcels=1)
# Persons, parcels and grams.
Amounts = tuple[int, int, int]


class StopKey(NamedTuple):
    """Identifies a stop in a plan. ``number``: 1, 2, … for the stops between pickup and drop-off, otherwise 0."""

    job_id: str
    kind: job_pb.StopKind
    number: int = 0


def key_of(stop: job_pb.PlanStop) -> StopKey:
    """Return the key of a stop in a plan."""
    return StopKey(stop.job_id, stop.kind, stop.number)


def stops_of(job: job_pb.Job) -> Iterator[StopKey]:
    """Yield all stops of a job in order."""
    job_id = job.job_id
    yield StopKey(job_id, PICKUP)
    for number in range(1, len(job.spec.stops) + 1):
        yield StopKey(job_id, BETWEEN, number)
    yield StopKey(job_id, DROPOFF)


def stop_text(stop: StopKey) -> str:
    """Return the name of a stop, for people."""
    return f"stop {stop.number}" if stop.kind == BETWEEN else "pickup" if stop.kind == PICKUP else "drop-off"


def place_of(spec: job_pb.JobSpec, kind: job_pb.StopKind, number: int = 0) -> types_pb.Place:
    """Return the place of a stop."""
    if kind == BETWEEN:
        return spec.stops[number - 1].place
    return spec.pickup if kind == PICKUP else spec.dropoff


def stop_position(job: job_pb.Job, kind: job_pb.StopKind, number: int = 0) -> types_pb.Position:
    """Return where a stop of a job is."""
    return place_of(job.spec, kind, number).position


def places_of(spec: job_pb.JobSpec) -> list[types_pb.Place]:
    """Return the places of all stops in order."""
    return [spec.pickup, *(stop.place for stop in spec.stops), spec.dropoff]


def next_stop(job: job_pb.Job) -> int:
    """Return the number of the first stop between pickup and drop-off that is open; 0 if there is none."""
    return next((number for number, record in enumerate(job.stops, 1) if not record.HasField("end_time")), 0)


def stops_reached(job: job_pb.Job) -> int:
    """Return how many of the stops between pickup and drop-off the courier has reached. They come in order."""
    return sum(record.HasField("arrive_time") or record.HasField("end_time") for record in job.stops)


def is_open(job: job_pb.Job, kind: job_pb.StopKind, number: int = 0) -> bool:
    """Return whether a courier who holds the job still has to make this stop."""
    if kind == PICKUP:
        return job.state != lifecycle.PICKED_UP
    return kind == DROPOFF or not job.stops[number - 1].HasField("end_time")


def earliest_us(job: job_pb.Job, kind: job_pb.StopKind, number: int, wanted_us: int) -> int:
    """Return the market time before which a stop is not served. ``wanted_us``: the requested pickup time."""
    if kind == PICKUP:
        return wanted_us
    return micros(job.spec.stops[number - 1].after if kind == BETWEEN else job.spec.dropoff_after)


def service_s(travel: TravelTime, spec: job_pb.JobSpec, kind: job_pb.StopKind, number: int = 0) -> tuple[float, float]:
    """Return the seconds from the arrival until a stop is served, and from then until the courier leaves."""
    half = travel.half_pickup_service_s if kind == PICKUP else travel.half_dropoff_service_s
    own = own_service_s(spec, kind, number)
    return half, half if isnan(own) else max(own - half, 0.0)


def own_service_s(spec: job_pb.JobSpec, kind: job_pb.StopKind, number: int = 0) -> float:
    """Return the service time that the client set for a stop, in seconds; NaN if the travel model's applies."""
    if kind == BETWEEN:
        stop = spec.stops[number - 1]
        return span(stop.service_time) / SECOND if stop.HasField("service_time") else nan
    name = "pickup_service_time" if kind == PICKUP else "dropoff_service_time"
    return span(getattr(spec, name)) / SECOND if spec.HasField(name) else nan


def has_own_stops(spec: job_pb.JobSpec) -> bool:
    """Return whether a job has more than two stops, an earliest drop-off, or service times set by its client."""
    return bool(
        spec.stops
        or spec.HasField("dropoff_after")
        or spec.HasField("pickup_service_time")
        or spec.HasField("dropoff_service_time")
    )


def loaded(spec: job_pb.JobSpec) -> types_pb.Load:
    """Return the load that boards at the pickup: the requested load, or one person or parcel."""
    if spec.HasField("load") and ((load := spec.load).persons or load.parcels or load.weight_grams):
        return load
    return ONE_PERSON if spec.kind == types_pb.JOB_KIND_RIDE else ONE_PARCEL


def load_changes(job: job_pb.Job) -> list[Amounts]:
    """Return what each stop adds to the load of the vehicle, in the order of ``stops_of``.

    A stop that the courier could not serve adds nothing. The remaining load is unloaded at the drop-off.
    """
    changes = [_amounts(loaded(job.spec))]
    aboard = changes[0]
    for place, stop in enumerate(job.spec.stops):
        change = (0, 0, 0)
        if not (place < len(job.stops) and job.stops[place].failed):
            wanted = _amounts(stop.unloaded)
            out = min(aboard[0], wanted[0]), min(aboard[1], wanted[1]), min(aboard[2], wanted[2])
            change = _sum(_amounts(stop.loaded), out, -1)
        changes.append(change)
        aboard = _sum(aboard, change)
    return [*changes, _sum((0, 0, 0), aboard, -1)]


def largest_load(spec: job_pb.JobSpec) -> types_pb.Load:
    """Return the capacity that a vehicle needs for a job: the most persons, parcels and grams during the trip."""
    if not spec.stops:
        return loaded(spec)
    aboard, most = (0, 0, 0), (0, 0, 0)
    for change in load_changes(job_pb.Job(spec=spec)):
        aboard = _sum(aboard, change)
        most = (max(most[0], aboard[0]), max(most[1], aboard[1]), max(most[2], aboard[2]))
    return types_pb.Load(persons=most[0], parcels=most[1], weight_grams=most[2])


def check_loads(spec: job_pb.JobSpec) -> None:
    """Raise InvalidField if a stop unloads more than the vehicle holds."""
    if not spec.stops:
        return
    aboard = _amounts(loaded(spec))
    for place, stop in enumerate(spec.stops):
        left = _sum(aboard, _amounts(stop.unloaded), -1)
        for name, amount, short in zip(("persons", "parcels", "weight_grams"), aboard, left, strict=True):
            if short < 0:
                text = f"must be at most {amount}, which is in the vehicle then: raise the load of an earlier stop"
                raise InvalidField(f"spec.stops[{place}].unloaded.{name}", text, "NOT_ABOARD")
        aboard = _sum(left, _amounts(stop.loaded))


def _amounts(load: types_pb.Load) -> Amounts:
    return load.persons, load.parcels, load.weight_grams


def _sum(first: Amounts, second: Amounts, sign: int = 1) -> Amounts:
    return first[0] + sign * second[0], first[1] + sign * second[1], first[2] + sign * second[2]
