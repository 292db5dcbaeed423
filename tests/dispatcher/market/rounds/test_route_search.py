"""Under the preset delivery, rounds plan ahead, carry their plan on the log, and offer a job when it must begin."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.no_offer import Reruns
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.market import Market, PositionDelta, queries
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.floors import shift_floor
from tests.support.kit import START, MarketHarness, north
from tests.support.market.offers import why
from tests.support.policies import steady_policy


def with_orders(ready_in_s: int) -> MarketHarness:
    """Return a market with one courier, and two orders from restaurants en route to the same door."""
    harness = MarketHarness(steady_policy("delivery"))
    harness.online()
    for job_id, metres in ("first", 100), ("second", 150):
        ready = timestamp(START + ready_in_s * SECOND)
        places = {"pickup": north(metres), "dropoff": north(3_000)}
        harness.place(job_id, job_id, kind=pb.JOB_KIND_DELIVERY, pickup_after=ready, **places)
    return harness


def test_orders_from_two_restaurants_are_planned_early_and_offered_together_when_the_courier_must_leave() -> None:
    harness = with_orders(600)
    (event,) = harness.round()
    assert list(event.round_settled.planned_job_ids) == ["first", "second"]
    harness.wait(590)
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert [stop.job_id for stop in offer.plan[:2]] == ["first", "second"]
    assert offer.reason.terms
    harness.answer(offer.offer_id)
    assert (harness.state("first"), harness.state("second")) == ("ASSIGNED", "ASSIGNED")
    assert [one.verified for one in why(harness, "bo", "first").rounds] == [True, True]


def test_every_round_of_a_day_gives_the_same_offers_and_plan_across_snapshots_and_restarts() -> None:
    harness = with_orders(600)
    harness.online("cy", north(900))
    for minute in range(0, 12, 2):
        ready = timestamp(harness.now + 420 * SECOND)
        places = {"pickup": north(100 * minute, 300), "dropoff": north(2_000, -200 * minute)}
        harness.place(f"job-{minute}", f"client-{minute}", kind=pb.JOB_KIND_DELIVERY, pickup_after=ready, **places)
        harness.round()
        for offer in list(queries.offers(harness.market).values()):
            harness.answer(offer.offer_id, offer.courier_id)
        harness.wait(120)
        saved = harness.market.snapshot()
        harness.market = Market.replay(harness.log) if minute % 4 else Market.restore(saved)
        assert harness.market.snapshot() == saved
    rounds = [event for event in harness.log if event.HasField("round_settled")]
    assert any(one.round_settled.planned_numbers and any(one.round_settled.assigned_numbers) for one in rounds)
    checked = [one for job_id in ("first", "job-6", "job-10") for one in why(harness, "bo", job_id).rounds]
    assert {one.round_sequence for one in checked if one.verified} == {event.sequence for event in rounds}


@pytest.mark.parametrize("field", ["planned_numbers", "assigned_numbers"])
def test_a_round_with_another_courier_on_the_log_is_not_verified(field: str) -> None:
    harness = with_orders(600)
    market = Market.replay(harness.log)
    (event,) = harness.round()
    getattr(event.round_settled, field)[0] += 1
    reruns = Reruns(job_id="first", courier_id="bo")
    reruns.after_event(market, harness.log[-2], event)
    assert not reruns.build_response().rounds[0].verified


@pytest.mark.parametrize("solver", ["SOLVER_ROUTE_SEARCH", "SOLVER_MIN_COST_FLOW"])
def test_couriers_and_operator_but_no_client_learn_that_a_job_is_planned(solver: str) -> None:
    chosen = steady_policy("delivery")
    chosen.matching.solver = solver
    harness = MarketHarness(chosen)
    harness.online()
    harness.online("far", north(-4_000))
    harness.place(kind=pb.JOB_KIND_DELIVERY, pickup_after=timestamp(START + 600 * SECOND))
    first, second = (build_timeline_entry(harness.round()[0], Narrator(harness.market)) for _ in range(2))
    assert (first.job_ids, second.job_ids) == (["job"], [])
    assert first.sentence.startswith("A courier was lined up")
    assert "the job was planned for you (2×)" in why(harness, "bo").sentence
    other = why(harness, "far").rounds[-1]
    assert other.sentence.endswith("planned for another courier.")
    assert not other.chosen_cost
    asked = "job", PositionDelta.none(), harness.now
    assert harness.market.explain_wait(*asked, for_client=False).sentence.startswith("A courier is lined up")
    assert harness.market.explain_wait(*asked, for_client=True).sentence == "2 of 2 couriers can take this job."
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert "planned" not in harness.market.explain_wait(*asked).sentence


@pytest.mark.parametrize("kind", [pb.JOB_KIND_DELIVERY, pb.JOB_KIND_RIDE])
def test_a_job_does_not_wait_for_ever_for_a_courier_who_makes_no_progress(kind: int) -> None:
    harness = MarketHarness(steady_policy("delivery"))
    harness.online()
    harness.place("aboard", kind=kind, dropoff=north(2_000), pickup_after=timestamp(START + SECOND))
    harness.round()
    harness.answer(harness.job("aboard").offer_id)
    harness.progress("ARRIVED", "aboard")
    harness.progress("PICKED_UP", "aboard")
    harness.online("far", north(7_000))
    places = {"pickup": north(2_000), "dropoff": north(2_500)}
    harness.place(kind=pb.JOB_KIND_DELIVERY, pickup_after=timestamp(START + SECOND), **places)
    assert list(harness.round()[0].round_settled.planned_job_ids) == ["job"]
    harness.wait(1_860)
    harness.round()
    harness.answer(harness.job().offer_id, "far")
    assert harness.state() == "ASSIGNED"


@pytest.mark.parametrize("is_pooled", [False, True])
@pytest.mark.parametrize(("waited_s", "courier_id"), [(0, "bo"), (600, "bo"), (2_400, "far")])
def test_a_ride_goes_to_a_courier_further_away_once_the_near_one_is_overdue(is_pooled, waited_s, courier_id) -> None:
    chosen = steady_policy("rides")
    chosen.matching.forward.horizon.seconds = 900
    chosen.matching.sharing.under_way = is_pooled
    chosen.matching.promise.keep = False
    harness = MarketHarness(chosen)
    harness.online()
    harness.place("aboard", dropoff=north(2_000))
    harness.round()
    harness.answer(harness.job("aboard").offer_id)
    harness.progress("ARRIVED", "aboard")
    harness.progress("PICKED_UP", "aboard")
    harness.wait(waited_s)
    harness.online("far", north(5_500))
    harness.place(pickup=north(2_000), dropoff=north(2_500))
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    assert queries.courier_id(harness.market, opened.numbers[solve(opened.problem).courier[0]]) == courier_id


def test_driving_to_a_pickup_costs_more_unless_a_floor_pays_for_the_time() -> None:
    def deadhead(floor_per_hour: int) -> float:
        chosen = steady_policy("delivery")
        chosen.floors.append(shift_floor(floor_per_hour))
        chosen.matching.weights.deadhead = 0.25
        chosen.matching.weights.unpaid_driving = 0.5
        harness = MarketHarness(chosen)
        harness.online()
        harness.place(kind=pb.JOB_KIND_DELIVERY, pickup=north(2_000), pickup_after=timestamp(START))
        harness.round()
        (offer,) = queries.offers(harness.market).values()
        return next(term.cost for term in offer.reason.terms if term.name == "deadhead")

    assert deadhead(0) == pytest.approx(3 * deadhead(1500), rel=0.01)


def test_a_planned_job_does_not_wait_long_before_it_is_ready() -> None:
    harness = with_orders(1_200)
    assert len(queries.find_longest_waits(harness.market, 9, harness.now + 1)) == 2
    harness.round()
    assert not queries.find_longest_waits(harness.market, 9, harness.now + 1_200 * SECOND)
    assert len(queries.find_longest_waits(harness.market, 9, harness.now + 1_201 * SECOND)) == 2
