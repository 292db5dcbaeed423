"""Identify and temporarily quarantine jobs, couriers and deadlines that crash a matching round or scheduler tick."""

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Collection, Hashable, Sequence
from dataclasses import dataclass, field
from itertools import islice
from time import monotonic

from dispatcher.market import Market, queries
from dispatcher.market.state.quarantine import NO_QUARANTINE, QuarantinedItems
from services.runtime.failures import MAX_BACK_OFF_S, BackOff, Failures, Loop

log = logging.getLogger(__name__)

# --- Search


# The maximum number of attempts to find a working pair.
MAX_PAIR_ATTEMPTS = 32


class Search[T: Hashable]:
    """A search for the items that make a computation fail. It yields to the event loop between attempts.

    Args:
        attempt: Runs the computation with only the given items, and raises if it fails.
        suspects: Items that have failed before, which are tried last.
        limit_s: The time limit, in wall seconds.

    Attributes:
        working: The items that are known to work together.
        failed: The error for each item that fails in combination with the working items.
        undecided: The items that were not checked within the time limit.
    """

    def __init__(
        self, attempt: Callable[[Sequence[T]], Awaitable[object]], suspects: Collection[T], limit_s: float
    ) -> None:
        self._attempt = attempt
        self._suspects = set(suspects)
        self._until_s = monotonic() + limit_s

        self.working: list[T] = []
        self.failed: dict[T, Exception] = {}
        self.undecided: list[T] = []

    async def run(self, items: Sequence[T]) -> None:
        """Bisect the items, trying each group together with all the items known to work so far.

        If a combination of items fails, its last item is excluded. The search takes O(f log n) attempts for n items, of
        which f fail.
        """
        await self._halve([item for item in items if item not in self._suspects])
        await self._halve([item for item in items if item in self._suspects])

    async def run_on_pairs(self, left: Sequence[T], right: Sequence[T]) -> None:
        """Search two kinds of items that the computation needs together, such as jobs and couriers.

        An item may fail only in combination with items of the other kind, so the search first finds a working pair
        and then tries all other items together with that pair.
        """
        pair = await self._find_working_pair(left, right)
        self.working += pair

        # If there is no working pair, trying the larger side first excludes fewer items.
        items = [*left, *right] if len(left) >= len(right) else [*right, *left]
        await self.run([item for item in items if item not in pair])
        if not pair or len(self.failed) <= 1:
            return

        # One item in the pair may have caused all the failures. If so, exclude that item instead, unless it is the only
        # working item of its kind.
        for item, side in zip(pair, (left, right), strict=True):
            trial = [other for other in self.working if other != item] + list(self.failed)
            has_substitute = len(set(side) & set(self.working)) > 1
            if has_substitute and self._has_time_left() and await self._try_items(trial) is None:
                self.working = trial
                self.failed = {item: next(iter(self.failed.values()))}
                return

    async def _find_working_pair(self, left: Sequence[T], right: Sequence[T]) -> list[T]:
        """Return a working pair with one item of each kind, or an empty list if none is found."""
        left = [item for item in left if item not in self._suspects]
        right = [item for item in right if item not in self._suspects]
        # Order the pairs so that consecutive attempts use different items.
        pairs = (
            [item, right[(index + shift) % len(right)]]
            for shift in range(len(right))
            for index, item in enumerate(left)
        )

        for pair in islice(pairs, MAX_PAIR_ATTEMPTS):
            if self._has_time_left() and await self._try_items(pair) is None:
                return pair
        return []

    async def _halve(self, group: list[T], error: Exception | None = None) -> None:
        """Bisect a group to find its working items. ``error`` is given if the whole group is already known to fail."""
        if not group:
            return

        if error is None:
            if not self._has_time_left():
                self.undecided += group
                return
            error = await self._try_items([*self.working, *group])

        if error is None:
            self.working += group
            return
        if len(group) == 1:
            self.failed[group[0]] = error
            return

        middle = len(group) // 2
        count_before = len(self.working)
        await self._halve(group[:middle])

        # If the whole left half works, adding the right half would just repeat the attempt that failed.
        left_works = len(self.working) == count_before + middle
        await self._halve(group[middle:], error if left_works else None)

    async def _try_items(self, items: Sequence[T]) -> Exception | None:
        await asyncio.sleep(0)
        try:
            await self._attempt(items)
        except Exception as error:  # a corrupt item can raise any exception
            return error
        return None

    def _has_time_left(self) -> bool:
        return monotonic() < self._until_s


# --- Quarantine


@dataclass(slots=True, kw_only=True)
class Incident:
    """The record of a quarantined item.

    Attributes:
        item: One job, courier or deadline.
        since_us: The market time of the first failure.
        cause: A description of the latest error, for operators.
        in_offer: Whether the item failed while an offer was being made. If so, only a successful offer clears it.
    """

    item: QuarantinedItems
    since_us: int
    incident_id: str = field(default_factory=lambda: secrets.token_hex(4))
    back_off: BackOff = field(default_factory=BackOff)
    attempts: int = 0
    cause: str = ""
    in_offer: bool = False

    def describe(self, market: Market) -> tuple[str, str]:
        """Return the quarantined item's ID and a message for operators that explains the problem and what to do."""
        if self.item.jobs:
            (item_id,) = self.item.jobs
            problem = f"The job {item_id} is left out of batch rounds"
            advice = "cancel the job"
        elif self.item.couriers:
            item_id = queries.courier_id(market, *self.item.couriers)
            problem = f"The courier {item_id} is left out of batch rounds"
            advice = "ask the courier to go offline and online again"
        else:
            ((kind, item_id),) = self.item.deadlines
            problem = f"The {kind.name.lower()} deadline of {item_id} cannot be processed"
            advice = "cancel its job or fix the cause of the error"

        return item_id, (
            f"{problem}: {self.cause}. Other items are not affected. The market retries it with a backoff of up to "
            f"{MAX_BACK_OFF_S / 60:.0f} min; it has failed {self.attempts} times. If the problem persists, {advice}. "
            f"See incident {self.incident_id} in the server log."
        )


class Quarantine:
    """The items that one loop has quarantined. ``market_us`` returns the market time in microseconds."""

    def __init__(self, loop: Loop, failures: Failures, market_us: Callable[[], int]) -> None:
        self._loop = loop
        self._failures = failures
        self._market_us = market_us
        self.incidents: dict[QuarantinedItems, Incident] = {}

    def add(self, items: QuarantinedItems, error: BaseException, stage: str, *, in_offer: bool = False) -> None:
        """Quarantine items, with a backoff that grows after each failure. ``stage`` describes the work that failed."""
        for item in items.split():
            error_incident_id = self._failures.report(self._loop, error, stage)
            if item not in self.incidents:
                self.incidents[item] = Incident(item=item, since_us=self._market_us())
                log.error("incident %s: item quarantined after %s", self.incidents[item].incident_id, error_incident_id)

            incident = self.incidents[item]
            incident.cause = f"{type(error).__name__} while {stage}"
            incident.in_offer = in_offer
            incident.attempts += 1
            incident.back_off.begin(self._failures.wall_s())
            if item.couriers and items.jobs:
                # An offer's jobs are the more likely cause, so release the courier earlier to match with other jobs.
                incident.back_off.until_s -= incident.back_off.pause_s / 2

    def add_from_search(self, search: Search[QuarantinedItems], stage: str) -> QuarantinedItems:
        """Quarantine the items that failed in a search, and return them along with any not checked in time."""
        for item, error in search.failed.items():
            self.add(item, error, stage)
        for item in self.incidents.keys() & search.undecided:
            self.incidents[item].back_off.begin(self._failures.wall_s())

        if search.undecided:
            log.error("%s skipped %d items that were not checked in time", self._loop.value, len(search.undecided))
        return NO_QUARANTINE.union(*search.failed, *search.undecided)

    def get_paused_items(self) -> QuarantinedItems:
        """Return the items whose backoff has not expired yet."""
        now_s = self._failures.wall_s()
        return NO_QUARANTINE.union(
            *(item for item, incident in self.incidents.items() if incident.back_off.left_s(now_s))
        )

    def release(self, left_out: QuarantinedItems, offered: QuarantinedItems = NO_QUARANTINE) -> None:
        """Release the items that took part in a successful computation.

        Args:
            left_out: The items that were excluded from the computation, which stay in quarantine.
            offered: The items in the offers that were made. An item that failed in an offer is released only if it is
                among these, or has not failed for a long time.
        """
        now_s = self._failures.wall_s()
        for item, incident in list(self.incidents.items()):
            was_left_out = not item.without(left_out)
            if was_left_out or incident.back_off.left_s(now_s):
                continue

            needs_offer = incident.in_offer and item.without(offered)
            if not needs_offer or incident.back_off.ended_long_ago(now_s):
                del self.incidents[item]

    def keep_only(self, present: QuarantinedItems) -> None:
        """Discard the incidents for items that are no longer in the market."""
        self.incidents = {item: incident for item, incident in self.incidents.items() if not item.without(present)}
