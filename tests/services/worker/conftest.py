"""Fixtures of the tests with a served market."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND
from gig.client import AsyncOperatorClient
from tests.support.broken import HandClock
from tests.support.coop import ZONE, Coop
from tests.support.hand_market import hand_market
from tests.support.signing import WALLET


@pytest.fixture
def coop(pool, postgres, tmp_path_factory):
    @asynccontextmanager
    async def opened(*changes: str, market_id: str = "") -> AsyncIterator[Coop]:
        lines = f'time_zone = "{ZONE.key}"', "payments.on_account = true", "reviews.second_opinion_basis_points = 0"
        chosen = policy.load("plain")
        clock = HandClock()
        for line in (*lines, *changes):
            chosen = policy.apply_changes(chosen, line)
        clock.at_us = int(datetime(2027, 10, 30, 12, tzinfo=ZONE).timestamp()) * SECOND
        async with (
            hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), chosen, market_id, clock) as market,
            AsyncOperatorClient(f"127.0.0.1:{market.port}", "olu", WALLET.token("operator", "olu")) as olu,
        ):
            yield Coop(market, olu)

    return opened
