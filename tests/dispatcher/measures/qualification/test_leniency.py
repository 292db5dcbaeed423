"""The correction for leniency equals the difference between two rating books, one of them without it."""

from dataclasses import replace

import numpy as np
import pytest

from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.qualification.leniency import rater_leniency
from gig.v1 import pb
from ratings.book import Rated, RatingBook, ScoreRules
from tests.dispatcher.measures.recomputed import Day


def include(book: RatingBook, person: str, stars: float, at_s: float, rules: ScoreRules) -> None:
    book.rated.setdefault(person, replace(Rated(), as_of_s=at_s))
    book.restore(person, stars, at_s, rules)


def test_scores_with_and_without_the_correction(day: Day, reading: Reading) -> None:
    policy = day.bodies("policy_set")[-1][1].policy.ratings
    rules = ScoreRules(
        duration_us(policy.half_life) / SECOND, policy.prior_weight, policy.prior_mean, policy.market_weight
    )

    corrected = RatingBook()
    plain = RatingBook()
    events = [*day.bodies("job_rated"), *day.bodies("rating_revised")]
    for at, body in sorted(events, key=lambda pair: (pair[0], pair[1].rating.job_id)):
        rating = body.rating
        revised = hasattr(body, "review_id")
        if rating.rater != pb.ACTOR_CLIENT:
            continue

        given_s = (max(timestamp_us(rating.rate_time), timestamp_us(rating.release_time)) if revised else at) / SECOND
        for book, stars in ((corrected, rating.counted_stars), (plain, float(rating.stars))):
            if not rating.cause:
                include(book, rating.rated_id, stars, given_s, rules)
            elif revised:
                book.remove(rating.rated_id, stars, given_s, rules)

    records = reading.records
    now_s = day.end_us / SECOND
    changes = []
    for courier_id, courier in records.couriers.items():
        if courier.score.ratings > 0:
            change = corrected.score(courier_id, now_s, rules) - plain.score(courier_id, now_s, rules)
            changes.append(abs(change))
            found = courier.score.compute_correction(records.corrections, records.policy, day.end_us)
            assert found == pytest.approx(change, abs=1e-6)
    assert rater_leniency(reading)["score change"] == pytest.approx(np.mean(changes), abs=1e-6)


def test_how_much_raters_differ(day: Day, reading: Reading) -> None:
    leniency = [body.rating.leniency for _, body in day.bodies("job_rated") if not body.rating.cause]
    assert rater_leniency(reading)["sd"] == pytest.approx(np.std(leniency))
