"""Log and count a market's unexpected but non-fatal errors, and back off from work that keeps failing."""

import logging
import secrets
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from time import monotonic

from services.runtime.logs import redacted_traceback

log = logging.getLogger(__name__)

# The initial retry delay, in wall-clock seconds. It doubles after each failure.
FIRST_BACK_OFF_S = 1.0
MAX_BACK_OFF_S = 300.0
# The maximum backoff for work that everything else depends on: rounds, deadlines and the log.
MAX_LOOP_BACK_OFF_S = 10.0
# Errors with the same traceback are logged only once in each period of this many wall-clock seconds.
LOG_AGAIN_AFTER_S = 300.0


class Loop(StrEnum):
    """The part of the worker that failed. The values are used as labels on the ``gig_skipped_errors_total`` metric."""

    ROUND = "round"
    DUE = "due"
    SURGE = "surge"
    ZONE_QUEUES = "zone_queues"
    SILENCE = "silence"
    CONTACT = "contact"
    LOCATIONS = "locations"
    CLOCKS = "clocks"
    COMMANDS = "commands"
    MEASURES = "measures"
    SESSIONS = "sessions"
    WATCHES = "watches"
    WEBHOOKS = "webhooks"
    TABLES = "tables"
    LOG = "log"


class Failures:
    """A tracker for one market's non-fatal errors.

    Attributes:
        wall_s: Returns the monotonic time in seconds.
        counts: The number of failures since startup, by loop.
        failed: The loops that have failed. A market reload clears the loops whose work it redoes.
    """

    def __init__(self, wall_s: Callable[[], float] = monotonic) -> None:
        self.wall_s = wall_s
        self.counts: Counter[str] = Counter({loop.value: 0 for loop in Loop})
        self.failed: set[Loop] = set()
        # The incident ID for each recently logged error, and the monotonic time at which they are all cleared.
        self._logged: dict[tuple[Loop, str], str] = {}
        self._forget_s = 0.0

    def report(self, loop: Loop, error: BaseException, stage: str) -> str:
        """Count an error, log it in redacted form unless it was logged recently, and return its incident ID.

        ``stage`` describes the work that failed, such as "writing rows".
        """
        self.counts[loop.value] += 1
        self.failed.add(loop)

        if self.wall_s() >= self._forget_s:
            self._logged = {}
            self._forget_s = self.wall_s() + LOG_AGAIN_AFTER_S

        trace = redacted_traceback(error)
        if (loop, trace) not in self._logged:
            self._logged[loop, trace] = secrets.token_hex(4)
            log.error("incident %s: %s failed while %s: %s", self._logged[loop, trace], loop.value, stage, trace)
        return self._logged[loop, trace]


@dataclass(slots=True)
class BackOff:
    """An exponential backoff, capped at ``max_pause_s``. All times are in wall-clock seconds."""

    max_pause_s: float = MAX_BACK_OFF_S
    pause_s: float = 0.0
    until_s: float = 0.0

    def begin(self, now_s: float) -> None:
        """Start the next pause, resetting the backoff if the previous pause ended long ago."""
        pause_s = 0.0 if self.ended_long_ago(now_s) else 2 * self.pause_s
        self.pause_s = min(max(pause_s, FIRST_BACK_OFF_S), self.max_pause_s)
        self.until_s = now_s + self.pause_s

    def left_s(self, now_s: float) -> float:
        """Return the time remaining in the current pause, or 0."""
        return max(self.until_s - now_s, 0.0)

    def ended_long_ago(self, now_s: float) -> bool:
        return now_s - self.until_s > MAX_BACK_OFF_S
