"""Long work on the event loop leaves room for calls."""

import asyncio
from time import thread_time

from services.runtime.steps import Steps

WORK_S = 0.02


def work() -> None:
    until_s = thread_time() + WORK_S
    while thread_time() < until_s:
        pass


async def test_a_call_that_needs_several_turns_of_the_loop_ends_between_two_steps():
    loop = asyncio.get_running_loop()
    steps = Steps()
    answered = loop.create_future()
    loop.call_soon(loop.call_soon, answered.set_result, None)
    work()
    await steps.pause()
    assert answered.done()


async def test_the_work_of_others_in_a_pause_is_not_a_cost_of_the_steps():
    steps = Steps()
    asyncio.get_running_loop().call_soon(work)
    await steps.pause()
    await steps.pause()
    assert steps.cost_s < WORK_S


async def test_slices_cover_the_items_at_the_start_and_let_other_work_run_between_them():
    items = dict.fromkeys(range(5))
    seen = []
    async for part in Steps().slices(items, 2):
        seen.append(part)
        asyncio.get_running_loop().call_soon(seen.append, "other")
        items.clear()
    assert seen == [[0, 1], "other", [2, 3], "other", [4]]
