"""Record the quarantine of a job, an offer or a courier."""

from __future__ import annotations

from dispatcher.measures.recording.couriers import end_courier_shift
from dispatcher.measures.recording.steps import end_job, take_from_courier, up_to_now
from dispatcher.measures.records.records import Records
from gig.v1 import events_pb2 as events_pb
from gig.v1 import types_pb2 as types_pb


def subject_quarantined(body: events_pb.SubjectQuarantined, records: Records) -> None:
    """Withdraw the offers of the quarantined subject, end or queue its jobs, and end the shift of a courier."""
    offers = {affected.offer_id: affected.courier_id for affected in body.jobs if affected.offer_id}
    offers |= {other.offer_id: other.courier_id for affected in body.jobs for other in affected.other_offers}
    for offer_id, courier_id in offers.items():
        if offer_id in records.offers.open:
            if courier_id in records.online:
                up_to_now(records, courier_id)
            records.offers.close(offer_id, "withdrawn", records.couriers.get(courier_id))
    for affected in body.jobs:
        job = records.jobs.get(affected.job_id)
        if job is None:
            continue
        take_from_courier(records, affected.job_id, job, records.now_us)
        job.offers.clear()
        job.courier_id, job.to_pickup_us, job.at_pickup_us = "", 0, 0
        if affected.ended:
            end_job(records, affected.job_id, "quote_cancelled" if job.state == "quoted" else "cancelled")
        else:
            job.state = "queued"
            job.base_pay -= affected.way_pay_minor_units
    if body.kind == types_pb.SUBJECT_KIND_COURIER and body.subject_id in records.online:
        end_courier_shift(records, body.subject_id, records.now_us)
