"""The effect of a price change is what a market with the earlier prices pays for the same jobs."""

import json
import random

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.plugins import Plugin, Plugins
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from dispatcher.measures import Measures, Window
from dispatcher.measures.catalogue.monetisation.price_change import price_change
from dispatcher.measures.courier_measures import compute_own_values
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.market.repricing.test_replay import policies, work_tour
from tests.sizes import costly
from tests.support.kit import HERE, MarketHarness
from tests.support.measures.watched import WatchedMarket

CREW = [f"courier-{number}" for number in range(10)]
# A ride of 3,600 m and 655 s pays $2.00 + $3.96 + $4.15.
PAY = 1011


@pytest.fixture
def market() -> WatchedMarket:
    market = WatchedMarket()
    market.online()
    return market


@costly()
@given(policies(), policies(), st.integers(0, 1000))
def test_the_previous_totals_are_those_of_a_market_that_kept_its_prices(old, new, seed: int) -> None:
    # Neither wages nor floors nor waiting rates are part of the comparison.
    for chosen in (old, new):
        chosen.ClearField("floors")
        chosen.employment.hourly_wage = 0
        for tariff in (*chosen.fares, *chosen.pays):
            tariff.waiting_per_minute = 20
            tariff.waiting_free.seconds = 60
    assume(old.pays != new.pays)

    def work(chosen: pb.Policy) -> MarketHarness:
        harness = MarketHarness(old)
        harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))
        harness.online()
        draw = random.Random(seed)
        for _ in range(3):
            work_tour(harness, draw, "bo", cancels=False)
        return harness

    changed, unchanged = (compute_reading(work(chosen).log).records for chosen in (new, old))
    total = changed.price_history.total
    assert (total.pay, total.fares) == (changed.money.pay_without_tips(), changed.money.fares)
    assert (total.previous_pay, total.previous_fares) == (unchanged.money.pay_without_tips(), unchanged.money.fares)
    assert (total.compared, total.not_compared) == (changed.jobs_ended["completed"], 0)


def test_only_jobs_priced_after_a_change_of_prices_are_compared(market: WatchedMarket) -> None:
    market.publish({"matching": {"max_reach": "700s"}})
    market.ride("bo")
    job = market.start_ride()
    market.scale_pay(0.5)
    market.wait(600)
    market.progress("COMPLETED", job.job_id)
    assert (price_change(market.read()), market.metric("gig_price_change_ratio")) == (None, {})

    market.ride("bo")
    values = price_change(market.read())
    assert values == {
        "pay": pytest.approx(-0.5, abs=0.001),
        "pay an hour": None,
        "pay in total": None,
        "fares": 0,
        "compared": 1,
        "not compared": 0,
    }
    assert market.metric("gig_price_change_minor")["pay/previous"] == PAY


@pytest.mark.parametrize("factors", [(0.75, 0.99), (0.99, 0.75)])
def test_a_small_change_does_not_hide_a_cut(market: WatchedMarket, factors: tuple[float, float]) -> None:
    for factor in factors:
        market.scale_pay(factor)
        (job,) = market.ride("bo")
        market.wait(3 * 86_400)
    market.scale_pay(1.005)

    assert price_change(market.read())["pay"] == pytest.approx(job.pay.total.minor_units / PAY - 1)
    assert price_change(market.read())["pay"] < -0.24


def test_a_cut_becomes_the_baseline_after_seven_days_but_stays_in_the_measures_of_the_log(market) -> None:
    market.scale_pay(0.5)
    market.ride("bo")
    market.wait(7 * 86_400)
    market.ride("bo")

    assert price_change(market.read()) is None
    assert price_change(compute_reading(market.log))["pay"] == pytest.approx(-0.5, abs=0.001)
    assert price_change(compute_reading(market.log, Window(market.now - 600 * SECOND))) is None


@pytest.mark.parametrize("factor", [0.5, 2])
def test_a_temporary_change_leaves_no_echo_and_counts_in_the_measures_of_the_log(market, factor: float) -> None:
    original = copy_message(queries.policy(market.market))
    market.scale_pay(factor)
    (job,) = market.ride("bo")
    market.wait(2 * 86_400)
    market.do(Command(pb.SetPolicyRequest(policy=original, operator_id="olu")))
    for _ in range(9):
        market.ride("bo")
        assert market.metric("gig_price_change_ratio").get("pay", 0) == 0
        market.wait(86_400)

    assert price_change(compute_reading(market.log))["pay"] == pytest.approx((job.pay.total.minor_units / PAY - 1) / 10)


def test_an_undone_cut_still_shows_what_it_cost(market: WatchedMarket) -> None:
    market.offline()
    for courier_id in CREW:
        market.online(courier_id)
    original = copy_message(queries.policy(market.market))
    market.scale_pay(0.5)
    loss = market.ride(*CREW)[0].pay.total.minor_units - PAY
    market.do(Command(pb.SetPolicyRequest(policy=original, operator_id="olu")))
    market.ride(*CREW)

    own = {measure.slug: values for measure, values in compute_own_values(market.read().records, CREW[0])}
    assert (own["price_change"]["pay"], own["price_change"]["pay in total"]) == (0, loss)
    assert price_change(market.read())["pay in total"] == len(CREW) * loss
    assert price_change(compute_reading(market.log))["pay in total"] == len(CREW) * loss


def test_couriers_see_their_own_loss_per_hour_and_the_market_needs_ten(market: WatchedMarket) -> None:
    market.offline()
    for courier_id in CREW:
        market.online(courier_id)
    market.wait(3600)
    market.scale_pay(0.5)
    jobs = market.ride(*CREW, seconds=900)
    market.wait(900)
    market.measures = Measures.from_json(market.read().measures.to_json())

    market.scale_pay(1.01)

    loss = 2 * (jobs[0].pay.total.minor_units - PAY)
    own = {measure.slug: values for measure, values in compute_own_values(market.read().records, CREW[0])}
    assert own["price_change"]["pay an hour"] == price_change(market.read())["pay an hour"] == loss


def test_zone_prices_and_a_client_s_own_tariff_are_compared() -> None:
    latitude, longitude = HERE
    ring = [[longitude + east, latitude + north] for east, north in ((-1, -1), (1, -1), (1, 1), (-1, 1), (-1, -1))]
    zone = {"type": "Feature", "properties": {"name": "town", "rule": "service_area"}}
    zone["geometry"] = {"type": "Polygon", "coordinates": [ring]}
    market = WatchedMarket(zones=json.dumps({"type": "FeatureCollection", "features": [zone]}))
    market.online()
    own_fares = [pb.Tariff(kind=pb.JOB_KIND_RIDE, base=4000)]
    market.do(Command(pb.SetClientTariffRequest(client_id="firm", fares=own_fares, operator_id="olu", reason="agreed")))

    changed = pb.Policy.FromString(queries.policy(market.market).SerializeToString())
    changed.pays[0].zone_prices.add(from_zone="town", amount=100)
    changed.fares[0].zone_prices.add(from_zone="town", amount=300)
    market.do(Command(pb.SetPolicyRequest(policy=changed, operator_id="olu")))
    market.ride("bo")
    market.ride("bo", client_id="firm")

    totals = market.metric("gig_price_change_minor")
    assert (totals["pay/current"] - totals["pay/previous"], totals["fares/current"] - totals["fares/previous"]) == (
        200,
        300,
    )
    market.measures.rename("firm", "erased")
    assert "firm" not in market.measures.to_json()


def test_a_job_that_a_plugin_priced_is_counted_as_not_compared() -> None:
    market = WatchedMarket(plugins=Plugins(pricing=Plugin("pricing", "flat", lambda _trip: (2000, 1500))))
    market.online()
    market.scale_pay(0.5)
    market.ride("bo")
    assert market.metric("gig_price_change_jobs") == {"compared": 0, "not compared": 1}


def test_changes_that_cannot_be_priced_are_named(market: WatchedMarket) -> None:
    market.publish({"employment": {"hourly_wage": 1500}})
    market.scale_pay(0.9)
    changed = pb.Policy.FromString(queries.policy(market.market).SerializeToString())
    changed.pays[0].waiting_per_minute = 1
    changed.surge.sensitivity = 0.1
    changed.matching.max_reach.seconds = 700
    market.do(Command(pb.SetPolicyRequest(policy=changed, operator_id="olu")))

    unpriced = {"pays.waiting_per_minute", "surge.sensitivity", "employment.hourly_wage"}
    assert market.metric("gig_price_change_unpriced").keys() == unpriced
