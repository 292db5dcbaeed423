"""An operator records steps for a courier whose phone is dead. They count as the courier's, and nothing is held."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.redaction import Erased
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain import sentences
from dispatcher.ledger.accounts import COURIER_CASH
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market
from dispatcher.market.state.feature import TouchedRecords
from gig.v1 import pb
from tests.dispatcher.market.changes.helpers import aboard
from tests.support.accounts import open_balances
from tests.support.kit import HERE, THERE, MarketHarness, intervention, place_at, stop
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, assign
from tests.support.phones import PhoneBench, between

MIDDLE = between(HERE, THERE, 0.5)
STEPS = [
    ("ARRIVED", 0),
    ("PICKED_UP", 0),
    ("ARRIVED", 1),
    ("COMPLETED", 1),
    ("ARRIVED_AT_DROPOFF", 0),
    ("COMPLETED", 0),
]
PLACES = [HERE, HERE, MIDDLE, MIDDLE, THERE, THERE]


def accepted(*, proofs: bool = False, **more: object) -> PhoneBench:
    harness = PhoneBench(policy.load("plain"))
    harness.online()
    stops = [stop(MIDDLE, proof=pb.PROOF_KIND_PHOTO if proofs else 0, collect_minor_units=300)]
    codes = {"needs_pickup_code": True, "proof": pb.PROOF_KIND_CODE} if proofs else {}
    harness.accept(kind=pb.JOB_KIND_DELIVERY, stops=stops, **codes, **more)
    return harness


def record(harness: MarketHarness, step: str = "COMPLETED", number: int = 0, **more: object) -> list:
    chosen = pb.ProgressStep.Value(f"PROGRESS_STEP_{step}")
    past = more.pop("past", None)
    return harness.do(
        intervention("complete_job", "job", completion={"step": chosen, "stop": number, **more}, past=past, **BY)
    )


def report(harness: PhoneBench, steps: slice) -> None:
    for (step, number), place in zip(STEPS[steps], PLACES[steps], strict=True):
        harness.drive(place, 420)
        harness.progress(step, stop=number)


def money(harness: PhoneBench) -> tuple:
    accounts = open_balances(harness.market)
    return harness.balances(), harness.job().money, accounts


@pytest.mark.parametrize("pays_cash", [False, True])
def test_steps_with_their_times_cost_and_pay_the_same_as_the_reports_of_the_courier(pays_cash) -> None:
    by_courier = accepted(pays_cash=pays_cash)
    harness = accepted(proofs=True, pays_cash=pays_cash)
    report(by_courier, slice(None))
    began_us = harness.now
    before = harness.market.snapshot()
    harness.wait(3000)
    for place, (step, number) in enumerate(STEPS, 1):
        record(harness, step, number, occurred_time=timestamp(began_us + place * 420 * SECOND))
    assert harness.job().end_time == by_courier.job().end_time
    assert money(harness) == money(by_courier)
    assert (harness.held(), harness.reviews()) == (0, [])
    after = harness.market.snapshot()
    assert (after.delays.legs, after.learned_groups) == (before.delays.legs, before.learned_groups)


@pytest.mark.parametrize("reported", range(len(STEPS)))
def test_an_operator_completes_a_job_after_any_step_and_the_phone_can_repeat_them(reported) -> None:
    harness = accepted()
    report(harness, slice(reported))
    fare = harness.job().fare.total.minor_units
    pay = harness.job().pay.total.minor_units
    harness.wait(1800)
    record(harness)
    assert (harness.state(), harness.job().ended_by, harness.courier_state()) == (
        "COMPLETED",
        pb.ACTOR_OPERATOR,
        "FREE",
    )
    assert (harness.balances(), harness.held(), harness.reviews()) == ((pay, fare), 0, [])
    assert open_balances(harness.market)["bo", COURIER_CASH] == -300
    for step, number in STEPS[reported:]:
        with pytest.raises(WrongState, match="an operator has ended it"):
            harness.progress(step, stop=number)
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_the_legs_that_an_operator_vouches_for_are_paid_when_the_phone_returns() -> None:
    harness = accepted()
    harness.wait(600)
    record(harness, "COMPLETED", 1)
    harness.restart()
    harness.move(MIDDLE)
    report(harness, slice(4, None))
    assert (harness.state(), harness.held(), harness.job().ended_by) == ("COMPLETED", 0, pb.ACTOR_COURIER)
    assert harness.log[-1].job_completed.unproven_basis_points == 0


@pytest.mark.parametrize(
    ("before", "step", "state"), [("ARRIVED", "NO_SHOW", "CANCELLED"), ("PICKED_UP", "FAILED", "FAILED")]
)
def test_an_operator_records_other_ends_and_a_closing_shift_ends_with_them(before, step, state) -> None:
    harness = accepted()
    record(harness, before)
    if before == "PICKED_UP":
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(900)
    record(harness, step)
    assert (harness.state(), harness.job().ended_by, harness.held()) == (state, pb.ACTOR_OPERATOR, 0)
    assert harness.courier_state() == ("OFFLINE" if before == "PICKED_UP" else "FREE")
    assert harness.balances()[0] > 0


@pytest.mark.parametrize(
    ("more", "text"),
    [
        ({"occurred_time": timestamp(1)}, "previous step"),
        ({"occurred_time": timestamp(2**51)}, "at most"),
        ({"number": 2}, "must be the id of a stop"),
    ],
)
def test_a_step_at_an_impossible_time_or_stop_is_refused(more, text) -> None:
    with pytest.raises(InvalidField, match=text):
        record(accepted(), **more)


def test_an_operator_records_that_nobody_was_there_and_that_the_goods_are_back() -> None:
    harness = PhoneBench(
        policy.parse('extends = "plain"\n[jobs.nobody_there]\nfollow_up = "FOLLOW_UP_KIND_RETURN"', "test")
    )
    harness.online()
    harness.accept(kind=pb.JOB_KIND_DELIVERY)
    record(harness, "PICKED_UP")
    record(harness, "FAILED", nobody_there=True)
    record(harness)
    assert harness.job().outcome == pb.JOB_OUTCOME_RETURNED
    assert (harness.job().ended_by, harness.held()) == (pb.ACTOR_OPERATOR, 0)
    assert harness.balances()[0] == harness.job().pay.total.minor_units


@pytest.mark.parametrize(("fare_share", "pay_share"), [(0, 10_000), (5000, 3333), (10_000, 0)])
@pytest.mark.parametrize("pays_cash", [False, True])
@pytest.mark.parametrize("is_past", [False, True])
def test_a_job_that_ended_after_lost_contact_is_completed_with_the_money_of_any_other(
    fare_share: int, pay_share: int, pays_cash: bool, is_past: bool
) -> None:
    chosen = policy.load("plain")
    chosen.jobs.lost_contact.fare_basis_points = fare_share
    chosen.jobs.lost_contact.pay_basis_points = pay_share

    usual = MarketHarness(chosen)
    lost = MarketHarness(chosen)
    past = None
    for harness in (usual, lost):
        harness.online()
        stops = [stop(MIDDLE, collect_minor_units=300)]
        harness.place(kind=pb.JOB_KIND_DELIVERY, stops=stops, collect_minor_units=70, pays_cash=pays_cash)
        assign(harness, mode=AGREED)
        harness.progress("PICKED_UP")

    lost.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(lost.now))))
    lost.wait(3 * 3600)
    lost.end_lost_delivery()
    record(lost, number=1)
    assert lost.state() == "FAILED"

    if is_past:
        past = commands.PastJob(job=lost.job())
        lost.wait(86_400)
        lost.online("cy")

    done = record(lost, past=past)[-1].lost_job_completed.job
    record(usual)
    assert (done.state, done.ended_by) == (pb.JOB_STATE_COMPLETED, pb.ACTOR_OPERATOR)
    found = [
        (money.fare_minor_units, money.pay_minor_units, open_balances(harness.market), wrong)
        for harness, money in ((lost, done.money), (usual, usual.job().money))
        for _, wrong in [check_ledger(harness.log)]
    ]
    assert found[0] == found[1]

    assert violations(lost.log) == []
    assert Market.replay(lost.log).snapshot() == Market.restore(lost.market.snapshot()).snapshot()
    with pytest.raises(WrongState, match="is completed"):
        record(lost, past=commands.PastJob(job=done))


def test_a_job_does_not_return_to_a_courier_who_has_been_erased() -> None:
    harness = accepted()
    harness.do(Command(commands.EndSilentShift(courier_id="bo")))
    harness.market.rename_person(Erased("bo", "erased-0123456789abcdef", frozenset()), TouchedRecords())
    with pytest.raises(WrongState, match="has no courier"):
        record(harness)


@pytest.mark.parametrize(
    ("step", "more", "sentence"),
    [
        ("TRY_AGAIN", {}, "arranged a second delivery attempt"),
        ("TRY_AGAIN", {"place": place_at(MIDDLE)}, "redirected job job to a different address."),
        ("RETURN", {}, "arranged a return for job job."),
        ("RETURN", {"place": place_at(MIDDLE)}, "arranged a return to a different address for job job."),
        ("FAILED", {}, "ended job job without having the goods returned."),
    ],
)
def test_the_courier_reads_what_the_desk_chose_after_nobody_was_there(step: str, more: dict, sentence: str) -> None:
    harness = aboard("SECOND_ATTEMPT")

    def explained(step: str, **fields: object) -> str:
        events = harness.do(
            intervention("record_step", "job", completion={"step": f"PROGRESS_STEP_{step}", **fields}, **BY)
        )
        return sentences.explain_intervention(events[0].operator_acted)

    assert "recorded progress" in explained("FAILED", nobody_there=True)
    assert sentence in explained(step, **more)
