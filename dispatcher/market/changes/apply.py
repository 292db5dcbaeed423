"""Apply events about changes that clients ask for."""

from __future__ import annotations

from dispatcher.core.times import micros
from dispatcher.market.changes.state import ASKED, MADE
from dispatcher.market.engine.deadlines import Due
from dispatcher.market.engine.records import job_to_change
from dispatcher.market.engine.state import MarketState
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

Event = events_pb.Event


def change_quoted(state: MarketState, event: Event) -> None:
    _record(state, event, event.change_quoted.change)


def change_accepted(state: MarketState, event: Event) -> None:
    change = event.change_accepted.change
    _record(state, event, change)
    if change.state == ASKED:
        state.push_due(micros(change.expire_time), Due.CHANGE, change.job_id)


def change_answered(state: MarketState, event: Event) -> None:
    _record(state, event, event.change_answered.change)


def _record(state: MarketState, event: Event, change: job_pb.JobChange) -> None:
    """Record the state of a change. The next event does it for one that comes into force, together with its effects."""
    job = job_to_change(state, change.job_id, event)
    if change.state != MADE:
        job.change.CopyFrom(change)
