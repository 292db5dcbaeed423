"""Courier scores, and how close they are to the thresholds that trigger a standing change."""

from math import isnan, nan

import numpy as np

from dispatcher.measures.accumulators import MIN_GROUP
from dispatcher.measures.declaration import Family, Period, Value, Values, gauge, measure, to_sample
from dispatcher.measures.reading import Population, Reading, courier_column, population_statistic
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit

# A courier is near a threshold if their score plus its margin of error is within this many stars of it.
NEAR_STARS = 0.1


@courier_column
def _stars(courier: CourierRecord, _records: Records) -> float:
    return courier.score.stars


@population_statistic
def score_statistics(population: Population) -> dict[str, float]:
    stars = population[_stars][population.is_rated]
    if len(stars) < MIN_GROUP:
        return {}

    p10, p50, p90 = np.quantile(stars, (0.1, 0.5, 0.9)).tolist()
    return {"count": len(stars), "mean": float(np.mean(stars)), "p10": p10, "p50": p50, "p90": p90}


@measure(
    "scores",
    period=Period.NOW,
    family=Family.QUALIFICATION,
    name="Scores",
    unit=Unit.STARS,
    parts={"count": Part("couriers", Unit.COUNT)},
    formula="distribution of courier scores",
    source="Rosenblat and Stark, Algorithmic Labor and Information Asymmetries, IJoC 10 (2016)",
    metrics=(
        gauge(
            "gig_courier_score",
            "Scores of rated couriers who were active this week, in stars",
            lambda reading: {(name,): stars for name, stars in score_statistics(reading).items() if name != "count"},
            {"statistic": "mean, p10, p50, p90"},
            people=True,
        ),
    ),
)
def courier_scores(reading: Reading) -> Value:
    """The scores of active couriers who have been rated."""
    return score_statistics(reading) or None


@courier_column
def _bound(courier: CourierRecord, records: Records) -> float:
    return courier.score.compute_bound(records.policy, records.now_us) if courier.score.ratings else nan


@population_statistic
def share_near_threshold(population: Population) -> float | None:
    thresholds = population.records.policy.thresholds
    bounds = population[_bound][population.is_rated]
    if not thresholds or bounds.size < MIN_GROUP:
        return None

    distances = np.abs(bounds[:, None] - np.array(thresholds)[None, :])
    return float((distances <= NEAR_STARS).any(axis=1).mean())


@measure(
    "rating_pressure",
    period=Period.NOW,
    family=Family.QUALIFICATION,
    name="Rating pressure",
    unit=Unit.SHARE,
    formula="couriers whose score plus its margin of error is within 0.1 stars of a threshold, divided by couriers "
    "with a score",
    source="Rosenblat and Stark, Algorithmic Labor and Information Asymmetries, IJoC 10 (2016)",
    metrics=(
        gauge(
            "gig_rating_pressure_ratio",
            "Share of couriers whose score plus its margin of error is within 0.1 stars of a standing threshold",
            lambda reading: to_sample(share_near_threshold(reading)),
            people=True,
        ),
    ),
)
def rating_pressure(reading: Reading) -> Value:
    """The share of active, rated couriers within 0.1 stars of a score that triggers a standing change."""
    return share_near_threshold(reading)


@courier_column
def _one_stars(courier: CourierRecord, records: Records) -> float:
    threshold = records.policy.review_threshold
    if threshold is None or not courier.score.ratings:
        return nan
    return courier.score.count_one_stars_to_review(threshold, records.policy, records.now_us)


@population_statistic
def one_stars_to_review(population: Population) -> dict[str, float]:
    """Return how many one-star ratings would trigger a review, as the median and 10th percentile across couriers."""
    counts = population[_one_stars][population.is_rated]
    if counts.size < MIN_GROUP or np.isnan(counts).any():
        return {}

    return {"median": float(np.median(counts)), "lowest tenth": float(np.quantile(counts, 0.1, method="lower"))}


def _read_courier_fragility(courier: CourierRecord, records: Records) -> Values:
    ratings = _one_stars(courier, records)
    return {} if isnan(ratings) else {"one-star ratings": float(ratings)}


@measure(
    "threshold_fragility",
    period=Period.NOW,
    family=Family.QUALIFICATION,
    name="Threshold fragility",
    unit=Unit.COUNT,
    parts={
        "median": "median courier",
        "lowest tenth": "the 10% most at risk",
        "one-star ratings": "at current score",
    },
    formula="fewest new one-star ratings needed to push the score plus its margin of error below the threshold; the "
    "score is a weighted mean of the starting score and all ratings, in which older ratings count less",
    source="derived from the score formula in ratings.book",
    metrics=(
        gauge(
            "gig_threshold_fragility_ratings",
            "Number of one-star ratings that would push a courier's score clearly below the review threshold",
            lambda reading: {
                (statistic.replace(" ", "_"),): ratings for statistic, ratings in one_stars_to_review(reading).items()
            },
            {"statistic": "median, lowest_tenth"},
            people=True,
        ),
    ),
    courier_values=_read_courier_fragility,
)
def threshold_fragility(reading: Reading) -> Value:
    """How many one-star ratings it would take to push a courier's score clearly below the review threshold.

    Reported for the median courier and for the 10 % most at risk. The count includes any ratings a courier still needs
    before the rule applies. Also known as threshold fragility.
    """
    return dict(one_stars_to_review(reading)) or None
