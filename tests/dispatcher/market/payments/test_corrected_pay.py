"""A client's own tariff never changes what a corrected fare pays the courier."""

import pytest

from dispatcher.core.commands import Command
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import SHARE_OF_FARE, desk, market_with, pay, take
from tests.support.kit import MarketHarness, north
from tests.support.market.operations import BY

FARE = 'fares = [{ kind = "JOB_KIND_RIDE", base = 400, per_km = 200, waiting_per_minute = 100 }]'
TARIFF_PERCENTS = pytest.mark.parametrize("percent", [70, 100, 150])


def start_ride(percent: int, waiting_minutes: int = 0) -> MarketHarness:
    """Return a ride that costs $12 and $1 a minute of waiting under the policy, of which the courier gets 80%."""
    harness = market_with(rules=f"{FARE}\n{SHARE_OF_FARE}\ntax_basis_points = 0")
    fares = [pb.Tariff(kind=pb.JOB_KIND_RIDE, base=4 * percent, per_km=2 * percent, waiting_per_minute=percent)]
    harness.do(Command(pb.SetClientTariffRequest(client_id="client-of-job", fares=fares, **BY)))
    take(harness, dropoff=north(4000))
    harness.progress("ARRIVED")
    harness.wait(60 * waiting_minutes)
    harness.progress("PICKED_UP")
    harness.wait(600)
    return harness


@TARIFF_PERCENTS
@pytest.mark.parametrize("waiting_minutes", [0, 5])
def test_a_corrected_estimate_changes_the_pay_by_the_same_factor(percent: int, waiting_minutes: int) -> None:
    harness = start_ride(percent, waiting_minutes)
    harness.progress("COMPLETED")
    for fare, paid in ((18, 1440), (6, 480), (12, 960)):
        desk(harness, "correct_fare", correction={"fare_minor_units": fare * percent})
        assert pay(harness) == paid


@TARIFF_PERCENTS
def test_a_corrected_taximeter_amount_pays_its_share(percent: int) -> None:
    harness = start_ride(percent)
    harness.do(Command(pb.RepriceRideRequest(courier_id="bo", job_id="job", meter_minor_units=1300)))
    harness.progress("COMPLETED")
    assert pay(harness) == 1040
    for fare, paid in ((1500, 1200), (1000, 800)):
        desk(harness, "correct_fare", correction={"fare_minor_units": fare})
        assert pay(harness) == paid
