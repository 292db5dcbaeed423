"""Advice on where to wait spreads couriers, shows no single person, and changes no other decision."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from dispatcher.market.state.positions import PositionDelta
from geo.positions.cells import area_cell
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north

NORTH = north(5000)
BETWEEN = north(2500)
FAR = north(90_000)


def two_places(jobs: int = 10, preset: str = "plain") -> MarketHarness:
    """Return a market with jobs at two places."""
    harness = MarketHarness(policy.load(preset))
    for number in range(2 * jobs):
        harness.place(f"job-{number}", f"client-{number}", pickup=(HERE, NORTH)[number % 2])
    return harness


def ask(harness: MarketHarness, courier_id: str = "bo") -> pb.Nudge | None:
    none = PositionDelta.none().numbers
    harness.do(
        Command(commands.RequestAdvice(courier_id=courier_id, numbers=none, latitude_e7=none, longitude_e7=none))
    )
    return queries.open_advice(harness.market, courier_id)


def outcomes_after(harness: MarketHarness, seconds: int) -> list[int]:
    harness.now += seconds * SECOND
    steps = Scheduler(harness.market, harness.now).step(SimulatedPositions(lambda: harness.market), harness.now)
    events = [event for events in steps for event in harness.take(events)]
    return [event.nudge_closed.outcome for event in events if event.HasField("nudge_closed")]


def test_couriers_who_ask_at_one_place_are_spread_and_counted_in_steps() -> None:
    harness = two_places()
    for number in range(12):
        harness.online(f"c{number}", at=BETWEEN)
    advice = [ask(harness, f"c{number}") for number in range(12)]
    cells = [nudge.cell for nudge in advice]
    assert min(cells.count(area_cell(*HERE)), cells.count(area_cell(*NORTH))) >= 4
    assert {nudge.fewer_couriers_than for nudge in advice} == {5, 10}


@pytest.mark.parametrize(("jobs", "at"), [(0, HERE), (9, HERE), (10, FAR)])
def test_few_or_distant_jobs_give_no_advice_and_no_event(jobs: int, at: tuple[float, float]) -> None:
    harness = two_places(jobs)
    harness.online(at=at)
    length = len(harness.log)
    assert (ask(harness), len(harness.log)) == (None, length)


@pytest.mark.parametrize(
    ("at", "kind", "outcome"),
    [
        (HERE, pb.NUDGE_KIND_STAY, pb.NUDGE_OUTCOME_FOLLOWED),
        (BETWEEN, pb.NUDGE_KIND_MOVE, pb.NUDGE_OUTCOME_NOT_FOLLOWED),
    ],
)
def test_advice_stays_the_same_until_it_expires_also_without_surge(at, kind: int, outcome: int) -> None:
    harness = two_places()
    harness.online(at=at)
    first = ask(harness)
    assert first.kind == kind
    assert not outcomes_after(harness, 590)
    harness.market = Market.restore(harness.market.snapshot())
    length = len(harness.log)
    assert (ask(harness), len(harness.log)) == (first, length)
    assert outcomes_after(harness, 1220) == [outcome]
    assert queries.open_advice(harness.market, "bo") is None


def test_advice_ends_with_the_shift_and_only_free_couriers_get_it() -> None:
    harness = two_places()
    harness.online()
    ask(harness)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo", offline={"reason": ""})))
    with pytest.raises(WrongState):
        ask(harness)
    assert outcomes_after(harness, 5) == [pb.NUDGE_OUTCOME_WENT_OFFLINE]


def test_advice_delays_no_notice_about_surge() -> None:
    harness = two_places(12, "city")
    harness.online(at=north(2000))
    advice = ask(harness)
    for _ in range(4):
        outcomes_after(harness, 60)
    saved = harness.market.snapshot()
    assert [nudge.kind for nudge in saved.nudges] == [pb.NUDGE_KIND_SURGE]
    assert list(saved.advice) == [advice]


def test_a_burst_of_first_jobs_does_not_predict_thousands() -> None:
    harness = two_places(10)
    harness.online()
    assert 10 <= ask(harness).jobs_per_hour <= 40
