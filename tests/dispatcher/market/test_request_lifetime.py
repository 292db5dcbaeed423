"""A request ID is honoured for a day of uptime."""

import hashlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, RequestReused
from dispatcher.core.times import SECOND
from dispatcher.market import Market
from dispatcher.market.state.packed_requests import DIGEST_MASK, PackedRequest, PackedRequests
from dispatcher.market.state.requests import REPEATABLE
from gig.v1 import pb
from tests.support.kit import MarketHarness, call_by, spec

# Few buckets, so that they hold several records.
KEYS = [hashlib.sha256(bytes([number])).digest()[:14] + bytes([0, number % 3]) for number in range(12)]
STEPS = st.tuples(st.sampled_from(["add", "move", "drop"]), st.sampled_from(KEYS), st.sampled_from(KEYS), st.text())


@given(st.lists(STEPS, max_size=40))
def test_the_packed_table_behaves_like_a_dictionary(steps) -> None:
    table = PackedRequests()
    model = {}
    for sequence, (action, key, other, subject_id) in enumerate(steps):
        if action == "add":
            model[key] = PackedRequest(DIGEST_MASK - sequence, sequence // 4, sequence, subject_id)
            table.add(key, model[key])
        elif action == "move" and key in model:
            model[other] = model.pop(key)._replace(subject_id=subject_id)
            table.remove(key)
            table.add(other, model[other], is_latest=False)
        elif action == "drop":
            table.drop_before(sequence // 4 - 2)
            model = {key: request for key, request in model.items() if request.period >= sequence // 4 - 2}
        assert {key: table.find(key) for key in KEYS} == dict.fromkeys(KEYS) | model

    rebuilt = PackedRequests()
    for key in sorted(model, key=lambda key: model[key].sequence):
        rebuilt.add(key, model[key])
    assert table == rebuilt


@given(st.lists(st.tuples(st.sampled_from(["up", "down", "snapshot"]), st.integers(1, 20 * 3600)), max_size=6))
def test_a_retry_has_no_effect_within_a_day_of_uptime(steps) -> None:
    harness = MarketHarness()
    key = call_by("ann", "1")
    order = pb.PlaceJobRequest(client_id="ann", spec=spec())
    harness.do(Command(order, item_id="job", request_key=key))

    uptime_s = 0
    for number, (action, seconds) in enumerate(steps):
        if action == "snapshot":
            harness.market = Market.restore(harness.market.snapshot())
            continue
        harness.now += seconds * SECOND
        if action == "down":
            harness.take(harness.market.decide_resumption(harness.now, secret=b""))
        else:
            uptime_s += seconds
            harness.place(f"other-{number}")

        if uptime_s <= 24 * 3600:
            assert harness.do(Command(order, item_id="twin", request_key=key)) == []
            assert harness.market.find_subject(key) == "job"
            with pytest.raises(RequestReused):
                harness.market.find_subject(key._replace(digest=key.digest + 1))
        elif uptime_s >= 24 * 3600 + 600:
            assert harness.market.find_subject(key) is None
    assert harness.market.snapshot() == MarketHarness.after(harness.log).market.snapshot()


def test_the_requests_that_are_forgotten_early_cannot_take_effect_twice(monkeypatch) -> None:
    harness = MarketHarness()
    harness.online()
    repeatable = []

    def record(command: Command) -> list[pb.Event]:
        events = MarketHarness.do(harness, command)
        if events and events[0].WhichOneof("body") in REPEATABLE:
            repeatable.append(command)
        return events

    monkeypatch.setattr(harness, "do", record)
    harness.serve("job")
    for rater, rater_id in ((pb.ACTOR_CLIENT, "ann"), (pb.ACTOR_COURIER, "bo")):
        harness.do(Command(pb.RateJobRequest(rater=rater, rater_id=rater_id, job_id="job", stars=5)))

    assert len(repeatable) >= 5
    for command in repeatable:
        try:
            assert MarketHarness.do(harness, command) == []
        except DispatchError:
            continue
