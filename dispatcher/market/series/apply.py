"""Apply events for recurring jobs (series) to the market state."""

from dispatcher.core.events import event_body
from dispatcher.core.messages import copy_message
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.series import next_placement_us
from gig.v1 import pb


def series_recorded(state: MarketState, event: pb.Event) -> None:
    """Store the new series record and schedule its next job."""
    series = copy_message(event_body(event).series)
    state.series.put(series)
    push_series(state, series)


def push_series(state: MarketState, series: pb.JobSeries) -> None:
    """Schedule the next job of a series, if there is one."""
    at_us = next_placement_us(series, state.policy)
    if at_us is not None:
        state.due.push(at_us, Due.SERIES, series.series_id)
