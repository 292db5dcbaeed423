"""A client-side copy of an accelerated market clock, with timeouts scaled to its speed."""

import asyncio
import time
from collections.abc import Callable, Hashable, Iterable, Sequence
from pathlib import Path

from dispatcher import policy
from dispatcher.core.times import SECOND, duration_us
from dispatcher.policy.defaults import CLIENT_LIMITS, NO_LIMIT, SIMULATED_RATING_WINDOW_S
from gig.v1 import pb
from services.runtime.clock import SharedClock

# The minimum time that simulated couriers have to answer an offer, in wall-clock seconds. At the demo's top speed,
# this equals the longest timeout that a policy allows.
ANSWER_S = 6.0
# The minimum time they have to send their next location update.
SILENCE_S = 15.0
# The minimum time that clients have to place a quoted job.
QUOTE_S = 15.0
# Each PacedClock step is capped at this many wall-clock seconds, so that time does not jump after a stall.
MAX_STEP_S = 0.25
# While a request is pending, a PacedClock keeps running at full speed for at most this many wall-clock seconds.
LEAD_S = 1.0
# The same limit in market seconds; the lower of the two applies. Both are well within the offer and order timeouts.
MAX_LEAD_S = 120.0


def adapt_policy_to_speed(
    name: str, speed: float, folder: Path, market_name: str = "", changes: Sequence[str] = ()
) -> str:
    """Return the ``--policy`` value for a server running at ``speed``, writing adapted presets to ``folder``.

    The network and the event loop do not speed up with the market: at speed 90, a 20 s offer timeout lasts just 0.2 s
    of wall-clock time. A preset is therefore given longer timeouts. Its rating window is shortened, and its per-client
    limits are lifted because one simulated client may represent many. ``changes`` are further lines of TOML. Policy
    files are used unchanged.
    """
    if name not in policy.preset_names():
        return name

    preset = policy.preset(name)
    limits = {
        "offers.time_to_answer": (preset.offers.time_to_answer, ANSWER_S),
        "couriers.silence_limit": (preset.couriers.silence_limit, SILENCE_S),
        "jobs.quote_validity": (preset.jobs.quote_validity, QUOTE_S),
    }

    lines = [f'extends = "{name}"', *changes, f'ratings.window = "{SIMULATED_RATING_WINDOW_S}s"']
    if market_name:
        lines.append(f'market_name = "{market_name}"')
    for key, (preset_limit, min_wall_s) in limits.items():
        limit_s = max(duration_us(preset_limit) / SECOND, min_wall_s * speed)
        lines.append(f'{key} = "{limit_s:.0f}s"')
    lines += [f"client_limits.{key} = {NO_LIMIT}" for key in CLIENT_LIMITS]

    path = folder / "policy.toml"
    path.write_text("\n".join(lines), "utf-8")
    return str(path)


class MarketClock:
    """A local clock that counts market seconds since the run started. It is synchronised from market views."""

    # Wall-clock seconds between ticks.
    step_s = 0.0

    def __init__(self, view: pb.MarketView) -> None:
        self.speed = view.clock_speed
        self._origin_us: int = view.time.ToMicroseconds()
        self._began = time.monotonic()

    def resynchronise(self, view: pb.MarketView) -> None:
        """Resynchronise after a server restart, during which market time may have been paused."""
        self._origin_us = view.time.ToMicroseconds() - round(self.seconds() * SECOND)

    def catch_up(self, view: pb.MarketView) -> None:
        """Move the clock forward if a view shows that it is behind.

        The clock lags by the network latency of the view it was set from. In an accelerated market, that is enough to
        make every location update look stale.
        """
        if view.time.ToMicroseconds() > self.to_unix_us(self.seconds()):
            self.resynchronise(view)

    def seconds(self) -> float:
        """Return the market seconds elapsed since the run started."""
        return (time.monotonic() - self._began) * self.speed

    def to_unix_us(self, seconds: float) -> int:
        """Convert seconds since the run started to market time, in microseconds since the Unix epoch."""
        return self._origin_us + round(seconds * SECOND)

    def to_seconds(self, unix_us: int) -> float:
        """Convert a market time to seconds since the run started."""
        return (unix_us - self._origin_us) / SECOND

    def unix_s(self) -> float:
        """Return the current market time in seconds since the Unix epoch."""
        return self.to_unix_us(self.seconds()) / SECOND

    async def sleep_until(self, seconds: float) -> None:
        """Sleep until the clock reaches ``seconds``."""
        delay = (seconds - self.seconds()) / self.speed
        if delay > 0:
            await asyncio.sleep(delay)


class PacedClock(MarketClock):
    """A clock that a simulation shares with its server.

    It pauses while responses are overdue, so that a slow machine does not make simulated people miss their deadlines.
    """

    step_s = 0.025

    def __init__(self, shared: SharedClock) -> None:
        self.speed = shared.speed
        self._origin_us = shared.now()
        self._shared = shared
        # When each caller started waiting for the server, in market seconds.
        self._since_s: dict[Hashable, float] = {}

    def seconds(self) -> float:
        """Return the market seconds elapsed since the run started."""
        return (self._shared.now() - self._origin_us) / SECOND

    async def sleep_until(self, seconds: float) -> None:
        """Sleep until the clock reaches ``seconds``, allowing for any pauses along the way."""
        while (left_s := seconds - self.seconds()) > 0:
            await asyncio.sleep(max(left_s / self.speed, self.step_s))

    def step(self, wall_s: float, waiting: Iterable[Hashable]) -> None:
        """Advance the clock, limiting how far it can run ahead of the oldest pending request.

        Args:
            wall_s: The wall-clock seconds since the last step.
            waiting: The callers that are waiting for a response from the server.
        """
        now_s = self.seconds()
        self._since_s = {caller: self._since_s.get(caller, now_s) for caller in waiting}

        limit_s = min(self._since_s.values(), default=now_s) + min(LEAD_S * self.speed, MAX_LEAD_S)
        next_s = now_s + min(wall_s, MAX_STEP_S) * self.speed
        self._shared.not_before(self.to_unix_us(min(next_s, limit_s)))

    async def run(self, waiting: Callable[[], Iterable[Hashable]]) -> None:
        """Keep advancing the clock until cancelled."""
        while True:
            began = time.monotonic()
            await asyncio.sleep(self.step_s)
            self.step(time.monotonic() - began, waiting())
