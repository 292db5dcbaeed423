"""Expensive calls wait in bulkheads, where no caller can take the places of others."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import Exhausted
from gig.v1 import pb
from services.calls.caller import Caller
from services.calls.contract import MAX_BATCH
from services.calls.methods import METHOD_TABLE
from services.edge.admit import count_positions
from services.edge.limits.bulkheads import WAIT_LIMIT_S, WIDTHS, Bulkhead, Width
from services.edge.limits.limits import Limits, Quotas

USUAL_DEADLINE_S = 30.0
EVE = Caller("courier", "eve")
ANN = Caller("client", "ann")
FINISHING = [method for method in METHOD_TABLE.values() if method.serving.finishes_work]


def test_calls_that_finish_work_never_wait_in_a_bulkhead() -> None:
    assert FINISHING
    assert not any(method.serving.bulkhead for method in FINISHING)


def test_one_caller_gets_only_a_share_of_a_bulkhead() -> None:
    async def scene() -> None:
        refused: list[str] = []
        bulkhead = Bulkhead("reruns", Width(1, 4, 2), refused.append)
        free = asyncio.Event()

        async def call(caller: Caller) -> None:
            async with bulkhead.slot(caller):
                await free.wait()

        eve = [asyncio.create_task(call(EVE)) for _ in range(10)]
        ann = asyncio.create_task(call(ANN))
        await asyncio.sleep(0)
        for over in eve[2:]:
            with pytest.raises(Exhausted) as fault:
                await over
            assert fault.value.retry_s > 0
        free.set()
        await asyncio.gather(*eve[:2], ann)
        assert refused == ["bulkhead_per_caller"] * 8

    asyncio.run(scene())


def test_a_call_that_waits_too_long_for_its_turn_is_refused() -> None:
    async def scene() -> None:
        refused: list[str] = []
        bulkhead = Bulkhead("exports", Width(running=1, waiting=4, per_caller=1, wait_limit_s=0.0), refused.append)
        async with bulkhead.slot(EVE):
            with pytest.raises(Exhausted) as fault:
                async with bulkhead.slot(ANN):
                    pass
            assert fault.value.retry_s > 0
        async with bulkhead.slot(ANN):
            pass
        assert refused == ["bulkhead_wait"]

    asyncio.run(asyncio.wait_for(scene(), 60))


def test_every_wait_limit_is_well_below_the_usual_deadline_of_a_client() -> None:
    assert all(width.wait_limit_s <= USUAL_DEADLINE_S / 2 for width in WIDTHS.values())


@given(
    st.lists(st.tuples(st.sampled_from("abcd"), st.sampled_from(["ends", "cancelled", "released"])), max_size=30),
    st.sampled_from([0.0, WAIT_LIMIT_S]),
)
def test_every_call_frees_its_place_however_it_ends(calls: list[tuple[str, str]], wait_limit_s: float) -> None:
    async def scene() -> None:
        width = Width(running=2, waiting=5, per_caller=3, wait_limit_s=wait_limit_s)
        bulkhead = Bulkhead("reads", width, lambda _limit: None)
        running: set[object] = set()

        async def call(who: str, end: str) -> None:
            async with bulkhead.slot(Caller("client", who)) as slot:
                running.add(slot)
                try:
                    assert len(running) <= 2
                    await asyncio.sleep(0)
                finally:
                    running.discard(slot)
                if end == "released":
                    slot.release()
                await asyncio.sleep(0)

        tasks = [asyncio.create_task(call(*one)) for one in calls]
        await asyncio.sleep(0)
        for task, (_, end) in zip(tasks, calls, strict=True):
            if end == "cancelled":
                task.cancel()
        for result in await asyncio.gather(*tasks, return_exceptions=True):
            assert result is None or isinstance(result, Exhausted | asyncio.CancelledError)
        # All places are free again.
        async with bulkhead.slot(EVE), bulkhead.slot(EVE):
            pass

    asyncio.run(asyncio.wait_for(scene(), 10))


def test_calls_that_finish_work_are_served_during_an_overload() -> None:
    limits = Limits(Quotas(calls_in_flight=2), CollectorRegistry())
    with limits.in_flight(METHOD_TABLE["JobService/PlaceJob"]), limits.in_flight(METHOD_TABLE["JobService/GetJob"]):
        with pytest.raises(Exhausted), limits.in_flight(METHOD_TABLE["JobService/PlaceJob"]):
            pass
        for method in FINISHING:
            with limits.in_flight(method):
                pass


def test_expensive_calls_take_no_place_from_others() -> None:
    async def scene() -> None:
        limits = Limits(Quotas(calls_in_flight=1), CollectorRegistry())
        free = asyncio.Event()

        async def explain(caller: Caller) -> None:
            async with limits.bulkhead_slot("reruns", caller):
                await free.wait()

        asked = [asyncio.create_task(explain(caller)) for caller in (EVE, EVE, ANN)]
        await asyncio.sleep(0)
        with limits.in_flight(METHOD_TABLE["JobService/PlaceJob"]):
            free.set()
        await asyncio.gather(*asked)

    asyncio.run(scene())


@given(st.integers(0, 3000), st.integers(0, 3000), st.integers(0, 3000))
def test_a_location_batch_costs_as_much_as_its_longest_column(lat: int, lng: int, times: int) -> None:
    batch = pb.LocationBatch(latitudes=[0.0] * lat, longitudes=[0.0] * lng, offsets_ms=[0] * times)
    assert count_positions(batch) == min(max(lat, lng, times, 1), MAX_BATCH)


def test_every_list_that_is_read_from_the_database_has_a_bulkhead() -> None:
    """A list can read many rows even if it returns few of them."""
    lists = {path for path in METHOD_TABLE if path.partition("/")[2].startswith("List")}
    # These are read from memory.
    assert {path for path in lists if not METHOD_TABLE[path].serving.bulkhead} == {
        "AccessService/ListDevices",
        "OversightService/ListAttention",
        "JobService/ListSeries",
    }
