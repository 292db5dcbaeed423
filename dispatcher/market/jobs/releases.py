"""A job leaves its courier before the pickup. The amounts for that courier's way to a moved pickup leave with them."""

from __future__ import annotations

from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

MOVED_PICKUP = types_pb.PRICE_LINE_KIND_MOVED_PICKUP
NO_CAPACITY = "the courier's vehicle no longer has room for the job"


def release(job: job_pb.Job, reason: str, fault: job_pb.Fault, fault_reason: str) -> events_pb.JobReleased:
    """Return the event that takes a job from its courier and returns it to the queue."""
    return events_pb.JobReleased(
        job_id=job.job_id,
        courier_id=job.courier_id,
        reason=reason,
        fault=fault,
        fault_reason=fault_reason,
        way_fare_minor_units=detour_amount(job.fare),
        way_pay_minor_units=detour_amount(job.pay),
    )


def remove_detour(job: job_pb.Job) -> None:
    """Remove the lines for a courier's way to a moved pickup from fare and pay, in place."""
    if job.HasField("surge"):
        job.surge.base_fare_minor_units -= detour_amount(job.fare)
        job.surge.base_pay_minor_units -= detour_amount(job.pay)
    for price in (job.fare, job.pay):
        price.total.minor_units -= detour_amount(price)
        for place in reversed(range(len(price.lines))):
            if price.lines[place].kind == MOVED_PICKUP:
                del price.lines[place]


def detour_amount(price: types_pb.Price) -> int:
    """Return how much of a price is for a courier's way to a moved pickup."""
    return sum(line.minor_units for line in price.lines if line.kind == MOVED_PICKUP)
