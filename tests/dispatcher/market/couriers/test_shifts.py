"""The market ends a forgotten shift, but never the shift of a courier who is working."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import Chore, Scheduler, SimulatedPositions
from gig.v1 import pb
from tests.support.kit import SECRET, MarketHarness
from tests.support.logs import violations
from tests.support.policies import steady_policy

HOUR = 3600
# Bo repeats these actions. Accepting a job counts as activity, like all others.
ROUTINE = ("accept", "ARRIVED", "PICKED_UP", "COMPLETED", "pause", "resume")


class Workday(MarketHarness):
    """Bo goes online at second 0 and earns a cent a second. Bo's phone keeps sending positions."""

    def __init__(self) -> None:
        chosen = steady_policy()
        chosen.employment.hourly_wage = HOUR
        super().__init__(chosen)
        self.start_us = self.now
        self.job_id = ""
        self.online()

    def is_online_at(self, at_s: int) -> bool:
        self.wait(at_s - (self.now - self.start_us) / SECOND)
        positions = SimulatedPositions(lambda: self.market)
        for decide in Scheduler(self.market, self.now).iter_decisions(Chore.SILENCE, positions, self.now):
            self.take(decide())
        return self.courier_state() != "OFFLINE"

    def offer(self, **more: object) -> str:
        self.job_id = f"job-{len(self.log)}"
        self.place(self.job_id, kind="JOB_KIND_DELIVERY", **more)
        self.round()
        return self.job(self.job_id).offer_id

    def act(self, action: str) -> None:
        if action == "accept":
            self.answer(self.offer())
        elif action in ("pause", "resume"):
            self.do(Command(pb.SetBreakRequest(courier_id="bo", on_break=action == "pause")))
        else:
            self.progress(action, self.job_id)

    def trip_s(self) -> int:
        return self.job(self.job_id).trip_duration.seconds

    def shift(self) -> pb.Shift:
        (shift,) = [event.courier_offline.shift for event in self.log if event.HasField("courier_offline")]
        return shift


@given(
    first_s=st.integers(8 * HOUR, 12 * HOUR - 1),
    gaps_s=st.lists(st.integers(1, 2 * HOUR - 1), max_size=8),
    restored_after=st.integers(0, 8),
)
def test_a_shift_ends_when_it_is_both_12_hours_old_and_inactive_for_2_hours(first_s, gaps_s, restored_after) -> None:
    day = Workday()
    at_s = 0
    breaks_s = 0
    for index, gap_s in enumerate([first_s, *gaps_s]):
        at_s += gap_s
        action = ROUTINE[index % len(ROUTINE)]
        assert day.is_online_at(at_s)
        day.act(action)
        breaks_s += gap_s if action == "resume" else 0
        if index == restored_after:
            day.market = Market.restore(day.market.snapshot())

    end_s = max(12 * HOUR, at_s + 2 * HOUR + (day.trip_s() if action in ROUTINE[:3] else 0))
    assert day.is_online_at(end_s - 1)
    assert not any(event.HasField("job_released") for event in day.log)
    assert not day.is_online_at(end_s)

    paid_s = (at_s if action == "pause" else at_s + 30 * 60) - breaks_s
    claim = day.shift().claim
    assert claim.end_time.seconds - claim.start_time.seconds == (0 if action == "pause" else end_s)
    assert (day.shift().gross_minor_units, day.shift().needs_check) == (paid_s, True)
    assert queries.couriers(day.market)["bo"].job_ids == ([day.job_id] if action == "PICKED_UP" else [])
    assert violations(day.log) == []


@pytest.mark.parametrize("cancelled_s", [12 * HOUR - 60, 12 * HOUR + 60])
def test_an_accepted_job_counts_as_activity_even_if_it_is_cancelled(cancelled_s) -> None:
    day = Workday()
    day.is_online_at(12 * HOUR - 300)
    day.act("accept")
    assert day.is_online_at(cancelled_s)
    day.do(Command(pb.CancelJobRequest(job_id=day.job_id, client_id="ann")))

    day.market = Market.restore(day.market.snapshot())
    assert day.is_online_at(cancelled_s + 2 * HOUR - 1)
    assert not day.is_online_at(cancelled_s + 2 * HOUR)


def test_a_trip_of_more_than_2_hours_is_not_inactivity() -> None:
    day = Workday()
    day.is_online_at(10 * HOUR)
    day.answer(day.offer(dropoff=(41.3, -73.98)))
    day.act("PICKED_UP")
    assert day.trip_s() > 3 * HOUR
    assert day.is_online_at(11 * HOUR + day.trip_s())


@pytest.mark.parametrize("has_job", [False, True])
def test_downtime_is_not_inactivity_for_a_courier_with_a_job(has_job) -> None:
    day = Workday()
    day.is_online_at(10 * HOUR)
    if has_job:
        day.act("accept")

    day.now += 3 * HOUR * SECOND
    day.take(day.market.decide_resumption(day.now, secret=SECRET))
    day.market = Market.restore(day.market.snapshot())
    assert day.is_online_at(14 * HOUR) == has_job
    assert not day.is_online_at(16 * HOUR)


@pytest.mark.parametrize("accepts", [False, True])
def test_an_open_offer_can_be_answered_but_a_later_one_does_not_extend_the_shift(accepts) -> None:
    day = Workday()
    day.is_online_at(12 * HOUR - 10)
    offer_id = day.offer()
    assert day.is_online_at(12 * HOUR + 10)

    if accepts:
        day.answer(offer_id)
    else:
        day.wait(300)
        day.offer()
        assert queries.couriers(day.market)["bo"].offer_id
    assert day.is_online_at(12 * HOUR + 320) == accepts
