"""Operators correct jobs that have ended, by new entries."""

from collections import Counter
from typing import Any

import pytest
from hypothesis import HealthCheck, example, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import timestamp
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.ledger.accounts import CLIENT_CASH, COURIER_CASH
from dispatcher.ledger.journal import CLIENT, COURIER
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from gig.v1 import pb
from tests.services.worker.money.test_held_money import decide
from tests.sizes import costly
from tests.support.accounts import open_balances
from tests.support.coop import MONTHS, OLU, Coop
from tests.support.kit import THERE, intervention, place_at
from tests.support.logs import violations

PARCEL = {"kind": pb.JOB_KIND_DELIVERY, "collect_minor_units": 3500}


async def correct(coop: Coop, kind: str, job_id: str, **correction: Any) -> None:
    await coop.do(intervention(kind, job_id, correction=correction, **OLU))


EARLIER = {
    "tip": lambda coop, job_id: coop.tip(job_id),
    "refund": lambda coop, job_id: coop.do(intervention("refund", job_id, refund_minor_units=150, **OLU)),
    "charge": lambda coop, job_id: correct(coop, "add_charge", job_id, charge_minor_units=833, pay_minor_units=500),
    "cash": lambda coop, job_id: correct(coop, "correct_cash", job_id, cash_minor_units=1234),
}


@costly(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(earlier=st.lists(st.sampled_from(list(EARLIER)), unique=True), pays_cash=st.booleans(), is_old=st.booleans())
@example(earlier=list(EARLIER), pays_cash=True, is_old=True)
async def test_after_a_delivery_is_taken_back_the_books_are_as_if_it_had_not_happened(
    coop, earlier, pays_cash, is_old
) -> None:
    async with coop("tax_basis_points = 810") as here:
        job_id = await here.serve(end="EXPENSE", pays_cash=pays_cash, **PARCEL)
        for name in earlier:
            await EARLIER[name](here, job_id)
        if is_old:
            await here.go_to(MONTHS[1])
            assert job_id not in queries.jobs(here.market.host.market)

        await correct(here, "take_back_delivery", job_id)

        log = await here.market.log()
        ledger, faults = check_ledger(log)
        totals = (*ledger.accounts.values(), *ledger.lines.values(), *ledger.held.values())
        assert (faults, violations(log), any(totals), open_balances(here.market.host.market)) == ([], [], False, {})
        assert (await here.olu.job(job_id)).money == pb.JobMoney()


async def test_a_delivery_is_taken_back_once_and_a_linked_job_has_its_fare(coop) -> None:
    async with coop() as here:
        deadline = timestamp(here.market.clock.now() + 3_600_000_000)
        job_id = await here.serve(dropoff_before=deadline, **PARCEL)
        await here.market.pass_(7200)
        await correct(here, "take_back_delivery", job_id, goods_place=place_at(THERE))

        old = await here.olu.job(job_id)
        new = await here.olu.job(old.replaced_by.job_id)
        assert (old.state, old.outcome) == (pb.JOB_STATE_COMPLETED, pb.JOB_OUTCOME_TAKEN_BACK)
        assert (new.state, new.replaces.job_id, new.fare) == (pb.JOB_STATE_QUEUED, job_id, old.fare)
        assert (new.stops[0].place, new.stops[1].collect_minor_units) == (place_at(THERE), 3500)

        with pytest.raises(WrongState, match="already been reversed"):
            await correct(here, "take_back_delivery", job_id)
        with pytest.raises(WrongState, match="only a completed job"):
            await here.do(Command(pb.AddTipRequest(client_id="shop", job_id=job_id, minor_units=300)))
        with pytest.raises(WrongState, match="has not ended"):
            await correct(here, "add_charge", new.job_id, charge_minor_units=100)


async def test_corrections_of_a_settled_month_are_open_in_the_present_one(coop) -> None:
    async with coop("tax_basis_points = 2500") as here:
        job_id = await here.serve(**PARCEL)
        await here.go_to(MONTHS[1])
        await here.settle(MONTHS[0])
        settled = (await here.olu.month(MONTHS[0])).periods

        await correct(here, "correct_cash", job_id, cash_minor_units=5300)
        await correct(here, "correct_cash", job_id, cash_minor_units=3000)
        await correct(here, "add_charge", job_id, charge_minor_units=1000, pay_minor_units=300)

        periods = (await here.olu.month(MONTHS[1])).periods
        amounts = Counter({period.account: period.amounts.open for period in periods})
        assert amounts == {COURIER_CASH: -500, CLIENT_CASH: -500, CLIENT: 1000, COURIER: 300}
        assert sum(period.amounts.tax for period in periods) == 200
        assert (await here.olu.month(MONTHS[0])).periods == settled
        assert (await here.olu.job(job_id)).stops[1].cash_taken.minor_units == 3000


async def test_the_courier_reads_what_has_changed_and_can_contest_it(coop) -> None:
    async with coop() as here:
        job_id = await here.serve(**PARCEL)
        await correct(here, "correct_cash", job_id, cash_minor_units=0)

        event = (await here.market.log())[-2]
        key = next(key for key in find_decisions(event) if key.person_id == "bo")
        decision = explain(event, key.decision_id, "bo", queries.policy(here.market.host.market))
        assert (
            decision.sentence
            == "An operator corrected the cash collected for job job-1 from $35.00 to $0.00. Reason: agreed"
        )
        assert decision.HasField("contest_by_time")


async def test_a_courier_who_is_paid_by_the_hour_gets_no_part_of_a_charge(coop) -> None:
    async with coop("employment.hourly_wage = 1500") as here:
        job_id = await here.serve(**PARCEL)
        with pytest.raises(InvalidField, match="pay_minor_units"):
            await correct(here, "add_charge", job_id, charge_minor_units=1000, pay_minor_units=300)


async def test_a_review_releases_no_money_of_a_delivery_that_was_taken_back(coop) -> None:
    async with coop() as here:
        job_id = await here.serve(end="EXPENSE", **PARCEL)
        assert (await here.olu.job(job_id)).money.held_minor_units >= 250  # no position supports the toll

        await correct(here, "take_back_delivery", job_id)
        await decide(here.market, "ria", "OVERTURNED")
        assert not {"bo", "shop"} & {person_id for person_id, _ in open_balances(here.market.host.market)}
        assert check_ledger(await here.market.log())[1] == []
