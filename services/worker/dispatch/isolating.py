"""Find the items that make a computation fail, so that it can serve all others.

The search has a time limit, and the event loop serves calls between two attempts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Hashable, Sequence
from itertools import islice
from time import monotonic
from typing import Generic, TypeVar

T = TypeVar("T", bound=Hashable)

# The largest number of pairs to try until one works.
MAX_SEEDS = 32


class Search(Generic[T]):
    """One search. ``attempt``: runs the computation with only the given items, and raises if it fails.

    ``suspects``: items that failed before; they are attempted last. ``limit_s``: wall seconds until the search ends.

    Afterwards, ``kept`` holds items that work together, ``failed`` those that fail together with the kept ones, each
    with its error, and ``undecided`` those that the search did not reach in time.
    """

    def __init__(
        self, attempt: Callable[[Sequence[T]], Awaitable[object]], suspects: Collection[T], limit_s: float
    ) -> None:
        self._attempt, self._suspects, self._until_s = attempt, set(suspects), monotonic() + limit_s
        self.kept: list[T] = []
        self.failed: dict[T, Exception] = {}
        self.undecided: list[T] = []

    async def among(self, items: Sequence[T]) -> None:
        """Search by halving: attempt each group together with everything that is kept so far.

        A combination of items that fails is resolved by leaving out its last item. The search takes O(f log n) attempts
        for f failing items among n.
        """
        await self._halve([item for item in items if item not in self._suspects])
        await self._halve([item for item in items if item in self._suspects])

    async def among_pairs(self, ones: Sequence[T], others: Sequence[T]) -> None:
        """Search among two kinds of items that the computation needs together, such as jobs and couriers.

        An item may fail only in combination with items of the other kind. The search therefore begins with a pair that
        works, and attempts all other items together with it.
        """
        pair = await self._working_pair(ones, others)
        self.kept += pair
        # Without such a pair, the larger side comes first: fewer items are left out.
        first, second = (ones, others) if len(ones) >= len(others) else (others, ones)
        await self.among([item for item in (*first, *second) if item not in pair])
        if not pair or len(self.failed) <= 1:
            return
        # An item of the pair may be the cause of all failures. Leave out that one instead, unless it has no substitute.
        for item, side in zip(pair, (ones, others), strict=True):
            trial = [*(kept for kept in self.kept if kept != item), *self.failed]
            if len({*side} & {*self.kept}) > 1 and self._in_time() and await self._error_of(trial) is None:
                self.kept, self.failed = trial, {item: next(iter(self.failed.values()))}
                return

    async def _working_pair(self, ones: Sequence[T], others: Sequence[T]) -> list[T]:
        """Return one item of each kind that work together, or an empty list."""
        ones, others = ([item for item in side if item not in self._suspects] for side in (ones, others))
        # The first pairs have different items.
        pairs = (
            [one, others[(place + shift) % len(others)]]
            for shift in range(len(others))
            for place, one in enumerate(ones)
        )
        for pair in islice(pairs, MAX_SEEDS):
            if self._in_time() and await self._error_of(pair) is None:
                return pair
        return []

    async def _halve(self, group: list[T], error: Exception | None = None) -> None:
        """Keep the items of a group that work. ``error``: the known error of the kept items with the whole group."""
        if not group or (error is None and not self._in_time()):
            self.undecided += group
        elif error is None and (error := await self._error_of([*self.kept, *group])) is None:
            self.kept += group
        elif len(group) == 1:
            self.failed[group[0]] = error
        else:
            left, right = group[: len(group) // 2], group[len(group) // 2 :]
            kept_before = len(self.kept)
            await self._halve(left)
            # With the whole left half kept, the right half is exactly what has just failed.
            await self._halve(right, error if len(self.kept) == kept_before + len(left) else None)

    async def _error_of(self, items: Sequence[T]) -> Exception | None:
        await asyncio.sleep(0)
        try:
            await self._attempt(items)
        except Exception as error:  # a damaged item can raise any exception
            return error
        return None

    def _in_time(self) -> bool:
        return monotonic() < self._until_s
