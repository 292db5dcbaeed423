"""Fare and pay of a job, with surge, discounts, served parts and changes."""

import pytest
from google.protobuf.duration_pb2 import Duration

from dispatcher import policy
from dispatcher.languages.reasons import format_record_reason
from dispatcher.pricing.prices import Served, Surge, add_detour, compute_changed_price, price_job, prorate
from dispatcher.pricing.tariffs import to_rates
from gig.v1 import pb


@pytest.mark.parametrize(
    ("metres", "fare", "rule"),
    [
        (100, 800, "-50 % of the $8.00 fare, but not below the $8.00 minimum"),
        (5000, 800, "-50 % of the $14.00 fare, but not below the $8.00 minimum"),
        (20_000, 1900, "-50 % of the $38.00 fare"),
    ],
)
def test_a_discount_ends_at_the_minimum_fare_and_says_so(metres, fare, rule) -> None:
    chosen = policy.load("plain")
    chosen.surge.mode = pb.SURGE_MODE_MULTIPLICATIVE
    job = pb.Job(trip_distance_metres=metres, trip_duration=Duration(seconds=400))
    rates = (to_rates(tariffs[0], chosen.currency_code) for tariffs in (chosen.fares, chosen.pays))
    price_job(job, *rates, chosen, Surge(percent=50))
    assert job.fare.total.minor_units == fare == sum(line.minor_units for line in job.fare.lines)
    assert format_record_reason(job.fare.lines[-1]) == rule


@pytest.mark.parametrize(("metres", "cents"), [(1003, 125), (1004, 126), (1012, 127)])
def test_the_distance_fare_rounds_half_a_cent_up(metres: int, cents: int) -> None:
    # At 125 cents per kilometre, these distances cost 125.375, 125.5 and 126.5 cents.
    job = pb.Job(trip_distance_metres=metres)
    rates = to_rates(pb.Tariff(per_km=125), "USD")

    price_job(job, rates, rates, pb.Policy(), Surge(percent=100))

    assert job.fare.total.minor_units == job.pay.total.minor_units == cents


def build_price(**amounts: int) -> pb.Price:
    """Return a price with a line of each kind that is named."""
    lines = [{"kind": f"PRICE_LINE_KIND_{kind.upper()}", "minor_units": amount} for kind, amount in amounts.items()]
    return pb.Price(lines=lines, total={"minor_units": sum(amounts.values())})


def test_the_platform_alone_bears_a_discount() -> None:
    job = pb.Job()
    fare = to_rates(pb.Tariff(base=1000), "USD")
    pay = to_rates(pb.Tariff(base=700), "USD")

    price_job(job, fare, pay, pb.Policy(), Surge(percent=80))

    assert (job.fare.total.minor_units, job.pay.total.minor_units) == (800, 700)


def test_a_stop_that_is_removed_or_that_the_courier_chose_has_no_fee() -> None:
    between = [{}, {"is_chosen": True}, {"state": pb.STOP_STATE_REMOVED}]
    job = pb.Job(stops=[{}, *between, {}])
    rates = to_rates(pb.Tariff(per_stop=100), "USD")

    price_job(job, rates, rates, pb.Policy(), Surge(percent=100))

    assert job.fare.total.minor_units == job.pay.total.minor_units == 100


def test_each_line_of_a_served_part_follows_its_own_share() -> None:
    job = pb.Job(trip_distance_metres=4000, trip_duration=Duration(seconds=600))
    fare = build_price(base=200, distance=400, zone=120, urgency=80, time=200, surge=-100, waiting=70)

    lines = prorate(fare, job, Served(metres=1000, seconds=300, stops=1))

    # A quarter of the distance and half of the time leave 450 of the trip's 1,000, and so 45 % of the discount.
    assert [line.minor_units for line in lines] == [200, 100, 30, 20, 100, -45, 70]


def test_a_served_part_never_costs_more_than_the_whole() -> None:
    job = pb.Job(trip_distance_metres=4000)
    (line,) = prorate(build_price(distance=400), job, Served(metres=5000, seconds=0, stops=1))
    assert line.minor_units == 400


@pytest.mark.parametrize(("by_tariff", "total"), [(1200, 850), (800, 650), (500, 550)])
def test_a_price_below_the_tariff_moves_towards_it_by_at_most_the_change(by_tariff: int, total: int) -> None:
    present = build_price(base=600, waiting=50)
    changed = compute_changed_price(present, build_price(base=1000), build_price(base=by_tariff))
    assert changed.total.minor_units == total


def test_a_nearer_pickup_takes_back_only_what_a_detour_has_added() -> None:
    pay = build_price(base=500, moved_pickup=100)
    add_detour(pay, to_rates(pb.Tariff(per_km=100), "USD"), -3000, 0)
    assert pay.total.minor_units == 500
