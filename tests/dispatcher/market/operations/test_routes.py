"""One intervention gives a courier's whole route to another one."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.job_model.stops import HANDOVER, PICKUP, to_stop_key
from gig.v1 import pb
from tests.sizes import costly
from tests.support.accounts import totals
from tests.support.kit import MarketHarness, intervention, north, place_at
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, assign, to
from tests.support.market.scheduling import HOUR, scheduled

FAR = {"accepted_violations": ["reach"]}
PARCEL = {"kind": "JOB_KIND_DELIVERY", "goods": "GOODS_PARCEL", "collect_minor_units": 100}


def with_tours(*sizes: int, room: int = 20) -> MarketHarness:
    harness = MarketHarness(policy.parse('extends = "plain"\n[matching]\nsolver = "SOLVER_ROUTE_SEARCH"', "test"))
    harness.online("bo", capacity={"parcels": 20})
    harness.online("cy", capacity={"parcels": room})
    for tour, size in enumerate(sizes):
        ids = [f"job-{tour}-{door}" for door in range(size)]
        for door, job_id in enumerate(ids):
            harness.place(job_id, f"shop-{tour}", pickup=north(100 * tour), dropoff=north(900, 200 * door), **PARCEL)
        harness.do(
            intervention("assign_job", ids[0], job_ids=ids, as_tour=True, assignment=to("bo", AGREED, **FAR), **BY)
        )
    return harness


def plan(harness: MarketHarness, courier_id: str) -> list:
    return list(map(to_stop_key, queries.courier(harness.market, courier_id).plan))


def serve(harness: MarketHarness, courier_id: str, stops: int | None = None) -> None:
    for job_id, stop_id, purpose in plan(harness, courier_id)[:stops]:
        harness.progress("PICKED_UP" if purpose == PICKUP else "COMPLETED", job_id, courier_id, stop_id)


def hand_over(harness: MarketHarness) -> list:
    meeting = place_at(north(500))
    return harness.do(
        intervention("hand_over_route", "bo", assignment=to("cy", AGREED, **FAR), handover_place=meeting, **BY)
    )


@costly()
@given(
    st.lists(st.integers(1, 3), min_size=1, max_size=3),
    st.integers(0, 6),
    st.sets(st.sampled_from(["offered", "reserved", "own", "arrived"])),
)
def test_the_next_courier_meets_once_and_finishes_any_route_in_its_order(sizes, done, more) -> None:
    harness = with_tours(*sizes)
    serve(harness, "bo", done)
    route = plan(harness, "bo")
    if "arrived" in more and route:
        harness.progress("ARRIVED", route[0].job_id, stop=route[0].stop_id)
    if "own" in more:
        assign(harness, harness.place("own", **PARCEL).job_id, courier_id="cy", mode=AGREED)
    if "reserved" in more:
        assign(harness, scheduled(harness, "reserved", **PARCEL).job_id, mode=AGREED)
    if "offered" in more:
        assign(harness, harness.place("offered", **PARCEL).job_id, **FAR)
    own = plan(harness, "cy")
    cash = totals(harness.market).get("bo")
    aboard = {stop.job_id for stop in route if harness.state(stop.job_id) == "PICKED_UP"}

    events = hand_over(harness)

    after = plan(harness, "cy")
    meeting = [stop for stop in after if stop.purpose == HANDOVER]
    assert after[: -2 if "offered" in more else None] == [*own, *meeting, *route]
    assert {stop.job_id for stop in meeting} == aboard
    for name in ("bo", "cy"):
        found = {(one.job_id, one.gives) for one in queries.meetings(harness.market, name)}
        assert found == {(job_id, name == "bo") for job_id in aboard}
    assert len(queries.reserved_jobs(harness.market, "cy")) == ("reserved" in more)
    assert all(event.job_released.fault != pb.FAULT_COURIER for event in events)
    serve(harness, "cy")
    assert all(harness.state(stop.job_id) == "COMPLETED" for stop in after)
    assert (harness.courier_state(), totals(harness.market).get("bo")) == ("OFFLINE", cash)
    assert not list(queries.meetings(harness.market, "bo"))
    assert check_ledger(harness.log)[1] == violations(harness.log) == []
    assert Market.replay(harness.log).snapshot() == Market.restore(harness.market.snapshot()).snapshot()


def test_nothing_changes_if_each_job_fits_the_vehicle_but_the_whole_does_not() -> None:
    harness = with_tours(3, room=2)
    serve(harness, "bo", 2)
    before = harness.market.snapshot()
    with pytest.raises(WrongState, match="more room"):
        hand_over(harness)
    assert harness.market.snapshot() == before


def test_a_reservation_that_the_next_courier_cannot_take_becomes_open() -> None:
    harness = with_tours(1)
    assign(harness, scheduled(harness, "bo", 12 * HOUR, client_id="eve", **PARCEL).job_id, mode=AGREED)
    harness.do(Command(pb.SetBlockRequest(client_id="eve", courier_id="cy", blocked=True, **BY)))
    hand_over(harness)
    assert (harness.job("job-0-0").courier_id, harness.job("bo").reservation.courier_id) == ("cy", "")
