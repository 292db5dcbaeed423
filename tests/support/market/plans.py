"""Markets in which a courier's next plan depends on their present one."""

from collections.abc import Sequence

import numpy as np

from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market
from dispatcher.market.job_model.stops import to_stop_key
from dispatcher.market.rounds.plan_checks import Plan, PlanProblem
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness
from tests.support.market.offers import sharing

THREE = pb.Load(persons=3)


def at(north_m: float = 0, east_m: float = 0) -> tuple[float, float]:
    return HERE[0] + north_m / 111_195, HERE[1] + east_m / 84_237


def holding(far_m: float = 5000) -> MarketHarness:
    """Return a market in which Bo waits for three riders, while three others want a short ride before them."""
    chosen = sharing()
    chosen.ClearField("notice_period")
    harness = MarketHarness(chosen)
    harness.online()
    harness.place("a", dropoff=at(far_m), load=THREE, pickup_after=timestamp(harness.now + 540 * SECOND))
    harness.round()
    harness.answer(harness.job("a").offer_id)
    harness.place("b", "cy", pickup=at(0, 200), dropoff=at(0, 600), load=THREE)
    return harness


def reserving() -> MarketHarness:
    """Return a market in which Bo is offered to reserve a ride of three in an hour."""
    chosen = sharing()
    chosen.matching.scheduling.offer_ahead.seconds = 86_400
    chosen.matching.scheduling.time_to_answer.seconds = chosen.matching.scheduling.confirm_before.seconds = 600
    harness = MarketHarness(chosen)
    harness.online()
    harness.place("b", "cy", dropoff=at(0, 600), load=THREE, pickup_after=timestamp(harness.now + 3600 * SECOND))
    harness.wait(0)
    return harness


def checked_plan(harness: MarketHarness, courier_id: str, stops: Sequence[pb.PlanStop]) -> Plan:
    """Return these stops with their ETAs, and the constraints that they break. They may belong to other jobs."""
    state = MarketState()
    Market(state).apply(harness.log)
    courier = state.courier(courier_id)
    new = list(dict.fromkeys(stop.job_id for stop in stops if stop.job_id not in courier.job_ids))
    problem = PlanProblem.for_courier(state, courier, new, PositionDelta.none(), harness.now)
    return problem.plan(np.array([problem.stops.index(to_stop_key(stop)) for stop in stops], np.int64))
