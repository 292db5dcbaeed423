"""Count rejected quotes and orders, so that alerts can tell one client's mistakes from a market-wide problem."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from cachetools import FIFOCache

from dispatcher.core.errors import DispatchError, MarketUnavailable
from dispatcher.core.times import HOUR_US

ORDER_METHODS = frozenset({"JobService/QuoteJob", "JobService/PlaceJob"})
MAX_CLIENTS = 20


class OrderOutcomes:
    """A market's rejections by error reason, and the latest result for each of its most recent clients."""

    def __init__(self, now_us: Callable[[], int]) -> None:
        self.rejections: Counter[str] = Counter()
        self._now_us = now_us
        # The keys are hashes, so that no client ID outlives an erasure.
        self._latest: FIFOCache[int, tuple[int, str]] = FIFOCache(MAX_CLIENTS)

    @contextmanager
    def observe(self, client_id: str) -> Iterator[None]:
        """Record whether the block accepts or rejects a client's request."""
        try:
            yield
        except MarketUnavailable:  # outages have their own alert, and clients retry
            raise
        except DispatchError as error:
            self.rejections[error.reason] += 1
            self._remember(client_id, "rejected")
            raise
        self._remember(client_id, "accepted")

    def count_clients(self) -> dict[str, int]:
        """Count the tracked clients that were active in the last hour, grouped by their latest result."""
        since_us = self._now_us() - HOUR_US
        results = [result for time_us, result in self._latest.values() if time_us > since_us]
        return {result: results.count(result) for result in ("accepted", "rejected")}

    def _remember(self, client_id: str, result: str) -> None:
        self._latest[hash(client_id)] = (self._now_us(), result)
