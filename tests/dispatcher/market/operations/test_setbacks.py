"""The market remembers closed doors and jobs that are handed back, until they are settled."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention
from tests.support.market.operations import AGREED, BY, assign


def listed(harness: MarketHarness) -> list[tuple[str, str]]:
    """Return the setbacks after a restart."""
    return [(one.courier_id, one.reason) for one in queries.setbacks(Market.restore(harness.market.snapshot()))]


def at_the_door(**more: object) -> MarketHarness:
    harness = MarketHarness()
    harness.online()
    harness.place(kind="JOB_KIND_DELIVERY", **more)
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    harness.progress("ARRIVED", stop=200)
    return harness


@pytest.mark.parametrize("wage", [0, 1500])
def test_a_job_that_is_handed_back_is_listed_until_it_has_a_courier(wage) -> None:
    harness = MarketHarness(policy.parse(f'extends = "plain"\n[employment]\nhourly_wage = {wage}', "test"))
    harness.assign()
    harness.progress("FAILED", reason="flat tyre")
    assert listed(harness) == [("bo", "flat tyre")]
    assign(harness, mode=AGREED)
    assert not listed(harness)


@pytest.mark.parametrize("wage", [0, 1500])
def test_a_declined_offer_is_listed_only_if_the_courier_is_employed(wage) -> None:
    harness = MarketHarness(policy.parse(f'extends = "plain"\n[employment]\nhourly_wage = {wage}', "test"))
    harness.online()
    harness.place()
    assign(harness)
    answer = {"offer_id": harness.job().offer_id, "answer": "ANSWER_DECLINE", "reason": "too heavy"}
    harness.do(Command(pb.AnswerOfferRequest(courier_id="bo", answer=answer)))
    assert bool(listed(harness)) == bool(wage)


@pytest.mark.parametrize("kind", ["record_step", "mark_resolved"])
def test_a_closed_door_is_listed_from_the_wait_until_an_operator_acts(kind) -> None:
    harness = at_the_door()
    assert [len(list(queries.long_stays(harness.market, harness.now + s * SECOND))) for s in (-1, 600)] == [0, 1]
    harness.progress("FAILED", nobody_there=True, reason="no bell")
    assert listed(harness) == [("bo", "no bell")]
    harness.do(intervention(kind, "job", completion={"step": "PROGRESS_STEP_TRY_AGAIN"}, **BY))
    assert not listed(harness)


def test_cash_that_differs_is_settled_once() -> None:
    harness = at_the_door(collect_minor_units=500)
    harness.progress("COMPLETED", cash_minor_units=400, cash_reason="no change")
    harness.do(intervention("mark_resolved", "job", **BY))
    assert not queries.cash_differences(harness.market)
    with pytest.raises(WrongState, match="no open problem"):
        harness.do(intervention("mark_resolved", "job", **BY))
