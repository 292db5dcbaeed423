"""The board of a dispatch desk shows each job once, and its candidates promise what an assignment does."""

from collections.abc import AsyncIterator
from typing import Any

import grpc
import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import duration_us, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.job_model.lifecycle import TERMINAL
from dispatcher.market.job_model.stops import NEVER
from gig.v1 import pb
from office.desk.board import MAX_CANDIDATES, group_jobs
from services.worker.host.live_jobs import Column
from tests.support.hand_market import HandMarket, hand_market
from tests.support.interventions import intervene
from tests.support.kit import spec
from tests.support.policies import steady_policy
from tests.support.signing import caller
from tests.support.stream import go_online

OLU = caller("operator", "olu")
SHOP = (40.75, -73.98)
DOOR = (40.76, -73.98)
IN_PROGRESS = sorted(set(pb.JobState.values()) - TERMINAL - {0, pb.JOB_STATE_QUOTED})


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    chosen = steady_policy("delivery")
    chosen.matching.sharing.jobs_per_courier = chosen.matching.sharing.jobs_per_offer = 2
    chosen.jobs.estimates.ClearField("preparation")
    async with hand_market(pool, postgres, tmp_path, chosen) as market:
        yield market


async def do(market: HandMarket, command: Command) -> None:
    await market.host.runtime.submit(command, lambda _market: None)


async def place(market: HandMarket, job_id: str, **more: Any) -> None:
    wanted = spec(SHOP, DOOR, **more)
    wanted.kind = "JOB_KIND_DELIVERY"
    await do(market, Command(pb.PlaceJobRequest(client_id="shop", spec=wanted), item_id=job_id))


async def online(market: HandMarket, courier_id: str, north: float = 0.0) -> None:
    await do(market, Command(pb.GoOnlineRequest(courier_id=courier_id, online=go_online((SHOP[0] - north, SHOP[1])))))


async def assign(market: HandMarket, job_id: str, courier_id: str, mode: str = "AGREED") -> None:
    evidence = "by phone" if mode == "AGREED" else ""
    chosen = pb.Assignment(courier_id=courier_id, mode=f"ASSIGNMENT_MODE_{mode}", evidence=evidence)
    await intervene(market.operations, "ASSIGN_JOB", job_id, assignment=chosen)


async def board(market: HandMarket, size: int = 0) -> pb.WatchBoardResponse:
    watch = market.operations.WatchBoard(pb.WatchBoardRequest(page_size=size), metadata=OLU)
    found = await watch.read()
    watch.cancel()
    return found


def groups(found: pb.WatchBoardResponse) -> dict[str, list[str]]:
    names = (pb.JobGroupKind.Name(group.kind).removeprefix("JOB_GROUP_KIND_").lower() for group in found.groups)
    return {name: list(group.job_ids) for name, group in zip(names, found.groups, strict=True) if group.job_ids}


async def candidates(market: HandMarket, job_id: str) -> list[pb.Candidate]:
    found = await market.operations.ListCandidates(pb.ListCandidatesRequest(job_id=job_id), metadata=OLU)
    return list(found.candidates)


# --- The board


async def test_a_courier_with_a_job_stays_on_the_board_and_a_candidate_during_another_offer(market: HandMarket) -> None:
    await online(market, "bo")
    for job_id, mode in ("first", "AGREED"), ("second", "OFFER"):
        await place(market, job_id)
        await assign(market, job_id, "bo", mode)
        assert [one.courier.courier_id for one in (await board(market)).couriers] == ["bo"]
    assert [one.courier_id for one in await candidates(market, "second")] == ["bo"]


@given(st.lists(st.tuples(st.sampled_from([0, *IN_PROGRESS]), st.sampled_from([0, 5, 10, NEVER]), st.integers(0, 3))))
def test_each_job_in_progress_is_in_one_group_and_the_most_urgent_comes_first(jobs) -> None:
    rows = np.zeros((len(jobs), len(Column)), np.int64)
    rows[:, [Column.STATE, Column.PROMISE_US, Column.DUE_US]] = np.array(jobs, np.int64).reshape(-1, 3)
    found = dict(group_jobs(rows, now_us=5, late_pickups=[1]))
    assert sorted(np.concatenate(list(found.values()))) == [place for place, job in enumerate(jobs) if job[0]]
    assert set(found[pb.JOB_GROUP_KIND_LATE]) == {
        place for place, job in enumerate(jobs) if job[0] and (job[1] < 5 or place == 1)
    }
    assert all((np.diff(rows[numbers, Column.DUE_US]) >= 0).all() for numbers in found.values())


async def test_the_board_has_jobs_by_state_and_couriers_with_the_jobs_of_their_plans(market) -> None:
    for job_id in ("waits", "offered", "taken", "cancelled"):
        await place(market, job_id)
    await place(market, "tomorrow", pickup_after=timestamp(market.clock.now() + 86_400_000_000))
    await online(market, "bo")
    await online(market, "cy")
    await assign(market, "taken", "bo")
    await assign(market, "offered", "cy", "OFFER")
    await do(market, Command(pb.CancelJobRequest(job_id="cancelled", client_id="shop", reason="")))

    found = await board(market)
    assert groups(found) == {
        "waiting": ["waits"],
        "offered": ["offered"],
        "en_route": ["taken"],
        "scheduled": ["tomorrow"],
        "done": ["cancelled"],
    }
    jobs = {job.job_id: job for job in found.jobs}
    assert [stop.job_id for stop in found.couriers[0].courier.plan] == ["taken", "taken"]
    assert (jobs["taken"].number, jobs["taken"].courier.HasField("expected_dropoff_time")) == (3, True)

    market.clock.wait(86_400)
    assert groups(await board(market)).keys() == {"late", "scheduled"}, "yesterday's jobs are no longer listed as done"


async def test_the_times_of_the_board_begin_at_the_exact_position(market) -> None:
    for courier_id, north in (("near", 0.001), ("far", 0.004)):  # clients see both at one coarse position
        await online(market, courier_id, north)
        await place(market, f"of-{courier_id}")
        await assign(market, f"of-{courier_id}", courier_id)
    found = await board(market)
    shown = {job.courier_id: timestamp_us(job.courier.expected_pickup_time) for job in found.jobs}
    near_us, far_us = (timestamp_us(one.courier.plan[0].expected_time) for one in found.couriers)
    assert shown["far"] - shown["near"] == pytest.approx(far_us - near_us, abs=11e6)


async def test_a_large_board_counts_everything_and_lists_a_page(market) -> None:
    for number in range(3):
        await place(market, f"j{number}")
        await online(market, f"c{number}")
        market.clock.wait(1)
    found = await board(market, size=2)
    assert (groups(found), found.groups[1].count) == ({"waiting": ["j0", "j1"]}, 3)
    assert (len(found.couriers), found.couriers_online, len(found.jobs)) == (2, 3, 2)


async def test_a_change_follows_on_the_stream_and_the_log_records_one_access(market) -> None:
    watch = market.operations.WatchBoard(pb.WatchBoardRequest(), metadata=OLU)
    assert groups(await watch.read()) == {}
    await place(market, "new")
    assert groups(await watch.read()) == {"waiting": ["new"]}
    watch.cancel()
    accesses = [event.data_accessed for event in await market.log() if event.HasField("data_accessed")]
    assert [(one.method, list(one.subject_ids)) for one in accesses] == [("OperationsService/WatchBoard", [])]


# --- Candidates


async def test_a_courier_who_goes_there_anyway_comes_first_and_a_full_one_last(market) -> None:
    for job_id in ("a", "b", "c", "new"):
        await place(market, job_id)
    for courier_id, north in (("full", 0), ("far", 0.03), ("near", 0.001), ("goes-there", 0.01)):
        await online(market, courier_id, north)
    for job_id, courier_id in (("a", "full"), ("b", "full"), ("c", "goes-there")):
        await assign(market, job_id, courier_id)
    found = await candidates(market, "new")
    assert [one.courier_id for one in found] == ["goes-there", "near", "far", "full"]
    assert found[-1].error_reason == "TOO_MANY_JOBS"
    assert 0 < duration_us(found[1].added_duration) < duration_us(found[2].added_duration)
    await assign(market, "new", "goes-there")
    plan = queries.courier(market.host.market, "goes-there").plan
    pickup, dropoff = (timestamp_us(stop.expected_time) for stop in plan if stop.job_id == "new")
    assert (pickup, dropoff) == pytest.approx(
        (timestamp_us(found[0].pickup_time), timestamp_us(found[0].dropoff_time)), abs=1e6
    )
    assert "goes-there" not in [one.courier_id for one in await candidates(market, "new")]


async def test_only_the_nearest_couriers_are_compared(market) -> None:
    await place(market, "new")
    for number in reversed(range(MAX_CANDIDATES + 2)):
        await online(market, f"c{number}", number / 1000)
    assert [one.courier_id for one in await candidates(market, "new")] == [f"c{n}" for n in range(MAX_CANDIDATES)]


async def test_vehicles_that_are_too_small_are_no_candidates_and_hide_no_larger_one(market) -> None:
    await place(market, "new", load={"parcels": 5})
    for number in range(MAX_CANDIDATES + 2):
        shift = go_online((SHOP[0] - number / 1000, SHOP[1]))
        shift.profile.capacity.parcels = 5 if number > MAX_CANDIDATES else 4
        await do(market, Command(pb.GoOnlineRequest(courier_id=f"c{number}", online=shift)))
    courier_ids = [candidate.courier_id for candidate in await candidates(market, "new")]
    assert courier_ids == [f"c{MAX_CANDIDATES + 1}"]


async def test_a_job_that_has_ended_has_no_candidates(market) -> None:
    await place(market, "gone")
    await online(market, "bo")
    await do(market, Command(pb.CancelJobRequest(job_id="gone", client_id="shop", reason="")))
    with pytest.raises(grpc.aio.AioRpcError, match="is cancelled"):
        await candidates(market, "gone")


async def test_only_operators_learn_with_whom_a_courier_was_compared(market) -> None:
    await place(market, "new")
    await online(market, "bo")
    await online(market, "cy", 0.01)
    await market.round()
    await market.pass_(0)
    request = pb.ExplainDecisionRequest(decision_id=queries.job(market.host.market, "new").offer_id)
    for role, person_id, named in (("operator", "olu", "cy"), ("courier", "bo", "another courier (1)")):
        found = await market.transparency.ExplainDecision(request, metadata=caller(role, person_id))
        assert [other.courier_id for other in found.decision.offer.reason.alternatives] == [named]
