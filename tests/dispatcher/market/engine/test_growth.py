"""A market whose people stay the same needs no more memory from day to day."""

import ctypes
import gc
import sys
from collections.abc import Sized
from dataclasses import fields, is_dataclass

import pytest
from google.protobuf.message import Message

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.market import Market, queries
from dispatcher.market.engine.apply import apply
from dispatcher.market.state.market import MarketState
from dispatcher.measures import Measures
from gig.v1 import pb
from tests.support.kit import MarketHarness, call_by, spec

# Parts with a limit that these days do not reach: a number of recent values, four weeks for reminders, or
# 64 rounded values of a histogram for each power of two.
FILLING = (
    "arrivals.errors",
    "snapshot.learned_groups",
    "Areas.ended",
    "records.past.jobs",
    "records.past.presence",
    "records.reminders",
    ".rounded",
)


def work_a_day(harness: MarketHarness, day: int) -> None:
    """Let the courier complete a job, which its client rates, and let the client cancel another one."""
    done = f"done-{day}"
    cancelled = f"cancelled-{day}"
    harness.do(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id=done, request_key=call_by("ann", done))
    )
    harness.round()
    harness.answer(harness.job(done).offer_id, "bo")
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.wait(400)
        harness.progress(step, done, "bo")
    harness.do(Command(pb.RateJobRequest(job_id=done, rater=1, rater_id="ann", stars=5)))
    harness.place(cancelled)
    harness.do(Command(pb.CancelJobRequest(job_id=cancelled, client_id="ann")))


def sizes(part: object, path: str) -> dict[str, int]:
    """Return the length of each collection in a part of the state, by its path."""
    if isinstance(part, Message):
        inner = {field.name: value for field, value in part.ListFields()}
    elif is_dataclass(part):
        inner = {field.name: getattr(part, field.name) for field in fields(part)}
    else:
        return {path: len(part)} if isinstance(part, Sized) and not isinstance(part, str | bytes) else {}
    below = (sizes(value, f"{path}.{name}") for name, value in inner.items())
    return {name: size for found in below for name, size in found.items() if not name.endswith(FILLING)}


def test_no_part_of_the_state_the_snapshot_or_the_measures_grows_with_the_days() -> None:
    chosen = policy.load("plain")
    chosen.ratings.window.seconds = 2 * 86_400
    harness = MarketHarness(chosen)
    state = MarketState()
    measures = Measures()
    days = []
    for day in range(10):
        harness.online("bo")
        work_a_day(harness, day)
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo", offline={"reason": "home"})))
        for event in harness.log[measures.sequence :]:
            apply(state, event)
            measures.apply(event)
        state.next_due()
        parts = {"state": state, "snapshot": harness.market.snapshot(), **measures._parts}
        days.append({path: size for name, part in parts.items() for path, size in sizes(part, name).items()})
        harness.wait(86_400)
    assert days[-1]["state.jobs"] == 2
    assert {path for path, size in days[-1].items() if size > days[4].get(path, 0)} == set()


def test_the_record_of_a_courier_is_renewed_during_a_shift_because_messages_only_grow() -> None:
    harness = MarketHarness()
    harness.online("bo")
    first = queries.courier(harness.market, "bo")
    work_a_day(harness, 0)
    assert queries.courier(harness.market, "bo") is not first


class HeapInfo(ctypes.Structure):
    """The result of glibc's mallinfo2."""

    _fields_ = (
        ("before", ctypes.c_size_t * 4),
        ("mapped", ctypes.c_size_t),
        ("between", ctypes.c_size_t * 2),
        ("allocated", ctypes.c_size_t),
        ("after", ctypes.c_size_t * 2),
    )


def measure_heap() -> int:
    """Return the bytes that C code has allocated, which include all protobuf messages."""
    gc.collect()
    mallinfo = ctypes.CDLL(None).mallinfo2
    mallinfo.restype = HeapInfo
    heap = mallinfo()
    return heap.mapped + heap.allocated


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "mallinfo2"), reason="needs glibc 2.33 or newer")
@pytest.mark.parametrize("source", ["events", "snapshot"])
def test_a_hidden_rating_and_its_idempotency_key_take_less_than_a_kilobyte(source: str) -> None:
    count = 5000
    harness = MarketHarness()
    harness.online("bo")
    harness.serve()
    request = pb.RateJobRequest(job_id="job", rater=1, rater_id="ann", stars=5)
    (event,) = harness.do(Command(request, request_key=call_by("ann", "rating")))

    def build_market() -> Market:
        market = Market.replay(harness.log)
        for number in range(count):
            another = copy_message(event)
            another.sequence = market.sequence + 1
            another.request.call_key = number.to_bytes(16)
            another.rating_hidden.rating.job_id = f"main-{number:016}"
            market.apply([another])
        return market if source == "events" else Market.restore(market.snapshot())

    market = build_market()
    heap_bytes = measure_heap()
    blocks = sys.getallocatedblocks()
    del market
    # Python's small objects are not on the C heap. They take about 64 bytes each.
    freed_bytes = heap_bytes - measure_heap() + 64 * (blocks - sys.getallocatedblocks())
    assert 100 < freed_bytes / count < 1000
