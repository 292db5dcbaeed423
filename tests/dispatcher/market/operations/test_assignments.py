"""Operators choose who does a job. Couriers can decline offers, lose no job to blame, and learn the reason."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.languages.reasons import copy_with_sentences, format_record_reason
from dispatcher.market import queries
from dispatcher.market.job_model.stops import DROPOFF_ID
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention, north, place_at
from tests.support.logs import violations
from tests.support.market.changes import move_stop
from tests.support.market.operations import AGREED, BY, OFFER, assign, to

FAR = (41.2, -73.98)


def waiting() -> MarketHarness:
    harness = MarketHarness()
    harness.online()
    harness.place()
    return harness


@pytest.mark.parametrize(("accept", "state"), [(True, "ASSIGNED"), (False, "QUEUED")])
def test_an_offer_of_an_operator_can_be_declined(accept, state) -> None:
    harness = waiting()
    assign(harness)
    assert (harness.state(), harness.courier_state()) == ("OFFERED", "OFFERED")
    harness.answer(harness.job().offer_id, accept=accept)
    assert harness.state() == state


def test_a_courier_who_has_agreed_gets_the_job_at_once() -> None:
    harness = waiting()
    assign(harness, mode=AGREED)
    assert (harness.state(), harness.courier_state()) == ("ASSIGNED", "TO_PICKUP")
    assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == ["job", "job"]
    assert harness.job().announced_pickup_time.seconds


def test_an_agreement_needs_evidence() -> None:
    with pytest.raises(InvalidField, match="describe how they confirmed it"):
        assign(waiting(), mode=AGREED, evidence=" ")


def test_an_agreement_replaces_the_open_offers_of_the_job_and_of_the_courier() -> None:
    harness = waiting()
    harness.round()
    harness.place("other")
    assign(harness, "other", mode=AGREED)
    assert (harness.state("other"), harness.state("job")) == ("ASSIGNED", "QUEUED")


def test_a_courier_with_an_open_offer_gets_no_second_one() -> None:
    harness = waiting()
    harness.round()
    harness.place("other")
    with pytest.raises(WrongState, match="another offer"):
        assign(harness, "other")


def test_a_plan_that_breaks_constraints_needs_their_acceptance_by_name() -> None:
    harness = MarketHarness()
    harness.online(at=FAR)
    harness.place()
    with pytest.raises(WrongState, match="too far away") as refused:
        assign(harness)
    names = refused.value.metadata["constraints"].split(", ")
    assert "reach" in names
    event = assign(harness, accepted_violations=frozenset(names))[0]
    assert any(
        "too far away" in text for text in copy_with_sentences(event).operator_acted.intervention.accepted_violations
    )


def test_no_operator_can_overload_a_vehicle() -> None:
    harness = MarketHarness()
    harness.online(capacity=pb.Load(persons=1))
    harness.place(load=pb.Load(persons=3))
    with pytest.raises(WrongState, match=r"not enough seats \(2 short\)"):
        assign(harness, accepted_violations=frozenset({"capacity_persons"}))


def test_a_blocked_pair_stays_apart() -> None:
    harness = waiting()
    harness.do(Command(pb.SetBlockRequest(client_id="ann", courier_id="bo", blocked=True, operator_id="olu")))
    with pytest.raises(WrongState, match="SetBlock"):
        assign(harness, mode=AGREED, accepted_violations=frozenset({"excluded"}))


@pytest.mark.parametrize("mode", [AGREED, OFFER])
def test_a_busy_driver_gets_one_next_ride_that_is_never_pooled(mode) -> None:
    harness = MarketHarness(policy.load("rides"))
    harness.online()
    for job_id in ("job", "next", "third"):
        harness.place(job_id, job_id, dropoff=north(9000))
    assign(harness, mode=AGREED)

    assign(harness, "next", mode=mode)
    harness.progress("PICKED_UP")
    if mode == OFFER:
        harness.answer(harness.job("next").offer_id)
    assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == ["job", "next", "next"]

    move_stop(harness, DROPOFF_ID, place_at(north(9500)), accept_late=True)
    assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == ["job", "next", "next"]
    with pytest.raises(WrongState, match="has 2 jobs"):
        assign(harness, "third", mode=AGREED)
    assert violations(harness.log) == []


@pytest.mark.parametrize("is_on_board", [True, False])
def test_the_pickup_of_a_next_ride_is_flagged_if_the_previous_rider_is_on_board(is_on_board) -> None:
    harness = MarketHarness(policy.load("rides"))
    harness.online()
    for job_id in ("job", "next"):
        harness.place(job_id, job_id, dropoff=north(200))
        assign(harness, job_id, mode=AGREED)
    harness.progress("PICKED_UP")
    harness.wait(120)
    if not is_on_board:
        harness.progress("COMPLETED")

    events = harness.progress("PICKED_UP", "next")
    assert harness.state("next") == "PICKED_UP"
    statements = [event.review_opened.review.statement for event in events if event.HasField("review_opened")]
    expected = "Job next was reported as picked up, but the previous rider was still on board."
    assert statements == [expected] * is_on_board
    assert violations(harness.log) == []


def test_a_rider_whose_car_comes_after_the_promised_arrival_cancels_without_fault() -> None:
    harness = MarketHarness(policy.load("rides"))
    harness.online()
    harness.place(dropoff=north(15_000))
    harness.place("next", "cy")
    assign(harness, mode=AGREED)
    assign(harness, "next", mode=AGREED)
    harness.wait(200)  # longer than the grace period
    events = harness.do(Command(pb.CancelJobRequest(client_id="cy", job_id="next")))
    assert events[0].job_cancelled.fault == pb.FAULT_PLATFORM


def test_a_busy_courier_gets_one_more_job_only_if_the_policy_allows_it() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.place("other", kind=pb.JOB_KIND_DELIVERY)
    with pytest.raises(WrongState, match="the policy allows 1"):
        assign(harness, "other", mode=AGREED)
    harness = MarketHarness(policy.load("shared"))
    harness.hold(["job"])
    harness.place("other", kind=pb.JOB_KIND_DELIVERY)
    assign(harness, "other", mode=AGREED, accepted_violations=frozenset({"promise", "latest", "ride"}))
    plan = [stop.job_id for stop in queries.courier(harness.market, "bo").plan]
    assert sorted(plan) == ["job", "job", "other", "other"]


def test_an_unassigned_job_waits_again_and_the_courier_is_not_at_fault() -> None:
    harness = MarketHarness()
    harness.assign()
    events = harness.do(intervention("unassign_job", "job", **BY))
    assert (harness.state(), harness.courier_state()) == ("QUEUED", "FREE")
    released = next(event.job_released for event in events if event.HasField("job_released"))
    assert (released.fault, format_record_reason(released)) == (pb.FAULT_NOBODY, "this was an operator's decision")


def test_a_job_on_board_cannot_change_its_courier() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.online("cy")
    for command in (
        intervention("unassign_job", "job", **BY),
        intervention("reassign_job", "job", assignment=to("cy"), **BY),
    ):
        with pytest.raises(WrongState, match="picked_up"):
            harness.do(command)


def test_a_reassigned_job_leaves_its_courier_only_if_the_other_one_can_get_it() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.online("cy", at=FAR)
    with pytest.raises(WrongState):
        harness.do(intervention("reassign_job", "job", assignment=to("cy", AGREED), **BY))
    assert harness.job().courier_id == "bo"
    harness.online("di")
    harness.do(intervention("reassign_job", "job", assignment=to("di", AGREED), **BY))
    assert (harness.state(), harness.job().courier_id, harness.courier_state("bo")) == ("ASSIGNED", "di", "FREE")


def test_matching_considers_a_courier_again_who_declined() -> None:
    harness = waiting()
    harness.round()
    harness.answer(harness.job().offer_id, accept=False)
    harness.round()
    assert harness.state() == "QUEUED"
    harness.do(intervention("retry_matching", "job", **BY))
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_job_that_expired_more_than_a_day_ago_stays_expired() -> None:
    harness = MarketHarness()
    harness.place()
    harness.wait(3600)
    harness.wait(100_000)
    with pytest.raises(WrongState, match="must place it again"):
        harness.do(intervention("retry_matching", "job", **BY))


def test_the_end_of_a_shift_returns_jobs_that_wait_for_their_pickup() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.do(intervention("end_shift", "bo", **BY))
    assert (harness.state(), harness.courier_state()) == ("QUEUED", "OFFLINE")


def test_a_shift_with_a_job_on_board_ends_after_the_last_drop_off() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.do(intervention("end_shift", "bo", **BY))
    assert harness.courier_state() == "WITH_JOB"
    harness.progress("COMPLETED")
    assert harness.courier_state() == "OFFLINE"


def test_everybody_concerned_gets_an_explanation_and_no_courier_learns_of_another() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.online("di")
    events = harness.do(intervention("reassign_job", "job", assignment=to("di", AGREED), **BY))
    found = {}
    for event in events:
        for key in find_decisions(event):
            if key.kind == pb.DECISION_KIND_INTERVENTION:
                decision = explain(event, key.decision_id, key.person_id, pb.Policy())
                found[key.person_id] = decision.sentence
    assert found == {
        "bo": "An operator gave job job to another courier. Reason: the client is ill",
        "ann": "An operator gave job job to another courier. Reason: the client is ill",
        "di": "An operator chose the courier for job job. The operator noted how you agreed: “on the phone at 9:12”. "
        "Reason: the client is ill",
    }


def test_an_offer_of_an_operator_says_so() -> None:
    event = next(event for event in assign(waiting()) if event.HasField("offer_made"))
    offer = event.offer_made.offer
    decision = explain(event, offer.offer_id, "bo", pb.Policy())
    assert decision.decider == pb.DECIDER_HUMAN
    assert offer.intervention_decision_id in decision.sentence
    assert (offer.pay.minor_units > 0, offer.pickup_duration.seconds >= 0) == (True, True)


def test_the_newest_position_of_the_courier_counts() -> None:
    harness = MarketHarness()
    harness.online(at=FAR)
    harness.place()
    place = place_at((40.75, -73.98)).position
    seen = commands.PositionUpdate(place.latitude, place.longitude, harness.now)
    assign(harness, seen=seen)
    assert harness.state() == "OFFERED"
