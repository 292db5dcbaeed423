"""Detect overload by how long work waits, whatever the cause, and decide what to shed.

A process has one level. It rises while work keeps waiting and falls otherwise, so it settles where just enough is
shed. Each step of the level adds one kind of work, starting with what people miss least.
"""

import itertools
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from enum import Enum, IntEnum, auto
from math import ceil, inf
from time import monotonic

from dispatcher.core.errors import Exhausted


class Queue(Enum):
    """A place where work waits."""

    EVENT_LOOP = auto()
    NEW_CALLS = auto()
    COMMITS = auto()


class Shed(IntEnum):
    """A kind of work that can be shed. Its value is the level at which that begins."""

    POSITIONS = 0
    READS = 1
    QUOTES = 2
    ORDERS = 3


MAX_LEVEL = len(Shed)
MAX_PRESSURE = 3.0
# A queue is overloaded once this many consecutive waits exceed MAX_WAIT_S. One long pause is no overload.
SAMPLES = 3
MAX_WAIT_S = 0.5
# A queue that has been quiet for this long, and for twice its last wait, no longer counts.
QUIET_S = 2.0
# Changes of the level per second. Uploads return slowly, because apps learn their interval only at their next one.
RISE = 0.5
FALL = 0.3
POSITIONS_FALL = 0.06
# Some requests of each kind are always served, because shedding may not cure the cause.
MAX_SHARE = 0.8


class Overload:
    """One process's overload level. All times are in wall-clock seconds, from ``clock``.

    Attributes:
        has_edge: Whether the process has an edge, which rejects requests before a worker sees them.
    """

    def __init__(self, clock: Callable[[], float] = monotonic) -> None:
        self.has_edge = False
        self._clock = clock
        self._level = 0.0
        self._updated_s = clock()
        self._waits_s = defaultdict[Queue, deque[float]](lambda: deque([0.0] * SAMPLES, SAMPLES))
        self._overloaded_until_s: dict[Queue, float] = {}
        # The fraction of a request by which each kind is short of its share of rejections.
        self._owed = dict.fromkeys(Shed, 0.0)

    def note_wait(self, queue: Queue, wait_s: float) -> None:
        """Record how long some work has waited."""
        self._update()
        waits_s = self._waits_s[queue]
        waits_s.append(wait_s)
        self._overloaded_until_s[queue] = (
            self._clock() + max(QUIET_S, 2 * wait_s) if min(waits_s) > MAX_WAIT_S else -inf
        )

    @property
    def level(self) -> float:
        """The level, from 0 to MAX_LEVEL."""
        self._update()
        return self._level

    @property
    def pressure(self) -> float:
        """How far to thin out position uploads and updates, from 0 to MAX_PRESSURE.

        It moves in steps, because each change costs a message to every courier.
        """
        return min(ceil(self.level * 2) / 2, MAX_PRESSURE)

    def sheds(self, kind: Shed) -> bool:
        """Return whether to reject the next request of a kind. Rejections are spread evenly."""
        owed = self._owed[kind] + min(max(self.level - kind, 0), MAX_SHARE)
        self._owed[kind] = owed % 1
        return owed >= 1

    def _update(self) -> None:
        now_s = self._clock()
        until_s = min(max(self._overloaded_until_s.values(), default=-inf), now_s)
        rising_s = max(until_s - self._updated_s, 0)
        falling_s = now_s - self._updated_s - rising_s

        level = min(self._level + RISE * rising_s, MAX_LEVEL)
        fast_s = min(falling_s, max(level - 1, 0) / FALL)
        self._level = max(level - FALL * fast_s - POSITIONS_FALL * (falling_s - fast_s), 0.0)
        self._updated_s = now_s


# Vary the delays, so that rejected clients do not all retry at the same moment.
RETRY_DELAYS_S = (0.5, 0.9, 1.3, 1.7, 0.7, 1.1, 1.5, 1.9)


def cycle_overload_errors() -> Iterator[Exhausted]:
    """Yield an endless sequence of overload errors, cycling through RETRY_DELAYS_S."""
    for delay_s in itertools.cycle(RETRY_DELAYS_S):
        yield Exhausted("OVERLOADED", "the server is at capacity: try again later", delay_s)
