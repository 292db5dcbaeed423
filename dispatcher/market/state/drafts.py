"""Collect the events that a decision produces, before they are applied to the market state."""

from google.protobuf.message import Message

from dispatcher.core.commands import RequestKey, compute_idempotency_key
from dispatcher.core.ids import new_id
from dispatcher.core.times import STEPS, set_time
from dispatcher.market.state.market import MarketState
from gig.v1 import pb


class Drafts:
    """One decision's draft events. They share a timestamp, and their sequence numbers continue from the state's."""

    def __init__(self, state: MarketState, now_us: int) -> None:
        self.events: list[pb.Event] = []
        self._state = state
        self._sequence = state.sequence
        self.now_us = now_us

    def add(self, **body: Message) -> pb.Event:
        """Append an event and return it. Pass the body as ``name=message``, or fill it in afterwards."""
        event = pb.Event()
        for name, message in body.items():
            getattr(event, name).CopyFrom(message)  # the constructor would serialise and parse the message

        event.sequence = self._sequence + len(self.events) + 1
        set_time(event.time, self.now_us)
        self.events.append(event)
        return event

    def set_occurred(self, occurred: pb.Occurred) -> None:
        """Backdate all step events drafted so far to the time given in a late report."""
        for event in self.events:
            body_name = event.WhichOneof("body")
            if body_name in STEPS:
                getattr(event, body_name).occurred.CopyFrom(occurred)

    def new_id(self, kind: str, event: pb.Event, index: int = 0) -> str:
        """Return an ID for an entity that a draft event creates. ``index`` distinguishes entities of the same kind."""
        return new_id(self._state.market_id, self._state.secret, kind, event.sequence, index)

    def attach_idempotency_key(self, request: RequestKey, subject_id: str) -> None:
        """Record the request on the first event, so that retries are idempotent and return ``subject_id``."""
        if not self.events:
            return

        key = compute_idempotency_key(self._state.secret, request)
        record = self.events[0].request
        record.call_key = key.call_key
        record.digest = key.digest
        record.subject_id = subject_id
