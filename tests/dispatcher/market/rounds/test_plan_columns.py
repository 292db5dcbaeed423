"""Rounds see the plans of couriers as they are: with the times, loads and limits of every stop."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.times import SECOND, duration, timestamp, timestamp_us
from dispatcher.market import PositionDelta, queries
from gig.v1 import pb
from tests.support.kit import HERE, START, MarketHarness, stop
from tests.support.market.offers import sharing
from tests.support.rounds.oracle import Oracle

# Degrees around HERE, minutes until a stop opens, and minutes that it takes.
STOPS = st.lists(
    st.tuples(st.floats(-0.01, 0.01), st.floats(-0.01, 0.01), st.sampled_from([None, 1, 30]), st.integers(0, 9)),
    max_size=6,
)


@given(STOPS, st.booleans())
def test_a_round_expects_the_same_times_as_the_plan_of_the_courier(stops, picked_up) -> None:
    harness = MarketHarness(sharing())
    harness.online(capacity=pb.Load(persons=4))
    wanted = [
        stop(
            (HERE[0] + north, HERE[1] + east),
            after=None if opens is None else timestamp(START + opens * 60 * SECOND),
            service_time=duration(takes * 60 * SECOND),
        )
        for north, east, opens, takes in stops
    ]

    harness.place(pickup_after=timestamp(START), stops=wanted)
    harness.round()
    harness.answer(harness.job().offer_id)
    if picked_up:
        harness.progress("PICKED_UP")
    harness.place("another", client_id="cy")

    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    assert opened is not None

    plan = queries.courier(harness.market, "bo").plan
    drive = Oracle(opened.problem).plan(0)
    assert list(drive.served) == list(range(len(plan)))
    expected = [(timestamp_us(one.expected_time) - harness.now) / SECOND for one in plan]
    assert list(drive.served.values()) == pytest.approx(expected, abs=1e-3)
    persons = opened.problem.couriers.plans.load[:, 0]
    assert (persons.sum(), int(np.abs(persons).sum())) == ((-1, 1) if picked_up else (0, 2))
