"""Count the calls in progress, and refuse more than a limit."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Self

from dispatcher.errors import Exhausted
from services.edge.limits.bulkheads import RETRY_S


class InFlight:
    """Counts a call during each ``with`` block, and raises Exhausted beyond ``most`` of them.

    ``count_refused``: called with the name of the limit for each refused call.
    """

    __slots__ = ("_count", "_count_refused", "_most")

    def __init__(self, most: int, count_refused: Callable[[str], None]) -> None:
        self._most, self._count_refused, self._count = most, count_refused, 0

    def __enter__(self) -> Self:
        if self._count >= self._most:
            self._count_refused("calls_in_flight")
            raise Exhausted("OVERLOADED", "the server has too many calls in progress: try again later", RETRY_S)
        self._count += 1
        return self

    def __exit__(self, *_error: object) -> None:
        self._count -= 1

    @asynccontextmanager
    async def released(self) -> AsyncIterator[None]:
        """Do not count a call during the block. It counts again afterwards, also beyond the limit."""
        self._count -= 1
        try:
            yield
        finally:
            self._count += 1
