"""The pickup radius shrinks while few couriers are available, and every explanation agrees with the round."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.notice import build_short_notice
from dispatcher.market import PositionDelta
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from dispatcher.policy.loading import apply_changes
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import policy_pb2 as policy_pb
from matching.solve.round import solve
from tests.sizes import costly
from tests.support.kit import HERE, MarketHarness, north
from tests.support.market.offers import why
from tests.support.zones import collection, square

SPEED_MPS = 10
CHANGES = f"""
travel.straight_line = {{ circuity = 1.0, speeds_mps = [{SPEED_MPS}] }}
matching.adaptive_reach = {{ min_fraction = 0.2, available_share = 0.5, min_couriers = 4 }}
matching.max_reach = "1000s"
"""


def load_policy() -> policy_pb.Policy:
    return apply_changes(policy.load("rides"), CHANGES)


def market(busy_count: int, pickup_s: float, zones: str = "") -> MarketHarness:
    """Return a market with busy couriers, and the idle courier "bo" at ``pickup_s`` from HERE."""
    harness = MarketHarness(load_policy(), zones)
    for number in range(busy_count):
        harness.assign(f"other-{number}", f"busy-{number}")
    harness.online("bo", north(SPEED_MPS * pickup_s))
    return harness


@costly()
@given(
    # Worked by hand. One of four is half the ample share, so the fraction is 0.2 + 0.8 / 2. Three are too few couriers.
    case=st.sampled_from([(0, 1.0), (2, 1.0), (3, 0.6), (4, 0.52), (7, 0.4)]),
    waited_s=st.sampled_from([0, 300]),
    margin_s=st.sampled_from([-5, 5]),
)
def test_the_round_and_its_explanations_use_the_same_radius(case, waited_s, margin_s) -> None:
    busy_count, fraction = case
    harness = market(busy_count, fraction * (1000 + waited_s) + margin_s)
    harness.place()
    harness.wait(waited_s)
    is_within = margin_s < 0

    waiting = harness.market.explain_wait("job", PositionDelta.none(), harness.now)
    assert waiting.couriers_eligible == is_within
    assert ("With few couriers available" in waiting.sentence) == (fraction < 1 and not is_within)

    harness.round()
    assert harness.state() == ("OFFERED" if is_within else "QUEUED")
    assert why(harness, "bo").rounds[-1].gate == (0 if is_within else offer_pb.ELIGIBILITY_FILTER_REACH)


def test_a_courier_learns_the_radius_that_excluded_them() -> None:
    harness = market(3, 700)
    harness.place()
    harness.round()
    assert why(harness, "bo").sentence == (
        "You were not compared: you were too far from the pickup. With few couriers available, the limit for the "
        "drive to the pickup is 10 min instead of 16 min 40 s."
    )
    assert "falls from 16 min 40 s to as little as 3 min 20 s" in " ".join(build_short_notice(load_policy()))


@pytest.mark.parametrize(("idle_count", "state"), [(4, "QUEUED"), (5, "OFFERED")])
def test_a_busy_fleet_keeps_its_radius_if_few_jobs_are_waiting(idle_count, state) -> None:
    harness = market(12, 900)
    for number in range(idle_count - 1):
        harness.online(f"idle-{number}", north(SPEED_MPS * 950))
    harness.place()
    harness.round()
    assert harness.state() == state


def test_a_ride_gets_the_full_radius_before_it_would_expire() -> None:
    harness = market(7, 1500)
    harness.place()
    for seconds, state in ((1070, "QUEUED"), (20, "OFFERED")):
        harness.wait(seconds)
        harness.round()
        assert harness.state() == state


def test_a_courier_with_an_open_offer_is_part_of_the_fleet() -> None:
    harness = market(2, 900)
    harness.online("cy")
    harness.place("near")
    harness.round()
    harness.place()
    harness.round()
    assert (harness.state("near"), harness.state()) == ("OFFERED", "QUEUED")


def test_a_job_in_a_queue_zone_is_exempt() -> None:
    zone = square(HERE[1] - 0.001, HERE[0] - 0.001, 0.002, name="station", rule="queue")
    harness = market(3, 900, collection(zone))
    harness.place()
    harness.round()
    assert harness.state() == "OFFERED"


@pytest.mark.parametrize(("in_s", "state"), [(60, "QUEUED"), (700, "OFFERED")])
def test_an_overdue_booking_is_exempt(in_s, state) -> None:
    harness = market(3, 900)
    harness.place(pickup_after=timestamp(harness.now + in_s * SECOND))
    harness.wait(in_s + 1)
    harness.round()
    assert harness.state() == state


def test_the_scheduler_skips_rounds_until_a_second_courier_widens_the_radius() -> None:
    harness = market(3, 700)
    harness.place()
    positions = SimulatedPositions(lambda: harness.market)
    scheduler = Scheduler(harness.market, harness.now)

    def run_round() -> bool:
        harness.wait(5)
        round_ = scheduler.open_round(positions, harness.now)
        if round_ is not None:
            harness.take(scheduler.settle_round(round_, solve(round_.problem), harness.now))
        return round_ is not None

    assert [run_round() for _ in range(4)][-1] is False
    harness.online("far", north(50_000))
    assert run_round()
    assert harness.state() == "OFFERED"
