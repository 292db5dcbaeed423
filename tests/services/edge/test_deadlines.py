"""A long call is answered before its caller's deadline, with advice."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.errors import Exhausted
from services.edge.limits.deadlines import MARGIN_S, respond_before_deadline, time_limit_s


async def test_a_call_is_cancelled_at_its_limit_and_says_what_to_do() -> None:
    with pytest.raises(Exhausted, match="longer deadline") as refusal:
        await _forever(0.01)
    assert refusal.value.reason == "TOO_SLOW"


async def _forever(left_s: float) -> None:
    async with respond_before_deadline(left_s):
        await asyncio.Event().wait()


@given(st.floats(0.001, 1e6))
def test_the_limit_lies_before_the_deadline_and_leaves_most_of_the_time(left_s: float) -> None:
    assert 0.899 * left_s <= time_limit_s(left_s) < left_s
    assert left_s - time_limit_s(left_s) <= MARGIN_S + 1e-6


@pytest.mark.parametrize("left_s", [None, 60.0])
async def test_a_call_that_is_ready_returns_its_result(left_s: float | None) -> None:
    async with respond_before_deadline(left_s):
        result = await asyncio.sleep(0, "the response")
    assert result == "the response"


async def test_a_timeout_inside_a_call_is_not_replaced() -> None:
    with pytest.raises(TimeoutError):
        async with respond_before_deadline(60.0):
            raise TimeoutError("of the database")
