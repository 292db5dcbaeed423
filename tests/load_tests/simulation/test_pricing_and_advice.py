"""Plug-ins set the fares and the pay of a replay, and advise its couriers where to wait."""

from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy as policies
from dispatcher.core.errors import InvalidField
from dispatcher.core.plugins import PluginError
from dispatcher.core.times import SECOND
from dispatcher.ledger.journal import sum_earnings
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import PositionDelta
from dispatcher.market.surge.repositioning import AdviceProblem, towards_surge
from dispatcher.pricing.plugins import PricingProblem, tariff_prices
from dispatcher.pricing.prices import PLUGIN, Served, prorate_fare, sum_surge
from dispatcher.pricing.tariffs import MAX_JOB_AMOUNT
from geo.units import Point
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.practices import load_plugins
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace
from tests.sizes import Size, full_only
from tests.support.days import replayed
from tests.support.kit import HERE, THERE, MarketHarness, north, stop
from tests.support.logs import violations

# Under the policy "city", it has surge and nudges.


@pytest.fixture(scope="module")
def rush(size: Size) -> Trace:
    return generate_day(size(30, 120), size(10, 20), seed=5, hours=size((17, 18), (17, 19)))


def log_of(rush: Trace, policy: str, behaviour: str = "lively", **plugins: Any) -> list[pb.Event]:
    return replayed(rush, policies.load(policy), settings.load(behaviour), plugins=load_plugins(**plugins))[0]


def bodies(events: list[pb.Event], kind: str) -> list[Any]:
    return [getattr(event, kind) for event in events if event.HasField(kind)]


def harness_with(**plugins: Any) -> MarketHarness:
    return MarketHarness(plugins=load_plugins(**plugins))


def tick(harness: MarketHarness) -> list[pb.Event]:
    harness.now += 60 * SECOND
    return harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))


@pytest.mark.parametrize("policy", ["city", *full_only("plain")])
def test_plugins_that_call_the_built_in_functions_give_the_same_log_as_none(
    rush: Trace, policy: str, size: Size
) -> None:
    events = log_of(rush, policy)
    assert log_of(rush, policy, pricing=tariff_prices, advice=towards_surge) == events
    if policy == "city":
        assert bodies(events, "nudge_sent")
    if policy == "city" and size.is_full:
        assert any(placed.job.HasField("surge") for placed in bodies(events, "job_placed"))


# --- Pricing and pay


def flat(_trip: PricingProblem) -> tuple[int, int]:
    return 900, 100


def test_own_prices_are_on_every_job_and_in_a_balanced_ledger(rush: Trace) -> None:
    events = log_of(rush, "city", pricing=flat)
    jobs = [placed.job for placed in bodies(events, "job_placed")]
    assert len(jobs) == rush.requests.num_rows
    for job in jobs:
        for price, amount in ((job.fare, 900), (job.pay, 100)):
            assert sum(line.minor_units for line in price.lines) == price.total.minor_units == amount
        assert job.pay.lines[-1].kind == PLUGIN
        assert job.pay.lines[-1].rule.endswith("flat")
        assert not job.HasField("surge") or job.surge.base_fare_minor_units == 900 - sum_surge(job.fare)
    assert list(violations(events)) == []
    assert check_ledger(events)[1] == []


def test_a_pay_floor_raises_the_pay_of_a_plugin() -> None:
    earned = []
    for harness in (
        MarketHarness(policies.load("nyc-tlc"), plugins=load_plugins(pricing=flat)),
        harness_with(pricing=flat),
    ):
        harness.online()
        harness.serve()
        earned.append(sum_earnings(bodies(harness.log, "job_completed")[0].postings, "bo"))
    assert earned[0] > earned[1] == 100


def test_a_plugin_sees_the_trip_and_its_cell_also_without_surge() -> None:
    seen: list[PricingProblem] = []

    def doubled(trip: PricingProblem) -> tuple[int, int]:
        seen.append(trip)
        return tariff_prices(replace(trip, surge_percent=200))

    harness = harness_with(pricing=doubled)
    harness.online()
    tick(harness)
    job, usual = (one.place(stops=[stop(north(300))]) for one in (harness, MarketHarness()))
    (trip,) = seen
    assert (trip.kind, trip.places, trip.metres) == ("ride", (HERE, north(300), THERE), job.trip_distance_metres)
    assert (trip.time.timestamp(), trip.surge_percent, trip.demand) == (harness.now / SECOND, 100, 0)
    assert trip.supply > 0
    added = policies.load("plain").surge.additive_minor_units
    assert job.fare.total.minor_units == usual.fare.total.minor_units + added


@given(st.integers(0, MAX_JOB_AMOUNT), st.integers(0, 3000), st.integers(0, 700))
def test_the_served_part_never_costs_more_than_the_plugin_asked(fare: int, metres: int, seconds: int) -> None:
    job = harness_with(pricing=lambda _trip: (np.int64(fare), 0)).place(stops=[stop(north(300))])
    assert 0 <= sum(line.minor_units for line in prorate_fare(job, Served(metres, seconds, 1))) <= fare


NO_AMOUNTS = (
    st.integers(max_value=-1) | st.integers(MAX_JOB_AMOUNT + 1) | st.floats() | st.booleans() | st.none() | st.text()
)
NO_PAIRS = st.none() | st.integers() | st.text() | st.lists(st.just(1)).filter(lambda amounts: len(amounts) != 2)


@given(NO_PAIRS | st.tuples(NO_AMOUNTS, st.just(1)) | st.tuples(st.just(1), NO_AMOUNTS))
def test_a_wrong_price_names_the_plugin_and_the_job(result: object) -> None:
    def mine(_trip: PricingProblem) -> object:
        return result

    with pytest.raises(PluginError, match=r"(?s)mine.*job j7"):
        harness_with(pricing=mine).place("j7")


def test_an_exception_of_the_pricing_stops_the_replay(rush: Trace) -> None:
    def refusing(_trip: PricingProblem) -> tuple[int, int]:
        raise InvalidField("spec", "is too dear", "TOO_DEAR")

    plugins = load_plugins(pricing=refusing)
    with pytest.raises(PluginError, match=r"(?s)refusing.*job"):
        replay_day(prepare_scenario(rush, policies.load("plain"), settings.load("lively"), 1, plugins=plugins))


# --- Advice


def to_the_north(problem: AdviceProblem) -> list[tuple[int, Point]]:
    return [(row, (latitude + 0.02, longitude)) for row, (latitude, longitude) in enumerate(problem.positions)]


@pytest.mark.parametrize("behaviour", ["lively", *full_only("taxi")])
def test_couriers_follow_some_advice_under_the_default_policy(rush: Trace, behaviour: str) -> None:
    events = log_of(rush, "plain", behaviour, advice=to_the_north)
    outcomes = {closed.outcome for closed in bodies(events, "nudge_closed")}
    assert outcomes >= {pb.NUDGE_OUTCOME_FOLLOWED, pb.NUDGE_OUTCOME_NOT_FOLLOWED}
    assert list(violations(events)) == []


def test_a_plugin_sees_idle_times_and_travel_times_and_its_advice_to_stay_is_not_sent() -> None:
    seen: list[AdviceProblem] = []

    def gather(problem: AdviceProblem) -> list[tuple[int, Point]]:
        seen.append(problem)
        return [(row, problem.centres[problem.demand.argmax()]) for row in range(2)]

    harness = harness_with(advice=gather)
    harness.place()
    harness.online("near")
    tick(harness)
    harness.online("far", at=north(3000))
    (sent,) = bodies(tick(harness), "nudge_sent")
    (problem,) = seen
    assert dict(zip(problem.courier_ids, problem.idle_s, strict=True)) == {"near": 120, "far": 60}
    assert sent.nudge.courier_id == "far"
    assert sent.nudge.travel_duration.seconds == int(problem.travel_s[1, problem.demand.argmax()])


NO_ROWS = st.integers().filter(bool) | st.floats() | st.booleans() | st.just("bo")
NO_PLACES = st.sampled_from([None, 3, (40.7,), (np.nan, 0), (91, 0), (0, np.inf), (10**400, 0), HERE[::-1]])
NO_ADVICE = st.tuples(NO_ROWS, st.just(THERE)) | st.tuples(st.just(0), NO_PLACES) | st.integers()


@given(st.none() | st.integers() | st.just([(0, THERE)] * 2) | st.lists(NO_ADVICE, min_size=1))
def test_wrong_advice_names_the_plugin_and_the_tick(result: object) -> None:
    def mine(_problem: AdviceProblem) -> object:
        return result

    harness = harness_with(advice=mine)
    harness.online()
    tick(harness)
    with pytest.raises(PluginError, match=r"(?s)mine.*surge tick at \d\d:\d\d"):
        tick(harness)


def test_advice_says_that_its_policy_needs_surge() -> None:
    with pytest.raises(PluginError, match=r"has no \[surge\] table"):
        MarketHarness(policies.load("cargo"), plugins=load_plugins(advice=to_the_north))
