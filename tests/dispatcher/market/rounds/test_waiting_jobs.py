"""A job does not expire while the market could still serve it: not before a round, nor before its pickup time."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from gig.v1 import pb
from matching.solve.round import solve
from tests.sizes import full_only
from tests.support.kit import MarketHarness, spec

MAX_WINDOW_S = 600
MIN_WAIT_S = 1


class Clockwork:
    """A market that runs by itself: what is due happens, and a round begins with each batch window."""

    def __init__(self, chosen: pb.Policy) -> None:
        self.harness = MarketHarness(chosen)
        self._positions = SimulatedPositions(lambda: self.harness.market)
        self._scheduler = Scheduler(self.harness.market, self.harness.now)

    @property
    def offers(self) -> int:
        """Return the number of offers so far."""
        return sum(event.HasField("offer_made") for event in self.harness.log)

    def run(self, seconds: int) -> None:
        harness = self.harness
        scheduler = self._scheduler
        for _ in range(seconds):
            harness.now += SECOND
            for events in scheduler.step(self._positions, harness.now):
                harness.take(events)
            if scheduler.round_is_due(harness.now):
                scheduler.begin_round(harness.now)
                opened = scheduler.open_round(self._positions, harness.now)
                if opened is not None:
                    harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))


@pytest.mark.sampled
@pytest.mark.parametrize("placed_after_s", [1, 300, 599])
@pytest.mark.parametrize("max_wait_s", [MIN_WAIT_S, 60, MAX_WINDOW_S])
def test_a_job_waits_for_a_round_however_short_its_wait_and_long_the_batch_window(
    max_wait_s: int, placed_after_s: int
) -> None:
    chosen = policy.load("plain")
    chosen.jobs.max_wait.seconds = max_wait_s
    chosen.matching.batch_window.FromSeconds(MAX_WINDOW_S)
    market = Clockwork(policy.validate_policy(chosen))
    market.run(placed_after_s)
    market.harness.online()
    market.harness.place()
    market.run(MAX_WINDOW_S)
    assert market.offers == 1


@pytest.mark.sampled
@pytest.mark.parametrize("waits", [False, True], ids=["offers at once", "offers when the courier must leave"])
@pytest.mark.parametrize("max_wait_s", [MIN_WAIT_S, 1200])
@pytest.mark.parametrize("lead_s", [600, *full_only(0, 3600)])
def test_a_scheduled_job_does_not_expire_before_its_pickup_time(lead_s: int, max_wait_s: int, waits: bool) -> None:
    chosen = policy.load("plain")
    chosen.jobs.max_wait.seconds = max_wait_s
    chosen.matching.lead_time.FromSeconds(lead_s)
    chosen.matching.commitment.wait_while_safe = waits
    market = Clockwork(policy.validate_policy(chosen))
    ahead_s = 3000
    wanted = spec(pickup_after={"seconds": market.harness.now // SECOND + ahead_s})
    market.harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=wanted), item_id="job"))
    market.run(ahead_s - 60)
    assert market.harness.state() in ("SCHEDULED", "QUEUED")
    # The only courier comes a minute before the pickup time.
    market.harness.online()
    market.run(62)
    assert market.offers >= 1


def test_a_job_expires_after_the_longest_wait() -> None:
    chosen = policy.load("plain")
    chosen.jobs.max_wait.seconds = 30
    market = Clockwork(chosen)
    market.harness.place()
    market.run(29)
    assert market.harness.state() == "QUEUED"
    market.run(1)
    assert market.harness.state() == "EXPIRED"
