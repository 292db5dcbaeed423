"""Clients never pay for an outage, it counts as work between a courier's steps up to a cap, and nobody is blamed."""

from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market, queries
from dispatcher.market.state.outages import Outages
from dispatcher.measures import Measures
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import agreed, desk, end, floor, pay, policy_with, take
from tests.sizes import costly
from tests.support.kit import MarketHarness, north, stop
from tests.support.logs import violations
from tests.support.phones import PhoneBench
from tests.support.reasons import raises_reason

HOUR_S = 3600
WEEK_S = 7 * 24 * HOUR_S
# One hour plus the planned time for a trip of 2 km.
CAP_S = HOUR_S + 428
WAITING = """
fares = [{ kind = "JOB_KIND_RIDE", base = 400, per_km = 200, waiting_per_minute = 50, waiting_free = "60s" }]
pays = [{ kind = "JOB_KIND_RIDE", base = 200, per_km = 100, waiting_per_minute = 35, waiting_free = "60s" }]
"""
# Each step and its stop. Stop 1 is a waypoint.
STEPS = (
    ("ARRIVED", 0),
    ("PICKED_UP", 0),
    ("ARRIVED", 1),
    ("COMPLETED", 1),
    ("ARRIVED_AT_DROPOFF", 0),
    ("COMPLETED", 0),
)


def go_down(harness: MarketHarness, seconds: float) -> None:
    """Lose the market's memory now, and resume it later."""
    served_us = harness.now
    harness.now += round(seconds * SECOND)
    if isinstance(harness, PhoneBench):
        harness.restart()
    else:
        harness.market = Market.restore(harness.market.snapshot())

    events = harness.market.decide_resumption(harness.now, secret=b"", served_us=served_us)
    harness.take(events)
    harness.wait(0)


def open_market(*floors: str, rules: str = WAITING) -> MarketHarness:
    harness = MarketHarness(policy_with(*floors, rules=rules))
    harness.online()
    return harness


class Step(NamedTuple):
    at_s: int
    job_id: str
    name: str
    stop: int


def play(steps: list[Step], floors: tuple[str, ...], down_s: int, outage_s: int, *, is_timed: bool = True) -> list[int]:
    """Return the fares and Bo's pay for a day on which the phone keeps its reports during an outage."""
    harness = open_market(*floors)
    job_ids = sorted({step.job_id for step in steps})
    for job_id in job_ids:
        take(harness, job_id, stops=[stop(north(1000))])

    start_us = harness.now
    is_resumed = not outage_s
    for step in sorted(steps):
        if step.at_s > down_s and not is_resumed:
            harness.now = start_us + down_s * SECOND
            go_down(harness, outage_s)
            is_resumed = True
        at_us = start_us + step.at_s * SECOND
        harness.now = max(harness.now, at_us if is_timed else start_us + min(step.at_s, down_s) * SECOND)
        harness.progress(step.name, step.job_id, stop=step.stop, occurred_time=timestamp(at_us) if is_timed else None)

    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    return [*(harness.read_past(job_id).job.money.fare_minor_units for job_id in job_ids), pay(harness)]


@st.composite
def days(draw: st.DrawFn) -> list[Step]:
    steps = []
    at_s = 0
    for job_id in "ab"[: draw(st.integers(1, 2))]:
        for name, stop_id in STEPS:
            at_s += draw(st.integers(60, 900))
            steps.append(Step(at_s, job_id, name, stop_id))
    return steps


OUTAGES = {
    "steps": days(),
    "floors": st.sampled_from([(floor(),), (floor(counts="TRIP"),), ()]),
    "down_s": st.integers(0, 6000),
    "outage_s": st.integers(60, 5 * HOUR_S) | st.integers(60, WEEK_S),
}


@costly()
@given(**OUTAGES)
def test_with_timed_reports_an_outage_keeps_the_pay_and_never_raises_a_fare(steps, floors, down_s, outage_s) -> None:
    *fares, paid = play(steps, floors, down_s, outage_s)
    *usual_fares, usual_pay = play(steps, floors, down_s, 0)
    assert paid == usual_pay
    assert all(fare <= usual for fare, usual in zip(fares, usual_fares, strict=True))


@costly()
@given(**OUTAGES)
def test_with_untimed_reports_an_outage_changes_no_fare(steps, floors, down_s, outage_s) -> None:
    *fares, paid = play(steps, floors, down_s, outage_s, is_timed=False)
    *usual_fares, usual_pay = play(steps, floors, down_s, 0, is_timed=False)
    assert fares == usual_fares
    assert 0 <= paid - usual_pay <= min(outage_s, CAP_S) + 1


def test_a_timed_report_does_not_lift_the_cap_before_an_untimed_one() -> None:
    harness = open_market(floor())
    take(harness)
    harness.progress("ARRIVED")
    go_down(harness, WEEK_S)
    harness.progress("PICKED_UP")
    harness.wait(1000)
    harness.progress("COMPLETED", occurred_time=timestamp(harness.now))
    assert (harness.job().fare.total.minor_units, pay(harness)) == (800, CAP_S + 1000)


@pytest.mark.parametrize("is_timed", [False, True])
@pytest.mark.parametrize("outage_s", [1800, CAP_S - 1, CAP_S + 1, 4 * HOUR_S, WEEK_S])
def test_the_downtime_before_a_step_counts_up_to_the_cap(outage_s: int, is_timed: bool) -> None:
    harness = open_market(floor())
    take(harness)
    harness.progress("ARRIVED")
    harness.wait(110)
    go_down(harness, outage_s)
    harness.wait(10)
    for step in ("PICKED_UP", "COMPLETED"):
        harness.progress(step, occurred_time=timestamp(harness.now) if is_timed else None)

    assert harness.job().trip_duration.seconds == CAP_S - HOUR_S
    # The client pays for the minute of uptime that is not free.
    assert (harness.job().fare.total.minor_units, pay(harness)) == (800 + 50, 120 + min(outage_s, CAP_S))


@pytest.mark.parametrize("ending", ["client cancels", "desk cancels", "unassign"])
def test_a_job_that_is_called_off_after_an_outage_pays_up_to_the_cap(ending: str) -> None:
    harness = open_market(floor())
    take(harness)
    harness.progress("ARRIVED")
    harness.wait(1000)
    go_down(harness, WEEK_S)
    end(harness, ending)
    assert pay(harness) == 1000 + CAP_S
    if ending == "client cancels":
        assert (harness.job().fault, harness.job().money.fare_minor_units) == (pb.FAULT_PLATFORM, 0)


@pytest.mark.parametrize(
    ("counts", "settled"), [("ONLINE", "SHIFT"), ("ONLINE", "PAY_PERIOD"), ("ENGAGED", "PAY_PERIOD")]
)
@pytest.mark.parametrize("is_timed", [False, True])
def test_a_shift_or_period_floor_counts_only_the_downtime_during_a_job(counts, settled, is_timed) -> None:
    harness = open_market(floor(counts=counts, settled=settled), rules="")
    take(harness)
    harness.progress("PICKED_UP")
    harness.wait(2000)
    finished = timestamp(harness.now + 500 * SECOND)
    go_down(harness, 5 * HOUR_S)
    harness.progress("COMPLETED", occurred_time=finished if is_timed else None)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(5 * WEEK_S)
    assert pay(harness) == 2000 + (500 if is_timed else CAP_S)


def test_downtime_counts_although_its_pay_period_has_been_settled() -> None:
    harness = open_market(floor(settled="PAY_PERIOD"), rules="")
    take(harness)
    harness.progress("PICKED_UP")
    finished = timestamp(harness.now + 2500 * SECOND)
    go_down(harness, 5 * WEEK_S)
    harness.progress("COMPLETED", occurred_time=finished)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(5 * WEEK_S)
    assert pay(harness) == 2500


@pytest.mark.parametrize("settled", ["SHIFT", "PAY_PERIOD"])
def test_the_measures_accrue_no_top_up_for_an_outage(settled: str) -> None:
    harness = open_market(floor(counts="ONLINE", settled=settled), rules="")
    harness.wait(1000)
    go_down(harness, 5 * HOUR_S)
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    assert measures.records.money.accrued["top_up"] == 1000


@pytest.mark.parametrize("is_timed", [False, True])
def test_an_accepted_late_report_with_a_time_ends_the_work_at_that_time(is_timed: bool) -> None:
    harness = open_market(floor())
    take(harness)
    harness.progress("PICKED_UP")
    harness.wait(1000)
    finished = timestamp(harness.now + 500 * SECOND)
    go_down(harness, WEEK_S)
    desk(harness, "cancel_job")
    assert pay(harness) == 1000 + CAP_S

    harness.progress("COMPLETED", occurred_time=finished if is_timed else None)
    desk(harness, "accept_report")
    assert pay(harness) == 1000 + (500 if is_timed else CAP_S)


def test_a_no_show_is_too_early_only_if_uptime_and_downtime_together_are_too_short() -> None:
    harness = open_market()
    take(harness)
    harness.progress("ARRIVED")
    go_down(harness, 100)
    with raises_reason("TOO_EARLY"):
        harness.progress("NO_SHOW")

    go_down(harness, HOUR_S)
    harness.progress("NO_SHOW")
    assert (harness.job().fault, harness.job().money.fare_minor_units) == (pb.FAULT_PLATFORM, 0)


def test_a_report_is_still_too_late_after_two_hours_of_uptime() -> None:
    harness = open_market()
    take(harness)
    began = timestamp(harness.now)
    harness.wait(HOUR_S)
    go_down(harness, WEEK_S)
    harness.wait(1.5 * HOUR_S)
    (event,) = harness.progress("PICKED_UP", occurred_time=began)
    assert event.job_picked_up.occurred.time.seconds - began.seconds == HOUR_S // 2


def test_an_expense_can_still_be_added_after_an_outage() -> None:
    harness = open_market(rules='expenses = [{ kind = "EXPENSE_KIND_TOLL", most_minor_units = 900 }]')
    take(harness)
    harness.progress("PICKED_UP")
    harness.progress("COMPLETED")
    go_down(harness, WEEK_S)
    harness.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=700)))
    assert harness.job().money.expenses_minor_units == 700


def test_an_offer_that_expires_during_an_outage_is_withdrawn() -> None:
    harness = open_market()
    harness.place()
    harness.round()
    go_down(harness, 120)
    outcomes = [event.offer_answered.outcome for event in harness.log if event.HasField("offer_answered")]
    assert outcomes == [pb.OFFER_OUTCOME_WITHDRAWN]


@pytest.mark.parametrize("is_reserved", [False, True])
@pytest.mark.parametrize(("outage_s", "is_missed"), [(HOUR_S + 30, False), (4 * HOUR_S, True), (WEEK_S, True)])
def test_a_booking_that_was_missed_expires_and_is_listed(outage_s: int, is_missed: bool, is_reserved: bool) -> None:
    harness = open_market()
    harness.place(pickup_after=timestamp(harness.now + HOUR_S * SECOND))
    if is_reserved:
        desk(harness, "assign_job", assignment=agreed("bo"))
    go_down(harness, outage_s)

    assert (harness.state() == "EXPIRED") == is_missed
    assert [setback.job_id for setback in queries.setbacks(harness.market)] == ["job"] * is_missed
    assert violations(harness.log) == []


def test_a_ride_that_waited_for_its_employee_expires_too() -> None:
    harness = MarketHarness(policy_with(rules="employment.hourly_wage = 3600"))
    harness.online()
    harness.place(pickup_after=timestamp(harness.now + HOUR_S * SECOND))
    desk(harness, "assign_job", assignment=agreed("bo"))
    while harness.job().reservation.HasField("next_time"):
        harness.wait(60)
    assert harness.state() == "SCHEDULED"

    go_down(harness, WEEK_S)
    assert [setback.job_id for setback in queries.setbacks(harness.market)] == ["job"]
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


@pytest.mark.parametrize("is_hard", [False, True])
def test_a_booked_delivery_is_missed_only_if_its_window_is_hard(is_hard: bool) -> None:
    harness = open_market(rules="")
    harness.place(
        kind=pb.JOB_KIND_DELIVERY,
        pickup_after=timestamp(harness.now + HOUR_S * SECOND),
        dropoff_before=timestamp(harness.now + 2 * HOUR_S * SECOND),
        hard_dropoff_window=is_hard,
    )
    go_down(harness, WEEK_S)
    assert harness.state() == ("EXPIRED" if is_hard else "QUEUED")


# --- Crashes


def drive_for_a_discount(drive_s: int) -> PhoneBench:
    """Return a ride of 6 km that the platform funds in part, after it has been under way for some time."""
    bench = PhoneBench(policy_with(rules=WAITING))
    bench.online()
    tariff = pb.SetClientTariffRequest(
        client_id="client-of-job", discount_basis_points=9000, operator_id="olu", reason="x"
    )
    bench.do(Command(tariff))
    take(bench, dropoff=north(6000))
    bench.progress("PICKED_UP")
    bench.wait(drive_s)
    return bench


@pytest.mark.parametrize("crashes", [1, 3])
def test_a_crash_credits_a_drive_at_its_planned_pace_and_only_once(crashes: int) -> None:
    planned_s = drive_for_a_discount(0).job().trip_duration.seconds
    held = []
    for drive_s in (0, planned_s // 2, 2 * planned_s):
        bench = drive_for_a_discount(drive_s)
        for _ in range(crashes):
            go_down(bench, HOUR_S)
        bench.progress("COMPLETED")
        bench.check_replays()
        held.append(bench.held())
    assert held[0] > held[1] > held[2] == 0


def test_a_planned_restart_credits_only_what_gps_showed() -> None:
    bench = drive_for_a_discount(3000)
    bench.restart_as_planned()
    bench.progress("COMPLETED")
    assert bench.held()


def test_a_phone_that_was_silent_before_a_crash_is_credited_only_until_then() -> None:
    bench = drive_for_a_discount(0)
    bench.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(bench.now))))
    bench.wait(3000)
    go_down(bench, 60)
    bench.do(Command(commands.EndLostJobs(courier_id="bo")))
    bench.progress("COMPLETED")
    assert bench.held()


@given(st.lists(st.integers(0, 60), max_size=8, unique=True), st.integers(0, 60), st.integers(-40, 40))
def test_uptime_is_the_time_outside_all_outages(bounds: list[int], from_us: int, uptime_us: int) -> None:
    bounds.sort()
    outages = Outages()
    outages.recent.extend(zip(bounds[::2], bounds[1::2], strict=False))
    first, last = sorted((from_us, outages.add_uptime(from_us, uptime_us)))
    running = [at for at in range(first, last) if not any(start <= at < end for start, end in outages.recent)]
    assert outages.measure_uptime_us(first, last) == len(running) == abs(uptime_us)
