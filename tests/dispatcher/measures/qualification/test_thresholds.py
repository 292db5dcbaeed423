"""The distance of scores to a threshold equals the result of a search by trial."""

import numpy as np
import pytest

from dispatcher.core.times import SECOND
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.qualification.thresholds import rating_pressure, threshold_fragility
from tests.dispatcher.measures.recomputed import Day


def test_scores_near_a_threshold(reading: Reading) -> None:
    thresholds = reading.records.policy.thresholds
    scores = [courier.score for courier in reading.records.couriers.values() if courier.score.ratings > 0]
    bounds = [score.stars + 1.645 / (reading.records.policy.prior_weight + score.weight) ** 0.5 for score in scores]
    near = [any(abs(bound - threshold) <= 0.1 for threshold in thresholds) for bound in bounds]
    assert 0 < np.mean(near) < 1
    assert rating_pressure(reading) == pytest.approx(np.mean(near))


def test_one_star_ratings_are_added_until_the_score_is_below(day: Day, reading: Reading) -> None:
    policy = reading.records.policy
    found = []
    for score in (courier.score for courier in reading.records.couriers.values()):
        if score.ratings <= 0:
            continue
        aged = 0.5 ** ((day.end_us - score.rated_us) / SECOND / policy.half_life_s)
        weight = policy.prior_weight + score.weight * aged
        ratings = max(4 - score.ratings, 0)  # the rule of the preset city needs four ratings
        while (score.stars * weight + ratings) / (weight + ratings) + 1.645 / (
            weight + ratings
        ) ** 0.5 >= policy.review_threshold:
            ratings += 1
        found.append(ratings)
        assert score.count_one_stars_to_review(policy.review_threshold, policy, day.end_us) == ratings
    assert threshold_fragility(reading) == {
        "median": np.median(found),
        "lowest tenth": np.quantile(found, 0.1, method="lower"),
    }
