"""Consequences of ratings are counted for couriers and for clients."""

import pytest

from dispatcher.measures import Reading
from dispatcher.measures.catalogue.qualification.asymmetry import rating_asymmetry
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day


def test_only_changes_that_rules_made_because_of_ratings_count(day: Day, reading: Reading) -> None:
    causes = (pb.STANDING_CAUSE_SCORE_BELOW, pb.STANDING_CAUSE_SAFETY_REPORTS)
    changes = [body.change for _, body in day.bodies("standing_changed")]
    consequences = sum(change.cause in causes and not change.decided_by for change in changes)
    ratings = sum(body.rating.rater == pb.ACTOR_CLIENT for _, body in day.bodies("job_rated"))
    assert 0 < consequences < len(changes)
    assert rating_asymmetry(reading) == {
        "couriers": pytest.approx(consequences / ratings),
        "clients": 0.0,
        "quotient": None,
    }
