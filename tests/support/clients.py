"""Clients of a market in the process of a test, and their events."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

from gig.client import (
    AsyncCourierClient,
    Retries,
    Server,
)
from gig.client.errors import CallError
from load_tests.load_generator.processes.partition import Wire
from services.local.ports import free_port
from tests.support.hand_market import HandMarket
from tests.support.signing import WALLET

HERE = (40.75, -73.98)
THERE = (40.76, -73.97)


class LongPauses(Retries):
    """Retries whose first pause already exceeds the limit of a call."""

    def pause_s(self, error: CallError, failures: int) -> float | None:
        return None if super().pause_s(error, failures) is None else self.limit_s


def absent_server() -> Server:
    """Return a server that refuses connections.

    A short limit could end an attempt before the refusal arrives, and the error would then be a timeout.
    """
    return Server(f"127.0.0.1:{free_port()}", retries=LongPauses())


def courier_client(market: HandMarket, wire: Wire, **settings: object) -> AsyncCourierClient:
    """Return a client of the courier bo, whose device has the market's clock."""
    token = WALLET.token("courier", "bo")
    return AsyncCourierClient(Server(wire.target), "bo", token, clock=lambda: market.clock.now() / 1e6, **settings)


LIMIT_S = 30.0


async def next_of[T](events: AsyncGenerator[Any], kind: type[T], **fields: object) -> T:
    """Return the next event of this class whose fields have these values."""
    async with asyncio.timeout(LIMIT_S):
        async for event in events:
            if isinstance(event, kind) and all(getattr(event, name) == value for name, value in fields.items()):
                return event
    raise AssertionError("the events have ended")
