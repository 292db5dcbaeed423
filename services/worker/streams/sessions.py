"""Courier sessions, which buffer recent messages so that none are lost when an app reconnects.

An app continues its session by presenting a resume token. Each courier can have only one connection at a time, so a new
connection replaces the old one.
"""

from __future__ import annotations

import asyncio
import base64
import math
import secrets
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from time import monotonic

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.errors import DispatchError, TakenOver
from dispatcher.core.ids import pack, unpack
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.roles import Role
from dispatcher.market import Market
from gig.v1 import courier_service_pb2 as courier_pb
from services.calls.worker import ClosedOutbox, Outbox
from services.worker.host.applied_event import AppliedEvent
from services.worker.host.responses import Recipient, finish
from services.worker.streams.messages import NUMBERS_PER_EVENT, Message, RecentMessages

# --- Handled messages

# The largest number of gaps to remember. With more, the two lowest gaps are merged.
MAX_GAPS = 64


class HandledNumbers:
    """The numbers of the messages that were carried out or refused, in one session.

    Messages may arrive in any order, and numbers may be missing, for example those of location batches that the app did
    not send again. A few low numbers may count as missing although they were handled: after a restart of the server,
    and beyond MAX_GAPS. The market then recognises a repeated message by its idempotency key.

    Attributes:
        highest: The highest handled number.
        gaps: The ranges of missing numbers below it, ascending.
    """

    def __init__(self) -> None:
        self.highest = 0
        self.gaps: list[range] = []

    def __contains__(self, number: int) -> bool:
        return number <= self.highest and not any(number in gap for gap in self.gaps)

    def add(self, number: int) -> None:
        if number > self.highest:
            gaps = [*self.gaps, range(self.highest + 1, number)]
            self.highest = number
        else:
            gaps = []
            for gap in self.gaps:
                if number in gap:
                    gaps += [range(gap.start, number), range(number + 1, gap.stop)]
                else:
                    gaps.append(gap)

        self.gaps = [gap for gap in gaps if gap]
        if len(self.gaps) > MAX_GAPS:
            self.gaps[:2] = [range(self.gaps[0].start, self.gaps[1].stop)]


# --- Resume tokens


def build_resume_token(session_id: str, courier_id: str) -> str:
    """Return the token of a session. Its prefix is the version of the format."""
    packed = base64.urlsafe_b64encode(pack((session_id, courier_id)))
    return f"2.{packed.decode().rstrip('=')}"


def parse_resume_token(token: str, courier_id: str) -> str | None:
    """Return the session id in a resume token, or None for an invalid token or that of another courier."""
    version, _, rest = token.partition(".")
    try:
        session_id, holder = unpack(base64.urlsafe_b64decode(rest + "=" * (-len(rest) % 4)))
    except ValueError:
        return None

    if version != "2" or holder != courier_id or not session_id.isalnum():
        return None
    return session_id


# --- Takeovers
#
# Without a limit, two phones would disconnect each other for ever.

# The number of take-overs in a row by another phone that need no wait.
FREE_TAKEOVERS_BY_OTHER = 1
# The same phone gets more, because its earlier connection may be dead without the server noticing.
FREE_TAKEOVERS_BY_SAME = 10
# Seconds to wait before the next take-over. Doubled after each further one in a row.
FIRST_BACKOFF_S = 30.0
MAX_BACKOFF_S = 600.0
# Seconds without a take-over that end a streak.
CALM_S = 1200.0


@dataclass(slots=True)
class Streak:
    """Take-overs of one kind in a row. ``free``: how many need no wait. Times are monotonic seconds."""

    free: int
    count: int = 0
    last_s: float = 0.0

    def wait_s(self, now_s: float) -> float:
        """Return the seconds until the next take-over is allowed, or 0."""
        passed_s = now_s - self.last_s
        if self.count < self.free or passed_s >= CALM_S:
            return 0.0

        doublings = min(self.count - self.free, 10)
        back_off_s = min(FIRST_BACKOFF_S * 2.0**doublings, MAX_BACKOFF_S)
        return max(back_off_s - passed_s, 0.0)

    def add(self, now_s: float) -> None:
        self.count = 1 if now_s - self.last_s >= CALM_S else self.count + 1
        self.last_s = now_s


@dataclass(slots=True)
class Takeovers:
    """The take-overs of one courier."""

    by_other: Streak = field(default_factory=lambda: Streak(FREE_TAKEOVERS_BY_OTHER))
    by_same: Streak = field(default_factory=lambda: Streak(FREE_TAKEOVERS_BY_SAME))


# --- Outgoing messages

# The notice for the phone that stays connected.
OTHER_PHONE = courier_pb.Notice(
    text="Another phone was connected for you and has been disconnected. If you do not know it, change your password.",
    device=courier_pb.DeviceNotice(trouble=courier_pb.DEVICE_TROUBLE_OTHER_PHONE),
)


class AppStream:
    """Sends messages to one connection.

    Attributes:
        is_open: Whether the welcome has been sent. Until then, the session only stores its messages.
        replaced_other_phone: Whether this connection took over from another phone. The courier then gets a notice.
        may_be_another_phone: Whether this connection does not continue the courier's last session.
        number_offset: Added to the number of each message.
    """

    def __init__(self, outbox: Outbox, courier_id: str, market: Callable[[], Market]) -> None:
        self._outbox = outbox
        self._courier_id = courier_id
        self._market = market

        self.is_open = False
        self.replaced_other_phone = False
        self.may_be_another_phone = False
        self.number_offset = 0

    def open(self, welcome: courier_pb.Welcome) -> None:
        """Send the welcome, which must be the first message, and allow the others."""
        self.is_open = True
        self.send(courier_pb.ConnectResponse(welcome=welcome))
        if self.replaced_other_phone:
            self.send(courier_pb.ConnectResponse(notice=OTHER_PHONE))

    def send(self, message: courier_pb.ConnectResponse) -> None:
        """Send a message without the ids of clients.

        The session keeps the ids, to find the messages of erased clients.
        """
        copy = copy_message(message)
        if copy.number:
            copy.number += self.number_offset
        finish(copy, Recipient(Role.COURIER, self._courier_id, self._market()))
        self._outbox.send(copy)

    def acknowledge(self, number: int, upload_interval: Duration | None) -> None:
        """Acknowledge the app's messages up to this number. This is the most frequent message, and names nobody."""
        self._outbox.send(
            courier_pb.ConnectResponse(ack=courier_pb.Ack(number=number, upload_interval=upload_interval))
        )

    def end(self, reason: DispatchError | None = None) -> None:
        """End the stream at once with the error ``reason``, or without one after the queued messages."""
        self._outbox.end(reason)

    def close(self) -> None:
        """Send nothing more, because the connection has ended."""
        self._outbox = ClosedOutbox()

    def take_over(self, retry_s: float) -> None:
        """End the stream, because another connection takes over. The app may reconnect after ``retry_s`` seconds."""
        text = (
            "another connection of this courier has taken over; only one can be open: "
            f"connect again in {retry_s:.0f} s at the earliest, and only if the courier asks for it"
        )
        self._outbox.end(TakenOver(text, retry_s))


# --- Sessions

# Messages that a session stores for an app that connects again.
MAX_STORED_MESSAGES = 64
# The stored messages of an app are dropped once it has been disconnected for one to two times this many wall seconds.
MESSAGE_EXPIRY_S = 12 * 3600.0
# Wall seconds for which a session repeats refusals to an app that connects again. A lost connection is noticed earlier.
REPEAT_REFUSALS_S = 60.0
# A proxy keeps the stream of a dead phone open, so a stream ends after this many wall seconds without a message or
# request. An app that is merely parked then reconnects, which counts as contact.
MAX_SILENCE_S = 40.0
# The wall seconds after its last contact by which such an app must be back. Until then the policy's limits do not
# apply, however short they are or however fast the market's clock runs.
CONTACT_GRACE_S = 60.0


class CourierSession:
    """The state of a courier's app that outlasts a connection.

    Attributes:
        handled: The numbers of the app's messages that have been carried out or refused.
        stream: The open connection, or None.
        is_idle: Whether the app has been disconnected since the last check for expired messages.
        heard_s: The app's last contact while it had a stream, in monotonic seconds. Reset when the app disconnects.
    """

    def __init__(self, courier_id: str, session_id: str, messages: Iterable[Message] = ()) -> None:
        self.courier_id = courier_id
        self.session_id = session_id
        self.handled = HandledNumbers()
        self.stream: AppStream | None = None
        self.is_idle = False
        self.heard_s = -math.inf
        # Serialized, because a message object takes several times as much memory.
        self._messages = deque((message.SerializeToString() for message in messages), maxlen=MAX_STORED_MESSAGES)
        # Each refusal with its time in monotonic seconds.
        self._refusals: deque[tuple[float, courier_pb.Refusal]] = deque(maxlen=MAX_STORED_MESSAGES)

    @property
    def token(self) -> str:
        """Return the token by which the app resumes this session."""
        return build_resume_token(self.session_id, self.courier_id)

    def send(self, message: Message) -> None:
        """Send a message to the app, and store it in case the app connects again."""
        self._messages.append(message.SerializeToString())
        if self.stream is not None and self.stream.is_open:
            self.stream.send(message)

    def notify(self, notice: courier_pb.Notice) -> None:
        """Send a notice to the open stream. It has no number and is not stored."""
        if self.stream is not None and self.stream.is_open:
            self.stream.send(Message(notice=notice))

    def store_refusal(self, refusal: courier_pb.Refusal) -> None:
        """Store the refusal of a message that the app does not send again.

        If the refusal is lost with its connection, the app would take the next acknowledgement for a success.
        """
        self._refusals.append((monotonic(), refusal))

    def get_recent_refusals(self) -> list[courier_pb.Refusal]:
        """Return the refusals that the app may have missed: the recent ones, and that of its last message."""
        since_s = monotonic() - REPEAT_REFUSALS_S
        return [
            refusal
            for refused_s, refusal in self._refusals
            if refused_s >= since_s or refusal.number == self.handled.highest
        ]

    def get_missed_messages(self, last_received: int) -> list[Message]:
        """Return the stored messages with a higher number than ``last_received``."""
        messages = map(Message.FromString, self._messages)
        return [message for message in messages if message.number > last_received]

    def expire_messages(self) -> None:
        """Drop the stored messages if the app has been disconnected since the previous call."""
        if self.is_idle:
            self._messages.clear()
        self.is_idle = self.stream is None

    def detach(self, stream: AppStream) -> None:
        """Forget the stream if it is still the courier's."""
        if self.stream is stream:
            self.stream = None
            self.heard_s = -math.inf

    def take_over(self, retry_s: float) -> None:
        """End the open stream for another connection. Its app may connect again after ``retry_s`` seconds."""
        if self.stream is not None:
            self.stream.take_over(retry_s)
            self.stream = None

    def end_stream(self) -> None:
        if self.stream is not None:
            self.stream.end()

    def redact(self, erased: Erased) -> None:
        for index, message in enumerate(self.get_missed_messages(-1)):
            if message.HasField("job") and message.job.client_id == erased.person_id:
                self._messages[index] = redact_record(message, erased).SerializeToString()


class Sessions:
    """The sessions of all couriers. A courier has at most one open connection.

    Args:
        clock: Returns monotonic seconds.

    Attributes:
        taken_over: The number of connections that took over from an open one.
        kept_off: The number of connections that were refused instead.
    """

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._by_courier: dict[str, CourierSession] = {}
        # The sessions that may have a stream, in the order of their last contact.
        self._by_contact: OrderedDict[str, CourierSession] = OrderedDict()
        self._takeovers: dict[str, Takeovers] = {}
        self.taken_over = 0
        self.kept_off = 0
        self._recent = RecentMessages()
        # The last event whose messages the open streams have got.
        self._published_sequence = 0
        self._next_expiry_s = clock() + MESSAGE_EXPIRY_S

    def resume(self, recent: RecentMessages, sequence: int) -> None:
        """Resume after a load of the market: send the messages that the open streams missed because of a failure.

        Args:
            recent: The messages of the latest events.
            sequence: The last event of the market.
        """
        self._recent = recent
        last_sent_number = (self._published_sequence + 1) * NUMBERS_PER_EVENT - 1
        for courier_id, message in recent.after(last_sent_number):
            self._send(courier_id, message)
        self._published_sequence = sequence

    def open(self, courier_id: str, token: str, stream: AppStream) -> CourierSession:
        """Use ``stream`` as the courier's stream, end an open one, and return the session.

        Args:
            courier_id: The courier.
            token: A resume token continues its session, also after a restart of the server. An empty token begins a
                new session.
            stream: The new connection.

        Raises:
            TakenOver: The courier's connections have replaced each other too often.
        """
        session = self._by_courier.get(courier_id)
        session_id = parse_resume_token(token, courier_id)
        resumes = session is not None and session.session_id == session_id
        if session is not None and session.stream is not None:
            self._take_over(session, stream, same_session=resumes)

        # After a restart of the server, a valid token is that of the last session.
        stream.may_be_another_phone = not resumes and (session is not None or session_id is None)
        if session is None or not resumes:
            # A valid token also continues a session that another process or an earlier start of this one has begun.
            messages = () if session_id is None else self._recent.get_latest(courier_id)
            session = CourierSession(courier_id, session_id or secrets.token_hex(8), messages)
            self._by_courier[courier_id] = session

        session.stream = stream
        session.is_idle = False
        self._by_contact[courier_id] = session
        self._expire_messages()
        return session

    def _expire_messages(self) -> None:
        """Free the messages of couriers who have stopped connecting, if that check is due."""
        now_s = self._clock()
        if now_s >= self._next_expiry_s:
            self._next_expiry_s = now_s + MESSAGE_EXPIRY_S
            for session in self._by_courier.values():
                session.expire_messages()

    def _take_over(self, session: CourierSession, stream: AppStream, *, same_session: bool) -> None:
        """End the open stream, because the new one takes over. Raises TakenOver if that happens too often."""
        now_s = self._clock()
        takeovers = self._takeovers.setdefault(session.courier_id, Takeovers())
        streak = takeovers.by_same if same_session else takeovers.by_other
        if wait_s := streak.wait_s(now_s):
            self.kept_off += 1
            text = f"another connection of this courier is open: connect again in {wait_s:.0f} s to take over from it"
            raise TakenOver(text, wait_s)

        streak.add(now_s)
        self.taken_over += 1
        session.take_over(streak.wait_s(now_s) or FIRST_BACKOFF_S)
        stream.replaced_other_phone = not same_session

    def is_connected(self, courier_id: str) -> bool:
        session = self._by_courier.get(courier_id)
        return session is not None and session.stream is not None

    def renew_grace(self, courier_id: str) -> None:
        """Restart the grace period of an app that has made contact, if it has a stream."""
        session = self._by_courier.get(courier_id)
        if session is not None and session.stream is not None:
            session.heard_s = self._clock()
            self._by_contact.move_to_end(courier_id)

    def is_in_grace(self, courier_id: str) -> bool:
        """Return whether a streaming app has made contact within CONTACT_GRACE_S."""
        session = self._by_courier.get(courier_id)
        return session is not None and self._clock() - session.heard_s < CONTACT_GRACE_S

    def end_silent_streams(self) -> None:
        """End the streams of apps that have been silent for MAX_SILENCE_S. Their grace period continues."""
        oldest_s = self._clock() - MAX_SILENCE_S
        while self._by_contact and next(iter(self._by_contact.values())).heard_s < oldest_s:
            _, session = self._by_contact.popitem(last=False)
            if session.stream is not None:
                stream = session.stream
                session.stream = None
                stream.end()

    def count_streams(self) -> int:
        """Return the number of open connections."""
        return sum(session.stream is not None for session in self._by_courier.values())

    def publish(self, applied: AppliedEvent) -> list[tuple[str, Message]]:
        """Send the messages that an event causes, and return them as (courier id, message)."""
        self._published_sequence = applied.event.sequence
        messages = self._recent.add(applied)
        for courier_id, message in messages:
            self._send(courier_id, message)
        return messages

    def _send(self, courier_id: str, message: Message) -> None:
        session = self._by_courier.get(courier_id)
        if session is not None:
            session.send(message)

    def notify(self, courier_id: str, notice: courier_pb.Notice) -> None:
        """Send a notice to the courier if the app is connected."""
        session = self._by_courier.get(courier_id)
        if session is not None:
            session.notify(notice)

    def drop(self, courier_id: str) -> None:
        """Forget a courier who is erased, and end the stream."""
        session = self._by_courier.pop(courier_id, None)
        self._by_contact.pop(courier_id, None)
        self._takeovers.pop(courier_id, None)
        self._recent.drop(courier_id)
        if session is not None:
            session.end_stream()

    def end_stream(self, courier_id: str) -> None:
        """End the courier's stream, if there is one. The app connects again and reads the state."""
        session = self._by_courier.get(courier_id)
        if session is not None:
            session.end_stream()

    def end_streams(self) -> None:
        for session in self._by_courier.values():
            session.end_stream()

    def forget(self) -> None:
        """End all streams and drop their messages. The apps connect again, and get their state."""
        self.end_streams()
        self._by_courier.clear()
        self._by_contact.clear()

    async def redact(self, erased: Erased) -> None:
        """Remove an erased person from the stored messages of other couriers."""
        await self._recent.redact(erased)
        for session in list(self._by_courier.values()):
            session.redact(erased)
            await asyncio.sleep(0)
