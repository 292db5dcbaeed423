"""The clients' copy of the market's clock recovers from a late first response, and couriers get time to answer."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.times import SECOND, duration_us, timestamp
from dispatcher.policy.defaults import without_client_limits
from gig.v1 import pb
from load_tests.load_generator.people.clock import MarketClock, PacedClock, adapt_policy_to_speed
from services.runtime.clock import SharedClock
from tests.support.kit import START


def view_at(seconds: int) -> pb.MarketView:
    """Return the view of a market whose clock stands still, so that the test does not depend on its own speed."""
    return pb.MarketView(time=timestamp(START + seconds * SECOND), clock_speed=0)


@given(st.lists(st.integers(0, 3600), min_size=1))
def test_the_clock_follows_the_latest_time_that_it_has_seen_and_never_goes_back(seconds: list[int]) -> None:
    clock = MarketClock(view_at(seconds[0]))
    for later in seconds[1:]:
        clock.catch_up(view_at(later))
    assert clock.to_unix_us(clock.seconds()) == START + max(seconds) * SECOND


@pytest.mark.parametrize("speed", [0.1, 1, 90, 600])
def test_a_fast_market_gives_people_seconds_of_real_time_and_changes_nothing_else(speed: float, tmp_path: Path) -> None:
    usual = without_client_limits(policy.load("city"))
    fast = policy.load(adapt_policy_to_speed("city", speed, tmp_path))
    assert duration_us(fast.offers.time_to_answer) >= max(6 * speed * SECOND, duration_us(usual.offers.time_to_answer))
    assert duration_us(fast.couriers.silence_limit) >= max(
        15 * speed * SECOND, duration_us(usual.couriers.silence_limit)
    )
    assert duration_us(fast.jobs.quote_validity) >= 15 * speed * SECOND
    assert fast.ratings.window.seconds == 600
    for one in (usual, fast):
        one.ratings.ClearField("window")
        one.offers.ClearField("time_to_answer")
        one.jobs.ClearField("quote_validity")
        one.couriers.ClearField("silence_limit")
        one.couriers.ClearField("position_limit")
    assert fast == usual


def paced(folder: Path, speed: float) -> tuple[PacedClock, SharedClock]:
    """Return the clock of a simulation, and that of its server."""
    file = folder / "clock"
    file.write_bytes(bytes(8))
    return PacedClock(SharedClock(file, speed)), SharedClock(file, speed)


@given(st.sampled_from([1, 10, 90, 600]), st.lists(st.tuples(st.floats(0, 60), st.sets(st.sampled_from("abc")))))
def test_no_call_takes_long_in_market_time_however_slow_the_machine_is(tmp_path_factory, speed, steps) -> None:
    clock, server = paced(tmp_path_factory.mktemp("clock"), speed)
    sent_us: dict[str, int] = {}
    for wall_s, waiting in steps:
        sent_us = {caller: sent_us.get(caller, server.now()) for caller in waiting}
        for _ in range(3):
            clock.step(wall_s, waiting)
        assert server.now() == clock.to_unix_us(clock.seconds())
        assert all(server.now() - at_us <= min(speed, 120) * SECOND for at_us in sent_us.values())


def test_the_clock_stops_for_a_late_response_and_then_runs_at_full_speed_without_a_jump(tmp_path: Path) -> None:
    clock, server = paced(tmp_path, 10)
    for _ in range(100):
        clock.step(0.1, ["late"])
    assert server.now() == 10 * SECOND
    for prompt in range(100):
        clock.step(0.1, [prompt])
    assert server.now() == 110 * SECOND
