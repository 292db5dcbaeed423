"""The outgoing side of one connection to a courier's app."""

from __future__ import annotations

from dispatcher.errors import TakenOver
from dispatcher.messages import copied
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls.caller import COURIER
from services.calls.worker import Outbox
from services.worker.responses import Recipient, finish

# The notice for the phone that stays connected.
OTHER_PHONE = courier_pb.Notice(
    text="Another phone was connected for you and has been disconnected. If you do not know it, change your password.",
    device=courier_pb.DeviceNotice(trouble=courier_pb.DEVICE_TROUBLE_OTHER_PHONE),
)


class AppStream:
    """Sends messages to one connection.

    ``is_open``: whether the welcome has been sent. Until then, the session only stores its messages.
    ``replaced_other_phone``: whether this connection took over from another phone. The courier then gets a notice.
    ``may_be_another_phone``: whether this connection does not continue the courier's last session.
    """

    def __init__(self, outbox: Outbox, courier_id: str) -> None:
        self._outbox, self._recipient = outbox, Recipient(COURIER, courier_id)
        self.is_open = self.replaced_other_phone = self.may_be_another_phone = False

    def open(self, welcome: courier_pb.Welcome) -> None:
        """Send the welcome, which must be the first message, and allow the others."""
        self.is_open = True
        self.send(courier_pb.ConnectResponse(welcome=welcome))
        if self.replaced_other_phone:
            self.send(courier_pb.ConnectResponse(notice=OTHER_PHONE))

    def send(self, message: courier_pb.ConnectResponse) -> None:
        """Send a message without the ids of clients. The session keeps them, to find the messages of erased clients."""
        shown = copied(message)
        finish(shown, self._recipient)
        self._outbox.send(shown)

    def acknowledge(self, number: int) -> None:
        """Acknowledge the app's messages up to this number. This is the most frequent message, and names nobody."""
        self._outbox.send(courier_pb.ConnectResponse(ack=courier_pb.Ack(number=number)))

    def end(self) -> None:
        """End the stream after the messages that are queued."""
        self._outbox.end()

    def take_over(self, retry_s: float) -> None:
        """End the stream, because another connection takes over. The app may reconnect after ``retry_s`` seconds."""
        text = (
            "another connection of this courier has taken over; only one can be open: "
            f"connect again in {retry_s:.0f} s at the earliest, and only if the courier asks for it"
        )
        self._outbox.end(TakenOver(text, retry_s))
