"""Steps that are reported late count from the time at which they happened, within bounds."""

from dataclasses import dataclass

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, duration_us, timestamp, timestamp_us
from dispatcher.languages.reasons import format_record_reason
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.projections import Rows
from dispatcher.market import Market, queries
from dispatcher.market.couriers.snapshot import restore_clock
from dispatcher.market.state.positions import Phones
from dispatcher.market.travel.gps_track import build_reach
from dispatcher.measures import Measures
from dispatcher.policy.defaults import LATE_REPORT_US
from geo.positions.presence import Sightings, find_first_possible_us
from geo.travel.models import great_circle_m
from gig.v1 import pb
from services.worker.host.applied_event import capture_event
from tests.support.kit import HERE, THERE, MarketHarness, Phone
from tests.support.logs import violations

FAR = (40.95, -73.98)
PRESETS = ["plain", "nyc-tlc", "prop22", "fairwork", "shared", "city"]
GAPS = st.lists(st.integers(0, 1_500), min_size=3, max_size=3)


def report(
    harness: MarketHarness,
    step: str,
    job_id: str = "job",
    at_us: int | None = None,
    seen: Sightings | None = None,
    offset_us: int = 0,
) -> list[pb.Event]:
    """Report a step of Bo. ``at_us``: when it happened, by the device's clock, which is ``offset_us`` behind."""
    progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}")
    if at_us is not None:
        progress.occurred_time.CopyFrom(timestamp(at_us))
    if seen is not None:
        harness.market.enable_gps_checks(
            Phones(lambda _courier_id: seen, lambda numbers: (numbers, numbers), lambda _: None)
        )
    return harness.do(
        Command(pb.ReportProgressRequest(courier_id="bo", progress=progress), live=Phone(behind_us=offset_us))
    )


def sightings(*rows: tuple[int, tuple[float, float]]) -> Sightings:
    ordered = sorted(rows)
    return Sightings(
        np.array([at for at, _ in ordered], np.int64),
        np.array([place[0] for _, place in ordered], float),
        np.array([place[1] for _, place in ordered], float),
    )


HOUR = 3_600 * SECOND


@dataclass
class Outcome:
    """The results of a day: jobs, clocks of the shift, pay period, measures, and rows of the statement."""

    jobs: list[bytes]
    clocks: bytes
    period: tuple[int, int, int]
    phases_us: list[int]
    by_hour_us: list[int]
    unpaid_us: tuple[int, int]
    pay: list[tuple[object, ...]]
    phases: dict[int, int]


def outcome(harness: MarketHarness) -> Outcome:
    jobs = []
    for job in queries.jobs(harness.market).values():
        kept = copy_message(job)
        for name in ("sequence", "end_report_time", "offer_id", "price_decision_id", "surge_decision_id"):
            kept.ClearField(name)
        jobs.append(kept.SerializeToString(deterministic=True))

    clock = restore_clock(next(kept for kept in harness.market.snapshot().clocks if kept.courier_id == "bo"))
    measures = Measures()
    again = Market()
    rows = Rows()
    for event in harness.log:
        measures.apply(event)
        again.apply([event])
        one = capture_event(again, event)
        rows.add(event, one.kind, one.jobs, one.phases)

    # Until all hours of the day have ended.
    measures.advance_to(harness.now // HOUR * HOUR + 2 * HOUR)
    courier = measures.records.couriers["bo"]
    return Outcome(
        jobs,
        harness.market.courier_view("bo").shift.SerializeToString(deterministic=True),
        (
            clock.period_work(queries.courier(harness.market, "bo").state, harness.now),
            clock.engaged_metres,
            clock.earned,
        ),
        courier.time.phases_us,
        measures.records.work.by_hour_us,
        (courier.time.unpaid_waiting_us, courier.time.unpaid_driving_us),
        [(row[2], *row[3:]) for row in rows.pay],
        spent(rows, harness.now),
    )


def spent(rows: Rows, until_us: int) -> dict[int, int]:
    """Return the microseconds by phase, like the query of the statement."""
    found: dict[int, int] = {}
    start = 0
    phase = 0
    for _, _, time, _, after in [*rows.phases, ("", 0, until_us, None, 0)]:
        begins = max(start, time)
        if phase:
            found[phase] = found.get(phase, 0) + begins - start
        start = begins
        phase = after
    return {phase: time for phase, time in found.items() if time}


def look_elsewhere(harness: MarketHarness, now_us: int) -> None:
    """Change the courier's record, so that the clocks can be compared at this time."""
    harness.now = now_us
    harness.do(
        Command(pb.SetDestinationRequest(courier_id="bo", destination=pb.Position(latitude=40.7, longitude=-74.0)))
    )


def steps_of(plan: list[pb.PlanStop], arrive: bool) -> list[tuple[str, str]]:
    """Return (job, step) for the stops of a plan, in order."""
    found = []
    for stop in plan:
        if stop.purpose == pb.STOP_PURPOSE_PICKUP:
            found += [(stop.job_id, "ARRIVED")] * arrive + [(stop.job_id, "PICKED_UP")]
        else:
            found.append((stop.job_id, "COMPLETED"))
    return found


@given(
    preset=st.sampled_from(PRESETS),
    jobs=st.integers(1, 3),
    arrive=st.booleans(),
    gaps=st.lists(st.integers(0, 1_200), min_size=9, max_size=9),
    online=st.lists(st.booleans(), min_size=9, max_size=9),
    disturbed=st.lists(st.booleans(), min_size=9, max_size=9),
    closing=st.booleans(),
    silence_s=st.integers(0, 1_500),
)
@example("plain", 1, True, [0, 1115, 1200, *[0] * 6], [False] * 9, [False] * 9, True, 485)
@example("plain", 1, False, [0] * 9, [False] * 9, [False] * 9, False, 1)
def test_steps_reported_late_count_as_if_they_had_been_reported_at_once(
    preset, jobs, arrive, gaps, online, disturbed, closing, silence_s
) -> None:
    """The same day twice: with each step reported at once, and with the steps of offline periods reported later."""
    at_once = begun(preset, jobs)
    late = begun(preset, jobs)
    steps = steps_of(list(queries.courier(at_once.market, "bo").plan), arrive)
    if closing:
        # The market takes the silent courier offline, or the courier ends the shift. Picked-up jobs continue.
        steps = [one for one in steps if one[0] == steps[0][0]]

    moment = at_once.now
    waiting = []
    for place, (job_id, step) in enumerate(steps):
        # The time of a late report counts only if a vehicle can have made the trip.
        moment += max(gaps[place], 60 if step == "COMPLETED" else 0) * SECOND
        at_once.now = moment
        report(at_once, step, job_id)
        waiting.append((step, job_id, moment))

        if disturbed[place] and at_once.courier_state() != "OFFLINE":
            # Another change of the courier in between must not divide a phase of work.
            moment += 30 * SECOND
            for harness in (at_once, late):
                look_elsewhere(harness, moment)
        if online[place]:
            late.now = moment
            send(late, waiting)
        if closing and step == "PICKED_UP":
            for harness in (at_once, late):
                harness.now = max(harness.now, moment)
            send(late, waiting)
            for harness in (at_once, late):
                harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))

    late.now = moment + silence_s * SECOND
    send(late, waiting)
    assert violations(late.log) == []
    assert check_ledger(late.log)[1] == []

    if not closing:
        for harness in (at_once, late):
            look_elsewhere(harness, moment + 2_000 * SECOND)
    else:
        assert late.courier_state() == at_once.courier_state() == "OFFLINE"
        for harness in (at_once, late):
            harness.now = moment + 2_000 * SECOND

    assert outcome(late) == outcome(at_once)
    folded = Market.replay(late.log).snapshot().SerializeToString(deterministic=True)
    assert folded == late.market.snapshot().SerializeToString(deterministic=True)


def begun(preset: str, jobs: int) -> MarketHarness:
    """Let Bo accept as many jobs as the policy allows before the first pickup. Positions set no bounds."""
    chosen = policy.load(preset)
    harness = MarketHarness(chosen)
    harness.hold([f"job-{number}" for number in range(jobs)])
    return harness


def send(harness: MarketHarness, waiting: list[tuple[str, str, int]]) -> None:
    for step, job_id, at_us in waiting:
        report(harness, step, job_id, at_us)
    waiting.clear()


@given(
    gaps=GAPS,
    claims=st.lists(st.integers(-200_000, 10_000), min_size=3, max_size=3),
    seen=st.lists(
        st.tuples(st.integers(-5_000, 5_000), st.sampled_from([HERE, THERE, FAR, (40.752, -73.979)])), max_size=8
    ),
    offset_s=st.sampled_from([0, 0, 120, -600]),
    presence=st.booleans(),
)
def test_the_time_that_counts_is_always_within_the_bounds(gaps, claims, seen, offset_s, presence) -> None:
    chosen = policy.load("nyc-tlc")
    harness = MarketHarness(chosen)
    harness.assign()
    start = harness.now
    known = sightings(*((start + second * SECOND, place) for second, place in seen))

    for step, gap, claim in zip(("ARRIVED", "PICKED_UP", "COMPLETED"), gaps, claims, strict=True):
        job = harness.job()
        earlier = max(
            timestamp_us(stamp) for stamp in (job.assign_time, job.stops[0].arrive_time, job.stops[0].end_time)
        )
        harness.now += gap * SECOND
        device_us = harness.now + (claim - offset_s) * SECOND
        (event, *_) = report(
            harness, step, at_us=device_us if presence else None, seen=known, offset_us=offset_s * SECOND
        )

        body = getattr(event, event.WhichOneof("body"))
        assert body.HasField("occurred") == presence
        if not presence:
            continue

        assert timestamp_us(event.time) == harness.now
        assert timestamp_us(body.occurred.reported_time) == device_us
        assert duration_us(body.occurred.clock_offset) == offset_s * SECOND
        counts_us = timestamp_us(body.occurred.time)
        claimed_us = harness.now + claim * SECOND
        assert max(earlier, harness.now - LATE_REPORT_US) <= counts_us <= harness.now
        assert counts_us >= min(claimed_us, harness.now)
        assert (counts_us == claimed_us) == (body.occurred.bound == pb.OCCURRED_BOUND_UNSPECIFIED)
        stop = THERE if step == "COMPLETED" else HERE
        if counts_us < harness.now and known.times_us.size <= 2:
            assert find_first_possible_us(known, *stop, counts_us, harness.now, build_reach(chosen)) == counts_us

    job = harness.job()
    assert (
        timestamp_us(job.stops[0].arrive_time)
        <= timestamp_us(job.stops[0].end_time)
        <= timestamp_us(job.end_time)
        <= harness.now
    )
    if presence:
        least_s = (float(great_circle_m(*map(np.array, (*HERE, *THERE)))) - 300.0) / 40.0
        ridden_us = timestamp_us(job.end_time) - timestamp_us(job.stops[0].end_time)
        assert ridden_us >= least_s * SECOND or timestamp_us(job.end_time) == harness.now

    assert violations(harness.log) == []
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_positions_limit_the_time_of_a_claimed_arrival() -> None:
    """The courier claims to have arrived 30 min ago, to be paid for waiting, but was 20 km away 10 min ago."""
    harness = MarketHarness()
    harness.assign()
    harness.now += 1_800 * SECOND
    seen = sightings((harness.now - 600 * SECOND, FAR), (harness.now, HERE))
    (event,) = report(harness, "ARRIVED", at_us=harness.now - 700 * SECOND, seen=seen)
    occurred = event.courier_arrived.occurred
    assert occurred.bound == pb.OCCURRED_BOUND_POSITIONS
    away_s = (float(great_circle_m(*map(np.array, (*FAR, *HERE)))) - 300) / 40
    assert timestamp_us(occurred.time) == pytest.approx(harness.now - (600 - away_s) * SECOND, abs=1)


def test_the_present_error_of_the_devices_clock_is_corrected_and_not_the_one_on_the_log() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.do(Command(pb.CourierClockEstimated(courier_id="bo", offset=duration(-120 * SECOND))))
    harness.now += 1_000 * SECOND
    (event,) = report(harness, "ARRIVED", at_us=harness.now - 900 * SECOND, offset_us=600 * SECOND)
    assert timestamp_us(event.courier_arrived.occurred.time) == harness.now - 300 * SECOND


def test_a_no_show_counts_the_wait_by_the_reported_times() -> None:
    harness = MarketHarness()
    harness.assign()
    start = harness.now
    harness.now += 3_000 * SECOND
    report(harness, "ARRIVED", at_us=start + 100 * SECOND)
    (wait,) = queries.pickup_waits(harness.market, "bo")
    assert timestamp_us(wait.no_show_time) == start + 400 * SECOND
    with pytest.raises(WrongState, match="wait another 99 s"):
        report(harness, "NO_SHOW", at_us=start + 301 * SECOND)
    report(harness, "NO_SHOW", at_us=start + 400 * SECOND)
    job = harness.job()
    assert (harness.state(), job.fault) == ("CANCELLED", pb.FAULT_CLIENT)
    assert timestamp_us(job.end_time) == start + 400 * SECOND
    assert "waited 5 min" in format_record_reason(job)


def test_tips_and_ratings_are_possible_after_the_report() -> None:
    chosen = policy.load("plain")
    chosen.jobs.tip_window.seconds = 60
    chosen.ratings.window.seconds = 60
    harness = MarketHarness(chosen)
    harness.assign()
    report(harness, "PICKED_UP")
    harness.now += 3_000 * SECOND
    report(harness, "COMPLETED", at_us=harness.now - 1_000 * SECOND)
    assert timestamp_us(harness.job().end_report_time) == harness.now
    harness.now += 59 * SECOND
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=200)))
    rating = pb.RateJobRequest(job_id="job", rater=pb.ACTOR_CLIENT, rater_id="ann", stars=5)
    harness.do(Command(rating))
    harness.now += 2 * SECOND
    with pytest.raises(WrongState):
        harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=100)))
