"""Add up the legs that couriers drive for their jobs, as recorded in the event log."""

from math import dist

from dispatcher.measures.records.couriers import EN_ROUTE, ON_JOB, CourierRecord
from dispatcher.measures.records.records import Records
from geo.travel.models import scalar_great_circle_m
from gig.v1 import pb

LEG_END_EVENTS = frozenset({"courier_arrived", "job_picked_up", "job_completed", "job_handed_over"})
# Caps the ratio of road distance to straight-line distance in estimates. Round trips and multi-stop jobs have much
# higher ratios than a direct drive, which would inflate the estimate.
MAX_CIRCUITY = 1.5


def count_leg(event: pb.Event, kind: str, records: Records) -> None:
    """Add the distance of the leg that an event ends. Call this before the event changes the courier's phase."""
    body = getattr(event, kind)
    courier = records.couriers.get(getattr(body, "courier_id", ""))
    if courier is None:
        return

    if courier.guarantees:
        for guarantee in courier.guarantees.values():
            guarantee.metres += event.driven.metres
            guarantee.loaded_metres += event.driven.loaded_metres
    if not records.is_in_window:
        return

    if event.HasField("driven"):
        metres = event.driven.metres
        loaded_metres = event.driven.loaded_metres
    else:
        # There is no pickup event after a handover, so the drive to the handover point is counted on completion.
        handover_metres = 0
        if kind == "job_completed":
            handover_metres = records.jobs[event.job_completed.job_id].pickup_metres

        metres = _estimate_metres(event, kind, courier, records)
        loaded_metres = metres if courier.phase == ON_JOB else 0
        metres += handover_metres

    records.work.metres[EN_ROUTE] += metres - loaded_metres
    records.work.metres[ON_JOB] += loaded_metres
    courier.metres += metres
    if loaded_metres and (job := records.jobs.get(getattr(body, "job_id", ""))):
        job.loaded_metres += loaded_metres


def _estimate_metres(event: pb.Event, kind: str, courier: CourierRecord, records: Records) -> int:
    """Estimate a leg's length in metres, for events that do not record the distance driven.

    This defaults to the distance in the offer. If the courier is coming from another job's stop and the positions are
    still in the log, it is the straight-line distance from that stop multiplied by the circuity of this job's trip.
    """
    if kind == "job_handed_over":
        return event.job_handed_over.distance_metres

    job = records.jobs[getattr(event, kind).job_id]
    if kind == "job_completed":
        end = job.dropoff
        offered_metres = job.metres
    else:
        end = job.pickup
        offered_metres = job.pickup_metres

    start = courier.last_stop
    courier.last_stop = end
    job.pickup_metres = 0

    if start is None or (0, 0) in (start, job.pickup, end):  # data retention replaces old positions with (0, 0)
        return offered_metres
    if kind == "job_completed" and start == job.pickup:
        return offered_metres

    if records.policy.planar:
        leg_m = dist(start, end)
        trip_m = dist(job.pickup, job.dropoff)
    else:
        leg_m = scalar_great_circle_m(*start, *end)
        trip_m = scalar_great_circle_m(*job.pickup, *job.dropoff)

    circuity = max(job.metres / max(trip_m, 1), 1)
    return round(leg_m * min(circuity, MAX_CIRCUITY))
