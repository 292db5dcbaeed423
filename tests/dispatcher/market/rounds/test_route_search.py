"""Under the preset delivery, rounds plan ahead, carry their plan on the log, and offer a job when it must begin."""

from __future__ import annotations

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, PositionDelta, queries
from gig.v1 import types_pb2 as types_pb
from matching.solve.round import solve
from tests.support.kit import START, Bench, north
from tests.support.market.offers import why


def with_orders(ready_in_s: int) -> Bench:
    """Return a market with one courier, and two orders from restaurants en route to the same door."""
    bench = Bench(policy.load("delivery"))
    bench.online()
    for job_id, metres in ("first", 100), ("second", 150):
        ready = timestamp(START + ready_in_s * SECOND)
        places = {"pickup": north(metres), "dropoff": north(3_000)}
        bench.place(job_id, job_id, kind=types_pb.JOB_KIND_DELIVERY, pickup_after=ready, **places)
    return bench


def test_orders_from_two_restaurants_are_planned_early_and_offered_together_when_the_courier_must_leave() -> None:
    bench = with_orders(600)
    (event,) = bench.round()
    assert list(event.round_settled.planned_job_ids) == ["first", "second"]
    bench.wait(590)
    bench.round()
    (offer,) = queries.offers(bench.market).values()
    assert [stop.job_id for stop in offer.plan[:2]] == ["first", "second"]
    assert offer.reason.terms
    bench.answer(offer.offer_id)
    assert (bench.state("first"), bench.state("second")) == ("ASSIGNED", "ASSIGNED")
    assert [one.verified for one in why(bench, "bo", "first").rounds] == [True, True]


def test_the_next_round_starts_from_the_plan_after_a_replay_of_the_log_and_after_a_snapshot() -> None:
    bench = with_orders(600)
    bench.round()
    bench.wait(590)
    markets = Market.replay(bench.log), Market.restore(bench.market.snapshot())
    settled = bench.round()[0].round_settled
    for market in markets:
        problem = market.problem(PositionDelta.none(), bench.now).problem
        assert problem.planned.tolist() == [0, 0]
        assert solve(problem).digest == settled.eligible_digest


@pytest.mark.parametrize("kind", [types_pb.JOB_KIND_DELIVERY, types_pb.JOB_KIND_RIDE])
def test_a_job_does_not_wait_for_ever_for_a_courier_who_makes_no_progress(kind: int) -> None:
    bench = Bench(policy.load("delivery"))
    bench.online()
    bench.place("aboard", kind=kind, dropoff=north(2_000), pickup_after=timestamp(START + SECOND))
    bench.round()
    bench.answer(bench.job("aboard").offer_id)
    bench.progress("ARRIVED", "aboard")
    bench.progress("PICKED_UP", "aboard")
    bench.online("far", north(7_000))
    places = {"pickup": north(2_000), "dropoff": north(2_500)}
    bench.place(kind=types_pb.JOB_KIND_DELIVERY, pickup_after=timestamp(START + SECOND), **places)
    assert list(bench.round()[0].round_settled.planned_job_ids) == ["job"]
    bench.wait(1_860)
    bench.round()
    bench.answer(bench.job().offer_id, "far")
    assert bench.state() == "ASSIGNED"


@pytest.mark.parametrize("is_pooled", [False, True])
@pytest.mark.parametrize(("waited_s", "courier_id"), [(0, "bo"), (600, "bo"), (1_860, "far")])
def test_a_ride_goes_to_a_courier_further_away_once_the_near_one_is_overdue(is_pooled, waited_s, courier_id) -> None:
    chosen = policy.load("rides")
    chosen.matching.forward.horizon.seconds, chosen.matching.sharing.under_way = 900, is_pooled
    chosen.matching.promise.keep = False
    bench = Bench(chosen)
    bench.online()
    bench.place("aboard", dropoff=north(2_000))
    bench.round()
    bench.answer(bench.job("aboard").offer_id)
    bench.progress("ARRIVED", "aboard")
    bench.progress("PICKED_UP", "aboard")
    bench.wait(waited_s)
    bench.online("far", north(5_500))
    bench.place(pickup=north(2_000), dropoff=north(2_500))
    opened = bench.market.problem(PositionDelta.none(), bench.now)
    assert queries.courier_id(bench.market, opened.numbers[solve(opened.problem).courier[0]]) == courier_id
