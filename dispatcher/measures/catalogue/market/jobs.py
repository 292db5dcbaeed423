"""Jobs by state, and clients' waiting times."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.measures.fold import on
from dispatcher.measures.histogram import Histogram
from dispatcher.measures.metrics import counter, each, gauge, histogram, market_metrics, only
from dispatcher.measures.reading import Reading
from dispatcher.measures.recording.offers import ACCEPTED
from dispatcher.measures.records.records import Records
from dispatcher.times import SECOND
from gig.v1 import events_pb2 as events_pb

LIVE_STATES = ("quoted", "scheduled", "queued", "offered", "assigned", "at_pickup", "picked_up")
WAITING_STATES = {"queued", "offered"}


@dataclass(slots=True)
class ClientWaits:
    """Seconds from placing a job to its acceptance, and to its pickup."""

    accept: Histogram = field(default_factory=Histogram)
    pickup: Histogram = field(default_factory=Histogram)

    @on("offer_answered")
    def add_accepted(self, body: events_pb.OfferAnswered, records: Records) -> None:
        if body.outcome == ACCEPTED:
            for job_id in body.job_ids:
                self.accept.add((records.now_us - records.jobs[job_id].placed_us) / SECOND, body.offer_id)

    @on("job_picked_up")
    def add_picked_up(self, body: events_pb.JobPickedUp, records: Records) -> None:
        job = records.jobs[body.job_id]
        self.pickup.add((job.picked_up_us - job.placed_us) / SECOND, job.offer_id)


def live_jobs(reading: Reading) -> dict[str, float]:
    jobs = Counter([job.state for job in reading.records.jobs.values()])
    return {state: jobs[state] for state in LIVE_STATES}


def longest_wait_s(reading: Reading) -> float:
    records = reading.records
    placed = [job.placed_us for job in records.jobs.values() if job.state in WAITING_STATES]
    return max((records.now_us - min(placed, default=records.now_us)) / 1e6, 0.0)


market_metrics(
    gauge(
        "gig_jobs",
        "Live jobs, by state",
        lambda reading: each(live_jobs(reading)),
        {"state": ", ".join(LIVE_STATES)},
    ),
    counter(
        "gig_jobs_placed",
        "Jobs placed, by kind",
        lambda reading: each(reading.records.jobs_placed),
        {"kind": "ride, delivery"},
    ),
    counter(
        "gig_jobs_ended",
        "Jobs ended, by final state",
        lambda reading: each(reading.records.jobs_ended),
        {"state": "completed, cancelled, expired, failed, quote_expired, quote_cancelled"},
    ),
    histogram(
        "gig_wait_for_accept_seconds",
        "Time from placing a job to its acceptance",
        lambda reading: only(reading[ClientWaits].accept),
        people=False,
    ),
    histogram(
        "gig_wait_for_pickup_seconds",
        "Time from placing a job to its pickup",
        lambda reading: only(reading[ClientWaits].pickup),
        people=False,
    ),
    gauge(
        "gig_oldest_waiting_job_seconds",
        "Age of the oldest job that waits for a courier",
        lambda reading: only(longest_wait_s(reading)),
    ),
    fold=ClientWaits,
)
