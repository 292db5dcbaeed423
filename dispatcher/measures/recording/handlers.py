"""The table of functions that update the records, by kind of event. They run before the folds of the measures."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from dispatcher.measures.recording import couriers, jobs, offers, policy, progress, quarantine, ratings, reviews
from dispatcher.measures.records.records import Records
from gig.v1 import events_pb2 as events_pb


def positions(body: events_pb.RoundSettled, records: Records) -> None:
    records.distances.move(
        body.moved_number_deltas[:], body.moved_latitude_e7_deltas[:], body.moved_longitude_e7_deltas[:]
    )


RECORDING: dict[str, Callable[[Any, Records], None]] = {
    "subject_quarantined": quarantine.subject_quarantined,
    "policy_set": policy.policy_set,
    "zones_set": policy.zones_set,
    "job_quoted": jobs.job_quoted,
    "job_placed": jobs.job_placed,
    "job_queued": jobs.job_queued,
    "stop_changed": jobs.stop_changed,
    "job_expired": jobs.job_expired,
    "job_cancelled": jobs.job_cancelled,
    "job_released": progress.job_released,
    "job_failed": progress.job_failed,
    "courier_arrived": progress.courier_arrived,
    "job_picked_up": progress.job_picked_up,
    "job_completed": progress.job_completed,
    "courier_online": couriers.courier_online,
    "courier_offline": couriers.courier_offline,
    "queue_joined": couriers.queue_joined,
    "queue_left": couriers.queue_left,
    "round_settled": positions,
    "offer_made": offers.offer_made,
    "offer_answered": offers.offer_answered,
    "job_rated": ratings.job_rated,
    "rating_revised": ratings.rating_revised,
    "tip_added": couriers.paid_without_job,
    "period_settled": couriers.paid_without_job,
    "operator_acted": couriers.paid_without_job,
    "review_opened": reviews.review_opened,
    "review_decided": reviews.review_decided,
}
