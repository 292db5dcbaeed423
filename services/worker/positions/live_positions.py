"""Provide couriers' positions and last signs of life to the market's driver."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from dispatcher.market import Market, PositionDelta, queries
from geo.units import Ints
from services.worker.positions.positions import Positions


class LivePositions:
    """Implements dispatcher.market.positions.PositionSource.

    ``market``: the market that is in memory now. ``is_connected``: whether the courier with this id has a stream.
    """

    def __init__(self, market: Market, positions: Positions, is_connected: Callable[[str], bool]) -> None:
        self._market, self._positions, self._is_connected = market, positions, is_connected

    def moved(self, numbers: Ints, now_us: int) -> PositionDelta:  # noqa: ARG002 - the live index knows the newest
        return self._positions.moved(numbers)

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:  # noqa: ARG002 - as above
        return self._positions.index.positions_e7(numbers)

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        connected, heard_ms = self._is_connected, self._positions.heard_ms
        named = zip(queries.courier_ids(self._market, numbers), numbers.tolist(), strict=True)
        times = (now_us if connected(courier_id) else heard_ms(number) * 1000 for courier_id, number in named)
        return np.fromiter(times, np.int64, numbers.size)

    def stale_online(self, now_us: int) -> frozenset[int]:
        return self._positions.stale_online(now_us)
