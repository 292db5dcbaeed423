"""Ratings are counted by rater, stars and cause of exclusion."""

from collections import Counter

import numpy as np
import pytest

from dispatcher.measures import Reading
from dispatcher.measures.catalogue.qualification.ratings import excluded_ratings, rating_inflation, ratings_given
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day


@pytest.mark.parametrize(("side", "actor"), [("client", pb.ACTOR_CLIENT), ("courier", pb.ACTOR_COURIER)])
def test_ratings_of_each_side_and_their_share_of_jobs(day: Day, reading: Reading, side: str, actor: int) -> None:
    given = sum(body.rating.rater == actor for _, body in day.bodies("job_rated"))
    assert ratings_given(reading)[side] == given
    assert ratings_given(reading)[f"{side} share"] == pytest.approx(given / len(day.bodies("job_completed")))


def test_mean_share_of_five_stars_and_entropy(day: Day, reading: Reading) -> None:
    ratings = [body.rating for _, body in day.bodies("job_rated")]
    stars = [rating.stars for rating in ratings if rating.rater == pb.ACTOR_CLIENT]
    shares = [stars.count(star) / len(stars) for star in range(1, 6)]
    entropy = -sum(share * np.log2(share) for share in shares if share)
    assert rating_inflation(reading) == pytest.approx(
        {"mean_stars": np.mean(stars), "five_star_share": shares[4], "entropy_bits": entropy}
    )


def test_exclusions_by_rules_and_by_reviewers(day: Day, reading: Reading) -> None:
    names = {n: name.removeprefix("EXCLUSION_CAUSE_").lower() for name, n in pb.ExclusionCause.items()}
    ratings = [body.rating for kind in ("job_rated", "rating_revised") for _, body in day.bodies(kind)]
    assert excluded_ratings(reading) == Counter(names[rating.cause] for rating in ratings if rating.cause)
