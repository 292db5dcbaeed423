"""Clients refund expenses to couriers in full, and nothing else in the books changes."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, WrongState
from dispatcher.ledger.journal import compute_imbalance
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from dispatcher.measures.catalogue.monetisation.take_rate import take_rate
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import MarketHarness

TOLL = pb.EXPENSE_KIND_TOLL
PARKING = pb.EXPENSE_KIND_PARKING
EXPENSES = st.lists(st.tuples(st.integers(1, 4), st.integers(1, 6000)), max_size=12)


def spend(harness: MarketHarness, amount: int, kind: pb.ExpenseKind.ValueType = TOLL, courier_id: str = "bo") -> None:
    harness.do(Command(pb.AddExpenseRequest(courier_id=courier_id, job_id="job", kind=kind, minor_units=amount)))


def aboard(chosen: pb.Policy | None = None) -> MarketHarness:
    harness = MarketHarness(chosen)
    harness.assign()
    harness.progress("ARRIVED")
    harness.progress("PICKED_UP")
    return harness


def served(expenses: list[tuple[int, int]]) -> tuple[MarketHarness, int]:
    """Serve a job, and return the market with the sum of the accepted expenses."""
    harness = aboard(policy.load("prop22"))
    for kind, amount in expenses:
        with suppress(DispatchError):
            spend(harness, amount, kind)
    harness.wait(600)
    harness.progress("COMPLETED")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    return harness, sum(expense.minor_units for expense in harness.job().expenses)


@given(EXPENSES)
def test_every_event_balances_and_fare_pay_and_earnings_stay_the_same(expenses) -> None:
    (plain, _) = served([])
    (harness, refunded) = served(expenses)
    assert all(compute_imbalance(event.expense_added.postings) == 0 for event in harness.log)
    ledger, faults = check_ledger(harness.log)
    before, _ = check_ledger(plain.log)
    assert faults == []
    assert {name: ledger.accounts[name] - before.accounts[name] for name in ledger.accounts} == {
        **dict.fromkeys(ledger.accounts, 0),
        "client": -refunded,
        "courier": refunded,
    }
    money = harness.job().money
    assert money.expenses_minor_units == refunded
    assert money.fare_minor_units == money.pay_minor_units + money.tax_minor_units + money.platform_minor_units
    couriers = [queries.courier(one.market, "bo") for one in (plain, harness)]
    assert couriers[0] == couriers[1], "earnings, on which pay floors depend, do not contain expenses"
    assert take_rate(compute_reading(harness.log)) == take_rate(compute_reading(plain.log))
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_expenses_stay_within_the_limits_of_the_policy_of_the_quote() -> None:
    chosen = policy.load("plain")
    del chosen.expenses[:]
    chosen.expenses.add(kind=TOLL, most_minor_units=1000)
    harness = aboard(chosen)
    raised = policy.load("plain")
    raised.ClearField("notice_period")
    harness.do(Command(pb.SetPolicyRequest(policy=raised, operator_id="olu")))
    with pytest.raises(WrongState, match="does not reimburse parking expenses"):
        spend(harness, 100, PARKING)
    spend(harness, 600)
    with pytest.raises(InvalidField, match=r"toll expenses are limited to \$10\.00 per job, and \$6\.00 has already"):
        spend(harness, 401)
    spend(harness, 400)
    assert [expense.minor_units for expense in harness.job().expenses] == [600, 400]


def test_only_the_courier_who_has_picked_a_job_up_can_add_expenses_to_it() -> None:
    harness = MarketHarness()
    harness.assign()
    with pytest.raises(WrongState, match="not been picked up yet"):
        spend(harness, 100)
    harness.progress("PICKED_UP")
    with pytest.raises(DispatchError, match="not assigned to this courier"):
        spend(harness, 100, courier_id="eve")
    harness.progress("COMPLETED")
    harness.wait(1800)
    with pytest.raises(WrongState, match="has ended"):
        spend(harness, 100)


def test_measures_do_not_count_expenses_as_pay() -> None:
    harness, refunded = served([(TOLL, 700)])
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    assert refunded == 700
    assert "expense" not in measures.records.money.pay
