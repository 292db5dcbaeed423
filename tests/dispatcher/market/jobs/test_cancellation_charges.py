"""A client who calls a job off later never pays less."""

from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.explain.decisions import explain
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market.job_model.stops import DROPOFF_ID, is_returning
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention, north, stop
from tests.support.market.changes import accept, answer, dropoff, quote

BY_CLIENT = Command(pb.CancelJobRequest(client_id="ann", job_id="job"))
FEES = st.integers(0, 3000)
ROWS = st.fixed_dictionaries(
    {"fee_minor_units": FEES},
    optional={
        "by": st.sampled_from(["ACTOR_CLIENT", "ACTOR_OPERATOR"]),
        "state": st.sampled_from(["JOB_STATE_ASSIGNED", "JOB_STATE_AT_PICKUP"]),
    },
)


def by_operator(fault: str = "CLIENT") -> Command:
    return intervention("cancel_job", "job", operator_id="olu", reason="a call", fault=f"FAULT_{fault}")


def accepted(rows: list[dict], stops: int = 0, kind: str = "DELIVERY") -> MarketHarness:
    """Return a market with these fees, in which Bo has accepted a job."""
    rules = policy.load("plain")
    rules.ClearField("cancellations")
    rules.jobs.ClearField("cancellation_grace")
    rules.jobs.nobody_there.follow_up = pb.FOLLOW_UP_KIND_RETURN
    rules.tax_basis_points = 1000
    for row in rows:
        rules.cancellations.add(fault="FAULT_CLIENT", **row)
    harness = MarketHarness(rules)
    harness.online()
    between = [stop(north(3000 * (number + 1))) for number in range(stops)]
    harness.place(kind=f"JOB_KIND_{kind}", stops=between, dropoff=north(12_000))
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def charge(harness: MarketHarness, command: Command) -> int:
    """Return what the client would pay if a command cancelled the job now, and goods that are aboard returned."""
    ended = MarketHarness.after(harness.log)
    if not is_returning(ended.job()):
        ended.do(command)
    if ended.state() == "PICKED_UP":
        ended.progress("COMPLETED")
    assert check_ledger(ended.log)[1] == []
    return ended.job().money.fare_minor_units


@given(st.lists(ROWS, max_size=3), st.lists(st.sampled_from(["COMPLETED", "FAILED"]), max_size=2))
def test_the_charge_never_falls_as_the_job_advances(rows: list[dict], steps: list[str]) -> None:
    harness = accepted(rows, len(steps))
    before = []
    for step in ("ARRIVED", "PICKED_UP"):
        before += [charge(harness, BY_CLIENT), charge(harness, by_operator())]
        harness.progress(step)
    charges = [max(before), charge(harness, by_operator())]
    for stop_id, step in [*enumerate(steps, 1), (DROPOFF_ID, "ARRIVED")]:
        harness.progress(step, stop=stop_id)
        charges.append(charge(harness, by_operator()))
    harness.wait(900)
    harness.progress("FAILED", nobody_there=True)
    charges.append(charge(harness, by_operator()))
    assert charges == sorted(charges)
    harness.progress("FAILED", goods_left=True, reason="in the depot")
    assert harness.job().money.fare_minor_units >= max(before)


@given(FEES, st.lists(st.integers(1, 20), min_size=1, max_size=3, unique=True))
def test_a_trip_that_is_cut_short_costs_its_tariff_but_at_least_the_fee(fee: int, ends: list[int]) -> None:
    harness = accepted([{"fee_minor_units": fee}])
    without_fee = accepted([])
    least = min(fee, harness.job().fare.total.minor_units)
    for one in (harness, without_fee):
        one.progress("PICKED_UP")
        for end in ends:
            change = quote(one, to=dropoff(north(500 * end)))
            accept(one, change)
            answer(one, change)
        one.progress("COMPLETED")
    assert harness.job().money.fare_minor_units == max(least, without_fee.job().money.fare_minor_units)


def test_the_fee_needs_the_clients_fault_has_no_tax_and_is_explained() -> None:
    harness = accepted([{"fee_minor_units": 400}], kind="RIDE")
    harness.progress("PICKED_UP")
    assert {charge(harness, by_operator(fault)) for fault in ("PLATFORM", "COURIER", "NOBODY")} == {0}
    event = harness.do(by_operator())[-1]
    job = harness.job()
    assert (job.money.fare_minor_units, job.money.tax_minor_units) == (400, 0)
    assert job.money.pay_minor_units == job.pay.total.minor_units
    decision = explain(event, event.job_failed.decision_id, "ann", policy.load("plain"))
    assert "the minimum charge is the cancellation fee" in decision.sentence
