"""The numbered messages of a courier's app that wait for the server, in memory or in an SQLite file."""

from __future__ import annotations

import os
import sqlite3
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

import grpc

from gig.v1 import courier_service_pb2 as pb
from services.client.errors import LimitReached

# --- The outbox

# A courier who records a position every 5 s can work for 13 hours without a connection.
MAX_WAITING = 10_000


class Storage(Protocol):
    """Keeps an outbox across restarts of the app."""

    # The token of the last session; empty if there was none.
    resume_token: str
    # The highest number received from the server in that session.
    last_received: int

    def load(self) -> Sequence[pb.ConnectRequest]:
        """Return the stored messages, in the order of their numbers."""

    def add(self, message: pb.ConnectRequest, /) -> int:
        """Store a message, and return its number, which is higher than all earlier ones."""

    def remove(self, numbers: Sequence[int]) -> None:
        """Remove messages."""

    def save_session(self, resume_token: str, last_received: int) -> None:
        """Store how to resume the session."""


class MemoryStorage:
    """Numbers messages, and stores nothing."""

    def __init__(self) -> None:
        self.resume_token, self.last_received = "", 0
        self._number = 0

    def load(self) -> Sequence[pb.ConnectRequest]:
        return ()

    def add(self, _message: pb.ConnectRequest, /) -> int:
        self._number += 1
        return self._number

    def remove(self, numbers: Sequence[int]) -> None:
        """Do nothing."""

    def save_session(self, resume_token: str, last_received: int) -> None:
        self.resume_token, self.last_received = resume_token, last_received


class Outbox:
    """Keeps each message until the server has acknowledged or refused it."""

    def __init__(self, storage: Storage) -> None:
        self.storage = storage
        self._waiting = {message.number: message for message in storage.load()}
        # The numbers of the messages that are not written to the present stream, ascending.
        self._unsent = deque(self._waiting)
        # The highest number that the server had handled when the present stream began.
        self._handled = 0

    @property
    def unsent(self) -> int:
        """The number of messages that are not written to the present stream."""
        return len(self._unsent)

    @property
    def is_settled(self) -> bool:
        """Whether the server has handled all messages."""
        return not self._waiting or next(reversed(self._waiting)) <= self._handled

    def add(self, message: pb.ConnectRequest) -> None:
        """Keep a message, and give it a number. Raises LimitReached if too many others wait."""
        if len(self._waiting) >= MAX_WAITING:
            self._drop_oldest_locations()
        message.number = self.storage.add(message)
        self._waiting[message.number] = message
        self._unsent.append(message.number)

    def begin_stream(self, handled: int) -> None:
        """Queue all unhandled messages again. ``handled``: the highest message number that the server has handled."""
        self._handled = handled
        self._unsent = deque(number for number in self._waiting if number > handled)

    def next_unsent(self) -> pb.ConnectRequest | None:
        """Return the next message to write, or None."""
        while self._unsent:
            if (message := self._waiting.get(self._unsent.popleft())) is not None:
                return message
        return None

    def acknowledge(self, up_to: int) -> list[pb.ConnectRequest]:
        """Remove and return the messages up to this number."""
        numbers = []
        for number in self._waiting:
            if number > up_to:
                break
            numbers.append(number)
        if numbers:
            self.storage.remove(numbers)
        return [self._waiting.pop(number) for number in numbers]

    def refuse(self, number: int) -> pb.ConnectRequest | None:
        """Remove and return a refused message; None if it was already refused on an earlier stream."""
        message = self._waiting.pop(number, None)
        if message is not None:
            self.storage.remove([number])
        return message

    def _drop_oldest_locations(self) -> None:
        """Drop a message so that a newer one fits. Reports of work are never dropped."""
        for number, message in self._waiting.items():
            if message.HasField("locations"):
                self.storage.remove([number])
                del self._waiting[number]
                return
        text = f"{MAX_WAITING:,} messages wait for the server: connect before you add others"
        raise LimitReached(grpc.StatusCode.RESOURCE_EXHAUSTED, text, reason="OUTBOX_FULL")


# --- Storage that survives a restart of the app

# AUTOINCREMENT never uses the number of a removed message again.
_TABLES = """
CREATE TABLE IF NOT EXISTS message (number INTEGER PRIMARY KEY AUTOINCREMENT, body BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS session (
    courier_id TEXT PRIMARY KEY, resume_token TEXT NOT NULL, last_received INTEGER NOT NULL
);
"""


class OutboxFile:
    """The stored messages and the session of one courier. Only one app can use the file at a time.

    Raises OSError if the file cannot be used, and ValueError if it belongs to another courier.
    """

    def __init__(self, path: Path, courier_id: str) -> None:
        try:
            # Only the user may read the file, because it contains positions.
            os.close(os.open(path, os.O_CREAT | os.O_RDWR, 0o600))
            self._database = sqlite3.connect(path, timeout=0.0, isolation_level=None)
            self._database.execute("PRAGMA locking_mode = EXCLUSIVE")
            self._database.executescript(_TABLES)
            self._database.execute(
                "INSERT INTO session SELECT ?, '', 0 WHERE NOT EXISTS (SELECT * FROM session)", (courier_id,)
            )
            owner, self.resume_token, self.last_received = self._database.execute("SELECT * FROM session").fetchone()
        except sqlite3.Error as error:
            raise OSError(f"{path}: {error}; close the other app that uses this file, or name another file") from error
        if owner != courier_id:
            self.close()
            raise ValueError(f"{path} contains messages of the courier {owner!r}: name another file for {courier_id!r}")

    def load(self) -> list[pb.ConnectRequest]:
        found = []
        for number, body in self._database.execute("SELECT number, body FROM message ORDER BY number"):
            found.append(pb.ConnectRequest.FromString(body))
            found[-1].number = number
        return found

    def add(self, message: pb.ConnectRequest, /) -> int:
        added = self._database.execute("INSERT INTO message (body) VALUES (?)", (message.SerializeToString(),))
        assert added.lastrowid is not None
        return added.lastrowid

    def remove(self, numbers: Sequence[int]) -> None:
        self._database.execute("DELETE FROM message WHERE number BETWEEN ? AND ?", (numbers[0], numbers[-1]))

    def save_session(self, resume_token: str, last_received: int) -> None:
        self.resume_token, self.last_received = resume_token, last_received
        self._database.execute("UPDATE session SET resume_token = ?, last_received = ?", (resume_token, last_received))

    def close(self) -> None:
        """Let other apps use the file."""
        self._database.close()
