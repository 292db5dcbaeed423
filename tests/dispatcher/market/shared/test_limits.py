"""Actions that cost a client nothing set no prices and block nobody, and an operator can raise a client's limits."""

from collections.abc import Callable
from typing import Any

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import ClientLimitReached, WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, queries
from dispatcher.market.state.positions import PositionDelta
from dispatcher.policy.loading import apply_changes
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north, spec

NEAR = (HERE[0] + 0.01, HERE[1])
DAILY = pb.Recurrence(rule="FREQ=DAILY", time_zone="UTC")


def market(preset: str = "plain", **limits: int) -> MarketHarness:
    return MarketHarness(policy.apply_changes(policy.load(preset), {"client_limits": limits}))


def set_limits(harness: MarketHarness, client_id: str, *, reset: bool = False, **limits: int) -> None:
    wanted = pb.ClientLimits(**limits)
    harness.do(
        Command(
            pb.SetClientLimitsRequest(
                operator_id="olu", reason="r", client_id=client_id, limits=wanted, reset_limits=reset
            )
        )
    )


def cancel(harness: MarketHarness, job_id: str) -> None:
    harness.do(Command(pb.CancelJobRequest(job_id=job_id, client_id=harness.job(job_id).client_id)))


def accept_all(harness: MarketHarness) -> list[str]:
    """Run a round in which every courier accepts, and return the jobs."""
    harness.round()
    offers = list(queries.offers(harness.market).values())
    for offer in offers:
        harness.answer(offer.offer_id, offer.courier_id)
    return [job.job_id for offer in offers for job in offer.jobs]


def counts(harness: MarketHarness) -> tuple[int, int]:
    """Run a surge tick, and return its demand, and its supply for rides."""
    events = harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))
    bodies = [event.surge_updated for event in events]
    return sum(sum(body.demand) for body in bodies), sum(sum(body.supply[: len(body.cell_deltas)]) for body in bodies)


def restored(harness: MarketHarness) -> None:
    harness.market = Market.restore(harness.market.snapshot())


# --- Surge


def _cancelled(harness: MarketHarness, job_id: str, client_id: str) -> None:
    harness.place(job_id, client_id)
    cancel(harness, job_id)


def _replaced(harness: MarketHarness, job_id: str, client_id: str) -> None:
    _cancelled(harness, f"{job_id}-first", client_id)
    harness.place(job_id, client_id)


def _placed(**more: Any) -> Callable[[MarketHarness, str, str], object]:
    return lambda harness, job_id, client_id: harness.place(job_id, client_id, **more)


FREE_ACTIONS: dict[str, Callable[[MarketHarness, str, str], object]] = {
    "cancelled": _cancelled,
    "replaced": _replaced,
    "quoted": lambda harness, job_id, who: harness.do(
        Command(pb.QuoteJobRequest(client_id=who, spec=spec()), item_id=job_id)
    ),
    "scheduled": lambda harness, job_id, who: harness.place(
        job_id, who, pickup_after=timestamp(harness.now + 9000 * SECOND)
    ),
    "unknown skill": _placed(skills=["juggling"]),
    "too many riders": _placed(load=pb.Load(persons=50)),
    "a ride on foot": _placed(vehicle_types=[pb.VEHICLE_TYPE_FOOT]),
}


@pytest.mark.parametrize("action", FREE_ACTIONS)
def test_free_actions_of_any_number_of_clients_are_no_demand(action: str) -> None:
    harness = MarketHarness(policy.apply_changes(policy.load("city"), {"jobs": {"accept_any_load": True}}))
    harness.online()
    for number in range(12):
        FREE_ACTIONS[action](harness, f"job-{number}", f"eve-{number % 6}")
    assert counts(harness) == (0, 1)


def test_a_job_that_can_no_longer_be_picked_up_in_time_is_no_demand() -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.place(pickup_before=timestamp(harness.now + 60 * SECOND), hard_pickup_window=True)
    assert counts(harness) == (1, 0)
    harness.wait(61)
    assert counts(harness) == (0, 0)


def test_waiting_jobs_count_once_for_each_client_without_a_record() -> None:
    harness = market()
    harness.online(skills=["juggling"])
    for number in range(20):
        harness.place(f"job-{number}", f"client-{number % 4}", skills=["juggling"])
    assert counts(harness) == (4, 1)


def test_a_restaurant_counts_more_with_each_job_that_it_pays_for() -> None:
    harness = market()
    for name in ("bo", "cy", "di"):
        harness.online(name)
    for number in range(10):
        harness.place(f"job-{number}", "restaurant")
    accepted = accept_all(harness)
    assert counts(harness)[0] == 1
    harness.wait(120)
    assert counts(harness)[0] == 3 + 4
    for job_id in accepted:
        for step in ("PICKED_UP", "COMPLETED"):
            harness.progress(step, job_id, harness.job(job_id).courier_id)
    restored(harness)
    assert counts(harness)[0] == 3 + 4
    set_limits(harness, "restaurant", trusted_jobs=60)
    assert counts(harness)[0] == 10


def test_couriers_whom_free_jobs_occupy_remain_supply() -> None:
    harness = market()
    _cancelled(harness, "first", "eve")
    for number in range(3):
        harness.online(f"bo-{number}")
        harness.place(f"job-{number}", "eve", dropoff=(40.9, -73.9))
    assert len(accept_all(harness)) == 3
    assert counts(harness) == (0, 3)


def test_a_courier_who_is_offline_only_during_ticks_remains_supply() -> None:
    harness = market()
    for _ in range(2):
        for _ in range(3):
            harness.online()
            harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
        restored(harness)
        assert counts(harness) == (0, 1)
    assert counts(harness) == (0, 0)


# --- Rounds


@pytest.mark.sampled
@pytest.mark.parametrize("preset", ["plain", "greedy", "shared"])
@pytest.mark.parametrize("couriers", [3, 10])
def test_a_client_who_replaces_cancelled_jobs_pays_and_keeps_nobody_waiting(preset: str, couriers: int) -> None:
    harness = market(preset)
    for number in range(couriers):
        harness.online(f"bo-{number}")
    for number in range(24):
        harness.place(f"eve-{number}", "eve")
    cancelled = []
    while len(cancelled) < 6:
        harness.wait(60)
        for job_id in accept_all(harness):
            cancel(harness, job_id)
            cancelled.append(harness.job(job_id).fault)
            harness.place(f"{job_id}-again", "eve")
    assert cancelled == [pb.FAULT_NOBODY] * 5 + [pb.FAULT_CLIENT] * (len(cancelled) - 5)
    harness.place("ann", "ann", pickup=NEAR)
    assert "ann" in accept_all(harness)


def test_free_cancellations_return_with_time() -> None:
    harness = market(free_cancellations=1)
    harness.online()
    faults = []
    for number, pause_s in enumerate((0, 0, 3601)):
        harness.wait(pause_s)
        harness.place(f"job-{number}")
        cancel(harness, *accept_all(harness))
        faults.append(harness.job(f"job-{number}").fault)
    assert faults == [pb.FAULT_NOBODY, pb.FAULT_CLIENT, pb.FAULT_NOBODY]


def test_a_new_shop_gets_every_courier_whom_nobody_else_needs() -> None:
    harness = market()
    for number in range(60):
        harness.place(f"shop-{number}", "shop")
    for number in range(12):
        harness.online(f"bo-{number}")
    now = PositionDelta.none(), harness.now
    assert harness.market.estimate_availability(spec().pickup.position, pb.JOB_KIND_RIDE, *now).wait_s is not None
    harness.place("ann", "ann")
    assert "Other clients' jobs come first" in harness.market.explain_wait("shop-59", *now).sentence
    accepted = accept_all(harness)
    assert (len(accepted), "ann" in accepted) == (12, True)


@pytest.mark.parametrize("job_age", [0, 0.01, 1])
def test_untrusted_jobs_yield_to_a_more_distant_client_whatever_age_weighs(job_age: float) -> None:
    harness = MarketHarness(apply_changes(policy.load("rides"), f"matching.weights.job_age = {job_age}"))
    for number in range(4):
        harness.place(f"eve-{number}", "eve")
    for number in range(3):
        cancel(harness, f"eve-{number}")

    harness.place("ann", "ann", pickup=north(4000))
    harness.online()
    assert accept_all(harness) == ["ann"]


# --- Refusals


def test_every_way_to_place_a_job_meets_the_limit_until_an_operator_raises_it() -> None:
    harness = market(open_jobs=2)
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="quote"))
    harness.place("now")
    harness.place("later", pickup_after=timestamp(harness.now + 9000 * SECOND))
    restored(harness)

    accept = Command(pb.PlaceJobRequest(quote_id="quote", client_id="ann"))
    for command in (Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="third"), accept):
        with pytest.raises(ClientLimitReached, match="open_jobs limit for ann") as refused:
            harness.do(command)
        assert (refused.value.reason, refused.value.metadata["limit"]) == ("TOO_MANY_OPEN_JOBS", "2")
    harness.place("other", "cy")

    set_limits(harness, "ann", open_jobs=3)
    set_limits(harness, "ann", series=30)
    restored(harness)
    harness.do(accept)

    set_limits(harness, "ann", reset=True)
    cancel(harness, "now")
    with pytest.raises(ClientLimitReached):
        harness.place("third")

    cancel(harness, "later")
    harness.place("third")


def test_quotes_are_limited_until_they_expire() -> None:
    harness = market(open_quotes=1)
    first, second = (
        Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id=name) for name in ("first", "second")
    )
    harness.do(first)
    with pytest.raises(ClientLimitReached, match="1 open quote:"):
        harness.do(second)
    harness.wait(300)
    harness.do(second)


def test_series_that_are_due_together_meet_the_limit_and_record_why() -> None:
    harness = market(open_jobs=1, series=2)
    first_us = harness.now + 2 * 86_400 * SECOND
    wanted = {"client_id": "ann", "spec": spec(pickup_after=timestamp(first_us)), "recurrence": DAILY}
    for name in ("a", "b"):
        harness.do(Command(pb.CreateSeriesRequest(**wanted), item_id=name))
    with pytest.raises(WrongState, match="series limit for ann"):
        harness.do(Command(pb.CreateSeriesRequest(**wanted), item_id="c"))
    continued = [event.series_continued for event in harness.wait(86_400) if event.HasField("series_continued")]
    assert [bool(one.job_id) for one in continued] == [True, False]
    assert "limit of 1 open job" in continued[1].series.missed[0].reason


def test_a_taken_job_counts_as_demand_until_the_window_has_passed_also_after_a_restore() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.place("job")
    harness.round()
    assert counts(harness)[0] == 1
    harness.answer(harness.job("job").offer_id, "bo")
    assert counts(harness)[0] == 1
    restored(harness)
    harness.wait(queries.policy(harness.market).surge.demand_window.seconds - 10)
    assert counts(harness)[0] == 1
    harness.wait(20)
    assert counts(harness)[0] == 0
