"""The market clock, which is monotonic even across restarts and can be sped up for demos."""

import logging
import mmap
import time
from collections.abc import Callable
from pathlib import Path

from dispatcher.core.formatting import format_duration
from dispatcher.core.times import SECOND

log = logging.getLogger(__name__)

# Skew above this threshold is reported. The ClockSkewed alert uses the same threshold.
MAX_SKEW_US = 60 * SECOND
# How fast a clock runs while it waits for the system clock, and the lead at which it stops waiting.
SLOW_PACE = 0.5
IN_SYNC_US = 5 * SECOND


class MarketClock:
    """A clock that starts at the current wall-clock time and then advances monotonically.

    ``speed`` is the number of market seconds per wall-clock second.
    """

    # Whether the clock belongs to a simulation instead of tracking real time.
    is_simulated = False

    def __init__(self, speed: float = 1.0) -> None:
        self.speed = speed
        self._logged_skew_us = 0
        self.begin()

    def begin(self) -> None:
        """Reset the clock to the wall clock, for use after waiting to acquire the market."""
        self._base_us = time.time_ns() // 1000
        self._started = time.monotonic()
        self._pace = 1.0

    def now(self) -> int:
        """Return the market time in microseconds since the Unix epoch."""
        return self._base_us + int((time.monotonic() - self._started) * self.speed * self._pace * SECOND)

    def adjust_pace(self, is_idle: Callable[[], bool]) -> None:
        """Run slower while the clock is ahead and nobody's time is being paid. Call this whenever that may change."""
        is_ahead = self.skew_us() > (MAX_SKEW_US if self._pace == 1 else IN_SYNC_US)
        pace = SLOW_PACE if is_ahead and is_idle() else 1.0
        if pace != self._pace:
            self._base_us, self._started, self._pace = self.now(), time.monotonic(), pace

    def not_before(self, time_us: int) -> None:
        """Advance the clock to ``time_us``, the time of the log's last event, if the machine's clock is behind it."""
        self._base_us += max(time_us - self.now(), 0)

    def wall_seconds(self, market_us: int) -> float:
        """Convert a duration from market microseconds to wall-clock seconds."""
        return market_us / SECOND / self.speed

    def _runs_in_real_time(self) -> bool:
        return not self.is_simulated and self.speed == 1

    def from_wall(self, wall_us: int) -> int:
        """Convert a recent wall-clock time to market time, assuming that the clock's speed has not changed since."""
        if self._runs_in_real_time():
            return wall_us
        return self.now() - round((time.time_ns() // 1000 - wall_us) * self.speed)

    def skew_us(self) -> int:
        """Return market time minus system time, or 0 for a clock that does not run in real time."""
        if not self._runs_in_real_time():
            return 0
        return self.now() - time.time_ns() // 1000

    def log_skew(self, market_id: str) -> None:
        """Warn about excessive skew, repeating the warning only if the skew changes by more than MAX_SKEW_US."""
        skew_us = self.skew_us()
        if abs(skew_us - self._logged_skew_us) <= MAX_SKEW_US:
            return

        if problem := describe_skew(skew_us):
            log.warning("market %r: %s", market_id, problem)
            self._logged_skew_us = skew_us
        else:
            log.info("market %r: its clock is back in sync with the system clock", market_id)
            self._logged_skew_us = 0


def describe_skew(skew_us: int) -> str:
    """Describe the skew and how to fix it, or return an empty string if it is within the limit."""
    if abs(skew_us) <= MAX_SKEW_US:
        return ""

    # Round, because the two clocks are not read at the same instant.
    amount = format_duration(abs(skew_us) + SECOND // 2)
    direction = "ahead of" if skew_us > 0 else "behind"
    remedy = "restart the server"
    if skew_us > 0:
        remedy = (
            "it runs at half speed while no courier is online. To correct it sooner, stop the server for that long, or "
            "restore a backup"
        )
    return (
        f"The market's clock is {amount} {direction} the system clock. If the system clock is wrong, correct it. "
        f"Otherwise bookings and deadlines are off by that much: {remedy}. "
        'See "Correct a wrong clock" in docs/guides/production.md.'
    )


class SimulatedClock(MarketClock):
    """A running clock that starts at ``start_us`` instead of the current wall-clock time."""

    is_simulated = True

    def __init__(self, start_us: int, speed: float = 1.0) -> None:
        self._start_us = start_us
        super().__init__(speed)

    def begin(self) -> None:
        super().begin()
        self._base_us = self._start_us


class SharedClock(MarketClock):
    """A clock driven by a simulation. All processes that open the same file see the same time.

    Args:
        file: The file that stores the time, as a single 64-bit integer.
        speed: The maximum speed at which the simulation advances the clock.
    """

    is_simulated = True

    def __init__(self, file: Path, speed: float) -> None:
        super().__init__(speed)
        with file.open("r+b") as handle:
            self._time_us = memoryview(mmap.mmap(handle.fileno(), 8)).cast("q")

    def now(self) -> int:
        return self._time_us[0]

    def not_before(self, time_us: int) -> None:
        if time_us > self.now():
            self._time_us[0] = time_us
