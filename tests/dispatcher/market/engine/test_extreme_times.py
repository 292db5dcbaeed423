"""A log with any times that protobuf can hold is folded, and its rounds are decided."""

from collections.abc import Callable, Iterator

import pytest
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import Market, PositionDelta, queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import HERE, MarketHarness, spec

SECONDS = st.sampled_from(
    [-(2**63), -(2**62), -(10**12), -1, 0, 1, 253_402_300_799, 253_402_300_800, 9_300_000_000_000, 2**62, 2**63 - 1]
)
NANOS = st.sampled_from([-(2**31), -1, 0, 999_999_999, 2**31 - 1])
POLICIES = ("plain", "shared", "city", "mdrp-batch", "cargo-pooled", "fairwork", "prop22")


def _times(message: Message) -> Iterator[Message]:
    """Yield all Timestamps and Durations in a message; missing ones are created."""
    for field in message.DESCRIPTOR.fields:
        if field.message_type is None or field.is_repeated:
            continue
        inner = getattr(message, field.name)
        if isinstance(inner, Timestamp | Duration):
            yield inner
        elif message.HasField(field.name):
            yield from _times(inner)


def _harness(chosen: pb.Policy, change: Callable[[Message], None]) -> MarketHarness:
    """Return two couriers and two jobs whose events are changed before the market applies them."""
    harness = MarketHarness(chosen)
    take = harness.take

    def changed(events: list[pb.Event]) -> list[pb.Event]:
        for event in events:
            if event.HasField("job_placed"):
                change(event.job_placed.job)
            elif event.HasField("courier_online"):
                change(event.courier_online)
        return take(events)

    harness.take = changed  # type: ignore[method-assign]
    for courier in ("bo", "cy"):
        harness.online(courier, HERE, capacity=pb.Load(persons=4, parcels=8, weight_grams=200_000))
    for job in ("one", "two"):
        kind = chosen.fares[0].kind
        harness.place(job, kind=kind)
    harness.take = take  # type: ignore[method-assign]
    return harness


def _live_on(harness: MarketHarness) -> None:
    """Continue with rounds, time limits, answers, progress, views and a snapshot, and fold the log again."""
    for _ in range(2):
        for event in harness.round():
            if event.HasField("offer_made"):
                offer = event.offer_made.offer
                for stop in offer.plan:
                    stop.expected_time.ToJsonString()
                harness.answer(offer.offer_id, offer.courier_id)
        harness.wait(60)
    for courier in ("bo", "cy"):
        harness.market.courier_view(courier)
        for job_id in list(queries.courier(harness.market, courier).job_ids):
            for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
                harness.progress(step, job_id, courier)
                harness.round()
    harness.market.next_due()
    Market.restore(harness.market.snapshot()).open_round(PositionDelta.none(), harness.now)
    again = Market.replay(harness.log)
    assert again.snapshot() == harness.market.snapshot()


@pytest.mark.sampled
@pytest.mark.parametrize("name", POLICIES)
@given(data=st.data())
@costly()
def test_any_times_of_jobs_and_couriers_are_folded_and_matched(name: str, data: st.DataObject) -> None:
    def change(message: Message) -> None:
        for inner in _times(message):
            if data.draw(st.booleans()):
                inner.seconds = data.draw(SECONDS)
                inner.nanos = data.draw(NANOS)

    _live_on(_harness(policy.load(name), change))


@pytest.mark.parametrize("seconds", [9_300_000_000_000, 2**62, 253_402_300_800])
def test_a_promise_beyond_the_latest_time_is_no_limit(seconds: int) -> None:
    chosen = policy.load("plain")
    chosen.matching.promise.keep = True
    harness = MarketHarness(chosen)
    harness.online()
    events = harness.market.decide(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job"), harness.now
    )
    job = next(event.job_placed.job for event in events if event.HasField("job_placed"))
    job.stops[-1].before.seconds = job.promise_time.seconds = seconds
    harness.take(events)
    assert harness.round()[1].offer_made.offer.courier_id == "bo"


@pytest.mark.parametrize("seconds", [2**62, 253_402_300_800, 2**63 - 1])
def test_a_shift_that_ends_beyond_the_latest_time_is_open_ended(seconds: int) -> None:
    harness = MarketHarness()
    harness.online()
    queries.courier(harness.market, "bo").shift_end.seconds = seconds
    again = Market.restore(harness.market.snapshot())
    harness.market = again
    harness.place()
    assert harness.round()[1].offer_made.offer.courier_id == "bo"
