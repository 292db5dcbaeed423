"""Every ended job has amounts, which say what the client owes and which expenses were dropped."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.market import queries
from dispatcher.market.job_model import lifecycle
from gig.v1 import pb
from tests.support.kit import MarketHarness


@pytest.mark.parametrize("state", pb.JobState.values()[1:])
def test_a_job_has_amounts_once_it_has_ended_even_if_nothing_was_posted(state) -> None:
    job = pb.Job(state=state, fare={"total": {"minor_units": 746}})
    queries.finish_bill(MarketHarness().market, job)
    assert (job.HasField("money"), job.money.fare_minor_units) == (state in lifecycle.TERMINAL, 0)


def test_a_free_cancellation_costs_nothing() -> None:
    harness = MarketHarness()
    harness.place()
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    job = copy_message(harness.job())
    queries.finish_bill(harness.market, job)
    assert job.fare.total.minor_units
    assert (job.HasField("money"), job.money.fare_minor_units, job.money.pay_minor_units) == (True, 0, 0)


@pytest.mark.parametrize(("charged", "dropped"), [(1250, []), (500, [750]), (750, [500]), (0, [750, 500])])
def test_an_expense_that_is_not_charged_is_marked(charged: int, dropped: list[int]) -> None:
    tolls = [{"kind": pb.EXPENSE_KIND_TOLL, "minor_units": amount} for amount in (750, 500)]
    job = pb.Job(state=lifecycle.COMPLETED, expenses=tolls, money={"expenses_minor_units": charged})
    queries.finish_bill(MarketHarness().market, job)
    assert [expense.minor_units for expense in job.expenses if expense.is_dropped] == dropped
