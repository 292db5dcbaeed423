"""If a job fails, the client pays for the served part. The courier gets the full pay, at once or after a review."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.errors import WrongState
from dispatcher.core.times import duration
from dispatcher.explain.decisions import explain
from dispatcher.log.verification import violations
from dispatcher.market import Market, queries
from dispatcher.money import ledger
from dispatcher.money.ledger_check import check_ledger
from dispatcher.money.prices import Served, Surge, price_job, served_fare
from dispatcher.money.tariffs import rates_of
from gig.v1 import events_pb2, job_pb2, policy_pb2
from tests.dispatcher.market.reviews.helpers import OVERTURNED, UPHELD, decide, decision_of
from tests.support.kit import HERE, THERE, Bench, stop

PLACES = (40.753, -73.985), (40.757, -73.973), (40.77, -73.96)


def after(*steps: str) -> Bench:
    """Return a market in which Bo has reported these steps for the first of three stops."""
    chosen = policy.load("plain")
    fare, chosen.tax_basis_points = chosen.fares[0], 1000
    fare.base, fare.per_km, fare.per_minute, fare.per_stop, fare.minimum = 200, 1000, 60, 150, 0
    bench = Bench(chosen)
    bench.online()
    bench.place(stops=[stop(at, service_time=duration(60_000_000)) for at in PLACES])
    bench.round()
    bench.answer(bench.job().offer_id)
    bench.progress("PICKED_UP")
    for number, step in enumerate(steps, 1):
        bench.progress(step, stop=number)
    return bench


def end(bench: Bench, by: str = "courier") -> events_pb2.Event:
    cancel = commands.CancelJobByOperator(operator_id="olu", reason="flat tyre", job_id="job")
    events = bench.fail_at_door() if by == "courier" else bench.do(cancel)
    return next(event for event in events if event.HasField("job_failed"))


@pytest.mark.parametrize("by", ["courier", "operator"])
@pytest.mark.parametrize(
    ("steps", "legs"), [(["COMPLETED"], 1), (["COMPLETED", "FAILED"], 1), (["FAILED", "COMPLETED", "ARRIVED"], 2)]
)
def test_the_client_pays_up_to_the_last_served_stop(by: str, steps: list[str], legs: int) -> None:
    bench = after(*steps)
    end(bench, by)
    job = bench.job()
    way = sum(record.distance_metres + record.duration.seconds for record in job.stops[:legs])
    assert job.money.fare_minor_units == 200 + way + 60 + 150 < job.fare.total.minor_units
    assert job.money.tax_minor_units == ledger.tax_inside(job.money.fare_minor_units, 1000)
    assert job.money.pay_minor_units == job.pay.total.minor_units
    assert check_ledger(bench.log)[1] == []


@pytest.mark.parametrize("steps", [[], ["ARRIVED"], ["FAILED"]])
def test_the_client_pays_nothing_without_a_served_stop(steps: list[str]) -> None:
    bench = after(*steps)
    assert not end(bench).job_failed.decision_id
    assert bench.job().money.fare_minor_units == 0


def test_client_and_courier_each_see_the_calculation_of_their_own_amount() -> None:
    event = end(after("COMPLETED"))
    decision_id, in_force = event.job_failed.decision_id, policy_pb2.Policy()
    said = {who: explain(event, decision_id, who, in_force).sentence for who in ("ann", "bo")}
    assert "1 of 3 stops × $4.50 (3 stops × $1.50): $1.50" in said["ann"]
    assert "The pay stays the same. You get" in said["bo"]
    assert "$4.50" not in said["bo"]


@given(st.lists(st.integers(0, 900), min_size=5, max_size=5), st.integers(1, 300), st.data())
def test_the_served_part_never_costs_more_than_the_quote(rates: list[int], surge: int, data: st.DataObject) -> None:
    tariff = policy_pb2.Tariff(**dict(zip(("base", "per_km", "per_minute", "per_stop", "minimum"), rates, strict=True)))
    job = job_pb2.Job(spec={"stops": [{}, {}]}, trip_distance_metres=3000, trip_duration={"seconds": 600})
    in_dollars = rates_of(tariff, "USD")
    price_job(job, in_dollars, in_dollars, policy_pb2.Policy(currency_code="USD"), Surge(surge))
    served = Served(*data.draw(st.tuples(st.integers(0, 3000), st.integers(0, 700), st.integers(1, 2))))
    assert 0 <= sum(line.minor_units for line in served_fare(job, served)) <= job.fare.total.minor_units


def failed_after(share: float, seconds: int, toll: int = 0, *, checks_reports: bool = True) -> Bench:
    """Return a market in which Bo has given up a job, this long after its pickup and at this share of its trip."""
    chosen = policy.load("plain")
    if not checks_reports:
        chosen.ClearField("plausibility")
    bench = Bench(chosen)
    bench.assign()
    bench.progress("PICKED_UP")
    if toll:
        bench.do(commands.AddExpense(courier_id="bo", job_id="job", kind=job_pb2.EXPENSE_KIND_TOLL, minor_units=toll))
    latitude, longitude = (start + share * (end - start) for start, end in zip(HERE, THERE, strict=True))
    bench.fail_after(HERE, (latitude, longitude), seconds)
    return bench


def balances(bench: Bench) -> tuple[int, int]:
    """Return what Bo has got and what the client has paid, by a ledger without violations."""
    totals, wrong_amounts = check_ledger(bench.log)
    assert wrong_amounts == violations(bench.log) == []
    return totals.workers["bo"], -totals.accounts["client"]


STAYS = st.tuples(st.floats(0, 0.49), st.integers(0, 600))
JUMPS = st.tuples(st.floats(0, 1), st.integers(0, 100))


@given(STAYS | JUMPS, st.integers(0, 5000), st.booleans(), st.sampled_from([UPHELD, OVERTURNED]))
@settings(max_examples=30, deadline=None)
def test_a_failed_trip_that_was_not_driven_is_paid_only_if_a_reviewer_decides_so(
    trip: tuple[float, int], toll: int, checks_reports: bool, outcome: int
) -> None:
    bench = failed_after(*trip, toll, checks_reports=checks_reports)
    job, (review,) = bench.job(), queries.reviews(bench.market).values()
    assert balances(bench) == (0, 0)
    assert not job.money.ListFields()
    assert Market.restore(bench.market.snapshot()).snapshot() == Market.replay(bench.log).snapshot()
    decide(bench, review.review_id, outcome=outcome)
    assert balances(bench) == (job.pay.total.minor_units + toll if outcome == OVERTURNED else 0, 0)


def test_a_failure_at_the_door_is_paid_at_once() -> None:
    bench = failed_after(1.0, 300, toll=250)
    assert balances(bench) == (bench.job().pay.total.minor_units + 250, 250)
    assert not queries.reviews(bench.market)


def test_a_courier_who_stands_at_the_drop_off_all_the_time_has_not_driven_the_trip() -> None:
    bench = Bench()
    bench.assign()
    bench.progress("PICKED_UP")
    bench.fail_after(THERE, THERE, 600)
    assert balances(bench) == (0, 0)


def test_reports_of_stops_do_not_prove_that_the_trip_was_driven() -> None:
    bench = after("FAILED", "FAILED", "ARRIVED")
    bench.wait(bench.job().trip_duration.seconds)
    bench.progress("FAILED")
    assert balances(bench) == (0, 0)


def test_each_held_pay_has_its_own_review_in_which_the_courier_is_heard() -> None:
    bench = failed_after(0.0, 5)
    bench.place("second")
    bench.round()
    bench.answer(bench.job("second").offer_id)
    for step in ("PICKED_UP", "FAILED"):
        bench.progress(step, "second")
    first, second = queries.reviews(bench.market).values()
    flag = decision_of(bench, first.decision_id)
    assert flag.sentence == (
        "Job job was reported as failed 5 s after the pickup, with 1.4 km of the trip left. "
        "A human will check it, and decide whether you get the pay and expenses of this job."
    )
    flag.contest_by_time.FromMicroseconds(bench.now + 1)
    bench.do(commands.ContestDecision(decision=flag, person_id="bo", statement="flat tyre"))
    assert first.statement.endswith("only if you overturn this flag.\n\nflat tyre")
    assert second.job_id == "second"
    bench.do(commands.GoOffline(courier_id="bo"))
    with pytest.raises(WrongState, match="a review of this account is open"):
        bench.do(commands.ErasePerson(person_id="bo", pseudonym="erased-1"))


def test_the_guarantee_per_mile_does_not_replace_held_pay() -> None:
    bench = Bench(policy.load("prop22"))
    bench.online()
    bench.place(stops=[stop(PLACES[-1])])
    bench.round()
    bench.answer(bench.job().offer_id)
    bench.progress("PICKED_UP")
    bench.progress("ARRIVED", stop=1)
    bench.progress("FAILED")
    assert any(event.period_settled.engaged_metres for event in bench.wait(15 * 86_400))
    assert balances(bench) == (0, 0)
