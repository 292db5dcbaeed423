"""Record quotes, placed jobs, waiting and cancellations."""

from __future__ import annotations

from dispatcher.enum_names import value_names
from dispatcher.measures.recording.steps import end_job, settle_job, take_from_courier
from dispatcher.measures.records.live_job import LiveJob
from dispatcher.measures.records.money import JOB_KINDS, Payment
from dispatcher.measures.records.records import Records
from dispatcher.occurred import occurred_us
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

STATE_NAMES = value_names(job_pb.JobState)


def job_quoted(body: events_pb.JobQuoted, records: Records) -> None:
    job = body.job
    records.jobs[job.job_id] = LiveJob(job.spec.kind, "quoted")


def job_placed(body: events_pb.JobPlaced, records: Records) -> None:
    job = body.job
    live = records.jobs[job.job_id] = LiveJob(job.spec.kind, STATE_NAMES[job.state], records.now_us)
    records.jobs_placed[JOB_KINDS[live.kind]] += 1
    _copy_trip(live, job, records)


def _copy_trip(live: LiveJob, job: job_pb.Job, records: Records) -> None:
    """Copy the places, the distance and the prices of a job to its record."""
    pickup, dropoff = job.spec.pickup.position, job.spec.dropoff.position
    live.pickup, live.dropoff = (pickup.latitude, pickup.longitude), (dropoff.latitude, dropoff.longitude)
    live.area = records.areas.area(*live.pickup, records.policy.planar)
    live.metres = job.trip_distance_metres
    live.base_pay = pay = job.pay.total.minor_units
    if job.HasField("surge"):
        live.base_pay = job.surge.base_pay_minor_units
        live.surge_fare = job.fare.total.minor_units - job.surge.base_fare_minor_units
        live.surge_pay = pay - live.base_pay


def stop_changed(body: events_pb.StopChanged, records: Records) -> None:
    live = records.jobs[body.job.job_id]
    _copy_trip(live, body.job, records)
    if body.job.state == job_pb.JOB_STATE_SCHEDULED:  # the client may have postponed the pickup
        live.state = STATE_NAMES[body.job.state]
    # The times that the client expected were for the old place.
    live.expected_pickup_us = live.expected_dropoff_us = 0


def job_queued(body: events_pb.JobQueued, records: Records) -> None:
    records.jobs[body.job_id].state = "queued"


def job_expired(body: events_pb.JobExpired, records: Records) -> None:
    job = records.jobs[body.job_id]
    # A courier can still have the job if a repair of the log has skipped its release.
    take_from_courier(records, body.job_id, job, records.now_us)
    end_job(records, body.job_id, "quote_expired" if job.state == "quoted" else "expired")


def job_cancelled(body: events_pb.JobCancelled, records: Records) -> None:
    job = records.jobs[body.job_id]
    if job.state == "quoted":
        end_job(records, body.job_id, "quote_cancelled")
        return
    settle_job(records, job, Payment(body.postings))
    take_from_courier(records, body.job_id, job, occurred_us(body, records.now_us))
    end_job(records, body.job_id, "cancelled")
