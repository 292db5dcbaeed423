"""The work of a decision is bounded, however long the courier's tour is and whatever happens during an open offer.

Work is counted in Python function calls and measured legs, so the bounds do not depend on the machine.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from random import Random
from unittest.mock import patch

import pytest
import pyvrp
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from dispatcher.policy.defaults import without_client_limits
from gig.v1 import pb
from matching.problem import Problem
from matching.schedule import enumerate_orders
from tests.sizes import Size, costly
from tests.support.kit import LatLng, MarketHarness, intervention, north, place_at, stop
from tests.support.logs import violations
from tests.support.market.agreement import check_records_agree
from tests.support.market.changes import dropoff, operator_edits
from tests.support.market.operations import AGREED, BY, OFFER, to

# The bounds of one decision. It takes about a second to make a million calls.
MAX_CALLS = 1_000_000
MAX_LEGS = 50_000
PARCELS = without_client_limits(policy.load("parcels"))
LATENESS = ["reach", "promise", "latest"]


@contextmanager
def bounded_work() -> Iterator[None]:
    """Fail as soon as the block exceeds a bound, so that a runaway search cannot exhaust the machine."""
    calls = count()
    leg_count = 0
    measure_legs = Problem.legs

    def count_call(*_: object) -> None:
        if next(calls) > MAX_CALLS:
            pytest.fail(f"a decision made more than {MAX_CALLS:,} calls")

    def count_legs(*arguments):
        nonlocal leg_count
        metres, seconds = measure_legs(*arguments)
        leg_count += metres.size
        assert leg_count <= MAX_LEGS
        return metres, seconds

    enumerate_orders.cache_clear()
    with patch.object(Problem, "legs", count_legs):
        tracer = sys.gettrace()
        sys.settrace(count_call)
        try:
            yield
        finally:
            sys.settrace(tracer)


class Vans(MarketHarness):
    """Bo with an accepted tour of parcels, and Cy with an empty van. The work of each command is bounded."""

    def __init__(self, parcels: int, spare_room: int, chance: Random) -> None:
        super().__init__(PARCELS)
        self.chance = chance
        for name in ("bo", "cy"):
            self.online(name, capacity=pb.Load(parcels=parcels + spare_room))
        self.give(parcels, AGREED)

    def do(self, command: Command) -> list[pb.Event]:
        with bounded_work():
            return super().do(command)

    @property
    def bo(self) -> pb.Courier:
        return queries.courier(self.market, "bo")

    def draw_door(self) -> LatLng:
        return north(self.chance.uniform(500, 3000), self.chance.uniform(-3000, 3000))

    def draw_stop(self) -> pb.PlanStop:
        return self.chance.choice(self.bo.plan)

    def give(self, parcels: int, mode: int, stops: int = 0) -> None:
        """Give or offer Bo new parcels, each with this many stops between its pickup and its drop-off."""
        job_ids = [f"job-{len(self.log)}-{number}" for number in range(parcels)]
        for job_id in job_ids:
            self.place(
                job_id,
                kind=pb.JOB_KIND_DELIVERY,
                goods=pb.GOODS_PARCEL,
                dropoff=self.draw_door(),
                stops=[stop(self.draw_door()) for _ in range(stops)],
                dropoff_before=timestamp(self.now + 4 * 3600 * SECOND),
            )

        assignment = to("bo", mode, accepted_violations=LATENESS)
        self.do(intervention("assign_job", job_ids[0], job_ids=job_ids, as_tour=True, assignment=assignment, **BY))

    def report_next_stop(self) -> None:
        self.progress("COMPLETED", self.bo.plan[0].job_id, stop=self.bo.plan[0].stop_id)

    def report_any_stop(self) -> None:
        planned = self.draw_stop()
        self.progress(self.chance.choice(["COMPLETED", "FAILED"]), planned.job_id, stop=planned.stop_id)

    def change_job(self) -> None:
        stops = {"stops": [stop(self.draw_door()) for _ in range(self.chance.randrange(7))]}
        operator_edits(self, self.draw_stop().job_id, accept_late=True, dropoff=dropoff(self.draw_door()), stops=stops)

    def cancel_job(self) -> None:
        self.do(Command(pb.CancelJobRequest(job_id=self.draw_stop().job_id, client_id="ann")))

    def reassign_job(self) -> None:
        assignment = to("cy", AGREED, accepted_violations=LATENESS)
        self.do(intervention("reassign_job", self.draw_stop().job_id, assignment=assignment, **BY))

    def publish_policy(self) -> None:
        self.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=PARCELS)))

    def accept_offer(self) -> None:
        self.answer(self.bo.offer_id)

    def hand_over(self) -> None:
        assignment = to("cy", AGREED, accepted_violations=LATENESS)
        self.do(intervention("hand_over_route", "bo", assignment=assignment, handover_place=place_at(north(900)), **BY))


STEPS = [
    Vans.report_next_stop,
    Vans.report_any_stop,
    Vans.change_job,
    Vans.cancel_job,
    Vans.reassign_job,
    Vans.publish_policy,
    Vans.accept_offer,
]


@costly()
@given(
    parcels=st.integers(8, 40),
    spare_room=st.sampled_from([0, 50]),
    offered=st.integers(1, 5),
    stops=st.sampled_from([0, 6]),
    steps=st.lists(st.sampled_from(STEPS), min_size=2, max_size=6),
    seed=st.integers(0, 99),
)
@example(parcels=20, spare_room=50, offered=3, stops=0, steps=[Vans.report_next_stop, Vans.accept_offer], seed=0)
def test_no_step_during_an_open_offer_exceeds_the_bounds(parcels, spare_room, offered, stops, steps, seed) -> None:
    vans = Vans(parcels, spare_room, Random(seed))
    for step in steps:
        if not vans.bo.offer_id:
            vans.give(offered, OFFER, stops)
        with suppress(DispatchError):
            step(vans)

    check_records_agree(vans.market)
    assert violations(vans.log) == []


def test_a_report_keeps_the_offer_of_three_more_parcels_open() -> None:
    vans = Vans(20, 3, Random(0))
    vans.give(3, OFFER)
    vans.report_next_stop()
    vans.accept_offer()
    assert len(vans.bo.job_ids) == 23


def test_a_very_long_tour_can_be_assigned_and_changed(size: Size) -> None:
    parcels = size(120, 400)
    vans = Vans(parcels, 0, Random(0))
    vans.give(2, OFFER)
    vans.report_next_stop()
    vans.change_job()
    vans.accept_offer()
    assert len(vans.bo.job_ids) == parcels + 2


@pytest.mark.parametrize(("parcels", "is_searched"), [(10, True), (140, False)])
def test_a_round_does_not_search_a_tour_whose_first_iteration_would_exceed_the_budget(parcels, is_searched) -> None:
    vans = Vans(parcels, 50, Random(0))
    vans.place("new", kind=pb.JOB_KIND_DELIVERY, goods=pb.GOODS_PARCEL, dropoff=vans.draw_door())
    with patch.object(Vans, "do", MarketHarness.do), patch.object(pyvrp, "solve", wraps=pyvrp.solve) as solve:
        vans.round()
    assert solve.called == is_searched


@pytest.mark.full
def test_a_route_of_hundreds_of_parcels_can_be_handed_over() -> None:
    vans = Vans(350, 0, Random(0))
    with patch.object(Vans, "do", MarketHarness.do):  # each released job updates the rest of the plan
        vans.hand_over()
    assert len(queries.courier(vans.market, "cy").job_ids) == 350
