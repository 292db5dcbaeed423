"""Reviewer workload and pay."""

from dataclasses import dataclass, field

from dispatcher.core.times import SECOND, duration_us
from dispatcher.measures.accumulators import MIN_GROUP, on, ratio
from dispatcher.measures.declaration import Family, Samples, Value, counter, gauge, measure, to_sample, to_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class ReviewWork:
    """Running totals for reviews and reviewers' opinions.

    Attributes:
        seconds: The total time spent on opinions.
        pay_minor: The total piece-rate pay for opinions, in minor units.
        reviewers: The IDs of the first ten reviewers. Times are withheld until there are ten.
    """

    opened: int = 0
    decided: int = 0
    overturned: int = 0
    opinions: int = 0
    seconds: float = 0.0
    pay_minor: int = 0
    reviewers: list[str] = field(default_factory=list)

    @on("review_opened")
    def add_opened(self, _body: pb.ReviewOpened, _records: Records) -> None:
        self.opened += 1

    @on("review_opinion_given")
    def add_opinion(self, body: pb.ReviewOpinionGiven, _records: Records) -> None:
        seconds = duration_us(body.opinion.time_spent) / SECOND
        reviewer_id = body.opinion.reviewer_id

        self.opinions += 1
        self.seconds += seconds
        self.pay_minor += sum(leg.minor_units for leg in body.postings.legs if leg.account == pb.ACCOUNT_REVIEWER)

        if len(self.reviewers) < MIN_GROUP and reviewer_id not in self.reviewers:
            self.reviewers.append(reviewer_id)

    @on("review_decided")
    def add_decided(self, body: pb.ReviewDecided, _records: Records) -> None:
        self.decided += 1
        if body.review.outcome == pb.REVIEW_OUTCOME_OVERTURNED:
            self.overturned += 1

    def rename(self, person_id: str, pseudonym: str) -> None:
        self.reviewers = [pseudonym if name == person_id else name for name in self.reviewers]


def _read_results(reading: Reading) -> Samples:
    work = reading[ReviewWork]
    return to_samples({"opened": work.opened, "decided": work.decided, "overturned": work.overturned})


@measure(
    "review_work",
    family=Family.AUTOMATION,
    name="Review work",
    unit=Unit.COUNT,
    parts={
        "answers": "opinions",
        "seconds": Part("time spent", Unit.SECONDS),
        "pay": Part("pay", Unit.MONEY),
        "pay an hour": Part("hourly pay", Unit.MONEY_AN_HOUR),
    },
    formula="number of opinions; total time spent; total piece-rate pay; pay divided by hours spent",
    source="Hara et al. 2018: crowd work pays about 2 USD per hour",
    accumulator=ReviewWork,
    metrics=(
        counter("gig_reviews", "Human reviews, by result", _read_results, {"result": "opened, decided, overturned"}),
        gauge("gig_reviews_open", "Open reviews", lambda reading: to_sample(len(reading.records.open_reviews))),
    ),
)
def review_work(reading: Reading) -> Value:
    """How many opinions reviewers gave, how long they spent and what they were paid."""
    work = reading[ReviewWork]
    return {
        "answers": work.opinions,
        "seconds": work.seconds,
        "pay": work.pay_minor,
        "pay an hour": ratio(work.pay_minor * 3600, work.seconds),
    }
