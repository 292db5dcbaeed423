"""Rounds that are recomputed from the log show which filter or cost kept a courier from getting an offer."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import PositionDelta, queries
from dispatcher.market.state.quarantine import QuarantinedItems
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import HERE, MarketHarness
from tests.support.market.offers import why

NEAR = (40.751, -73.981)
FAR = (40.77, -73.97)
AWAY = (41.5, -73.98)


@pytest.mark.parametrize("name", ["plain", "shared"])
def test_the_chosen_courier_got_the_offer_and_the_next_one_cost_more(name) -> None:
    harness = MarketHarness(policy.load(name))
    harness.online("near", NEAR)
    harness.online("far", FAR)
    harness.place()
    harness.round()
    assert why(harness, "near").sentence == "The job was offered to you."
    explained = why(harness, "far").rounds[0]
    assert explained.cost > explained.chosen_cost
    assert sum(term.cost for term in explained.terms) == explained.cost
    assert "Another courier was a better match" in explained.sentence


def test_a_courier_who_was_chosen_for_another_job_learns_which_one() -> None:
    harness = MarketHarness()
    harness.online("near", NEAR)
    harness.online("far", FAR)
    harness.place("job", pickup=HERE)
    harness.place("other", pickup=NEAR)
    harness.round()
    served = {harness.job(name).courier_id: name for name in ("job", "other")}
    explained = why(harness, next(courier for courier, name in served.items() if name == "other")).sentence
    assert "chosen for job other instead" in explained


def decline(harness: MarketHarness) -> None:
    harness.online("bo", NEAR)
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id, accept=False)
    harness.wait(5)
    harness.round()


def too_far(harness: MarketHarness) -> None:
    harness.online("bo", AWAY)
    harness.place()
    harness.round()


def wrong_vehicle(harness: MarketHarness) -> None:
    harness.online("bo", NEAR, vehicle_type=pb.VEHICLE_TYPE_BICYCLE)
    harness.place(vehicle_types=[pb.VEHICLE_TYPE_CAR])
    harness.round()


def no_room(harness: MarketHarness) -> None:
    harness.online("bo", NEAR, vehicle_type=pb.VEHICLE_TYPE_BICYCLE)
    harness.place()
    harness.round()


def no_skill(harness: MarketHarness) -> None:
    harness.online("bo", NEAR)
    harness.place(skills=["wheelchair"])
    harness.round()


def kept_apart(harness: MarketHarness) -> None:
    harness.online("bo", NEAR)
    harness.do(
        Command(
            pb.SetBlockRequest(client_id="ann", courier_id="bo", blocked=True, operator_id="olu", reason="asked for")
        )
    )
    harness.place()
    harness.round()


def homeward(harness: MarketHarness) -> None:
    harness.online("bo", NEAR)
    home = pb.Position(latitude=40.70, longitude=-74.01)
    harness.do(Command(pb.SetDestinationRequest(courier_id="bo", destination=home)))
    harness.place()
    harness.round()


def crowded_out(harness: MarketHarness) -> None:
    for number in range(25):
        harness.online(f"near-{number}", NEAR)
    harness.online("bo", FAR)
    harness.place()
    harness.round()


@pytest.mark.parametrize(
    ("happens", "expected"),
    [
        (decline, "DECLINED"),
        (too_far, "REACH"),
        (wrong_vehicle, "VEHICLE"),
        (no_room, "CAPACITY"),
        (no_skill, "SKILLS"),
        (kept_apart, "BLOCKED"),
        (homeward, "DESTINATION"),
        (crowded_out, "NEAREST"),
    ],
)
def test_the_filter_that_removed_the_courier_is_named(happens, expected) -> None:
    harness = MarketHarness()
    happens(harness)
    explained = why(harness, "bo").rounds[-1]
    assert pb.EligibilityFilter.Name(explained.gate) == f"ELIGIBILITY_FILTER_{expected}"
    assert explained.sentence.startswith("You weren't considered because ")


def test_a_courier_who_was_not_available_learns_why() -> None:
    harness = MarketHarness()
    harness.online("near", NEAR)
    harness.online("bo", HERE)
    harness.place("first")
    harness.round()
    harness.answer(harness.job("first").offer_id, "bo")
    harness.place()
    harness.round()
    assert "you had a job in progress" in why(harness, "bo").sentence
    off = MarketHarness()
    off.online("near", NEAR)
    off.online("bo", HERE)
    off.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    off.place()
    off.round()
    assert "you were offline" in why(off, "bo").sentence
    assert "you were offline" in why(off, "never seen").sentence
    assert queries.courier(off.market, "bo").state == pb.COURIER_STATE_OFFLINE


def test_a_round_with_a_wider_search_is_recomputed_exactly() -> None:
    chosen = policy.load("plain")
    chosen.matching.candidates_per_job = 3
    harness = MarketHarness(chosen)
    for number in range(20):
        harness.online(f"courier-{number}", (HERE[0] + 0.001 * number, HERE[1]))
    for number in range(12):
        harness.place(f"job-{number}", client_id=f"client-{number}")
    harness.round()
    assert len(queries.offers(harness.market)) >= 12 - 3
    for number in (0, 8, 19):
        assert why(harness, f"courier-{number}", "job-0").rounds_in_all == 1


def test_a_job_without_couriers_online_was_in_no_round() -> None:
    harness = MarketHarness()
    harness.place()
    harness.round()
    assert "The job never reached matching" in why(harness, "bo").sentence


def test_a_round_while_the_job_has_an_open_offer_says_who_holds_the_offer() -> None:
    harness = MarketHarness()
    harness.online("near", NEAR)
    harness.online("far", FAR)
    harness.place()
    harness.round()
    harness.place("second", client_id="ben")
    harness.round()
    holder = why(harness, "near")
    other = why(harness, "far")
    assert holder.rounds[-1].sentence == "The job was being offered to you."
    assert other.rounds[-1].sentence == "The job was being offered to another courier."
    assert "you were offered the job (1×); the job already had an open offer (1×)" in holder.sentence
    assert "you were considered (1×); the job already had an open offer (1×)" in other.sentence


def test_many_rounds_are_summarised() -> None:
    harness = MarketHarness()
    decline(harness)
    for _ in range(3):
        harness.wait(5)
        harness.round()
    answer = why(harness, "bo")
    assert answer.rounds_in_all == 5
    assert "you were offered the job (1×); you had recently declined" in answer.sentence
    assert "(4×). Most recently:" in answer.sentence


@pytest.mark.parametrize("name", ["plain", "shared"])
def test_a_round_is_recomputed_without_what_it_left_out(name) -> None:
    harness = MarketHarness(policy.load(name))
    for courier_id in ("near", "left-out", "far"):
        harness.online(courier_id, FAR if courier_id == "far" else NEAR)
    for job_id in ("job", "left-out", "other"):
        harness.place(job_id)
    number = queries.courier_number(harness.market, "left-out")
    set_aside = QuarantinedItems(frozenset({"left-out"}), frozenset({number}))
    opened = harness.market.open_round(PositionDelta.none(), harness.now, set_aside)
    events = harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
    logged = events[0].round_settled
    assert (logged.set_aside_job_ids, logged.set_aside_numbers) == (["left-out"], [number])
    assert "The job was skipped because of an error" in why(harness, "near", "left-out").sentence
    assert "an error left you out of matching" in why(harness, "left-out").sentence
    assert why(harness, "near").rounds[0].verified
    assert {harness.state("job"), harness.state("other")} == {"OFFERED"}
    assert harness.state("left-out") == "QUEUED"


def test_a_round_that_left_out_nothing_is_logged_as_before() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    logged = harness.round()[0].round_settled
    assert not logged.set_aside_job_ids
    assert not logged.set_aside_numbers
    assert not logged.unfilled
