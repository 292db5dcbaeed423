"""Positions and signs of life of couriers, as the market's driver needs them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

import numpy as np

from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.market import Market
from geo.units import Ints


class PositionSource(Protocol):
    """A source of positions and signs of life. ``numbers``: courier numbers, shape (n,), int64."""

    def moved(self, numbers: Ints, now_us: int) -> PositionDelta:
        """Return the positions that differ from those on the log."""

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:
        """Return latitude and longitude of each courier, fixed-point degrees, shape (n,) each."""

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        """Return when each courier was last heard, market time in microseconds. An open stream counts as now."""

    def stale_online(self, now_us: int) -> frozenset[int]:
        """Return the numbers of couriers online whose position is too old for matching."""


class SimulatedPositions:
    """Positions for replays and tests: always fresh, and nobody falls silent.

    ``market``: returns the market. ``moved``: returns the positions at a market time (microseconds) that differ from
    those on the log; by default none do.
    """

    def __init__(
        self,
        market: Callable[[], Market],
        moved: Callable[[int], PositionDelta] = lambda _now: PositionDelta.none(),
    ) -> None:
        self._market, self._moved = market, moved

    def moved(self, numbers: Ints, now_us: int) -> PositionDelta:  # noqa: ARG002 - all of them are online
        return self._moved(now_us)

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:
        latitude, longitude = self._market().state.columns.positions_with(self._moved(now_us))
        return latitude[numbers], longitude[numbers]

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        return np.full(numbers.size, now_us, np.int64)

    def stale_online(self, now_us: int) -> frozenset[int]:  # noqa: ARG002 - none at any time
        return frozenset()
