"""A blocked pair gets no further match, also if an offer is open or a round is being solved."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.measures import Measures
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import MarketHarness
from tests.support.logs import violations
from tests.support.market.operations import assign
from tests.support.market.scheduling import scheduling

BLOCK = Command(
    pb.SetBlockRequest(client_id="ann", courier_id="bo", blocked=True, operator_id="olu", reason="asked for")
)


def waiting() -> MarketHarness:
    harness = MarketHarness()
    harness.online()
    harness.place()
    return harness


def check_whole(harness: MarketHarness) -> None:
    """Check that snapshot and fold agree, measures count the same people, and the log has no errors."""
    saved = harness.market.snapshot()
    data = saved.SerializeToString(deterministic=True)
    assert Market.restore(saved).snapshot().SerializeToString(deterministic=True) == data
    assert Market.replay(harness.log).snapshot().SerializeToString(deterministic=True) == data
    assert violations(harness.log) == []
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    couriers = queries.couriers(harness.market)
    online = {name for name, one in couriers.items() if one.state != pb.COURIER_STATE_OFFLINE}
    assert measures.records.online.keys() == online
    assert sorted(measures.records.count_couriers_by_state().elements()) == sorted(
        {"offered": "free", "with_job": "with_job"}.get(name, name)
        for name in (pb.CourierState.Name(couriers[who].state).removeprefix("COURIER_STATE_").lower() for who in online)
    )
    live = {name for name, job in queries.jobs(harness.market).items() if not job.HasField("end_time")}
    assert measures.records.jobs.keys() == live


def test_a_block_withdraws_the_open_offer_of_the_pair() -> None:
    harness = waiting()
    harness.round()
    assert harness.job().courier_id == "bo"
    harness.do(BLOCK)
    assert (harness.state(), harness.courier_state()) == ("QUEUED", "FREE")
    check_whole(harness)
    harness.place("other", "eve")
    harness.round()
    assert (harness.state(), harness.state("other")) == ("QUEUED", "OFFERED")


def test_a_block_during_a_round_prevents_the_offer() -> None:
    harness = waiting()
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    assignment = solve(opened.problem)
    harness.do(BLOCK)
    harness.take(harness.market.settle(opened, assignment, harness.now))
    assert harness.state() == "QUEUED"


def test_a_block_leaves_offers_of_other_clients_and_jobs_in_progress() -> None:
    harness = waiting()
    harness.round()
    harness.do(
        Command(
            pb.SetBlockRequest(client_id="eve", courier_id="bo", blocked=True, operator_id="olu", reason="asked for")
        )
    )
    assert harness.state() == "OFFERED"
    harness.answer(harness.job().offer_id)
    harness.do(BLOCK)
    assert harness.state() == "ASSIGNED"


@pytest.mark.parametrize("ahead_s", [0, 4 * 3600], ids=["now", "scheduled"])
@pytest.mark.parametrize("client_id", ["ann", "bo"])
def test_a_job_is_offered_to_anybody_but_its_own_client(client_id: str, ahead_s: int) -> None:
    harness = MarketHarness(scheduling())
    harness.online("bo")
    harness.place(client_id=client_id, pickup_after=timestamp(harness.now + ahead_s * SECOND))
    harness.wait(1)
    harness.round()
    offered = any(event.WhichOneof("body") in ("offer_made", "reservation_offered") for event in harness.log)
    assert offered == (client_id != "bo")


def test_an_operator_cannot_assign_a_job_to_its_own_client() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.place(client_id="bo")
    with pytest.raises(WrongState, match="the courier is this job's client"):
        assign(harness)
