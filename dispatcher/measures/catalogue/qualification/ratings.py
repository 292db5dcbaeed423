"""Rating volume, rating inflation and excluded ratings."""

from collections import Counter
from dataclasses import dataclass, field
from math import log2

from dispatcher.core.messages import value_names
from dispatcher.measures.accumulators import on, ratio
from dispatcher.measures.declaration import (
    Family,
    Value,
    Values,
    counter,
    measure,
    to_multilabel_samples,
    to_samples,
)
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit, label_plainly
from gig.v1 import pb

CAUSES = value_names(pb.ExclusionCause)
CAUSE_NAMES = tuple(name for number, name in CAUSES.items() if number)
SIDES = ("client", "courier")


@dataclass(slots=True)
class Ratings:
    """Counts of ratings.

    Attributes:
        given: All ratings, by rater and stars, such as "client/5".
        excluded: Ratings that don't count towards a score, by exclusion cause.
        unfinished: Ratings of jobs that were not completed, by rater.
    """

    given: Counter[str] = field(default_factory=Counter)
    excluded: Counter[str] = field(default_factory=Counter)
    unfinished: Counter[str] = field(default_factory=Counter)

    @on("job_rated")
    def add(self, body: pb.JobRated, _records: Records) -> None:
        rating = body.rating
        rater = "client" if rating.rater == pb.ACTOR_CLIENT else "courier"
        self.given[f"{rater}/{rating.stars}"] += 1
        if rating.is_job_unfinished:
            self.unfinished[rater] += 1
        if rating.cause:
            self.excluded[CAUSES[rating.cause]] += 1

    @on("rating_revised")
    def revise(self, body: pb.RatingRevised, _records: Records) -> None:
        if body.rating.cause:
            self.excluded[CAUSES[body.rating.cause]] += 1

    def count_by_stars(self, rater: str) -> list[int]:
        """Return how many ratings of each value, from one to five stars, the given side has submitted."""
        return [self.given[f"{rater}/{stars}"] for stars in range(1, 6)]


def _read_courier_ratings(courier: CourierRecord, _records: Records) -> Values:
    score = courier.score
    if not score.ratings:
        return {}
    return {"received": float(score.ratings), "score": score.stars}


@measure(
    "ratings_given",
    family=Family.QUALIFICATION,
    name="Ratings given",
    unit=Unit.COUNT,
    parts={
        "client": "by clients",
        "client share": Part("jobs rated by clients", Unit.SHARE),
        "courier": "by couriers",
        "courier share": Part("jobs rated by couriers", Unit.SHARE),
        "received": "received",
        "score": Part("score", Unit.STARS),
    },
    formula="number of ratings from each side; those for completed jobs divided by completed jobs",
    source="Casilli, Qualifier, monétiser, automatiser (2017)",
    accumulator=Ratings,
    metrics=(
        counter(
            "gig_ratings",
            "Ratings given, by rater and stars",
            lambda reading: to_multilabel_samples(reading[Ratings].given, SIDES, "12345"),
            {"rater": "client, courier", "stars": "1 to 5"},
        ),
    ),
    courier_values=_read_courier_ratings,
    comparable=False,
)
def ratings_given(reading: Reading) -> Value:
    """The number of ratings by clients and by couriers, and the share of completed jobs that each side rates.

    Rating is unpaid work.
    """
    completed_jobs = reading.records.count_outcomes()["completed"]

    values: dict[str, float | None] = {}
    for side in SIDES:
        count = sum(reading[Ratings].count_by_stars(side))
        values[side] = count
        values[f"{side} share"] = ratio(count - reading[Ratings].unfinished[side], completed_jobs)
    return values


def compute_entropy_bits(counts: list[int]) -> float:
    """Return a distribution's Shannon entropy in bits (Shannon 1948). ``counts`` must not be all zeros."""
    total = sum(counts)
    entropy = -sum(count / total * log2(count / total) for count in counts if count)
    return entropy or 0.0  # never -0.0


def compute_inflation(reading: Reading) -> dict[str, float]:
    counts = reading[Ratings].count_by_stars("client")
    total = sum(counts)
    if not total:
        return {}

    mean = sum(stars * count for stars, count in enumerate(counts, start=1)) / total
    return {"mean_stars": mean, "five_star_share": counts[4] / total, "entropy_bits": compute_entropy_bits(counts)}


@measure(
    "rating_inflation",
    family=Family.QUALIFICATION,
    name="Rating inflation",
    unit=Unit.STARS,
    parts={
        "mean_stars": "mean rating",
        "five_star_share": Part("five-star ratings", Unit.SHARE),
        "entropy_bits": Part("spread of ratings, from 0 (all the same) to 2.32 (evenly spread)", Unit.NUMBER),
    },
    formula="mean rating; share of five-star ratings; Shannon entropy of the rating distribution",
    source="Filippas, Horton and Golden, Reputation Inflation, EC 2018",
    accumulator=Ratings,
)
def rating_inflation(reading: Reading) -> Value:
    """How well client ratings still distinguish between couriers.

    Entropy ranges from 0 when all ratings are the same to 2.32 bits when one to five stars are equally common.
    """
    return dict(compute_inflation(reading)) or None


@measure(
    "excluded_ratings",
    family=Family.QUALIFICATION,
    name="Excluded ratings",
    unit=Unit.COUNT,
    parts=label_plainly(*(name for cause, name in CAUSES.items() if cause)),
    formula="number of rating exclusions, by cause",
    source="the policy's ratings.exclusions",
    accumulator=Ratings,
    metrics=(
        counter(
            "gig_ratings_excluded",
            "Ratings excluded from scores, by cause",
            lambda reading: to_samples(reading[Ratings].excluded, CAUSE_NAMES),
            {"cause": ", ".join(CAUSE_NAMES)},
        ),
    ),
)
def excluded_ratings(reading: Reading) -> Value:
    """Ratings excluded from a score, either by a reviewer or because the person rated was not at fault.

    Includes ratings that a reviewer later reinstated.
    """
    return {cause: float(count) for cause, count in reading[Ratings].excluded.items()} or None
