"""What became of the messages on a courier's stream: latencies, refusals and the acknowledgement log."""

from __future__ import annotations

import time

import grpc

from gig.v1 import courier_service_pb2 as pb
from load_tests.clients.live.ack_log import without_ids
from load_tests.clients.live.run_context import RunContext

# Kinds of messages in words.
KINDS = {
    "locations": "location update",
    "answer": "offer answer",
    "change_answer": "answer to a change",
    "progress": "job step",
    "go_online": "online request",
    "go_offline": "offline request",
}
CODE_NAMES = {code.value[0]: code.name for code in grpc.StatusCode}


class StreamRecord:
    """Records the messages of one courier in the measurements of a run."""

    def __init__(self, run: RunContext, courier_id: str) -> None:
        self._run, self._courier_id = run, courier_id
        # By number: the method, when the message was due, and when it was sent; monotonic seconds.
        self._sent_at: dict[int, tuple[str, float, float]] = {}

    def sent(self, message: pb.ConnectRequest, due_s: float | None = None) -> None:
        """Record a message that was just sent. ``due_s``: the market second at which it was due."""
        if self._run.timing is not None:
            now, clock = time.monotonic(), self._run.clock
            late = 0.0 if due_s is None else max(clock.seconds() - due_s, 0.0) / clock.speed
            self._sent_at[message.number] = (f"Connect/{message.WhichOneof('message')}", now - late, now)

    def acknowledged(self, message: pb.ConnectRequest) -> None:
        """Record an acknowledgement."""
        self._run.acks.add_courier_message(self._courier_id, message)
        if self._run.timing is not None and (sent := self._sent_at.pop(message.number, None)) is not None:
            self._run.timing.answered(*sent)

    def refused(self, message: pb.ConnectRequest, refusal: pb.Refusal) -> None:
        """Record a refusal."""
        sent = self._sent_at.pop(message.number, None)
        if self._run.timing is not None and sent is not None:
            self._run.timing.failed(sent[0], CODE_NAMES[refusal.status.code])
        kind = KINDS.get(str(message.WhichOneof("message")), "message")
        self._run.tally.refusals[kind, without_ids(refusal.status.message)] += 1
