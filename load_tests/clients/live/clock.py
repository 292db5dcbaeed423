"""The market's clock on the client's side: set by views of the market, and read without a call."""

from __future__ import annotations

import asyncio
import time

from dispatcher.times import SECOND
from gig.v1 import oversight_service_pb2 as oversight_pb


class MarketClock:
    """Market seconds since the run began."""

    def __init__(self, view: oversight_pb.MarketView) -> None:
        self.speed = view.clock_speed
        self._origin_us: int = view.time.ToMicroseconds()
        self._began = time.monotonic()

    def resynchronise(self, view: oversight_pb.MarketView) -> None:
        """Synchronise again after a restart of the server, during which market time may have stood still."""
        self._origin_us = view.time.ToMicroseconds() - round(self.seconds() * SECOND)

    def catch_up(self, view: oversight_pb.MarketView) -> None:
        """Move the clock forward if a view shows that it is behind.

        The clock lags by the time that the view which set it took to arrive. In a fast market, that lag can make every
        position look too old.
        """
        if view.time.ToMicroseconds() > self.micros(self.seconds()):
            self.resynchronise(view)

    def seconds(self) -> float:
        """Return market seconds since the run began."""
        return (time.monotonic() - self._began) * self.speed

    def micros(self, seconds: float) -> int:
        """Return the market time of a moment, in microseconds since the Unix epoch."""
        return self._origin_us + round(seconds * SECOND)

    def unix_s(self) -> float:
        """Return the present market time in seconds since the Unix epoch."""
        return self.micros(self.seconds()) / SECOND

    async def sleep_until(self, seconds: float) -> None:
        """Sleep until a moment in market seconds."""
        delay = (seconds - self.seconds()) / self.speed
        if delay > 0:
            await asyncio.sleep(delay)
