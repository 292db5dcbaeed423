"""Token buckets for rate limits, keyed by caller."""

from __future__ import annotations

import math

from throttled import MemoryStore, RateLimiterType, Throttled, per_sec

# The largest number of token buckets. The least recently used ones are dropped first; they are full again by then.
MAX_BUCKETS = 200_000


def make_buckets(rate: int, burst_s: float) -> Throttled:
    """Return token buckets. The generic cell rate algorithm (ITU-T I.371) stores one number for each bucket.

    Args:
        rate: Tokens per second.
        burst_s: The size of a bucket, in seconds of the rate.
    """
    store = MemoryStore(options={"MAX_SIZE": MAX_BUCKETS})
    quota = per_sec(rate, burst=max(int(rate * burst_s), 1))
    return Throttled(using=RateLimiterType.GCRA.value, quota=quota, store=store)


def take_tokens(buckets: Throttled, name: str, cost: int) -> float:
    """Take ``cost`` tokens and return 0, or take none and return the seconds until the bucket has enough."""
    outcome = buckets.limit(name, cost=cost)
    if not outcome.limited:
        return 0.0
    return math.ceil(outcome.state.retry_after * 1000) / 1000  # rounded up to a millisecond
