"""Record the steps of jobs that couriers report: arrival, pickup, completion and failure."""

from __future__ import annotations

from dispatcher.measures.recording.steps import end_job, move_to_phase, settle_job, take_from_courier
from dispatcher.measures.records.distance_tracker import FREE_AT
from dispatcher.measures.records.money import Payment
from dispatcher.measures.records.phases import AT_PICKUP, EN_ROUTE, ON_JOB, WAITING
from dispatcher.measures.records.records import Records
from dispatcher.occurred import occurred_us
from gig.v1 import events_pb2 as events_pb


def courier_arrived(body: events_pb.CourierArrived, records: Records) -> None:
    records.jobs[body.job_id].state = "at_pickup"
    move_to_phase(records, body.courier_id, body.job_id, AT_PICKUP, occurred_us(body, records.now_us))


def job_picked_up(body: events_pb.JobPickedUp, records: Records) -> None:
    job = records.jobs[body.job_id]
    job.state, job.picked_up_us = "picked_up", occurred_us(body, records.now_us)
    courier = move_to_phase(records, body.courier_id, body.job_id, ON_JOB, job.picked_up_us)
    records.work.metres[EN_ROUTE] += job.pickup_metres
    courier.metres += job.pickup_metres
    free_us = job.free_waiting_us
    courier.time.unpaid_waiting_us += job.at_pickup_us if free_us is None else min(job.at_pickup_us, free_us)


def job_completed(body: events_pb.JobCompleted, records: Records) -> None:
    job = records.jobs[body.job_id]
    job.ended_us = occurred_us(body, records.now_us)
    settle_job(records, job, Payment(body.postings))
    records.work.metres[ON_JOB] += job.metres
    courier = move_to_phase(records, body.courier_id, body.job_id, WAITING, job.ended_us)
    courier.metres += job.metres
    courier.jobs_done += 1
    if courier.phase == WAITING:
        records.distances.change(courier.number, FREE_AT, *job.dropoff)
    end_job(records, body.job_id, "completed")


def job_released(body: events_pb.JobReleased, records: Records) -> None:
    job = records.jobs[body.job_id]
    take_from_courier(records, body.job_id, job, occurred_us(body, records.now_us))
    job.state, job.courier_id = "queued", ""
    job.base_pay -= body.way_pay_minor_units
    job.to_pickup_us = job.at_pickup_us = 0


def job_failed(body: events_pb.JobFailed, records: Records) -> None:
    job = records.jobs[body.job_id]
    settle_job(records, job, Payment(body.postings))
    take_from_courier(records, body.job_id, job, occurred_us(body, records.now_us))
    end_job(records, body.job_id, "failed")
