"""Schedule a server's garbage collections so that their pauses are short or rare.

Reference counting frees almost everything. The collector is needed only for the cycles that gRPC and exceptions leave.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack

# The interval between young-generation collections, in wall-clock seconds. Each message on a courier's stream replaces
# some objects, but Python counts only net allocations. Left to itself, it would let young objects accumulate across all
# streams, and then scan them in one long pause.
YOUNG_EVERY_S = 0.1
# How often to check whether a full collection is needed, in wall-clock seconds.
OLD_EVERY_S = 3600.0
# A full collection scans every object and blocks the process meanwhile, so it runs only once the number of allocated
# blocks has grown by this factor since the last one. CPython's own heuristic uses the same factor.
MIN_GROWTH = 1.25

# Context managers that wrap each full collection, for example to warn other processes about the pause.
around_full_collection: list[Callable[[], AbstractAsyncContextManager[None]]] = []


async def collect_young() -> None:
    """Periodically collect the young generations, until cancelled."""
    while True:
        await asyncio.sleep(YOUNG_EVERY_S)
        gc.collect(1)


async def collect_old() -> None:
    """Run a full collection whenever memory has grown enough, until cancelled."""
    live_blocks = sys.getallocatedblocks()
    while True:
        await asyncio.sleep(OLD_EVERY_S)
        if sys.getallocatedblocks() < MIN_GROWTH * live_blocks:
            continue

        async with AsyncExitStack() as stack:
            for surround in around_full_collection:
                await stack.enter_async_context(surround())
            gc.collect()
        live_blocks = sys.getallocatedblocks()
