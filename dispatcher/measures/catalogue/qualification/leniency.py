"""Rater leniency, and how much correcting for it changes scores."""

from dataclasses import dataclass

import numpy as np

from dispatcher.measures.accumulators import MIN_GROUP, on
from dispatcher.measures.declaration import Family, Value, measure
from dispatcher.measures.reading import Population, Reading, courier_column, population_statistic
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from gig.v1 import pb


@dataclass(slots=True)
class Leniency:
    """The count, sum and sum of squares of rater leniency, in stars, over all ratings that were not excluded."""

    ratings: int = 0
    stars: float = 0.0
    squared: float = 0.0

    @on("job_rated")
    def add(self, body: pb.JobRated, _records: Records) -> None:
        if not body.rating.cause:  # a rating with a cause is excluded from scores
            stars = body.rating.leniency
            self.ratings += 1
            self.stars += stars
            self.squared += stars * stars

    def standard_deviation(self) -> float | None:
        if not self.ratings:
            return None

        mean = self.stars / self.ratings
        variance = self.squared / self.ratings - mean * mean
        return float(max(variance, 0.0) ** 0.5)


@courier_column
def _correction(courier: CourierRecord, records: Records) -> float:
    return courier.score.compute_correction(records.corrections, records.policy, records.now_us)


@population_statistic
def mean_correction(population: Population) -> float | None:
    """Return the mean absolute score correction in stars, or None if fewer than ten couriers have been rated."""
    corrections = population[_correction][population.is_rated]
    return float(np.abs(corrections).mean()) if corrections.size >= MIN_GROUP else None


@measure(
    "rater_leniency",
    family=Family.QUALIFICATION,
    name="Rater leniency",
    unit=Unit.STARS,
    parts={"sd": "typical difference from the average rater", "score change": "mean score correction"},
    formula="standard deviation of rater leniency across ratings; mean absolute difference between corrected and "
    "uncorrected scores",
    source="ratings.book: leniency is how far a rater's ratings exceed the scores of the people they rate, shrunk "
    "towards 0",
    accumulator=Leniency,
)
def rater_leniency(reading: Reading) -> Value:
    """How much raters differ in strictness, and how this affects scores.

    The effect is the size of the leniency correction, averaged over active couriers.
    """
    deviation = reading[Leniency].standard_deviation()
    if deviation is None:
        return None
    return {"sd": deviation, "score change": mean_correction(reading)}
