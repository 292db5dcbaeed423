"""A tariff prices zones, distance bands, parcels, weight and urgency, each in a line of its own."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.notice import build_short_notice
from dispatcher.languages.reasons import format_record_reason
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market
from dispatcher.policy.defaults import with_defaults
from dispatcher.pricing.tariffs import fill_price, to_rates
from gig.v1 import pb
from tests.support.kit import HERE, START, MarketHarness, north, spec
from tests.support.market.scheduling import at, created, jobs
from tests.support.zones import collection, square

DELIVERY = pb.JOB_KIND_DELIVERY
CITY = square(HERE[1] - 1, HERE[0] - 1, 2, name="city")
ZONES = collection(CITY, square(HERE[1] - 0.1, north(3000)[0], 0.2, name="hills"))
FARE = pb.Tariff(
    kind=DELIVERY,
    base=500,
    zone_prices=[{"from_zone": "city", "to_zone": "hills", "amount": 300}, {"from_zone": "hills", "amount": 100}],
    distance_bands=[{"from_metres": 4000, "amount": 250}, {"from_metres": 2000, "amount": 100}],
    per_parcel=50,
    included_parcels=2,
    per_kg=10,
    included_kg=5,
    urgent=400,
    urgent_within={"seconds": 3600},
)
PAY = pb.Tariff(kind=DELIVERY, base=300, per_parcel=20, urgent=100, urgent_within={"seconds": 5400})


def priced_policy() -> pb.Policy:
    chosen = policy.load("plain")
    chosen.fares[1].CopyFrom(FARE)
    chosen.pays[1].CopyFrom(PAY)
    return chosen


def order(metres: int = 1000, parcels: int = 1, grams: int = 0, minutes: int | None = None) -> dict[str, Any]:
    """Return the fields of a delivery. ``minutes``: its deadline, from the opening of the market."""
    deadline = minutes and timestamp(START + minutes * 60 * SECOND)
    load = {"parcels": parcels, "weight_grams": grams}
    return {"kind": DELIVERY, "dropoff": north(metres), "load": load, "dropoff_before": deadline}


def edited(harness: MarketHarness, fields: dict[str, Any]) -> pb.Job:
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", spec=spec(**fields))))
    harness.do(Command(pb.ChangeJobRequest(client_id="ann", job_id="job", change_id=harness.job().change.change_id)))
    return harness.job()


def test_each_surcharge_is_an_explained_line_and_reaches_the_ledger() -> None:
    harness = MarketHarness(priced_policy(), ZONES)
    job = harness.place(**order(4500, 12, 89_001, 60))
    assert [(format_record_reason(line), line.minor_units) for line in job.fare.lines] == [
        ("base", 500),
        ("trip of 4 km or more", 250),
        ("from city to hills", 300),
        ("extra parcels: 10 × $0.50 (2 included)", 500),
        ("85 kg extra × $0.10/kg (5 kg included)", 850),
        ("urgent: due within 1 h", 400),
    ]
    harness.online(vehicle_type=pb.VEHICLE_TYPE_VAN)
    harness.round()
    harness.answer(harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step)
    assert (harness.job().money.fare_minor_units, harness.job().money.pay_minor_units) == (2800, 640)
    assert check_ledger(harness.log)[1] == []
    assert harness.place("letter", **order(parcels=2, grams=5000)).fare.total.minor_units == 500


def test_a_return_keeps_the_surcharges_and_charges_none_twice() -> None:
    harness = MarketHarness(priced_policy(), ZONES)
    harness.online(vehicle_type=pb.VEHICLE_TYPE_VAN)
    lines = list(harness.place(**order(4500, 12, 90_000, 60)).fare.lines)
    harness.round()
    harness.answer(harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP", "ARRIVED_AT_DROPOFF"):
        harness.progress(step)
    harness.progress("FAILED", nobody_there=True)
    assert (len(harness.job().stops), list(harness.job().fare.lines)) == (3, lines)


def test_the_job_of_a_series_is_ordered_ahead_and_so_not_urgent() -> None:
    fields = order(parcels=4) | {"dropoff_before": timestamp(at("2023-11-15T08:30"))}
    harness = created("FREQ=DAILY", "2023-11-15T07:45", MarketHarness(priced_policy(), ZONES), **fields)
    harness.wait(1)
    assert [job.fare.total.minor_units for job in jobs(harness)] == [500 + 2 * 50]


ORDERS = st.tuples(
    st.sampled_from([1000, 2500, 4500]), st.integers(1, 12), st.integers(0, 90_000), st.sampled_from([None, 60, 61, 91])
)


@given(st.lists(ORDERS, min_size=2, max_size=3, unique=True), st.booleans())
def test_an_edited_job_costs_and_pays_the_same_as_a_new_one(orders: list[tuple], is_own: bool) -> None:
    harness = MarketHarness(None if is_own else priced_policy(), ZONES)
    if is_own:
        harness.do(
            Command(pb.SetClientTariffRequest(operator_id="olu", reason="agreed", client_id="ann", fares=[FARE]))
        )
    harness.place(**order(*orders[0]))
    harness.market = Market.restore(harness.market.snapshot())
    for values in orders[1:]:
        job = edited(harness, order(*values))
    new = harness.place("new", **order(*orders[-1]))
    assert (job.fare, job.pay) == (new.fare, new.pay)


def test_an_earlier_deadline_makes_a_job_urgent_but_the_passing_of_time_does_not() -> None:
    harness = MarketHarness(priced_policy(), ZONES)
    harness.place(**order(minutes=65))
    harness.wait(600)
    assert edited(harness, order(parcels=2, minutes=65)).fare.total.minor_units == 500
    assert edited(harness, order(minutes=66)).fare.total.minor_units == 500
    assert edited(harness, order(minutes=64)).fare.total.minor_units == 900


def test_a_clients_tariff_cannot_give_two_prices_for_one_distance() -> None:
    request = pb.SetClientTariffRequest(operator_id="olu", reason="agreed", client_id="ann", fares=[FARE])
    request.fares[0].distance_bands.add(from_metres=2000, amount=1)
    with pytest.raises(InvalidField, match=r"fares\[0\].distance_bands\[2\].*same from_metres"):
        MarketHarness(zones=ZONES).do(Command(request))


def test_a_tariff_names_only_zones_that_exist_and_they_stay() -> None:
    own = Command(pb.SetClientTariffRequest(operator_id="olu", reason="agreed", client_id="ann", fares=[FARE]))
    unknown = r"fares\[\d\].extras\[0\].to_zone.*hills"
    with pytest.raises(InvalidField, match=unknown):
        MarketHarness(priced_policy(), collection(CITY))
    for command in own, Command(pb.SetPolicyRequest(operator_id="olu", policy=priced_policy())):
        with pytest.raises(InvalidField, match=unknown):
            MarketHarness(zones=collection(CITY)).do(command)
        harness = MarketHarness(zones=ZONES)
        harness.do(command)
        with pytest.raises(InvalidField, match="has a price for the zone 'hills'"):
            harness.do(Command(pb.SetZonesRequest(operator_id="olu", geojson=collection(CITY))))


def test_the_notice_names_the_surcharges_in_pay_and_no_surge_where_there_is_none() -> None:
    chosen = priced_policy()
    chosen.pays[1].CopyFrom(FARE)
    chosen.ClearField("surge")
    notice = " ".join(build_short_notice(with_defaults(chosen)))
    assert "surge" not in notice
    for text in ("$3.00 (from city to hills)", "$0.50 (per parcel above 2)", "$4.00 (urgent: due within 1 h)"):
        assert text in notice


@pytest.mark.parametrize(("metres", "total"), [(1999, 500), (2000, 600), (3999, 600), (4000, 750)])
def test_a_distance_band_applies_from_its_first_metre(metres: int, total: int) -> None:
    assert fill_price(pb.Price(), to_rates(FARE, "USD"), metres, 0) == total
