"""The explanation of a waiting job says how many couriers each eligibility filter removes."""

import pytest

from dispatcher import policy
from dispatcher.core.errors import WrongState
from dispatcher.explain.wording import CATALOGUE
from dispatcher.market import PositionDelta
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness
from tests.support.translations import check_translated

FAR = (41.5, -73.0)


def explained(harness: MarketHarness, job_id: str = "job"):
    return harness.market.explain_wait(job_id, PositionDelta.none(), harness.now)


def crowd() -> MarketHarness:
    """Return a job that needs a car, two couriers who are too far away, one without the skill, and one on a bicycle."""
    harness = MarketHarness()
    for name, at, more in (
        ("far-1", FAR, {"skills": ["gold"]}),
        ("far-2", FAR, {"skills": ["gold"]}),
        ("unskilled", HERE, {}),
        (
            "cyclist",
            HERE,
            {"vehicle_type": pb.VEHICLE_TYPE_BICYCLE, "capacity": pb.Load(persons=1), "skills": ["gold"]},
        ),
    ):
        harness.online(name, at, **more)
    harness.place("job", vehicle_types=[pb.VEHICLE_TYPE_CAR], skills=["gold"])
    return harness


def test_each_filter_counts_the_couriers_that_it_removes() -> None:
    found = explained(crowd())
    assert (found.couriers_considered, found.couriers_eligible) == (4, 0)
    counts = {count.gate: count.removed for count in found.gates}
    assert counts == {
        pb.ELIGIBILITY_FILTER_REACH: 2,
        pb.ELIGIBILITY_FILTER_VEHICLE: 1,
        pb.ELIGIBILITY_FILTER_SKILLS: 1,
    }
    assert found.sentence.startswith("No courier can take this job. Ruled out: 2 ")


def test_the_explanation_follows_the_language() -> None:
    harness = crowd()
    found = harness.market.explain_wait("job", PositionDelta.none(), harness.now, language=CATALOGUE.language("de"))
    assert found.sentence.startswith("Kein Kurier kann diesen Auftrag übernehmen. Nicht berücksichtigt: 2 zu weit vom ")
    check_translated(explained(harness).sentence, found.sentence)


def test_the_explanation_says_how_many_couriers_can_take_the_job() -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.place("job")
    assert explained(harness).sentence == "No couriers are free or have room for another job."
    harness.online("bo")
    assert "1 of 1 couriers can take this job" in explained(harness).sentence


def test_a_job_that_does_not_wait_is_refused() -> None:
    harness = MarketHarness()
    harness.assign()
    with pytest.raises(WrongState, match="assigned"):
        explained(harness)


@pytest.mark.parametrize("preset", ["plain", "shared", "city"])
def test_a_wait_is_explained_in_a_market_without_couriers(preset: str) -> None:
    harness = MarketHarness(policy.load(preset))
    harness.place()
    assert "No couriers are free" in explained(harness).sentence
