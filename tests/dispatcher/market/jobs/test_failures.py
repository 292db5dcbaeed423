"""If a job fails, the client pays for the served part. The courier earns the full pay."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import duration
from dispatcher.explain.decisions import explain
from dispatcher.ledger import journal
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market.job_model.orders import fill_order
from dispatcher.pricing.prices import Served, Surge, price_job, prorate_fare
from dispatcher.pricing.tariffs import to_rates
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention, stop

PLACES = (40.753, -73.985), (40.757, -73.973), (40.77, -73.96)


def after(*steps: str) -> MarketHarness:
    """Return a market in which Bo has reported these steps for the first of three stops."""
    chosen = policy.load("plain")
    fare = chosen.fares[0]
    chosen.tax_basis_points = 1000
    fare.base = 200
    fare.per_km = 1000
    fare.per_minute = 60
    fare.per_stop = 150
    fare.minimum = 0
    harness = MarketHarness(chosen)
    harness.online()
    harness.place(stops=[stop(at, service_time=duration(60_000_000)) for at in PLACES])
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    for number, step in enumerate(steps, 1):
        harness.progress(step, stop=number)
    return harness


def end(harness: MarketHarness, by: str = "courier") -> pb.Event:
    cancel = intervention("cancel_job", "job", operator_id="olu", reason="flat tyre")
    events = harness.progress("FAILED") if by == "courier" else harness.do(cancel)
    return next(event for event in events if event.HasField("job_failed"))


@pytest.mark.parametrize("by", ["courier", "operator"])
@pytest.mark.parametrize(
    ("steps", "legs"), [(["COMPLETED"], 1), (["COMPLETED", "FAILED"], 1), (["FAILED", "COMPLETED", "ARRIVED"], 2)]
)
def test_the_client_pays_up_to_the_last_served_stop(by: str, steps: list[str], legs: int) -> None:
    harness = after(*steps)
    end(harness, by)
    job = harness.job()
    way = sum(record.distance_metres + record.duration.seconds for record in job.stops[1 : legs + 1])
    assert job.money.fare_minor_units == 200 + way + 60 + 150 < job.fare.total.minor_units
    assert job.money.tax_minor_units == journal.compute_included_tax(job.money.fare_minor_units, 100_000)
    assert job.money.pay_minor_units == job.pay.total.minor_units
    assert check_ledger(harness.log)[1] == []


@pytest.mark.parametrize("steps", [[], ["ARRIVED"], ["FAILED"]])
def test_the_client_pays_nothing_without_a_served_stop(steps: list[str]) -> None:
    harness = after(*steps)
    assert not end(harness).job_failed.decision_id
    assert harness.job().money.fare_minor_units == 0


def test_client_and_courier_each_see_the_calculation_of_their_own_amount() -> None:
    event = end(after("COMPLETED"))
    decision_id = event.job_failed.decision_id
    in_force = pb.Policy()
    said = {who: explain(event, decision_id, who, in_force).sentence for who in ("ann", "bo")}
    assert "1 of 3 stops × $4.50 (3 stops × $1.50): $1.50" in said["ann"]
    assert "Your pay stays the same. You get" in said["bo"]
    assert "$4.50" not in said["bo"]


@given(st.lists(st.integers(0, 900), min_size=5, max_size=5), st.integers(1, 300), st.data())
def test_the_served_part_never_costs_more_than_the_quote(rates: list[int], surge: int, data: st.DataObject) -> None:
    tariff = pb.Tariff(**dict(zip(("base", "per_km", "per_minute", "per_stop", "minimum"), rates, strict=True)))
    job = pb.Job(trip_distance_metres=3000, trip_duration={"seconds": 600})
    fill_order(job, pb.JobSpec(stops=[{}, {}]))
    in_dollars = to_rates(tariff, "USD")
    price_job(job, in_dollars, in_dollars, pb.Policy(currency_code="USD"), Surge(percent=surge))
    served = Served(*data.draw(st.tuples(st.integers(0, 3000), st.integers(0, 700), st.integers(1, 2))))
    assert 0 <= sum(line.minor_units for line in prorate_fare(job, served)) <= job.fare.total.minor_units
