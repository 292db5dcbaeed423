"""An operator intervenes with a reason. Everybody concerned sees it as a decision, and can contest it."""

from dataclasses import replace

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.redaction import Erased
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import describe_event
from dispatcher.log.privacy.erasure import redact
from dispatcher.market import Market
from dispatcher.market.job_model.stops import DROPOFF_ID
from gig.v1 import pb
from tests.support.kit import MarketHarness, call_by, intervention, place_at
from tests.support.market.changes import move_stop
from tests.support.market.offers import offered
from tests.support.market.scheduling import reserved, scheduling

REASON = "the restaurant has closed"
OLU = {"operator_id": "olu", "reason": REASON}
TO_ED = pb.Assignment(courier_id="ed", mode=pb.ASSIGNMENT_MODE_AGREED, evidence="on the phone")


def move(harness: MarketHarness) -> list:
    return move_stop(harness, DROPOFF_ID, place_at((40.77, -73.96)), accept_late=True, reason=REASON)


def unassign(harness: MarketHarness) -> list:
    return harness.do(intervention("unassign_job", "job", **OLU))


def cancel(harness: MarketHarness, job_id: str = "job", **more: object) -> list:
    return harness.do(intervention("cancel_job", job_id, operator_id="olu", reason=REASON, **more))


def test_an_operator_cancels_a_job_that_waits() -> None:
    harness = MarketHarness()
    harness.place()
    cancel(harness)
    assert (harness.state(), harness.job().ended_by) == ("CANCELLED", pb.ACTOR_OPERATOR)


def test_a_cancelled_offer_frees_its_courier() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    cancel(harness)
    assert (harness.state(), harness.courier_state()) == ("CANCELLED", "FREE")


def test_after_the_pickup_the_courier_is_paid_and_the_client_pays_nothing() -> None:
    harness = MarketHarness()
    harness.assign()
    for step in ("ARRIVED", "PICKED_UP"):
        harness.progress(step)
    cancel(harness)
    job = harness.job()
    assert (harness.state(), harness.courier_state()) == ("FAILED", "FREE")
    assert (job.money.fare_minor_units, job.money.pay_minor_units) == (0, job.pay.total.minor_units)


def test_a_job_that_has_ended_cannot_be_cancelled() -> None:
    harness = MarketHarness()
    harness.place()
    cancel(harness)
    with pytest.raises(WrongState):
        cancel(harness)


def test_client_and_courier_see_the_decision_with_its_reason_and_can_contest_it() -> None:
    harness = MarketHarness()
    harness.assign()
    event = cancel(harness)[0]
    keys = find_decisions(event)
    assert [key.person_id for key in keys] == ["bo", "ann"]
    for key in keys:
        decision = explain(event, key.decision_id, key.person_id, pb.Policy())
        assert (decision.decider, decision.kind) == (
            pb.DECIDER_HUMAN,
            pb.DECISION_KIND_INTERVENTION,
        )
        assert decision.sentence == f"An operator cancelled job job. Reason: {REASON}"
        assert decision.HasField("contest_by_time")
        named = {decision.intervention.client_id, decision.intervention.courier_id}
        assert named == {key.person_id, ""}


def informed(events: list) -> list[str]:
    """Return a name for each decision of an operator that somebody finds in their list."""
    return sorted(
        key.person_id for event in events if event.HasField("operator_acted") for key in find_decisions(event)
    )


@pytest.mark.parametrize("act", [cancel, move, unassign])
def test_each_courier_of_a_wave_who_loses_the_offer_sees_the_decision(act) -> None:
    assert informed(act(offered())) == ["ann", "bo", "cy", "di"]


def test_couriers_who_lose_an_offer_to_the_operators_choice_see_the_decision() -> None:
    events = offered().do(intervention("assign_job", "job", assignment=TO_ED, **OLU))
    assert informed(events) == ["ann", "bo", "cy", "di", "ed"]


@pytest.mark.parametrize("act", [cancel, move])
def test_a_courier_who_has_reserved_the_job_sees_the_decision(act) -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    assert informed(act(harness)) == ["ann", "bo"]


def test_spaces_are_no_reason() -> None:
    harness = MarketHarness()
    harness.place()
    with pytest.raises(InvalidField, match="reason: is required"):
        harness.do(intervention("cancel_job", "job", operator_id="olu", reason=" \n"))


def test_the_history_says_that_the_operator_chose_and_how_the_courier_agreed() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.online("ed")
    events = harness.do(intervention("reassign_job", "job", assignment=TO_ED, **OLU))
    history = " ".join(describe_event(event, event.WhichOneof("body"), Narrator(harness.market)) for event in events)
    assert "courier bo was released from the job" in history
    assert "This affects courier ed. The courier agreed: “on the phone”." in history
    assert "chosen by an operator" in history
    assert "operator olu reassigned the job to another courier." in history
    assert "courier ed took the job, as agreed with the operator." in history
    assert (history.count("this was an operator's decision"), history.count("offer")) == (1, 0)


@pytest.mark.parametrize(
    "command",
    [
        intervention("send_notice", "bo-erased", notice="Call us.", **OLU),
        intervention("end_shift", "bo-erased", **OLU),
        Command(pb.AdmitCourierRequest(courier_id="bo-erased", documents=(), **OLU)),
        intervention("adjust_pay", "bo-erased", adjustment={"minor_units": 100}, **OLU),
    ],
    ids=lambda command: type(command).__name__,
)
def test_an_intervention_does_not_name_its_courier_after_an_erasure(command: Command) -> None:
    harness = MarketHarness()
    harness.online("bo-erased")
    harness.do(replace(command, request_key=call_by("olu", "first", role="operator")))
    erased = Erased("bo-erased", "erased-0123456789abcdef", frozenset())
    rows = {event.sequence: event.SerializeToString() for event in harness.log}
    found = redact(list(rows.items()), erased)
    rows.update(zip(found.sequences, found.bodies, strict=True))
    assert not any(b"bo-erased" in body for body in rows.values())
    harness.market.rename_person(erased, found.touched)
    assert harness.market.snapshot() == Market.replay(map(pb.Event.FromString, rows.values())).snapshot()


def test_an_admitted_courier_gets_a_notice_before_the_first_shift() -> None:
    harness = MarketHarness()
    harness.do(Command(pb.AdmitCourierRequest(courier_id="bo", documents=(), **OLU)))
    assert informed(harness.do(intervention("send_notice", "bo", notice="Welcome.", **OLU))) == ["bo"]
