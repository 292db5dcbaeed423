"""Paid time is the time worked, however late the reports of shifts and breaks arrive."""

from itertools import accumulate

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.events import get_event_shift
from dispatcher.core.time_zones import day_start_us, to_local_day
from dispatcher.core.times import DAY_US, SECOND, timestamp
from dispatcher.explain.decisions import explain
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, Phone, intervention, place_at
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, to

HOUR = 3600


class Day(MarketHarness):
    """Bo earns a cent a second. Times are in seconds since a midnight, and Bo's phone can be ``behind_s``."""

    def __init__(self, behind_s: int = 0) -> None:
        chosen = policy.load("plain")
        chosen.employment.hourly_wage = 3600
        super().__init__(chosen)
        zone = queries.time_zone(self.market)
        self.midnight_us = day_start_us(to_local_day(self.now + DAY_US, zone), zone)
        self.behind_s = behind_s

    def time(self, at_s: int) -> object:
        return timestamp(self.midnight_us + at_s * SECOND)

    def go_to(self, at_s: int) -> None:
        self.now = self.midnight_us + at_s * SECOND

    def tap(self, name: str, at_s: int, arrives_s: int | None = None) -> None:
        self.go_to(at_s if arrives_s is None else arrives_s)
        tap = {"occurred_time": self.time(at_s - self.behind_s)}
        online = {"profile": {"vehicle_type": "VEHICLE_TYPE_CAR"}, "position": place_at(HERE).position}
        requests = {
            "start": pb.GoOnlineRequest(courier_id="bo", online=online | tap),
            "pause": pb.SetBreakRequest(courier_id="bo", on_break=True, **tap),
            "resume": pb.SetBreakRequest(courier_id="bo", on_break=False, **tap),
            "end": pb.GoOfflineRequest(courier_id="bo", offline=tap),
        }
        self.do(Command(requests[name], live=Phone(behind_us=self.behind_s * SECOND)))

    def set_wage(self, wage: int, source: str) -> None:
        if source == "profile":
            self.do(Command(pb.SetProfileRequest(person_id="bo", hourly_wage=wage), caller_id="olu"))
        else:
            chosen = policy.load("plain")
            chosen.employment.hourly_wage = wage
            self.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=chosen)))

    def correct(self, start_s: int, end_s: int, *earlier: pb.Shift) -> None:
        times = {"start_time": self.time(start_s), "end_time": self.time(end_s)}
        asked = pb.CorrectShiftRequest(
            courier_id="bo", shift_id=sum(shift.shift_id for shift in earlier), **times, **BY
        )
        self.do(Command(commands.CorrectShift(operator_id="olu", asked=asked, shifts=earlier, until_us=self.now)))

    def last_shift(self) -> pb.Shift:
        """Return the newest row of the timesheet, after checking the log, the books and the snapshot."""
        assert (violations(self.log), check_ledger(self.log)[1]) == ([], [])
        assert Market.replay(self.log).snapshot() == Market.restore(self.market.snapshot()).snapshot()
        return [shift for shift in map(get_event_shift, self.log) if shift.shift_id][-1]


def by_taps_s(shift: pb.Shift) -> int:
    times = shift.claim if shift.HasField("claim") else shift
    return times.end_time.seconds - times.start_time.seconds - times.breaks.seconds


def sum_work_s(times_s: list[int]) -> int:
    """Return the time from each start to the next end."""
    return sum(times_s[1::2]) - sum(times_s[::2])


@given(data=st.data(), breaks=st.integers(0, 2), behind_s=st.sampled_from([0, HOUR, -HOUR]))
def test_late_taps_pay_at_most_the_time_worked_and_the_rest_is_a_claim(data, breaks, behind_s):
    names = ["start", *["pause", "resume"] * breaks, "end"]
    minutes = st.lists(st.sampled_from([5, 30, 90]), min_size=len(names), max_size=len(names))
    delays = st.lists(st.sampled_from([0, 0, 10, 200]), min_size=len(names), max_size=len(names))
    taps_s = [60 * minute for minute in accumulate(data.draw(minutes))]
    arrivals_s = list(accumulate((at_s + 60 * late for at_s, late in zip(taps_s, data.draw(delays), strict=True)), max))

    day = Day(behind_s)
    for name, at_s, arrives_s in zip(names, taps_s, arrivals_s, strict=True):
        day.tap(name, at_s, arrives_s)

    shift = day.last_shift()
    assert shift.gross_minor_units == shift.worked.seconds
    assert shift.worked.seconds <= min(sum_work_s(taps_s), sum_work_s(arrivals_s))
    assert by_taps_s(shift) == sum_work_s(taps_s)
    assert shift.needs_check >= shift.HasField("claim")
    if taps_s[:-1] == arrivals_s[:-1]:
        assert (shift.worked.seconds, shift.needs_check) == (sum_work_s(taps_s), False)

    record = compute_reading(day.log).records.couriers["bo"]
    assert (record.earned, record.time.online_us) == (shift.gross_minor_units, shift.worked.seconds * SECOND)


def test_a_whole_break_without_a_network_counts_by_its_taps() -> None:
    day = Day()
    day.tap("start", 0)
    day.tap("pause", HOUR, arrives_s=3 * HOUR)
    day.tap("resume", 2 * HOUR, arrives_s=3 * HOUR)
    day.tap("end", 3 * HOUR)
    assert (day.last_shift().worked.seconds, day.last_shift().needs_check) == (2 * HOUR, False)


@pytest.mark.parametrize(("tap_s", "worked_s"), [(100, 600), (900, 900), (-5 * HOUR, HOUR), (2 * HOUR, HOUR)])
def test_a_shift_ends_after_its_last_step_and_by_its_report_and_a_tap_before_its_start_has_no_time(tap_s, worked_s):
    day = Day()
    day.tap("start", 0)
    day.serve(trip_s=600)
    day.tap("end", tap_s, arrives_s=HOUR)
    assert day.last_shift().worked.seconds == worked_s


@pytest.mark.parametrize("on_break", [False, True])
@pytest.mark.parametrize("works_again", [False, True])
@pytest.mark.parametrize(("quiet_s", "is_marked"), [(2 * HOUR - 1, False), (2 * HOUR, True)])
def test_two_hours_without_a_sign_of_work_are_marked_and_not_cut(on_break, works_again, quiet_s, is_marked) -> None:
    day = Day()
    day.tap("start", 0)
    day.serve(trip_s=600)
    if on_break:
        day.tap("pause", 600)

    day.go_to(600 + quiet_s)
    assert bool(queries.quiet_since_us(day.market, "bo", day.now)) == is_marked
    if works_again:
        day.tap("resume", 600 + quiet_s)
        day.serve("later", trip_s=0)
    event = day.do(Command(pb.GoOfflineRequest(courier_id="bo")))[-1]

    shift = day.last_shift()
    assert (shift.worked.seconds, shift.needs_check) == (600 + (0 if on_break else quiet_s), is_marked)
    decision = explain(event, event.courier_offline.decision_id, "bo", queries.policy(day.market))
    assert ("No activity was" in decision.sentence, decision.HasField("contest_by_time")) == (is_marked, True)


@pytest.mark.parametrize(("tap_h", "paid_h", "by_taps_h"), [(4, 4, 4), (13, 0.5, 13)])
def test_a_tap_counts_after_the_market_has_ended_the_shift_but_not_after_a_correction(tap_h, paid_h, by_taps_h):
    day = Day()
    day.tap("start", 0)
    day.go_to(12 * HOUR)
    day.do(Command(commands.EndLongShift(courier_id="bo")))
    day.tap("end", tap_h * HOUR, arrives_s=24 * HOUR)

    shift = day.last_shift()
    assert (shift.gross_minor_units, by_taps_s(shift), shift.needs_check) == (paid_h * HOUR, by_taps_h * HOUR, True)
    assert compute_reading(day.log).records.couriers["bo"].totals().earned == paid_h * HOUR

    day.correct(0, 5 * HOUR, shift)
    with pytest.raises(WrongState, match="offline"):
        day.tap("end", HOUR, arrives_s=25 * HOUR)


@pytest.mark.parametrize("kind", ["complete_job", "hand_over_job"])
def test_what_the_desk_does_with_kept_goods_is_no_work_of_a_shift_that_has_ended(kind) -> None:
    day = Day()
    day.go_to(0)
    day.hold(["job"])
    day.progress("PICKED_UP")
    day.go_to(12 * HOUR)
    day.do(Command(commands.EndLongShift(courier_id="bo")))

    day.go_to(23 * HOUR)
    day.online("cy")
    day.do(intervention(kind, "job", assignment=to("cy", AGREED), handover_place=place_at(HERE), **BY))
    day.tap("end", 4 * HOUR, arrives_s=24 * HOUR)
    assert day.last_shift().worked.seconds == 4 * HOUR


def test_a_tap_claims_nothing_for_a_break_during_which_the_market_has_ended_the_shift() -> None:
    day = Day()
    day.tap("start", 0)
    day.tap("pause", HOUR)
    day.go_to(12 * HOUR)
    day.do(Command(commands.EndLongShift(courier_id="bo")))
    with pytest.raises(WrongState, match="offline"):
        day.tap("end", 5 * HOUR, arrives_s=24 * HOUR)
    assert by_taps_s(day.last_shift()) == HOUR


@pytest.mark.parametrize("source", ["profile", "policy"])
@pytest.mark.parametrize(("start_h", "end_h"), [(8, 12), (22, 27), (32, 36), (56, 60)])
@pytest.mark.parametrize("is_forgotten", [False, True])
def test_each_hour_gets_the_wage_of_its_own_day(source, start_h, end_h, is_forgotten) -> None:
    wages = [1500, 1800, 1700]
    day = Day()
    day.do(Command(pb.SetProfileRequest(person_id="bo", display_name="Bo"), caller_id="olu"))
    for hour in range(72):
        day.go_to(hour * HOUR)
        if hour % 24 == 0:
            day.set_wage(wages[hour // 24], source)
        if hour in (start_h, end_h) and not is_forgotten:
            day.tap("start" if hour == start_h else "end", hour * HOUR)

    day.set_wage(2500, source)
    day.market = Market.restore(day.market.snapshot())
    due = sum(wages[hour // 24] for hour in range(start_h, end_h))
    if is_forgotten:
        day.correct(start_h * HOUR, end_h * HOUR)
    assert day.last_shift().gross_minor_units == due

    day.correct(start_h * HOUR, (end_h + 1) * HOUR, day.last_shift())
    assert day.last_shift().gross_minor_units == due + wages[end_h // 24]
