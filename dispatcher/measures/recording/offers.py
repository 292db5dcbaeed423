"""Record offers and their answers."""

from __future__ import annotations

from dispatcher.measures.recording.steps import up_to_now
from dispatcher.measures.records.distance_tracker import BUSY
from dispatcher.measures.records.offers import OUTCOMES
from dispatcher.measures.records.phase_changes import move_job
from dispatcher.measures.records.phases import EN_ROUTE
from dispatcher.measures.records.records import Records
from dispatcher.times import micros, span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb

ACCEPTED, DECLINED = courier_pb.OFFER_OUTCOME_ACCEPTED, courier_pb.OFFER_OUTCOME_DECLINED
TAKEN = courier_pb.OFFER_OUTCOME_TAKEN


def offer_made(body: events_pb.OfferMade, records: Records) -> None:
    offer = body.offer
    records.offers.add(offer.offer_id, up_to_now(records, offer.courier_id), records.now_us)
    # The courier drives to the first pickup once, for all jobs of the offer.
    pickup_metres = offer.pickup_distance_metres
    for offered in offer.jobs:
        job = records.jobs[offered.job_id]
        job.state, job.offered_us = "offered", records.now_us
        job.free_waiting_us = span(offered.waiting.free) if offered.waiting.per_minute else None
        job.offers[offer.offer_id], pickup_metres = pickup_metres, 0


def offer_answered(body: events_pb.OfferAnswered, records: Records) -> None:
    courier_id, offer_id, now_us = body.courier_id, body.offer_id, records.now_us
    courier = up_to_now(records, courier_id) if courier_id in records.online else records.couriers[courier_id]
    records.offers.close(offer_id, OUTCOMES[body.outcome], courier)
    if body.outcome != ACCEPTED:
        for job_id in body.job_ids:
            job = records.jobs[job_id]
            # In a wave, other couriers can still accept, or one of them has.
            if job.offers.pop(offer_id, None) is not None and not job.offers:
                job.state = "queued"
        return
    records.distances.change(courier.number, BUSY)
    expected_us = {
        job_id: (micros(times.pickup_time), micros(times.dropoff_time))
        for job_id, times in zip(body.job_ids, body.expected, strict=False)
    }
    for job_id in body.job_ids:
        job = records.jobs[job_id]
        job.state, job.courier_id, job.offer_id = "assigned", courier_id, offer_id
        job.pickup_metres = job.offers[offer_id]
        job.offers.clear()
        job.expected_pickup_us, job.expected_dropoff_us = expected_us.get(job_id, (0, 0))
        move_job(courier, job_id, EN_ROUTE, now_us, records.work)
    courier.moved_us = now_us
