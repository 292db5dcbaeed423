"""The scheduler skips only rounds that would have no events."""

from random import Random

import pytest

from dispatcher import policy
from dispatcher.core.times import HOUR_US, SECOND, timestamp
from dispatcher.market import PositionDelta, queries
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import MarketHarness, north


@pytest.mark.parametrize("preset", ["plain", "delivery", "shared", "greedy"])
@pytest.mark.parametrize("seed", range(3))
def test_every_offer_comes_as_early_as_if_all_rounds_were_solved(preset: str, seed: int) -> None:
    """Reach widens, declines expire, offers are held, a courier moves, and traffic gets faster on the hour."""
    chance = Random(seed)
    rules = policy.load(preset)
    rules.matching.max_reach.FromSeconds(300)
    rules.offers.reoffer_after.FromSeconds(70)
    rules.travel.straight_line.speeds_mps[:] = [3.0, 7.0] * 12

    harness = MarketHarness(rules)
    harness.wait(-harness.now % HOUR_US / SECOND - 400)
    market = harness.market
    harness.online("bo", north(chance.uniform(2000, 3000)))
    harness.online("cy", north(chance.uniform(1200, 2000)), vehicle_type=pb.VEHICLE_TYPE_BICYCLE)

    delta = PositionDelta.none()
    positions = SimulatedPositions(lambda: market, lambda _now: delta)
    scheduler = Scheduler(market, harness.now)
    # This scheduler only settles rounds, so it skips none.
    reference = Scheduler(market, harness.now)
    skipped = 0
    offers = 0

    for step in range(70):
        harness.wait(13)
        if step in (0, 40):
            ready_us = harness.now + chance.choice([1, 500] if step else [1]) * SECOND
            harness.place(f"job-{step}", kind=pb.JOB_KIND_DELIVERY, pickup_after=timestamp(ready_us))
        if chance.random() < 0.1:
            delta = PositionDelta.for_courier(queries.courier_number(market, "bo"), *north(chance.uniform(0, 6000)))

        round_ = market.open_round(delta, harness.now)
        is_skipped = scheduler.open_round(positions, harness.now) is None
        if round_ is None:
            continue

        assignment = solve(round_.problem)
        events = [] if is_skipped else scheduler.settle_round(round_, assignment, harness.now)
        assert events == reference.settle_round(round_, assignment, harness.now)
        harness.take(events)
        skipped += is_skipped

        for offer in list(queries.offers(market).values()):
            harness.answer(offer.offer_id, offer.courier_id, accept=step > 55)
            offers += 1

    assert skipped > 5
    assert offers
