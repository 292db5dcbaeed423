"""The reviewers' time, pay, agreement and care are computed from their opinions."""

from collections import Counter

import numpy as np
import pytest

from dispatcher.core.times import SECOND, duration_us
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.automation.agreement import SecondOpinions
from dispatcher.measures.catalogue.automation.meaningful_reviews import meaningful_reviews
from dispatcher.measures.catalogue.automation.review_work import review_work
from tests.dispatcher.measures.recomputed import Day


def test_time_and_pay_of_all_opinions(day: Day, reading: Reading) -> None:
    opinions = [body.opinion for _, body in day.bodies("review_opinion_given")]
    seconds = sum(duration_us(opinion.time_spent) for opinion in opinions) / SECOND
    pay = day.postings.execute("SELECT sum(amount) FROM leg WHERE account = 'REVIEWER'").fetchone()[0]
    assert review_work(reading) == pytest.approx(
        {"answers": len(opinions), "seconds": seconds, "pay": pay, "pay an hour": pay / seconds * 3600}
    )


def test_a_review_without_time_or_reason_is_not_meaningful(day: Day, reading: Reading) -> None:
    decided = [body.review for _, body in day.bodies("review_decided")]
    meaningful = [
        all(duration_us(one.time_spent) >= 10 * SECOND and len(one.reason) >= 15 for one in review.opinions)
        for review in decided
    ]
    assert 0 < np.mean(meaningful) < 1
    assert meaningful_reviews(reading) == pytest.approx(np.mean(meaningful))


def test_kappa_is_that_of_a_worked_example() -> None:
    """Twenty pairs: 13 agree on one result, 3 on the other."""
    opinions = SecondOpinions(pairs=Counter({"a/a": 13, "a/b": 1, "b/a": 3, "b/b": 3}))
    observed = 16 / 20
    expected = (14 * 16 + 6 * 4) / 400
    assert opinions.compute_kappa() == pytest.approx((observed - expected) / (1 - expected))
    assert SecondOpinions().compute_kappa() is None
