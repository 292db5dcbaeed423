"""The clients' copy of the market's clock recovers from a late first response, and couriers get time to answer."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import SECOND, span, timestamp
from dispatcher.policy.defaults import without_client_limits
from gig.v1 import oversight_service_pb2 as oversight_pb
from load_tests.load.people.clock import MarketClock, policy_for_speed
from tests.support.kit import START


def view_at(seconds: int) -> oversight_pb.MarketView:
    """Return the view of a market whose clock stands still, so that the test does not depend on its own speed."""
    return oversight_pb.MarketView(time=timestamp(START + seconds * SECOND), clock_speed=0)


@given(st.lists(st.integers(0, 3600), min_size=1))
def test_the_clock_follows_the_latest_time_that_it_has_seen_and_never_goes_back(seconds: list[int]) -> None:
    clock = MarketClock(view_at(seconds[0]))
    for later in seconds[1:]:
        clock.catch_up(view_at(later))
    assert clock.micros(clock.seconds()) == START + max(seconds) * SECOND


@pytest.mark.parametrize("speed", [0.1, 1, 90, 600])
def test_a_fast_market_gives_people_seconds_of_real_time_and_changes_nothing_else(speed: float, tmp_path: Path) -> None:
    usual, fast = without_client_limits(policy.load("city")), policy.load(policy_for_speed("city", speed, tmp_path))
    assert span(fast.offers.time_to_answer) >= max(6 * speed * SECOND, span(usual.offers.time_to_answer))
    assert span(fast.couriers.silence_limit) >= max(15 * speed * SECOND, span(usual.couriers.silence_limit))
    assert span(fast.jobs.quote_validity) >= 15 * speed * SECOND
    for one in (usual, fast):
        one.offers.ClearField("time_to_answer")
        one.jobs.ClearField("quote_validity")
        one.couriers.ClearField("silence_limit")
        one.couriers.ClearField("position_limit")
    assert fast == usual
