"""A lockout is counted for 28 days at most, and with the notice that the courier had."""

from __future__ import annotations

import pytest

from dispatcher.core import commands
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from dispatcher.measures import Measures, Reading
from dispatcher.measures.catalogue.governmentality.lockouts import Lockouts, lockouts
from dispatcher.measures.recording.calendar import DAY_US
from gig.v1 import policy_pb2 as policy_pb
from tests.support.kit import Bench

HOUR_S = 3600


def restrict(bench: Bench, notice_s: float) -> None:
    """Let reviewers restrict a courier's account ``notice_s`` after the review was opened."""
    bench.online("bo")
    bench.wait(60)
    bench.do(commands.OpenReview(subject_id="bo", operator_id="olu", statement="asked by the police"))
    review_id = next(iter(queries.reviews(bench.market)))
    bench.wait(notice_s)
    for reviewer in ("ria", "rob"):
        if queries.reviews(bench.market):
            bench.do(commands.ClaimReview(reviewer_id=reviewer, review_id=review_id))
            bench.wait(60)
            level, reason = policy_pb.STANDING_LEVEL_RESTRICTED, "until it is clear"
            bench.do(
                commands.DecideReview(reviewer_id=reviewer, review_id=review_id, outcome=1, reason=reason, level=level)
            )


@pytest.mark.parametrize(("notice_s", "short"), [(600.0, 1.0), (80 * HOUR_S, 0.0)])
def test_the_share_of_time_and_of_short_notice(notice_s: float, short: float) -> None:
    bench, measures = Bench(), Measures()
    restrict(bench, notice_s)
    for event in bench.log:
        measures.apply(event)
    online_us, locked_us = Reading(measures).time.online_us, 2 * HOUR_S * SECOND
    measures.bring_to(bench.now + locked_us)
    assert lockouts(Reading(measures)) == pytest.approx(
        {"share of time": locked_us / (locked_us + online_us), "under 72 h notice": short}
    )
    assert measures[Lockouts].total_us(bench.now + 90 * DAY_US) == 28 * DAY_US
