"""The load of the vehicle between the stops of a job, and the couriers' parts after a handover."""

from __future__ import annotations

from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copied
from dispatcher.core.times import micros, timestamp
from dispatcher.market.job_model.stops import (
    FIRST,
    Leg,
    field_of,
    legs_of,
    progress_of,
    proof_of,
    set_legs,
    stops_of,
    with_stops,
)
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# --- Loads

ONE_PERSON, ONE_PARCEL = types_pb.Load(persons=1), types_pb.Load(parcels=1)
# Persons, parcels and grams.
Amounts = tuple[int, int, int]


def loaded(spec: job_pb.JobSpec) -> types_pb.Load:
    """Return the load that boards at the first stop: the requested load, or one person or parcel."""
    if spec.HasField("load") and ((load := spec.load).persons or load.parcels or load.weight_grams):
        return load
    return ONE_PERSON if spec.kind == types_pb.JOB_KIND_RIDE else ONE_PARCEL


def load_changes(job: job_pb.Job) -> list[Amounts]:
    """Return what each stop adds to the load of the vehicle.

    A stop that the courier could not serve adds nothing. The last stop unloads what remains. A handover loads all that
    the earlier courier had, whose stops then add nothing.
    """
    changes = [_amounts(loaded(job.spec))]
    aboard = changes[0]
    for place, stop in enumerate(job.spec.stops):
        change = (0, 0, 0)
        if not (place < len(job.stops) and job.stops[place].failed):
            wanted = _amounts(stop.unloaded)
            out = min(aboard[0], wanted[0]), min(aboard[1], wanted[1]), min(aboard[2], wanted[2])
            change = _sum(_amounts(stop.loaded), out, -1)
        if place < len(job.stops) and job.stops[place].HasField("handover_time"):
            changes = [*((0, 0, 0) for _ in changes), aboard]
            continue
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


def check_loads(job: job_pb.Job) -> None:
    """Raise InvalidField if a stop unloads more than the vehicle holds. The load of a failed stop is still aboard."""
    aboard = _amounts(loaded(job.spec))
    for place, stop in enumerate(job.spec.stops):
        has_failed = place < len(job.stops) and job.stops[place].failed
        left = aboard if has_failed else _sum(aboard, _amounts(stop.unloaded), -1)
        for name, amount, short in zip(("persons", "parcels", "weight_grams"), aboard, left, strict=True):
            if short < 0:
                text = f"must be at most {amount}, which is in the vehicle then: raise the load of an earlier stop"
                raise InvalidField(field_of(place + 1, f"unloaded.{name}"), text, "NOT_ABOARD")
        aboard = _sum(left, _amounts(stop.loaded))


# --- Handovers

# The most stops between the first and the last one, with those that the market adds. The contract allows no more.
MOST_NUMBER = 16


def last_handover(job: job_pb.Job) -> int:
    """Return the number of the stop at which the job's present courier takes over its load; FIRST for the pickup."""
    return max((number for number, record in enumerate(job.stops, 1) if record.HasField("handover_time")), default=0)


def with_handover(job: job_pb.Job, place: types_pb.Place, now_us: int) -> job_pb.Job:
    """Return a copy of a picked-up job with a handover before its open stops, which keep their codes and proofs.

    It replaces a handover that is still open. The legs are not measured again.
    """
    changed, number = copied(job), stops_ended(job)
    if number == last_handover(job):
        changed.spec.stops[number - 1].place.CopyFrom(place)
        changed.stops[number - 1].CopyFrom(job_pb.StopRecord(handover_time=timestamp(now_us)))
        return changed
    for later, record in enumerate(changed.stops[number - 1 :], number):
        record.ClearField("arrive_time")
        if proof_of(job.spec, later) == job_pb.PROOF_KIND_CODE:
            record.code_seed = record.code_seed or later
    for proof in changed.proofs:
        proof.stop += proof.stop >= number
    changed.ClearField("dropoff_arrive_time")
    changed.spec.stops.insert(number - 1, job_pb.Stop(place=place))
    changed.stops.insert(number - 1, job_pb.StopRecord(handover_time=timestamp(now_us)))
    return changed


def stops_ended(job: job_pb.Job) -> int:
    """Return how many stops of a job in progress have ended. They are the first ones."""
    return sum(bool(stop.ended_us) for stop in progress_of(job))


def part_of_courier(job: job_pb.Job) -> job_pb.Job:
    """Return the present courier's part of a job, as a job of its own that was accepted and picked up at the handover.

    Without a handover, this is the job itself, not a copy.
    """
    number = last_handover(job)
    if number == FIRST:
        return job
    part, stops, began = copied(job), stops_of(job.spec)[number:], job.stops[number - 1].handover_time
    load = stops[FIRST].loaded
    load.persons, load.parcels, load.weight_grams = load_changes(job)[number]
    part.spec.CopyFrom(with_stops(job.spec, stops))
    del part.stops[:number], part.expenses[: sum(micros(one.add_time) <= micros(began) for one in job.expenses)]
    set_legs(part, [Leg(0, 0), *legs_of(job)[number + 1 :]], sum(stop.service_time.seconds for stop in stops))
    for time in (part.place_time, part.assign_time, part.arrive_time, part.pickup_time):
        time.CopyFrom(began)
    part.ClearField("pickup_distance_metres")
    return part


def _amounts(load: types_pb.Load) -> Amounts:
    return load.persons, load.parcels, load.weight_grams


def _sum(first: Amounts, second: Amounts, sign: int = 1) -> Amounts:
    return first[0] + sign * second[0], first[1] + sign * second[1], first[2] + sign * second[2]
