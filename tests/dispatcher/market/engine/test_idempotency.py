"""Caller, method and request_id identify a call. Only a call with the same three repeats it."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import RequestReused
from dispatcher.core.ids import pack, unpack
from dispatcher.market import Market
from gig.v1 import pb
from services.calls.contract import METHODS
from tests.support.kit import START, MarketHarness, call_by, spec

# Valid ids that contain each other.
IDS = (
    "corp",
    "corp:eve",
    "corp:eve:1",
    "eve",
    "eve:1",
    "1",
    "a",
    "a:b",
    "b:1",
    "b",
    "stream",
    "1.2.x",
    "a-b",
    "@",
    ".",
)


@given(st.lists(st.text(max_size=5), max_size=4))
def test_packed_texts_can_be_unpacked(parts: list[str]) -> None:
    assert unpack(pack(parts)) == tuple(parts)


@given(st.binary(max_size=12))
def test_bytes_that_are_not_packed_texts_are_refused(data: bytes) -> None:
    try:
        assert pack(unpack(data)) == data
    except ValueError:
        return


CALLS = st.builds(
    commands.RequestKey,
    st.sampled_from(("client", "courier")),
    st.sampled_from(IDS),
    st.sampled_from(sorted(METHODS)),
    st.one_of(st.tuples(st.sampled_from(IDS)), st.tuples(st.just("stream"), st.sampled_from(IDS), st.just("1"))),
    st.just(7),
)


@given(CALLS, CALLS)
def test_only_the_same_caller_method_and_request_id_is_the_same_call(one, other) -> None:
    same = commands.compute_idempotency_key(b"k", one) == commands.compute_idempotency_key(b"k", other)
    assert same == (one == other)


def test_a_market_without_a_secret_gets_one_when_it_resumes() -> None:
    market = Market.replay(Market.new().decide_opening("test", policy.load("plain"), START, secret=b""))
    market.apply(market.decide_resumption(START, secret=b"s" * 32))
    assert market.snapshot().secret == b"s" * 32


def test_a_request_id_cannot_be_used_again_for_other_content() -> None:
    harness = MarketHarness()
    harness.do(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job", request_key=call_by("ann", "1", 7))
    )
    assert harness.market.find_subject(call_by("ann", "1", 7)) == "job"
    with pytest.raises(RequestReused):
        harness.market.find_subject(call_by("ann", "1", 8))


def test_a_market_keeps_its_secret() -> None:
    harness = MarketHarness()
    before = harness.market.snapshot().secret
    (resumed,) = harness.take(harness.market.decide_resumption(harness.now, secret=b"other"))
    assert not resumed.market_resumed.secret
    assert Market.replay(harness.log).snapshot().secret == before
    assert Market.restore(harness.market.snapshot()).snapshot().secret == before


@given(st.lists(st.tuples(st.sampled_from(IDS), st.sampled_from(IDS), st.booleans()), max_size=12))
def test_each_call_has_one_effect_for_its_caller(calls) -> None:
    """Callers with similar ids place and cancel jobs. Each call has exactly one effect."""
    harness = MarketHarness()
    done = set()
    for place, (caller_id, request_id, restart) in enumerate(calls):
        request = call_by(caller_id, request_id)
        events = harness.do(
            Command(pb.PlaceJobRequest(client_id=caller_id, spec=spec()), item_id=f"job {place}", request_key=request)
        )
        assert bool(events) == ((caller_id, request_id) not in done)
        done.add((caller_id, request_id))
        if restart:
            harness.market = Market.restore(harness.market.snapshot())
        job = harness.job(harness.market.find_subject(request) or "")
        assert job.client_id == caller_id
        cancel = Command(
            pb.CancelJobRequest(job_id=job.job_id, client_id=caller_id),
            request_key=call_by(caller_id, request_id, method="JobService/CancelJob"),
        )
        assert bool(harness.do(cancel)) == bool(events)
        assert harness.state(job.job_id) == "CANCELLED"
