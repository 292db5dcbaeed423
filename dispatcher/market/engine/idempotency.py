"""Recognise repeated calls by caller, method and request_id, so that retries are safe."""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

from dispatcher.core.commands import Request
from dispatcher.core.errors import RequestReused
from dispatcher.core.ids import keyed_hash, pack
from dispatcher.market.engine.state import KeptRequest, MarketState


class IdempotencyKey(NamedTuple):
    """Hashes of a call and of its content, keyed with the market's secret, so that the log does not reveal them."""

    call_key: bytes
    digest: int


# Cached: each call needs its key three times in a row.
@lru_cache(maxsize=64)
def idempotency_key(secret: bytes, request: Request) -> IdempotencyKey:
    """Return the idempotency key of a request. ``secret``: of the market."""
    key = keyed_hash(secret, pack((request.role, request.caller_id, request.method, *request.name)))
    digest = keyed_hash(secret, key + request.digest.to_bytes(8, "big"), 8)
    return IdempotencyKey(key, int.from_bytes(digest, "big"))


def earlier_request(state: MarketState, request: Request) -> KeptRequest | None:
    """Return the earlier call that this one repeats, or None. Raise RequestReused if the content differs."""
    key = idempotency_key(state.secret, request)
    earlier = state.requests.get(key.call_key)
    if earlier is not None and earlier.request.digest != key.digest:
        raise RequestReused(request.name[-1])
    return earlier
