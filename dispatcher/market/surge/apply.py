"""Apply surge and nudge events to the market state."""

from dispatcher.core.times import duration_us
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.surge import restore_field
from gig.v1 import pb


def surge_updated(state: MarketState, event: pb.Event) -> None:
    state.surge.update(restore_field(event.surge_updated, state.time_us, event.sequence))


def nudge_sent(state: MarketState, event: pb.Event) -> None:
    state.nudges.add(event.nudge_sent.nudge, state.time_us, duration_us(state.policy.nudges.rest))


def nudge_closed(state: MarketState, event: pb.Event) -> None:
    state.nudges.close(event.nudge_closed.courier_id, event.nudge_closed.nudge_id)
