"""Turn what a client orders into a job with one list of stops.

A JobSpec gives the first and the last stop fields of their own, such as ``pickup`` and ``dropoff_after``.
"""

from __future__ import annotations

from dispatcher.market.job_model.stops import BETWEEN, DROPOFF, DROPOFF_ID, FIRST, LAST, PICKUP, PICKUP_ID, ordered
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

ONE_PERSON, ONE_PARCEL = types_pb.Load(persons=1), types_pb.Load(parcels=1)
# The messages of a JobSpec that belong to a stop, with the index of that stop and its field.
_OF_STOPS = {
    "pickup": (FIRST, "place"),
    "pickup_after": (FIRST, "after"),
    "pickup_before": (FIRST, "before"),
    "pickup_service_time": (FIRST, "service_time"),
    "load": (FIRST, "loaded"),
    "dropoff": (LAST, "place"),
    "dropoff_after": (LAST, "after"),
    "dropoff_before": (LAST, "before"),
    "dropoff_service_time": (LAST, "service_time"),
}


def fill_order(job: job_pb.Job, spec: job_pb.JobSpec) -> job_pb.Job:
    """Give a job without stops all that a client has ordered, in place, and return it."""
    job.kind, job.vendor_id, job.pays_cash, job.reference = spec.kind, spec.vendor_id, spec.pays_cash, spec.reference
    first = job.stops.add(stop_id=PICKUP_ID, purpose=PICKUP, state=job_pb.STOP_STATE_OPEN)
    for stop_id, between in enumerate(spec.stops[:], 1):
        job.stops.add(stop_id=stop_id, purpose=BETWEEN, state=job_pb.STOP_STATE_OPEN, **ordered(between))
    last = job.stops.add(stop_id=DROPOFF_ID, purpose=DROPOFF, state=job_pb.STOP_STATE_OPEN)
    first.hard_window, last.hard_window = spec.hard_pickup_window, spec.hard_dropoff_window
    first.proof = job_pb.PROOF_KIND_CODE if spec.needs_pickup_code else job_pb.PROOF_KIND_UNSPECIFIED
    last.proof, last.collect_minor_units = spec.proof, spec.collect_minor_units
    for field, value in spec.ListFields():
        if field.name in _OF_STOPS:
            index, name = _OF_STOPS[field.name]
            getattr(job.stops[index], name).CopyFrom(value)
        elif field.name in ("vehicle_types", "skills"):
            getattr(job, field.name).extend(value)
        elif field.name == "content":
            job.items.extend(value.items)
            for stop, end in (first, "pickup"), (last, "dropoff"):
                if value.HasField(end):
                    stop.details.CopyFrom(getattr(value, end))
    if not first.loaded.ByteSize():
        first.loaded.CopyFrom(ONE_PERSON if spec.kind == types_pb.JOB_KIND_RIDE else ONE_PARCEL)
    return job


def field_of(index: int, name: str) -> str:
    """Return where an order has a field of a stop, for errors.

    ``index``: FIRST, 1, 2, … or LAST. ``name``: a path in JobStop, like "place.position".
    """
    if index not in (FIRST, LAST):
        return f"spec.stops[{index - 1}].{name}"
    head, dot, rest = name.partition(".")
    field = next((field for field, of_stop in _OF_STOPS.items() if of_stop == (index, head)), head)
    return f"spec.{field}{dot}{rest}"
