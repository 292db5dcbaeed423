"""Connections of one courier can replace each other a few times. Then each further takeover has to wait longer."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import DispatchError, TakenOver
from dispatcher.market import Market
from gig.v1 import pb
from services.worker.streams.sessions import (
    FIRST_BACKOFF_S,
    FREE_TAKEOVERS_BY_OTHER,
    FREE_TAKEOVERS_BY_SAME,
    MAX_BACKOFF_S,
    STREAK_RESET_S,
    AppStream,
    Sessions,
)


class Outbox:
    """The client side of a connection. Records whether the server ended it."""

    def __init__(self) -> None:
        self.ended = False

    def send(self, message: pb.ConnectResponse) -> None:
        """Receive nothing."""

    def end(self, reason: DispatchError | None = None) -> None:
        assert isinstance(reason, TakenOver)
        self.ended = True


class Phones:
    """Phones of one courier that connect at times that the test chooses."""

    def __init__(self) -> None:
        self.now_s = 1000.0
        self.sessions = Sessions(lambda: self.now_s)
        self.tokens: dict[int, str] = {}
        self.outboxes: list[Outbox] = []
        self.waits_s: list[float] = []

    def connect(self, phone: int) -> bool:
        """Return whether the phone's connection is open."""
        outbox = Outbox()
        self._stream = AppStream(outbox, "bo", Market.new)
        try:
            session = self.sessions.open("bo", self.tokens.get(phone, ""), self._stream)
        except TakenOver as error:
            self.waits_s.append(error.retry_s)
            return False
        self.tokens[phone] = session.token
        self._session = session
        self.outboxes.append(outbox)
        return True

    def cut(self) -> None:
        """End the open stream."""
        assert self._session.stream is self._stream
        self._session.detach(self._stream)
        assert self._session.stream is None

    def open_streams(self) -> int:
        return sum(not outbox.ended for outbox in self.outboxes)


@given(
    attempts=st.lists(st.tuples(st.integers(0, 2), st.floats(0, 5)), min_size=1, max_size=80), keeps_token=st.booleans()
)
def test_one_stream_is_open_and_repeated_takeovers_become_rare(
    attempts: list[tuple[int, float]], keeps_token: bool
) -> None:
    phones = Phones()
    began = phones.now_s
    for phone, pause_s in attempts:
        phones.now_s += pause_s
        if not keeps_token:
            phones.tokens.clear()
        phones.connect(phone)
        assert phones.open_streams() == 1
    assert all(0 < wait_s <= MAX_BACKOFF_S for wait_s in phones.waits_s)
    passed_s = phones.now_s - began
    # After the free ones, the first wait is FIRST_BACKOFF_S, and each further one doubles.
    most = FREE_TAKEOVERS_BY_OTHER + FREE_TAKEOVERS_BY_SAME
    while passed_s >= FIRST_BACKOFF_S:
        most = most + 2
        passed_s = passed_s / 2
    assert phones.sessions.taken_over <= most


@pytest.mark.parametrize(("keeps_token", "free"), [(False, FREE_TAKEOVERS_BY_OTHER), (True, FREE_TAKEOVERS_BY_SAME)])
def test_each_further_takeover_waits_twice_as_long(keeps_token: bool, free: int) -> None:
    phones = Phones()
    phones.connect(0)
    for _ in range(free):
        assert phones.connect(0 if keeps_token else 1)
        if not keeps_token:
            phones.tokens.clear()
    wait_s = FIRST_BACKOFF_S
    for _ in range(8):
        phones.now_s += wait_s - 0.01
        assert not phones.connect(0 if keeps_token else 1)
        phones.now_s += 0.02
        assert phones.connect(0 if keeps_token else 1)
        if not keeps_token:
            phones.tokens.clear()
        wait_s = min(2 * wait_s, MAX_BACKOFF_S)
    phones.now_s += STREAK_RESET_S
    assert phones.connect(0 if keeps_token else 1)


def test_a_phone_that_lost_its_connection_can_always_reconnect_at_once() -> None:
    """Replacing a stream that has ended does not count as a takeover."""
    phones = Phones()
    for _ in range(100):
        assert phones.connect(0)
        phones.cut()
    assert phones.sessions.taken_over == 0
