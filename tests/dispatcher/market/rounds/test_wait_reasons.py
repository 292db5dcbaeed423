"""Each waiting job has the reason that an operator could act on."""

from dispatcher.market import PositionDelta, queries
from dispatcher.market.rounds.decide import find_jobs_without_candidates
from dispatcher.market.rounds.wait_reasons import WAIT_REASONS, find_wait_reasons
from gig.v1 import pb
from matching.solve.round import solve
from services.metrics.boards.parts import LABEL_WORDS
from tests.support.kit import MarketHarness, north


def count_reasons(harness: MarketHarness) -> dict[str, int]:
    round_ = harness.market.open_round(PositionDelta.none(), harness.now)
    assignment = solve(round_.problem)
    harness.take(harness.market.settle(round_, assignment, harness.now))
    reasons = find_wait_reasons(round_, assignment, find_jobs_without_candidates(round_, assignment))
    return {reason: count for reason, count in queries.count_wait_reasons(harness.market, reasons).items() if count}


def test_each_job_counts_once_under_its_own_reason() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place("van", vehicle_types=[pb.VEHICLE_TYPE_VAN])
    harness.place("far", pickup=north(30_000))
    harness.place("first", "cy")
    harness.place("second", "di")
    assert count_reasons(harness) == {"vehicle": 1, "reach": 1, "offered": 1, "other_jobs_first": 1}

    harness.place("new", "ed")
    assert queries.count_wait_reasons(harness.market, {})["next_round"] == 4
    assert queries.explain_missing_round(harness.market, harness.now) == "no_free_courier"


def test_a_declined_job_is_not_blamed_on_the_many_couriers_far_away() -> None:
    harness = MarketHarness()
    harness.online()
    for number in range(3):
        harness.online(f"far-{number}", north(30_000))
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id, accept=False)
    assert count_reasons(harness) == {"declined": 1}


def test_the_dashboard_has_words_for_each_reason() -> None:
    assert LABEL_WORDS["waits_for"].keys() == set(WAIT_REASONS)
