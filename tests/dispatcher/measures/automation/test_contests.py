"""Contested decisions are counted from the contest to the answer."""

import numpy as np
import pytest

from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures import METRICS, Measures, Reading
from dispatcher.measures.catalogue.automation.contests import Contests, reversal_rate
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day


def test_the_share_that_reviewers_overturned(day: Day, reading: Reading) -> None:
    def contests(kind: str) -> list[pb.Review]:
        reviews = [body.review for _, body in day.bodies(kind)]
        return [review for review in reviews if review.kind == pb.REVIEW_KIND_CONTEST]

    decided = contests("review_decided")
    overturned = [review.outcome == pb.REVIEW_OUTCOME_OVERTURNED for review in decided]
    answers = [timestamp_us(review.decide_time) - timestamp_us(review.open_time) for review in decided]
    assert reversal_rate(reading) == pytest.approx(
        {
            "rate": np.mean(overturned),
            "pending": len(contests("review_opened")) - len(decided),
            "answer s (mean)": np.mean(answers) / SECOND,
        }
    )


def test_a_decision_kind_without_a_won_contest_is_exported_as_zero() -> None:
    measures = Measures()
    measures[Contests].counts["score/opened"] += 1
    metric = next(metric for metric in METRICS if metric.name == "gig_contests")
    outcomes = {("score", "opened"): 1, ("score", "upheld"): 0, ("score", "overturned"): 0}
    assert metric.read(Reading(measures)).items() >= outcomes.items()
