"""Refusals include a pause, and the number of pausing calls is limited."""

import asyncio

from services.edge.limits.limits import SlowRefusals


async def test_only_a_limited_number_of_refusals_pause() -> None:
    refusals = SlowRefusals(pause_s=3600.0, max_pausing=2)
    paused = [asyncio.create_task(refusals.pause()) for _ in range(2)]
    await asyncio.wait(paused, timeout=0)
    assert refusals.pausing == 2
    await refusals.pause()
    for task in paused:
        task.cancel()
    await asyncio.gather(*paused, return_exceptions=True)
    assert refusals.pausing == 0
