"""The clients' copy of the market's clock recovers from a late first answer."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.times import SECOND, micros, timestamp
from gig.v1 import oversight_service_pb2 as oversight_pb
from load_tests.clients.live.clock import MarketClock
from load_tests.clients.live.scenario import LoadScenario
from load_tests.clients.server.running import running_server
from tests.hosting import calls_of
from tests.kit import START


def view_at(seconds: int) -> oversight_pb.MarketView:
    """Return the view of a market whose clock stands still, so that the test does not depend on its own speed."""
    return oversight_pb.MarketView(time=timestamp(START + seconds * SECOND), clock_speed=0)


@given(st.lists(st.integers(0, 3600), min_size=1))
def test_the_clock_follows_the_latest_time_that_it_has_seen_and_never_goes_back(seconds: list[int]) -> None:
    clock = MarketClock(view_at(seconds[0]))
    for later in seconds[1:]:
        clock.catch_up(view_at(later))
    assert clock.micros(clock.seconds()) == START + max(seconds) * SECOND


async def test_a_scenario_whose_clock_is_behind_catches_up_with_the_server() -> None:
    async with running_server() as server:
        load = LoadScenario(server.target, server.wallet, 0)
        try:
            first = await load.connect()
            load.clock = MarketClock(view_at(0))
            assert load.clock.micros(0) < micros(first.time)
            with calls_of(load.clock.catch_up) as checked:
                await load.run_until(checked.wait(), load.keep_time())
            assert load.clock.micros(load.clock.seconds()) >= micros(first.time)
        finally:
            await load.close()
