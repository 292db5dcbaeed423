"""Count each job once, as its latest record has it.

A correction, a review or an accepted late report logs the job's new record. What was counted for the job is then taken
back, and the record is counted instead. The money totals need none of this, because they follow the postings.
"""

from collections.abc import Callable
from typing import Any

from dispatcher.core.times import DAY_US, known_end_us, occurred_us, timestamp_us
from dispatcher.measures.recording.late_time import revise_stints
from dispatcher.measures.recording.steps import end_job
from dispatcher.measures.records.couriers import ON_JOB, CourierRecord
from dispatcher.measures.records.jobs import LiveJob, get_counted_state
from dispatcher.measures.records.past import (
    MAX_REMEMBERED,
    NO_COURIER,
    OCCASION_BY_STATE,
    EndedJob,
    IdleGap,
    JobCount,
    Presence,
    Stint,
)
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.window import WHOLE_LOG
from dispatcher.pricing.prices import SURGE, TOP_UP, WAITING, sum_surge
from gig.v1 import pb

# --- Endings


def count_ending(records: Records, job_id: str, state: str) -> None:
    """Count a placed job as ended, and remember what was counted. Call this after closing its courier's stint."""
    end_job(records, job_id, state)

    job = records.jobs[job_id]
    courier = records.couriers.get(job.courier_id)
    ended = EndedJob(
        state=state,
        logged_us=records.now_us,
        kind=job.kind,
        area=job.area,
        courier_number=courier.number if courier else NO_COURIER,
        hourly_wage=courier.hourly_wage if courier else 0,
        offer_id=job.offer_id,
        net_fare=job.net_fare,
        pay=job.pay,
        base_pay=job.base_pay,
        surge_fare=job.surge_fare,
        surge_pay=job.surge_pay,
        metres=job.metres,
        loaded_metres=job.loaded_metres,
        picked_up_us=job.picked_up_us,
        ended_us=job.ended_us,
        engaged_us=job.to_pickup_us + job.at_pickup_us + job.on_job_us,
        expected_dropoff_us=job.expected_dropoff_us,
        promise_us=job.promise_us,
        promise_probability=job.promise_probability,
        stints=job.stints,
    )

    past = records.past
    if records.is_in_window and state in OCCASION_BY_STATE:
        past.counts.append(JobCount(job_id, ended, 1, is_revision=False))
    if records.is_in_window or _is_near_window(records):
        past.jobs[job_id] = ended
    if len(past.jobs) > MAX_REMEMBERED and records.window == WHOLE_LOG:
        del past.jobs[next(iter(past.jobs))]


def _is_near_window(records: Records) -> bool:
    """Return whether work that ends now can affect the time that is counted in the window."""
    return records.window.start_us - DAY_US <= records.now_us <= records.window.end_us + DAY_US


def take_back_expiry(records: Records, job_id: str, job: LiveJob) -> None:
    """Stop counting a requeued job as expired. Its earlier couriers can still report work on it."""
    if records.is_in_window:
        records.past.revised_ends["expired"] -= 1
    if expired := records.past.jobs.pop(job_id, None):
        job.stints = expired.stints
        job.pay = expired.pay


# --- Revisions


def record_job_corrected(body: pb.JobCorrected | pb.ReviewDecided, records: Records) -> None:
    """Count a job's new amounts, or the reversal of its delivery."""
    if counted := records.past.jobs.get(body.job.job_id):
        _recount(records, body.job.job_id, counted, _copy_outcome(counted, body.job))


def record_late_work(body: pb.LostJobCompleted, records: Records) -> None:
    """Count the work that an accepted late report shows, along with the job's new outcome."""
    job_id = body.job.job_id
    records.past.time_changes = []
    if live_job := records.jobs.get(job_id):
        live_job.stints = revise_stints(records, body, live_job.stints)
        return

    counted = records.past.jobs.get(job_id)
    if counted is None:
        return

    revised = _copy_outcome(counted, body.job)._replace(stints=revise_stints(records, body, counted.stints))
    if courier := records.couriers.get(body.job.courier_id):
        revised = _copy_work(counted, revised, body.job, courier)
        if job_id not in records.outside_ids:
            _add_metres(records, courier, revised, revised.loaded_metres - counted.loaded_metres)
            _divide_between_weeks(records, courier, counted, revised, known_end_us(body.job))
    _recount(records, job_id, counted, revised)


def _copy_outcome(counted: EndedJob, job: pb.Job) -> EndedJob:
    """Return a counted job with the state and the amounts of its new record."""
    return counted._replace(
        state=get_counted_state(job),
        net_fare=job.money.fare_minor_units - job.money.tax_minor_units,
        pay=job.money.pay_minor_units,
        base_pay=sum(line.minor_units for line in job.pay.lines if line.kind not in (SURGE, TOP_UP, WAITING)),
        surge_fare=sum_surge(job.fare),
        surge_pay=sum_surge(job.pay),
    )


def _copy_work(counted: EndedJob, revised: EndedJob, job: pb.Job, courier: CourierRecord) -> EndedJob:
    """Return a revised job with the courier, the times and the distance of its new record."""
    if revised.state != "completed":
        return revised

    stint = _find_last_stint(revised, courier)
    if not any(stop.purpose == pb.STOP_PURPOSE_HANDOVER for stop in job.stops):
        revised = revised._replace(metres=job.trip_distance_metres, picked_up_us=timestamp_us(job.stops[0].end_time))
    if counted.state != "completed":
        revised = revised._replace(loaded_metres=max(revised.loaded_metres, revised.metres))
    if courier.number != counted.courier_number:  # the ETA was for another courier
        revised = revised._replace(expected_dropoff_us=0)

    return revised._replace(
        courier_number=courier.number,
        hourly_wage=stint.hourly_wage if stint else courier.hourly_wage,
        ended_us=timestamp_us(job.end_time),
        engaged_us=stint.engaged_us if stint else 0,
    )


def _find_last_stint(job: EndedJob, courier: CourierRecord) -> Stint | None:
    return next((stint for stint in reversed(job.stints) if stint.courier_number == courier.number), None)


def _add_metres(records: Records, courier: CourierRecord, job: EndedJob, metres: int) -> None:
    """Add the part of a trip that was driven after the job had been taken from its courier."""
    records.work.metres[ON_JOB] += metres
    courier.metres += metres
    if job.ended_us < records.week_start_us:
        courier.at_week_start.metres += metres


def _divide_between_weeks(
    records: Records, courier: CourierRecord, counted: EndedJob, revised: EndedJob, due_us: int
) -> None:
    """Give earlier weeks their part of a job's pay by its true times. The new pay has been counted as of ``due_us``."""
    week_us = records.week_start_us
    if {stint.courier_number for stint in counted.stints} != {courier.number}:  # the pay is not all theirs
        return

    def compute_earlier_pay(job: EndedJob) -> int:
        start_us, *_, end_us = job.stints[-1].steps_us
        if end_us <= week_us:
            return job.pay
        return job.pay * (week_us - start_us) // (end_us - start_us) if start_us < week_us else 0

    new_pay = revised.pay - counted.pay if due_us < week_us else 0
    courier.at_week_start.earned += compute_earlier_pay(revised) - compute_earlier_pay(counted) - new_pay


def _recount(records: Records, job_id: str, counted: EndedJob, revised: EndedJob) -> None:
    """Replace what was counted for a job, in the window in which it was placed."""
    past = records.past
    past.jobs[job_id] = revised
    if revised == counted or job_id in records.outside_ids:
        return

    for job, sign in ((counted, -1), (revised, 1)):
        past.revised_ends[job.state] += sign
        if job.state in OCCASION_BY_STATE:
            past.counts.append(JobCount(job_id, job, sign, is_revision=True))
        if job.state == "completed" and (courier := records.find_courier(job.courier_number)):
            courier.jobs_done += sign


# --- When couriers' time was counted


def _note_shift_start(body: pb.CourierOnline, records: Records) -> None:
    _note_presence(records, body.courier_id, records.now_us, is_counted=True)


def _note_break(body: pb.CourierBreakSet, records: Records) -> None:
    _note_presence(records, body.courier_id, occurred_us(body, records.now_us), is_counted=not body.on_break)


def _note_shift_end(body: pb.CourierOffline, records: Records) -> None:
    _note_presence(records, body.courier_id, occurred_us(body, records.now_us), is_counted=False)

    courier = records.couriers[body.courier_id]
    if (courier.gaps or courier.outages) and _is_near_window(records):
        records.past.idle_gaps += IdleGap.list_for_shift(courier, records.now_us)
        if records.window == WHOLE_LOG:
            del records.past.idle_gaps[:-MAX_REMEMBERED]


def _note_presence(records: Records, courier_id: str, at_us: int, *, is_counted: bool) -> None:
    """Remember that a courier's time starts or stops counting. Like a step, this never precedes their last step."""
    if not _is_near_window(records):
        return

    courier = records.couriers[courier_id]
    presence = records.past.presence
    presence.append(Presence(courier.number, max(at_us, courier.moved_us), is_counted))
    if len(presence) > MAX_REMEMBERED and records.window == WHOLE_LOG:
        del presence[:-MAX_REMEMBERED]


# These handlers run after those in ``RECORDING``.
FOLLOW_UPS: dict[str, Callable[[Any, Records], None]] = {
    "review_decided": record_job_corrected,
    "courier_online": _note_shift_start,
    "courier_break_set": _note_break,
    "courier_offline": _note_shift_end,
}
