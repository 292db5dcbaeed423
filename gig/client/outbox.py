"""A courier app's outbox: an ordered queue of unacknowledged messages, optionally persisted in SQLite."""

import os
import sqlite3
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import get_args

import grpc

from gig.client.errors import LimitReached
from gig.v1 import pb

# --- Entries

# Reports that are sent as unary RPCs rather than on the stream. Their request_id makes retries idempotent.
# These are not `type` statements, because get_args must see their members.
Call = pb.AddProofRequest | pb.AddExpenseRequest
Message = pb.ConnectRequest | Call

# Messages with the same subject are delivered in order. The subject is either a job ID or one of these names, which
# cannot clash with an ID because they contain a space.
_POSITIONS = "the positions"
_OTHER = "something else"
_SUBJECTS = {"locations": _POSITIONS, "go_online": "the shift", "go_offline": "the shift"}


class State(Enum):
    """The delivery state of a message."""

    WAITING = auto()
    # The server's response has not arrived yet.
    SENT = auto()
    # The server has temporarily rejected the message.
    POSTPONED = auto()


@dataclass(slots=True, eq=False)
class Entry:
    """A message in the outbox.

    Attributes:
        place: The entry's permanent key in the outbox and its file. Keys are assigned in increasing order.
        message: The message to send.
        number: The stream sequence number, or 0 for unsent messages, postponed messages and unary RPCs.
        state: Whether the message is waiting, sent or postponed.
    """

    place: int
    message: Message
    number: int = 0
    state: State = State.WAITING

    @property
    def subject(self) -> str:
        """The message's job ID, or a category name if it does not concern a job."""
        if not isinstance(self.message, pb.ConnectRequest):
            return self.message.job_id

        kind = self.message.WhichOneof("message") or ""
        if kind in _SUBJECTS:
            return _SUBJECTS[kind]

        body = getattr(self.message, kind)
        return str(getattr(body, "job_id", _OTHER))

    @property
    def is_answer(self) -> bool:
        """Whether the message answers an offer."""
        return isinstance(self.message, pb.ConnectRequest) and self.message.HasField("answer")

    @property
    def fixes(self) -> int:
        """The number of GPS fixes in the message."""
        return len(self.message.locations.latitudes) if isinstance(self.message, pb.ConnectRequest) else 0

    @property
    def ends_shift(self) -> bool:
        """Whether the message is a request to go offline."""
        return isinstance(self.message, pb.ConnectRequest) and self.message.HasField("go_offline")


# --- The outbox

# Enough for 13 hours without a connection, at one location batch every 5 s.
MAX_WAITING_MESSAGES = 10_000
# Only every Nth location batch requests an acknowledgement, which also covers the batches before it.
ACK_EVERY = 6
# No further location batch is sent while this many fixes are unacknowledged. The server slows down a long backlog, and
# an answer to an offer can overtake only the batches that have not been sent.
MAX_FIXES_IN_FLIGHT = 100


class Outbox:
    """A queue that keeps each message until the server has processed or permanently rejected it.

    Messages are sent in order, and each waits for the response to the previous one unless that was a location batch. A
    postponed message blocks later messages for the same job, as well as any request to go offline. All other messages
    can overtake it. An answer to an offer overtakes every message that has not been sent.
    """

    def __init__(self, storage: Storage | None = None) -> None:
        self.storage = storage or Storage()
        self._entries = {entry.place: entry for entry in self.storage.load()}

        # The entries that have a sequence number, sorted by that number.
        numbered_entries = sorted(
            (entry for entry in self._entries.values() if entry.number), key=lambda entry: entry.number
        )
        self._numbered = {entry.number: entry for entry in numbered_entries}
        # The numbered entries that must be resent on the current stream.
        self._resend_queue = deque[Entry]()
        # Messages up to this key always request an acknowledgement, because the app is waiting for them.
        self._awaited_place = 0
        self._answers = [entry for entry in self._entries.values() if entry.is_answer]

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def has_reports(self) -> bool:
        """Whether anything other than location batches is queued."""
        return any(entry.subject != _POSITIONS for entry in self._entries.values())

    @property
    def unsent(self) -> int:
        """The number of messages not yet written to the current stream."""
        return len(self._entries) - len(self._numbered) + len(self._resend_queue)

    @property
    def is_idle(self) -> bool:
        """Whether every remaining message is either postponed or blocked by a postponed message."""
        in_call = any(entry.state is State.SENT for entry in self._entries.values())
        return not self._numbered and not in_call and self._find_next() is None

    def is_held_up(self, entry: Entry) -> bool:
        """Return whether a message is postponed, or blocked by a postponed message with the same subject."""
        earlier_entries = (other for other in self._entries.values() if other.place <= entry.place)
        return any(other.state is State.POSTPONED and other.subject == entry.subject for other in earlier_entries)

    def add(self, message: Message) -> Entry:
        """Queue a message. Raises LimitReached if the outbox is full, or OSError if the file cannot be written."""
        if len(self._entries) >= MAX_WAITING_MESSAGES:
            self._drop_oldest_positions()

        entry = Entry(self.storage.add(message), message)
        self._entries[entry.place] = entry
        if entry.is_answer:
            self._answers.append(entry)
        return entry

    def begin_stream(self, handled_number: int) -> None:
        """Requeue all messages for a new stream. ``handled_number`` is the highest number the server has processed."""
        for entry in self._entries.values():
            entry.state = State.SENT if entry.number else State.WAITING

        # Resend the last processed message too. The server skips it, but acknowledges it after any missed rejections.
        first_number = max((number for number in self._numbered if number <= handled_number), default=0)
        self._resend_queue = deque(entry for number, entry in self._numbered.items() if number >= first_number)

    def take(self) -> Entry | None:
        """Return the next message to send, or None. Stream messages are assigned their sequence number here."""
        while self._resend_queue:
            sent_entry = self._resend_queue.popleft()
            if sent_entry.number in self._numbered:
                assert isinstance(sent_entry.message, pb.ConnectRequest)
                sent_entry.message.skip_ack = sent_entry.subject == _POSITIONS and bool(self._resend_queue)
                return sent_entry

        entry = self._find_next()
        if entry is None:
            return None

        if isinstance(entry.message, pb.ConnectRequest):
            entry.number = self.storage.give_number(entry.place)
            entry.message.number = entry.number
            self._numbered[entry.number] = entry
            can_wait = entry.subject == _POSITIONS and entry.place > self._awaited_place and not self._is_window_full()
            entry.message.skip_ack = can_wait and entry.number % ACK_EVERY != 0
        entry.state = State.SENT
        return entry

    def request_acks(self) -> None:
        """Request acknowledgement of all queued messages, resending the last one if it was sent with ``skip_ack``."""
        self._awaited_place = next(reversed(self._entries), 0)
        if not self._numbered or self._resend_queue:
            return

        last_entry = next(reversed(self._numbered.values()))
        assert isinstance(last_entry.message, pb.ConnectRequest)
        if last_entry.message.skip_ack:
            self._resend_queue.append(last_entry)

    def find_by_number(self, number: int) -> Entry | None:
        """Return the message with this sequence number, or None if the server has already responded to it."""
        return self._numbered.get(number)

    def acknowledge(self, up_to: int) -> list[Entry]:
        """Remove and return all messages up to and including this sequence number."""
        entries = [entry for number, entry in self._numbered.items() if number <= up_to]
        if entries:
            self.remove(*entries)
        return entries

    def postpone(self, entry: Entry) -> None:
        """Keep a rejected message queued for retry. Clear its number, as the server processes each one only once."""
        self.storage.clear_number(entry.place)
        self._numbered.pop(entry.number, None)
        entry.number = 0
        entry.state = State.POSTPONED

    def remove(self, *entries: Entry) -> None:
        """Remove messages from the outbox and its storage."""
        self.storage.remove([entry.place for entry in entries])
        for entry in entries:
            del self._entries[entry.place]
            self._numbered.pop(entry.number, None)
        self._answers = [entry for entry in self._answers if entry.place in self._entries]

    def _is_window_full(self) -> bool:
        return sum(entry.fixes for entry in self._numbered.values()) >= MAX_FIXES_IN_FLIGHT

    def _find_next(self) -> Entry | None:
        """Return the first message that may be sent now, or None."""
        if any(entry.subject != _POSITIONS for entry in self._numbered.values()):
            return None  # only a location batch can be followed before the server has responded to it
        if self._answers and self._answers[0].state is State.WAITING:
            return self._answers[0]

        blocked_subjects = set[str]()
        for entry in self._entries.values():
            subject = entry.subject
            if entry.number:
                continue
            if entry.state is not State.WAITING or subject in blocked_subjects:
                blocked_subjects.add(subject)
            elif blocked_subjects and entry.ends_shift:
                # Going offline releases jobs that have not been picked up, and a blocked message may report a pickup.
                blocked_subjects.add(subject)
            else:
                return None if subject == _POSITIONS and self._is_window_full() else entry

        return None

    def _drop_oldest_positions(self) -> None:
        """Make room by dropping the oldest location batch. Progress reports are never dropped."""
        oldest = next((entry for entry in self._entries.values() if entry.subject == _POSITIONS), None)
        if oldest is None:
            text = f"{MAX_WAITING_MESSAGES:,} messages are already queued: reconnect before adding more"
            raise LimitReached(grpc.StatusCode.RESOURCE_EXHAUSTED, text, reason="OUTBOX_FULL")

        self.remove(oldest)


# --- Storage


class Storage:
    """In-memory allocator for ``Entry.place`` and ``Entry.number``. ``OutboxFile`` adds persistence."""

    def __init__(self) -> None:
        # The last session's resume token, and the highest sequence number received from the server in that session.
        self.resume_token = ""
        self.last_received = 0

        self._last_place = 0
        self._last_number = 0

    def load(self) -> Sequence[Entry]:
        """Return the stored messages in order."""
        return ()

    def add(self, _message: Message, /) -> int:
        """Store a message and return its key, which is higher than all earlier keys."""
        self._last_place += 1
        return self._last_place

    def give_number(self, _place: int, /) -> int:
        """Assign the next sequence number to a message and return that number."""
        self._last_number += 1
        return self._last_number

    def clear_number(self, place: int, /) -> None:
        """Clear a message's sequence number."""

    def remove(self, places: Sequence[int], /) -> None:
        """Delete the messages with these keys."""

    def save_session(self, resume_token: str, last_received: int) -> None:
        """Save the state needed to resume the session."""
        self.resume_token = resume_token
        self.last_received = last_received


_KINDS: dict[str, type[Message]] = {kind.DESCRIPTOR.name: kind for kind in get_args(Message)}
# Deleting messages shrinks the file and leaves no trace of their photos and positions.
_SETTINGS = """
PRAGMA locking_mode = EXCLUSIVE;
PRAGMA auto_vacuum = FULL;
PRAGMA journal_size_limit = 0;
PRAGMA secure_delete = ON;
"""
# Creates schema version 0 if the file is new, then migrates it to version 1. In version 0, the ``number`` column was
# both a message's key and its stream sequence number.
_SCHEMA = """
VACUUM;
BEGIN;
CREATE TABLE IF NOT EXISTS message (number INTEGER PRIMARY KEY AUTOINCREMENT, body BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS session (
    courier_id TEXT PRIMARY KEY, resume_token TEXT NOT NULL, last_received INTEGER NOT NULL
);
ALTER TABLE message RENAME COLUMN number TO place;
ALTER TABLE message ADD COLUMN number INTEGER NOT NULL DEFAULT 0;
ALTER TABLE message ADD COLUMN kind TEXT NOT NULL DEFAULT 'ConnectRequest';
ALTER TABLE session ADD COLUMN last_number INTEGER NOT NULL DEFAULT 0;
UPDATE message SET number = place;
UPDATE session SET last_number = (SELECT coalesce(max(seq), 0) FROM sqlite_sequence);
PRAGMA user_version = 1;
COMMIT;
"""


class OutboxFile(Storage):
    """SQLite storage for a courier's queued messages and session state.

    Each change is a single transaction, so a crash cannot corrupt the file. Only one app can use the file at a time.

    Raises:
        OSError: The file cannot be used.
        ValueError: The file belongs to another courier.
    """

    def __init__(self, path: Path, courier_id: str) -> None:
        self._path = path
        # Make the file readable only by its owner, because it contains location data.
        os.close(os.open(path, os.O_CREAT | os.O_RDWR, 0o600))
        self._database = sqlite3.connect(path, timeout=0.0)

        try:
            self._database.executescript(_SETTINGS)
            if self._database.execute("PRAGMA user_version").fetchone() == (0,):
                self._database.executescript(_SCHEMA)
            with self._database:
                self._database.execute(
                    "INSERT INTO session SELECT ?, '', 0, 0 WHERE NOT EXISTS (SELECT * FROM session)", (courier_id,)
                )
            session = self._database.execute("SELECT * FROM session").fetchone()
        except sqlite3.Error as error:
            self.close()
            raise OSError(f"{path}: {error}; close the other app using this file, or use a different file") from error

        owner, self.resume_token, self.last_received, self._last_number = session
        if owner != courier_id:
            self.close()
            raise ValueError(f"{path} belongs to courier {owner!r}: use a different file for {courier_id!r}")

    def load(self) -> list[Entry]:
        rows = self._database.execute("SELECT place, kind, body, number FROM message ORDER BY place")

        entries = []
        for place, kind, body, number in rows:
            message = _KINDS[kind].FromString(body)
            if isinstance(message, pb.ConnectRequest):
                message.number = number
            entries.append(Entry(place, message, number))
        return entries

    def add(self, message: Message, /) -> int:
        with self._transaction() as database:
            row = message.DESCRIPTOR.name, message.SerializeToString()
            place = database.execute("INSERT INTO message (kind, body) VALUES (?, ?)", row).lastrowid
        assert place is not None
        return place

    def give_number(self, place: int, /) -> int:
        number = super().give_number(place)
        with self._transaction() as database:
            database.execute("UPDATE message SET number = ? WHERE place = ?", (number, place))
            database.execute("UPDATE session SET last_number = ?", (number,))
        return number

    def clear_number(self, place: int, /) -> None:
        with self._transaction() as database:
            database.execute("UPDATE message SET number = 0 WHERE place = ?", (place,))

    def remove(self, places: Sequence[int], /) -> None:
        with self._transaction() as database:
            database.executemany("DELETE FROM message WHERE place = ?", [(place,) for place in places])

    def save_session(self, resume_token: str, last_received: int) -> None:
        super().save_session(resume_token, last_received)
        with self._transaction() as database:
            database.execute("UPDATE session SET resume_token = ?, last_received = ?", (resume_token, last_received))

    def close(self) -> None:
        """Close the file so that other apps can use it."""
        self._database.close()

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        try:
            with self._database:
                yield self._database
        except sqlite3.Error as error:
            raise OSError(f"{self._path}: cannot write the outbox ({error}); check that the disk has space") from error
