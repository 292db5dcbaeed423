"""A plan is checked when it binds: nothing that happens before an acceptance or a report overloads a vehicle."""

from collections.abc import Callable

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.job_model.stops import PICKUP_ID
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import MarketHarness, place_at, stop
from tests.support.logs import violations
from tests.support.market.changes import move_stop
from tests.support.market.offers import sharing
from tests.support.market.plans import at, holding, reserving
from tests.support.zones import collection, square

BY_OPERATOR = {"operator_id": "olu", "reason": "a test"}


def plan(harness: MarketHarness) -> str:
    """Return the job of each of Bo's stops, after checking the log."""
    assert not violations(harness.log)
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    return "".join(stop.job_id for stop in queries.courier(harness.market, "bo").plan)


def bar_cars(harness: MarketHarness, where: tuple[float, float] = at(0, 600)) -> None:
    zone = square(where[1] - 0.001, where[0] - 0.001, 0.002, name="park", rule="no_entry", vehicles=["car"])
    harness.do(Command(pb.SetZonesRequest(geojson=collection(zone), operator_id="olu")))


def stop_sharing(harness: MarketHarness) -> None:
    harness.do(Command(pb.SetPolicyRequest(policy=policy.load("plain"), operator_id="olu")))


def move_pickup(harness: MarketHarness) -> None:
    place = place_at(at(10))
    move_stop(harness, PICKUP_ID, place, "a")


def come_back_by_bicycle(harness: MarketHarness) -> None:
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.online(vehicle_type=pb.VEHICLE_TYPE_BICYCLE)


def block(harness: MarketHarness) -> None:
    harness.do(Command(pb.SetBlockRequest(client_id="cy", courier_id="bo", blocked=True, **BY_OPERATOR)))


# What happens after the offer of b, and Bo's plan after they try to accept it.
MEANWHILE: dict[str, tuple[Callable[[MarketHarness], object], str]] = {
    "time passes": (lambda harness: harness.wait(14), "bbaa"),
    "arrives": (lambda harness: harness.progress("ARRIVED", "a"), "bbaa"),
    "picks up": (lambda harness: harness.progress("PICKED_UP", "a"), "a"),
    "gives a job back": (lambda harness: harness.progress("FAILED", "a"), "bb"),
    "a job is cancelled": (lambda harness: harness.do(Command(pb.CancelJobRequest(job_id="a", client_id="ann"))), "bb"),
    "a job is corrected": (move_pickup, "bbaa"),
    "a zone bars the car": (bar_cars, "aa"),
    "a zone elsewhere": (lambda harness: bar_cars(harness, at(-3000)), "bbaa"),
    "the policy ends sharing": (stop_sharing, "aa"),
    "is blocked": (block, "aa"),
    "comes back by bicycle": (come_back_by_bicycle, ""),
}


@pytest.mark.sampled
@pytest.mark.parametrize("name", MEANWHILE)
def test_an_offer_is_accepted_if_it_still_works_and_else_withdrawn_at_no_cost(name: str) -> None:
    harness = holding()
    (happen, expected) = MEANWHILE[name]
    harness.round()
    offer_id = harness.job("b").offer_id
    happen(harness)
    if offer_id in queries.offers(harness.market):
        harness.answer(offer_id)
    assert plan(harness) == expected
    if "b" not in expected:
        (closed,) = (event.offer_answered for event in harness.log if event.offer_answered.offer_id == offer_id)
        assert (closed.outcome, bool(closed.reason)) == (pb.OFFER_OUTCOME_WITHDRAWN, True)
        assert (harness.state("b"), "b" in {one.job_id for one in harness.market.snapshot().exclusions}) == (
            "QUEUED",
            False,
        )


@pytest.mark.parametrize("name", [name for name, (_, expected) in MEANWHILE.items() if "b" not in expected])
def test_a_round_makes_no_offer_that_became_impossible_while_it_was_solved(name: str) -> None:
    harness = holding()
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    harness.wait(1)
    MEANWHILE[name][0](harness)
    harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
    assert (harness.state("b"), harness.log[-1].round_settled.overtaken) == ("QUEUED", 1)


def test_an_offer_that_works_in_another_order_is_accepted_in_that_order() -> None:
    harness = holding(far_m=600)
    harness.round()
    assert [stop.job_id for stop in queries.offers(harness.market)[harness.job("b").offer_id].plan] == [*"bbaa"]
    harness.progress("PICKED_UP", "a")
    harness.answer(harness.job("b").offer_id)
    assert plan(harness) == "abb"


@pytest.mark.parametrize(("far_m", "expected", "state"), [(600, "abb", "ASSIGNED"), (9000, "a", "QUEUED")])
def test_an_early_pickup_changes_the_order_or_returns_the_job_that_no_longer_fits(
    far_m: float, expected: str, state: str
) -> None:
    harness = holding(far_m)
    harness.round()
    harness.answer(harness.job("b").offer_id)
    harness.progress("PICKED_UP", "a")
    assert (plan(harness), harness.state("b")) == (expected, state)


def test_a_pickup_beyond_the_capacity_is_refused_until_the_courier_has_unloaded() -> None:
    harness = holding()
    harness.round()
    harness.answer(harness.job("b").offer_id)
    harness.progress("PICKED_UP", "b")
    with pytest.raises(WrongState, match="report the unloading stops first"):
        harness.progress("PICKED_UP", "a")
    harness.progress("COMPLETED", "b")
    harness.progress("PICKED_UP", "a")
    assert plan(harness) == "a"


def test_an_early_pickup_is_refused_if_no_job_in_the_vehicle_could_then_go_on() -> None:
    harness = MarketHarness(sharing())
    two = pb.Load(persons=2)
    harness.online()
    for job_id in "ab":
        harness.place(job_id, load=two, stops=[stop(at(100), loaded=pb.Load(persons=1))], dropoff=at(200))
        harness.round()
        harness.answer(harness.job(job_id).offer_id)
    harness.progress("PICKED_UP", "a")
    with pytest.raises(WrongState, match="no room"):
        harness.progress("PICKED_UP", "b")


# --- Reservations


def take_a_long_job(harness: MarketHarness, accepts: bool = True) -> None:
    harness.place("a", dropoff_service_time={"seconds": 7200})
    harness.round()
    if accepts:
        harness.answer(harness.job("a").offer_id)


@pytest.mark.parametrize("happen", [bar_cars, block, come_back_by_bicycle, take_a_long_job])
def test_an_offer_to_reserve_is_withdrawn_if_the_courier_can_no_longer_do_the_job(
    happen: Callable[[MarketHarness], None],
) -> None:
    harness = reserving()
    happen(harness)
    (event,) = harness.answer(harness.job("b").reservation.offer_id)
    assert event.reservation_answered.outcome == pb.OFFER_OUTCOME_WITHDRAWN
    assert event.reservation_answered.reason
    assert not queries.reserved_jobs(harness.market, "bo")


def test_an_offer_is_withdrawn_if_the_courier_would_miss_a_job_that_they_have_just_reserved() -> None:
    harness = reserving()
    take_a_long_job(harness, accepts=False)
    harness.answer(harness.job("b").reservation.offer_id)
    harness.answer(harness.job("a").offer_id)
    assert (plan(harness), harness.state("a")) == ("", "QUEUED")
