"""Operators adjust pay and refund clients. Every amount has a counterpart, and none exceeds what it corrects."""

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, NotFound, WrongState
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention

OLU = {"operator_id": "olu", "reason": "the app was down"}
DAY_S = 86_400


def adjust(harness: MarketHarness, amount: int, **more: object) -> pb.OperatorActed:
    past = more.pop("past", None)
    command = intervention("adjust_pay", "bo", adjustment={"minor_units": amount, **more}, past=past, **OLU)
    return harness.do(command)[0].operator_acted


def refund(harness: MarketHarness, amount: int | None = None, **more: object) -> None:
    harness.do(intervention("refund", "job", refund_minor_units=amount, refund_all=amount is None, **OLU, **more))


@pytest.fixture
def served() -> MarketHarness:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    return harness


def test_an_adjustment_is_explained_to_the_courier_and_balances(served: MarketHarness) -> None:
    adjust(served, 500, job_id="job")
    event = served.log[-1]
    (key,) = find_decisions(event)
    decision = explain(event, key.decision_id, key.person_id, pb.Policy())
    expected = "An operator adjusted your pay for job job. You get $5.00. Reason: the app was down"
    assert (key.person_id, decision.sentence) == ("bo", expected)
    assert check_ledger(served.log)[1] == []


@pytest.mark.parametrize("amounts", [{}, {"refund_minor_units": 100, "refund_all": True}])
def test_a_refund_needs_either_an_amount_or_refund_all(served: MarketHarness, amounts: dict) -> None:
    with pytest.raises(InvalidField, match="refund_all"):
        served.do(intervention("refund", "job", **amounts, **OLU))


def test_only_an_earlier_adjustment_can_be_taken_back(served: MarketHarness) -> None:
    with pytest.raises(InvalidField, match="only reverse an earlier adjustment"):
        adjust(served, -1)
    first = adjust(served, 500).decision_id
    adjust(served, -300, corrected_decision_id=first)
    resumed = MarketHarness.after(served.log)
    resumed.market = Market.restore(served.market.snapshot())
    for harness in (served, resumed):
        with pytest.raises(InvalidField, match=r"\$2\.00 of the adjustment is left"):
            adjust(harness, -201, corrected_decision_id=first)
        adjust(harness, -200, corrected_decision_id=first)


def test_after_30_days_an_adjustment_can_no_longer_be_taken_back(served: MarketHarness) -> None:
    first = adjust(served, 500).decision_id
    served.wait(31 * DAY_S)
    with pytest.raises(NotFound, match="in the last 30 days"):
        adjust(served, -1, corrected_decision_id=first)


def test_pay_is_not_adjusted_for_the_job_of_another_courier(served: MarketHarness) -> None:
    served.online("eve")
    command = intervention("adjust_pay", "eve", adjustment={"minor_units": 100, "job_id": "job"}, **OLU)
    with pytest.raises(WrongState, match=r"omit adjustment\.job_id"):
        served.do(command)


def test_a_client_gets_back_at_most_what_they_paid_and_the_courier_keeps_the_pay(served: MarketHarness) -> None:
    served.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=200)))
    paid = served.job().money.fare_minor_units + 200
    pay = served.job().money.pay_minor_units
    refund(served, 150)
    with pytest.raises(InvalidField, match=rf"at most \${(paid - 150) / 100:.2f}:"):
        refund(served, paid)
    refund(served)
    money = served.job().money
    assert (money.refunded_minor_units, money.pay_minor_units) == (paid, pay)
    with pytest.raises(WrongState, match="nothing left to refund"):
        refund(served)
    checked, faults = check_ledger(served.log)
    assert (checked.refunded, faults) == (paid, [])


def test_a_job_that_left_the_memory_can_be_refunded(served: MarketHarness) -> None:
    past = commands.PastJob(job=served.job())
    served.wait(DAY_S)
    served.online("eve")
    refund(served, past=past)
    event = served.log[-1]
    assert event.job_refunded.job.money.refunded_minor_units == past.job.money.fare_minor_units
    assert queries.jobs(served.market).get("job") is None


def test_a_job_in_progress_is_not_refunded() -> None:
    harness = MarketHarness()
    harness.assign()
    with pytest.raises(WrongState, match="has not ended"):
        refund(harness)


def test_the_ledger_check_finds_a_refund_of_more_than_was_paid(served: MarketHarness) -> None:
    refund(served)
    twice = served.log[-2]
    assert twice.operator_acted.intervention.kind == pb.INTERVENTION_KIND_REFUND
    assert any("exceed what its client has paid" in fault for fault in check_ledger([*served.log, twice])[1])
