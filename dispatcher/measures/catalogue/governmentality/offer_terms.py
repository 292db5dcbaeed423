"""What an offer tells the courier, and how long they have to respond."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND
from dispatcher.measures.accumulators import ANSWER_EDGES_S, Histogram, on, summarise_histogram
from dispatcher.measures.declaration import Family, Value, counter, declare_market_metrics, measure, to_sample
from dispatcher.measures.reading import Reading
from dispatcher.measures.recording.jobs import ACCEPTED, DECLINED
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from geo.positions.cells import CELL_NAME
from gig.v1 import pb


@dataclass(slots=True)
class AnswerTimes:
    """How long couriers were given to answer offers, and how long they took to accept or decline, in seconds."""

    given: Histogram = field(default_factory=lambda: Histogram(ANSWER_EDGES_S))
    used: Histogram = field(default_factory=lambda: Histogram(ANSWER_EDGES_S))

    @on("offer_made")
    def add_given(self, body: pb.OfferMade, _records: Records) -> None:
        time_limit = body.offer.time_to_answer
        self.given.add(time_limit.seconds + time_limit.nanos / 1e9)

    @on("offer_answered")
    def add_used(self, body: pb.OfferAnswered, records: Records) -> None:
        if body.outcome in (ACCEPTED, DECLINED):
            offered_us = records.jobs[body.job_ids[0]].offered_us
            self.used.add((records.now_us - offered_us) / SECOND, body.offer_id)


@measure(
    "time_to_answer",
    family=Family.GOVERNMENTALITY,
    name="Offer response time",
    unit=Unit.SECONDS,
    parts={
        "given p50": "median time allowed",
        "used mean": "mean time taken",
        "used p50": "median time taken",
        "used p90": "time taken, 90th percentile",
    },
    formula="distributions of the time allowed and, for accepted or declined offers, the time taken",
    source="Rosenblat and Stark 2016; Colorado C.R.S. 8-4-126: 60 s for deliveries",
    accumulator=AnswerTimes,
)
def time_to_answer(reading: Reading) -> Value:
    """How long couriers are given to respond to an offer, and how long they actually take."""
    time_given = summarise_histogram(reading[AnswerTimes].given)
    time_used = summarise_histogram(reading[AnswerTimes].used)
    return {
        "given p50": time_given["p50"],
        "used mean": time_used["mean"],
        "used p50": time_used["p50"],
        "used p90": time_used["p90"],
    }


def is_complete(offer: pb.Offer) -> bool:
    """Return whether an offer shows pay, distances, durations and the area of each destination."""
    return (
        offer.HasField("pay")
        and offer.HasField("pickup_duration")
        and all(job.HasField("pay") and job.HasField("trip_duration") and _has_destination(job) for job in offer.jobs)
    )


def _has_destination(job: pb.OfferedJob) -> bool:
    """Return whether a job has a human-readable destination. The H3 indices in version 0.3.0 offers don't count."""
    return bool(job.destination_area) and not CELL_NAME.fullmatch(job.destination_area)


@dataclass(slots=True)
class CompleteOffers:
    """The number of offers that showed all the required information."""

    count: int = 0

    @on("offer_made")
    def add(self, body: pb.OfferMade, _records: Records) -> None:
        if is_complete(body.offer):
            self.count += 1


# A self-check for the OffersIncomplete alert.
declare_market_metrics(
    counter(
        "gig_offers_complete",
        "Offers that showed pay, distances, durations and destination",
        lambda reading: to_sample(reading[CompleteOffers].count),
    ),
    accumulator=CompleteOffers,
)
