"""The scheduler finds what is due, decides it in order, and plans the next round."""

from collections.abc import Callable
from contextlib import suppress

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.times import SECOND, duration_us
from dispatcher.market import PositionDelta, queries
from dispatcher.market.engine.scheduler import CHECK_INTERVAL_S, Chore, Scheduler, SimulatedPositions
from geo.travel.roads.carriageways import Carriageways, Markers
from geo.travel.roads.model import Roads
from geo.units import Ints
from gig.v1 import pb
from tests.support.kit import HERE, START, MarketHarness, in_queue, north
from tests.support.river import RiverCity
from tests.support.zones import collection, square

QUEUE = collection(square(HERE[1] - 0.05, HERE[0] - 0.05, 0.1, name="airport", rule="queue"))


class Phones(SimulatedPositions):
    """Couriers at their logged positions.

    ``heard_us``: when the market last heard from each, by number; default now.
    """

    def __init__(self, harness: MarketHarness) -> None:
        super().__init__(lambda: harness.market)
        self.heard_us: dict[int, int] = {}

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        return np.array([self.heard_us.get(number, now_us) for number in numbers.tolist()], np.int64)


def calm() -> pb.Policy:
    """Return a policy without surge, with which silent couriers go offline after a minute."""
    chosen = policy.load("plain")
    chosen.ClearField("surge")
    chosen.couriers.silence_limit.FromSeconds(60)
    return chosen


def step(scheduler: Scheduler, harness: MarketHarness, phones: Phones) -> list[str]:
    """Carry out what is due, and return the names of the events."""
    return [
        str(event.WhichOneof("body"))
        for events in scheduler.step(phones, harness.now)
        for event in harness.take(events)
    ]


def test_a_job_that_waits_too_long_expires_on_time() -> None:
    harness = MarketHarness(calm())
    scheduler = Scheduler(harness.market, harness.now)
    phones = Phones(harness)
    harness.place()
    due = harness.market.next_due()
    assert due is not None
    harness.now = due - 1
    assert step(scheduler, harness, phones) == []
    assert harness.state() == "QUEUED"
    harness.now = due
    step(scheduler, harness, phones)
    assert harness.state() == "EXPIRED"


def test_silent_couriers_go_offline_at_the_next_check() -> None:
    harness = MarketHarness(calm())
    harness.online("quiet")
    harness.online("heard")
    scheduler = Scheduler(harness.market, harness.now)
    phones = Phones(harness)
    phones.heard_us[queries.courier_number(harness.market, "quiet")] = harness.now
    step(scheduler, harness, phones)
    harness.now += 60 * SECOND
    assert step(scheduler, harness, phones) == []
    harness.now += CHECK_INTERVAL_S * SECOND
    assert step(scheduler, harness, phones) == ["courier_offline"]
    assert (harness.courier_state("quiet"), harness.courier_state("heard")) == ("OFFLINE", "FREE")


def test_couriers_in_a_queue_zone_are_found_without_any_call() -> None:
    harness = MarketHarness(zones=QUEUE)
    harness.online()
    scheduler = Scheduler(harness.market, harness.now)
    phones = Phones(harness)
    step(scheduler, harness, phones)
    assert in_queue(harness.market, "airport") == ["bo"]


def test_a_car_on_a_flyover_does_not_join_the_queue_below() -> None:
    class CityWithFlyover(RiverCity):
        carriageways = Carriageways(Markers(np.array([HERE]), np.array([90.0]), np.array([0])))

    harness = MarketHarness(zones=QUEUE, roads=Roads(CityWithFlyover()))
    harness.online("above", HERE)
    harness.online("below", north(5))
    step(Scheduler(harness.market, harness.now), harness, Phones(harness))
    assert in_queue(harness.market, "airport") == ["below"]


def test_queues_are_the_same_after_a_reload() -> None:
    chosen = policy.load("plain")
    chosen.queues.exit_grace.FromSeconds(120)
    harness = MarketHarness(chosen, QUEUE)
    harness.online()
    step(Scheduler(harness.market, harness.now), harness, Phones(harness))
    outside = PositionDelta(np.array([queries.courier_number(harness.market, "bo")]), np.array([0]), np.array([0]))
    away = SimulatedPositions(lambda: harness.market, lambda _now_us: outside)
    for events in Scheduler(harness.market, harness.now).step(away, harness.now + SECOND):
        harness.take(events)
    assert in_queue(harness.market, "airport") == ["bo"]


def test_surge_is_updated_without_a_round() -> None:
    harness = MarketHarness(policy.load("plain"))
    harness.place()
    scheduler = Scheduler(harness.market, harness.now)
    phones = Phones(harness)
    assert "surge_updated" in step(scheduler, harness, phones)
    tick_us = duration_us(queries.policy(harness.market).surge.tick)
    harness.now += tick_us - 1
    assert "surge_updated" not in step(scheduler, harness, phones)
    harness.now += 1
    assert "surge_updated" in step(scheduler, harness, phones)


@given(st.integers(1, 600), st.lists(st.integers(1, 5_000_000), min_size=1, max_size=30))
def test_batch_windows_are_regular_even_if_a_round_starts_late(window_s: int, delays_us: list[int]) -> None:
    chosen = policy.load("plain")
    chosen.matching.batch_window.FromSeconds(window_s)
    harness = MarketHarness(chosen)
    scheduler = Scheduler(harness.market, START)
    now = START
    window_us = window_s * SECOND
    for delay_us in delays_us:
        now += scheduler.until_round_us(now) + delay_us
        assert scheduler.round_is_due(now)
        scheduler.begin_round(now)
        assert not scheduler.round_is_due(now)
        next_us = now + scheduler.until_round_us(now)
        assert (next_us - START) % window_us == 0
        assert now < next_us <= now + window_us


@given(st.integers(1, 60), st.integers(0, 10**9))
def test_rounds_stay_on_the_grid_after_idle_windows(window_s: int, idle_us: int) -> None:
    chosen = policy.load("plain")
    chosen.matching.batch_window.FromSeconds(window_s)
    harness = MarketHarness(chosen)
    scheduler = Scheduler(harness.market, START)
    window_us = window_s * SECOND
    scheduler.begin_round(START)
    now = START + 1 + idle_us
    scheduler.skip_windows(now)
    assert scheduler.round_is_due(now) == ((now - START) % window_us == 0)
    assert 0 <= scheduler.until_round_us(now) < window_us


def test_a_new_batch_window_applies_at_once() -> None:
    chosen = policy.load("plain")
    chosen.matching.batch_window.FromSeconds(600)
    harness = MarketHarness(chosen)
    scheduler = Scheduler(harness.market, START)
    scheduler.begin_round(START)
    chosen.matching.batch_window.FromSeconds(1)
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))
    assert scheduler.until_round_us(START) == SECOND


def test_a_waiting_job_plans_the_next_round() -> None:
    harness = MarketHarness()
    scheduler = Scheduler(harness.market, START)
    scheduler.begin_round(START)
    assert scheduler.next_us(START) is None
    harness.place()
    assert scheduler.next_us(START) == START + duration_us(queries.policy(harness.market).matching.batch_window)


@pytest.mark.parametrize("work", Chore)
def test_no_kind_of_work_makes_events_in_an_empty_market(work: Chore) -> None:
    harness = MarketHarness(policy.load("plain"), QUEUE)
    decisions = Scheduler(harness.market, harness.now).iter_decisions(work, Phones(harness), harness.now)
    assert [event for decision in decisions for event in decision()] == []


ACTIONS: dict[str, Callable[[MarketHarness, Phones], object]] = {
    "place": lambda harness, _: harness.place(f"job-{len(harness.log)}"),
    "cancel": lambda harness, _: harness.do(
        Command(pb.CancelJobRequest(job_id=queries.waiting_jobs(harness.market)[0], client_id="ann"))
    ),
    "online": lambda harness, _: harness.online(f"courier-{len(harness.log)}"),
    "offline": lambda harness, _: harness.do(
        Command(
            pb.GoOfflineRequest(
                courier_id=queries.courier_id(harness.market, int(queries.online_couriers(harness.market)[0]))
            )
        )
    ),
    "silence": lambda harness, phones: phones.heard_us.update(dict.fromkeys(range(100), harness.now - 3600 * SECOND)),
    "round": lambda harness, _: harness.round(),
    "accept": lambda harness, _: harness.answer(
        next(iter(queries.offers(harness.market))), _courier_with_offer(harness)
    ),
}


def _courier_with_offer(harness: MarketHarness) -> str:
    return next(iter(queries.offers(harness.market).values())).courier_id


@given(
    st.lists(st.tuples(st.sampled_from(sorted(ACTIONS)), st.integers(0, 900)), max_size=12),
    st.floats(0, 1, exclude_max=True),
)
def test_nothing_is_due_while_the_scheduler_is_idle(script: list[tuple[str, int]], share: float) -> None:
    chosen = policy.load("city")
    # Shorter than the time between two checks of all couriers, which end every idle period.
    chosen.surge.tick.FromSeconds(3)
    chosen.offers.time_to_answer.FromSeconds(2)
    harness = MarketHarness(chosen)
    scheduler = Scheduler(harness.market, harness.now)
    phones = Phones(harness)
    for action, wait_s in script:
        with suppress(DispatchError, IndexError, StopIteration):
            ACTIONS[action](harness, phones)
        while step(scheduler, harness, phones):
            pass
        idle_us = scheduler.idle_until_us(harness.now) - harness.now
        if idle_us > 0:
            harness.now += int(idle_us * share)
            assert step(scheduler, harness, phones) == []
        harness.now += wait_s * SECOND


@given(
    st.lists(st.tuples(st.sampled_from(sorted(ACTIONS)), st.integers(0, 900)), max_size=12),
    st.sampled_from([1, 3600]),
    st.booleans(),
)
def test_nothing_is_due_while_the_market_is_quiet(actions: list[tuple[str, int]], window_s: int, queues: bool) -> None:
    chosen = policy.load("plain")
    chosen.matching.batch_window.FromSeconds(window_s)
    harness = MarketHarness(chosen, QUEUE if queues else "")
    works = (Chore.DUE, Chore.SURGE, Chore.ZONE_QUEUES)
    scheduler = Scheduler(harness.market, harness.now, works)
    phones = Phones(harness)
    for name, seconds in actions:
        step(scheduler, harness, phones)
        scheduler.skip_windows(harness.now + 1)
        with suppress(DispatchError, IndexError, StopIteration):  # the action may not be possible now
            ACTIONS[name](harness, phones)
        last_us = scheduler.quiet_until_us() - 1
        assert not scheduler.round_is_due(last_us)
        assert not any(scheduler.is_due(work, last_us) for work in works)
        harness.now += seconds * SECOND
