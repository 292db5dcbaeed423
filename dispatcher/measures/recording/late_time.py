"""Move couriers' time between phases when an accepted late report shows what they were really doing.

Time that was counted stays online, as it does on the courier's statement: what the job no longer covers goes to their
other jobs, or to waiting. Time that was not counted, because the shift had ended, is added if timed reports cover it.
As always, waiting does not count in a contact gap or an outage.
"""

from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

from dispatcher.core.intervals import Interval
from dispatcher.core.times import HOUR_US, LATEST_US, timestamp_us
from dispatcher.measures.recording.steps import catch_up_courier
from dispatcher.measures.records.couriers import AT_PICKUP, EN_ROUTE, WAITING, CourierRecord, TimeSpent, Totals
from dispatcher.measures.records.past import IdleGap, Presence, Stint, TimeChange
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.work_time import QUARTER_US
from gig.v1 import pb

# A longer job, such as a parcel that was kept overnight, does not show that its courier worked while offline.
MAX_UNBROKEN_JOB_US = 4 * HOUR_US
FINISHED = (pb.JOB_OUTCOME_DELIVERED, pb.JOB_OUTCOME_RETURNED)


class Activity(NamedTuple):
    """A courier's phase, and the job that it is attributed to, if any."""

    phase: int
    job_id: str = ""


def revise_stints(records: Records, body: pb.LostJobCompleted, stints: tuple[Stint, ...]) -> tuple[Stint, ...]:
    """Return a job's stints with the reporting courier's last one as it really was, and count the difference."""
    courier = records.couriers.get(body.courier_id)
    if courier is None or body.job.job_id in courier.jobs:  # their own steps will time a job that they still have
        return stints

    indices = [index for index, stint in enumerate(stints) if stint.courier_number == courier.number]
    if not indices:
        return stints

    if body.courier_id in records.online:
        catch_up_courier(records, body.courier_id)
    index = indices[-1]
    counted = stints[index]
    revised = counted._replace(steps_us=_read_steps(body, counted, records.now_us))
    revised = revised._replace(engaged_us=counted.engaged_us + _move_time(records, body, counted, revised))
    revised = _revise_unpaid_time(records, body, counted, revised)
    return (*stints[:index], revised, *stints[index + 1 :])


def _read_steps(body: pb.LostJobCompleted, counted: Stint, now_us: int) -> tuple[int, int, int, int]:
    """Return a stint's steps according to the job's record or, if the courier did not finish it, to their reports."""
    job = body.job
    pickup = job.stops[0]
    accepted_us, arrived_us, left_us, end_us = counted.steps_us
    # 0 stands for a step that was not taken.
    arrived_us = arrived_us if arrived_us < left_us else 0
    left_us = left_us if left_us < end_us else 0

    timed = [report for report in body.reports if report.is_timed]
    for report in timed:
        if report.stop == pickup.stop_id and report.step == pb.PROGRESS_STEP_ARRIVED:
            arrived_us = arrived_us or timestamp_us(report.time)
        elif report.step == pb.PROGRESS_STEP_COMPLETED or report.stop != pickup.stop_id:
            left_us = left_us or timestamp_us(report.time)
        end_us = max(end_us, timestamp_us(report.time))

    if job.courier_id == body.courier_id and job.outcome in FINISHED:
        end_us = timestamp_us(job.end_time)
        if not any(stop.purpose == pb.STOP_PURPOSE_HANDOVER for stop in job.stops):
            arrived_us = timestamp_us(pickup.arrive_time) or arrived_us
            left_us = timestamp_us(pickup.end_time) or left_us

    end_us = min(end_us, now_us)
    left_us = min(left_us or end_us, end_us)
    arrived_us = min(arrived_us or left_us, left_us)
    accepted_us, arrived_us, left_us, end_us = accumulate((accepted_us, arrived_us, left_us, end_us), max)
    return accepted_us, arrived_us, left_us, end_us


def _move_time(records: Records, body: pb.LostJobCompleted, counted: Stint, revised: Stint) -> int:
    """Count a revised stint's time, and return the change in the time that is attributed to its job."""
    job_id = body.job.job_id
    courier = records.couriers[body.courier_id]
    start_us = counted.steps_us[0]
    end_us = max(counted.steps_us[-1], revised.steps_us[-1])

    others = [
        (other_id, stint)
        for other_id, stint in _iter_stints(records, courier)
        if stint.steps_us[-1] > start_us and stint.steps_us[0] < end_us and (other_id, stint) != (job_id, counted)
    ]
    presence = [mark for mark in records.past.presence if mark.courier_number == courier.number]
    gaps = [gap for gap in records.past.idle_gaps if gap.courier_number == courier.number]
    if body.courier_id in records.online:
        gaps += IdleGap.list_for_shift(courier, records.now_us)
    adds_time = (
        not revised.hourly_wage
        and revised.steps_us[-1] - start_us <= MAX_UNBROKEN_JOB_US
        and any(report.is_timed and timestamp_us(report.time) >= revised.steps_us[-1] for report in body.reports)
    )

    # Nothing changes between two cuts. Local hours, days and weeks start on a quarter-hour.
    cuts_us = {*counted.steps_us, *revised.steps_us, records.window.start_us, records.window.end_us}
    cuts_us.update(at_us for _, stint in others for at_us in stint.steps_us)
    cuts_us.update(mark.from_us for mark in presence)
    cuts_us.update(at_us for gap in gaps for at_us in (gap.from_us, gap.until_us))
    cuts_us.update(range(start_us - start_us % QUARTER_US, end_us, QUARTER_US))

    engaged_us = 0
    for from_us, until_us in pairwise(sorted(at_us for at_us in cuts_us if start_us <= at_us <= end_us)):
        before = _find_activity([*others, (job_id, counted)], from_us)
        after = _find_activity([*others, (job_id, revised)], from_us)
        if _was_counted(presence, start_us, from_us):
            changes = [(before, -1), (after, 1)] if before != after else []
        elif adds_time and counted.find_phase(from_us) == WAITING != revised.find_phase(from_us):
            changes = [(after, 1)]
            _mark_as_counted(records, courier, from_us, until_us)
        else:
            continue

        _apply_changes(records, courier, changes, (from_us, until_us), gaps, is_waged=revised.hourly_wage > 0)
        engaged_us += sum(sign * (until_us - from_us) for activity, sign in changes if activity.job_id == job_id)
    return engaged_us


def _apply_changes(
    records: Records,
    courier: CourierRecord,
    changes: Sequence[tuple[Activity, int]],
    span_us: Interval,
    gaps: Sequence[IdleGap],
    *,
    is_waged: bool,
) -> None:
    """Add a span between two cuts to each activity whose sign is 1, and subtract it from the others."""
    from_us, until_us = span_us
    if gaps := [gap for gap in gaps if gap.from_us <= from_us < gap.until_us]:
        idle_us = sum(sign * (until_us - from_us) for activity, sign in changes if activity.phase == WAITING)
        changes = [(activity, sign) for activity, sign in changes if activity.phase != WAITING]
        if not any(gap.is_outage for gap in gaps):
            change = TimeChange(courier.number, from_us, TimeSpent(out_of_contact_us=idle_us))
            _add_time(records, courier, change, is_inside=records.window.overlap_us(*span_us) > 0)

    for activity, sign in changes:
        _add_span(records, courier, activity, span_us, sign, is_waged=is_waged)
        if len(changes) == 1:  # like the pay for it, a change in earlier online time stays out of the metrics
            records.work.revised.phases_us[activity.phase] -= sign * (until_us - from_us)


def _iter_stints(records: Records, courier: CourierRecord) -> Iterator[tuple[str, Stint]]:
    """Yield a courier's remembered and current stints, each with its job's ID."""
    for jobs in (records.past.jobs, records.jobs):
        for job_id, job in jobs.items():
            yield from ((job_id, stint) for stint in job.stints if stint.courier_number == courier.number)
    for job_id in courier.jobs:
        yield job_id, records.jobs[job_id].build_stint(courier, LATEST_US)


def _find_activity(stints: Sequence[tuple[str, Stint]], at_us: int) -> Activity:
    """Return what a courier was doing. The job that is furthest along decides, and then the one accepted first."""
    job_id, lead = max(stints, key=lambda item: (item[1].find_phase(at_us), -item[1].steps_us[0]))
    phase = lead.find_phase(at_us)
    return Activity(phase, "" if phase == WAITING else job_id)


def _was_counted(presence: Sequence[Presence], accepted_us: int, at_us: int) -> bool:
    """Return whether a courier's time was counted at ``at_us``, given that it was when they accepted the job."""
    marks = (mark for mark in reversed(presence) if accepted_us <= mark.from_us <= at_us)
    last = max(marks, key=lambda mark: mark.from_us, default=None)
    return last is None or last.is_counted


def _mark_as_counted(records: Records, courier: CourierRecord, from_us: int, until_us: int) -> None:
    """Mark a span outside a shift as counted, so that it is added only once."""
    presence = records.past.presence
    presence.append(Presence(courier.number, from_us, is_counted=True))
    # If the courier came back just then, that mark must come later in order to win.
    presence.insert(0, Presence(courier.number, until_us, is_counted=False))


def _add_span(
    records: Records, courier: CourierRecord, activity: Activity, span_us: Interval, sign: int, *, is_waged: bool
) -> None:
    """Add a span between two cuts to a phase, or subtract it if ``sign`` is -1."""
    from_us, until_us = span_us
    phase = activity.phase
    spent_us = sign * (until_us - from_us)

    time = TimeSpent()
    time.phases_us[phase] = spent_us
    if is_waged and phase == WAITING:
        time.waged_waiting_us = spent_us
    elif is_waged and phase == EN_ROUTE:
        time.waged_driving_us = spent_us

    window = records.window
    records.work.add_by_hour(phase, *window.clip(from_us, until_us), sign, records.policy.time_zone)
    is_inside = activity.job_id not in records.outside_ids if activity.job_id else window.overlap_us(*span_us) > 0
    _add_time(records, courier, TimeChange(courier.number, from_us, time), is_inside=is_inside)


def _add_time(records: Records, courier: CourierRecord, change: TimeChange, *, is_inside: bool) -> None:
    records.past.time_changes.append(change)
    if not is_inside:
        return

    courier.time = TimeSpent.add_up([courier.time, change.time])
    # The floors do not count the change, so it must not affect how their top-ups are divided.
    work = Totals(*change.time.sum_time())
    courier.at_shift_start.add(work)
    courier.at_period_start.add(work)
    if change.from_us < records.week_start_us:
        courier.at_week_start.add(work)


def _revise_unpaid_time(records: Records, body: pb.LostJobCompleted, counted: Stint, revised: Stint) -> Stint:
    """Return a stint with its unpaid time before the pickup, now that the courier is known to have left it."""
    courier = records.couriers[body.courier_id]
    accepted_us, arrived_us, left_us, end_us = revised.steps_us
    had_left = counted.steps_us[2] < counted.steps_us[3]
    is_same_pickup = had_left and counted.steps_us[:3] == revised.steps_us[:3]
    if left_us < end_us and not (revised.hourly_wage or is_same_pickup):
        waiting_us = min(left_us - arrived_us, revised.max_unpaid_waiting_us)
        revised = revised._replace(unpaid_driving_us=0, unpaid_waiting_us=waiting_us)

    time = TimeSpent(
        unpaid_driving_us=revised.unpaid_driving_us - counted.unpaid_driving_us,
        unpaid_waiting_us=revised.unpaid_waiting_us - counted.unpaid_waiting_us,
    )
    is_inside = body.job.job_id not in records.outside_ids
    _add_time(records, courier, TimeChange(courier.number, accepted_us, time), is_inside=is_inside)

    # The job may have taken over time that was unpaid for another reason.
    total = courier.time
    total.commanded_us = min(total.commanded_us, total.phases_us[WAITING] - total.waged_waiting_us)
    total.unpaid_driving_us = min(total.unpaid_driving_us, total.phases_us[EN_ROUTE] - total.waged_driving_us)
    total.unpaid_waiting_us = min(total.unpaid_waiting_us, total.phases_us[AT_PICKUP])
    return revised
