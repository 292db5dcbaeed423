"""A log yields the trips that were all driving, and a policy can use a loaded road network."""

from datetime import UTC

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import PolicyError
from dispatcher.market import Market
from dispatcher.market.queries.logged_trips import extract_trips
from dispatcher.market.state.travel_models import build_travel_model
from gig.v1 import pb
from tests.support.kit import HERE, THERE, MarketHarness, Phone

FAR = (40.84, -73.93)


@pytest.mark.parametrize("implausible", ["PICKED_UP", "COMPLETED"])
def test_a_trip_with_an_implausible_report_is_not_extracted(implausible) -> None:
    flagged = MarketHarness()
    flagged.online()
    flagged.place(dropoff=THERE)
    flagged.round()
    flagged.answer(flagged.job().offer_id)
    for step, stop in (("ARRIVED", HERE), ("PICKED_UP", HERE), ("COMPLETED", THERE)):
        flagged.wait(300)
        seen = commands.PositionUpdate(*(FAR if step == implausible else stop), flagged.now)
        progress = pb.Progress(job_id="job", step=f"PROGRESS_STEP_{step}")
        flagged.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress), live=Phone(seen)))
        assert Market.restore(flagged.market.snapshot()).snapshot() == flagged.market.snapshot()
        assert Market.replay(flagged.log).snapshot() == flagged.market.snapshot()
        # The next step is decided by a market that has just been restored.
        flagged.market = Market.restore(flagged.market.snapshot())
    assert extract_trips(flagged.log)[0].duration_s.size == 0


def test_only_direct_trips_are_extracted_from_a_log() -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.online()
    harness.serve("straight", trip_s=500)
    harness.place("first")
    harness.round()
    harness.answer(harness.job("first").offer_id)
    harness.progress("ARRIVED", "first")
    harness.progress("PICKED_UP", "first")
    harness.place("second", client_id="cy")
    harness.round()
    harness.answer(harness.job("second").offer_id)
    for step in ("ARRIVED", "PICKED_UP"):
        harness.progress(step, "second")
    harness.wait(300)
    harness.progress("COMPLETED", "first")
    harness.progress("COMPLETED", "second")
    trips, _ = extract_trips(harness.log)
    assert trips.duration_s.tolist() == [500.0]


def test_a_road_network_that_is_not_loaded_is_refused_by_name() -> None:
    harness = MarketHarness()
    chosen = policy.load("plain")
    chosen.travel.roads.network = "atlantis"
    with pytest.raises(PolicyError, match="no road network 'atlantis' is loaded here"):
        harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="op")))


def test_speed_factors_change_the_times_of_a_road_network() -> None:
    chosen = policy.load("plain")
    chosen.travel.roads.speed_factors.append(0.5)
    travel = build_travel_model(policy.validate_policy(chosen), UTC)
    metres, seconds = travel.leg(40.0, -74.0, 40.01, -74.0, 0.0)
    assert metres / seconds == pytest.approx(5.5 / 2)
    chosen.travel.roads.speed_factors.append(0.5)
    with pytest.raises(PolicyError, match=r"travel\.roads\.speed_factors.* 1 factor or 24"):
        policy.validate_policy(chosen)
