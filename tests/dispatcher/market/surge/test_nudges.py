"""Couriers get notices about higher surge nearby. Ignoring them has no consequences."""

from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import PolicyError
from dispatcher.core.times import SECOND, duration_us, timestamp
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.surge.repositioning import NEAREST_CELLS
from geo.positions.cells import cell_at, cell_centre, cell_name, cells_at
from geo.units import Floats, to_e7
from gig.v1 import pb
from services.worker.host.applied_event import AppliedEvent
from services.worker.streams.messages import build_messages
from tests.support.kit import MarketHarness

BUSY = (40.750, -73.980)
QUIET = (40.768, -73.980)
FAR = (41.75, -73.98)


def busy_city() -> MarketHarness:
    """Return a market in which many jobs wait at one place, and one courier is some streets away."""
    harness = MarketHarness(policy.load("city"))
    for number in range(12):
        harness.place(f"job-{number}", client_id=f"client-{number}", pickup=BUSY)
    harness.online("bo", at=QUIET)
    return harness


def tick(harness: MarketHarness, moved: PositionDelta | None = None) -> list[pb.Event]:
    harness.now += 60 * SECOND
    return harness.take(harness.market.tick_surge(moved or PositionDelta.none(), harness.now))


def sent(events: list[pb.Event]) -> list[pb.Nudge]:
    return [event.nudge_sent.nudge for event in events if event.HasField("nudge_sent")]


def nudged(harness: MarketHarness) -> pb.Nudge:
    for _ in range(10):
        if found := sent(tick(harness)):
            return found[0]
    raise AssertionError("no courier got a notice")


def outcomes(events: list[pb.Event]) -> list[str]:
    closed = [event.nudge_closed.outcome for event in events if event.HasField("nudge_closed")]
    return [pb.NudgeOutcome.Name(outcome).removeprefix("NUDGE_OUTCOME_") for outcome in closed]


def test_a_free_courier_gets_a_notice_about_higher_surge_within_reach() -> None:
    harness = busy_city()
    nudge = nudged(harness)
    assert nudge.courier_id == "bo"
    assert nudge.multiplier_percent >= queries.policy(harness.market).nudges.min_multiplier_percent
    assert nudge.travel_duration.seconds <= queries.policy(harness.market).nudges.reach.seconds


def test_a_courier_out_of_reach_gets_no_notice() -> None:
    harness = busy_city()
    harness.online("far", at=FAR)
    for _ in range(6):
        tick(harness)
    assert [kept.courier_id for kept in harness.market.snapshot().last_nudges] == ["bo"]


def test_a_courier_who_goes_there_has_followed_the_notice() -> None:
    harness = busy_city()
    nudge = nudged(harness)
    number = queries.courier_number(harness.market, "bo")
    there = PositionDelta(*([value] for value in (number, to_e7(nudge.centre.latitude), to_e7(nudge.centre.longitude))))
    assert outcomes(tick(harness, there)) == ["FOLLOWED"]
    assert not harness.market.snapshot().nudges


def test_a_courier_who_stays_gets_the_next_notice_only_after_the_rest() -> None:
    harness = busy_city()
    nudged(harness)
    valid, rest = (getattr(queries.policy(harness.market).nudges, name).seconds for name in ("valid_for", "rest"))
    seen = [event for _ in range(valid // 60) for event in tick(harness)]
    assert outcomes(seen) == ["NOT_FOLLOWED"]
    assert not any(event.HasField("nudge_sent") for event in seen)
    later = [event for _ in range((rest - valid) // 60 + 1) for event in tick(harness)]
    assert {event.WhichOneof("body") for event in seen} <= {"surge_updated", "nudge_closed"}
    assert any(event.HasField("nudge_sent") for event in later) or queries.surge(harness.market).percent.max() < 120


@pytest.mark.parametrize(("leaves", "outcome"), [(True, "WENT_OFFLINE"), (False, "TOOK_JOB")])
def test_work_or_the_end_of_the_shift_closes_a_nudge(leaves: bool, outcome: str) -> None:
    harness = busy_city()
    nudged(harness)
    if leaves:
        harness.do(Command(pb.GoOfflineRequest(courier_id="bo", offline={"reason": "home"})))
    else:
        harness.round()
        harness.answer(queries.courier(harness.market, "bo").offer_id)
    assert outcomes(tick(harness)) == [outcome]


def test_the_notice_says_that_it_is_a_hint() -> None:
    harness = busy_city()
    nudged(harness)
    event = next(event for event in harness.log if event.HasField("nudge_sent"))
    ((courier_id, message),) = build_messages(AppliedEvent(event=event, kind="nudge_sent", jobs=(), courier=None))
    assert courier_id == "bo"
    assert message.notice.nudge == event.nudge_sent.nudge
    assert "no penalty for staying put" in message.notice.text


def test_nudges_survive_a_snapshot() -> None:
    harness = busy_city()
    nudged(harness)
    restored = Market.restore(harness.market.snapshot())
    assert restored.snapshot() == harness.market.snapshot() == Market.replay(harness.log).snapshot()


def test_a_policy_with_nudges_needs_surge() -> None:
    with pytest.raises(PolicyError, match="nudges: require surge"):
        policy.parse(
            'extends = "cargo"\n[nudges]\nmin_multiplier_percent = 120\nreach = "60s"\nvalid_for = "60s"', "own"
        )


def test_a_tick_compares_couriers_only_with_nearby_cells(monkeypatch: pytest.MonkeyPatch) -> None:
    harness = MarketHarness(policy.load("city"))
    for number in range(20):
        harness.online(f"courier-{number}", at=(QUIET[0] + number / 1000, QUIET[1]))
    rng = np.random.default_rng(1)
    places = np.concatenate([rng.uniform(-80, 80, (5_000, 2)), np.array(BUSY) + rng.uniform(-0.1, 0.1, (2_000, 2))])
    make_hot(harness, places)
    travel = type(queries.travel(harness.market))
    legs = travel.legs
    asked = []

    def counting(self: Any, *columns: Any) -> Any:
        asked.append(len(columns[0]))
        return legs(self, *columns)

    monkeypatch.setattr(travel, "legs", counting)
    assert sent(tick(harness)), "some stand in a quiet cell"
    assert 0 < sum(asked) <= 20 * NEAREST_CELLS


@given(
    places=st.lists(st.tuples(st.floats(40.70, 40.80), st.floats(-74.03, -73.93)), min_size=1, max_size=12),
    percents=st.lists(st.sampled_from([110, 150, 150, 200]), min_size=12, max_size=12),
)
def test_the_highest_multiplier_within_reach_is_chosen_and_the_nearest_of_equals(
    places: list[tuple[float, float]], percents: list[int]
) -> None:
    harness = MarketHarness(policy.load("city"))
    harness.online("bo", at=QUIET)
    make_hot(harness, np.array(places), percents)
    surge, chosen, travel = (read(harness.market) for read in (queries.surge, queries.policy, queries.travel))
    found = [nudge.cell for nudge in sent(tick(harness))]
    own = surge.get_percent(cell_at(*QUIET, chosen.surge.resolution))
    expected = []
    for cell, percent in zip(surge.cells.tolist(), surge.percent.max(axis=0).tolist(), strict=True):
        _, seconds = travel.leg(*QUIET, *cell_centre(cell), harness.now / SECOND)
        hot = percent >= chosen.nudges.min_multiplier_percent and percent > own
        if hot and seconds * SECOND <= duration_us(chosen.nudges.reach):
            expected.append((-percent, seconds, cell_name(cell)))
    assert found == [min(expected)[2]] if expected else not found


def test_a_nudge_leads_to_the_jobs_and_not_to_the_rim_of_their_surge() -> None:
    assert nudged(busy_city()).cell == cell_name(cell_at(*BUSY, 8))


def make_hot(harness: MarketHarness, places: Floats, percents: list[int] | None = None) -> None:
    """Set surge at these places (latitude and longitude)."""
    cells = np.unique(cells_at(places[:, 0], places[:, 1], queries.policy(harness.market).surge.resolution))
    none = np.zeros(cells.size, np.int64)
    surge = pb.SurgeUpdated(
        cell_deltas=np.diff(cells, prepend=0),
        smoothed_demand=none + 1000,
        smoothed_supply=none,
        multiplier_percent=np.resize(np.array(percents or [200], np.int64), cells.size),
    )
    harness.take([pb.Event(sequence=harness.market.sequence + 1, time=timestamp(harness.now), surge_updated=surge)])
