"""A worker takes a market by force only from the last worker that has served it."""

from __future__ import annotations

import asyncio
from unittest.mock import Mock

import pytest

from services.cluster.replica import Replica
from services.runtime.tasks import end_tasks


@pytest.mark.parametrize(("served_epoch", "takes_over"), [(3, True), (4, False)])
async def test_a_market_that_was_given_up_is_left_alone_once_it_is_served_again(
    served_epoch: int, takes_over: bool
) -> None:
    is_given_up: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

    async def stand_by(_config: object, given_up: asyncio.Future[int], _on_ready: object) -> None:
        is_given_up.set_result(given_up.done())
        await asyncio.Event().wait()

    replica = Replica(Mock(), Mock(stand_by=stand_by), Mock(), "worker", Mock())
    replica.note_given_up(3)
    replica.note_served(served_epoch)
    running = asyncio.create_task(replica.run())
    try:
        assert await is_given_up == takes_over
    finally:
        await end_tasks([running])
