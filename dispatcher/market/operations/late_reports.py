"""Let operators accept or reject progress that a courier reported after being taken off the job or stop."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from dispatcher.core.errors import WrongState
from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.times import known_end_us, timestamp, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.changes.follow_ups import (
    are_follow_ups,
    choose_follow_up,
    drop_attempts,
    find_first_changeable,
    find_missed_stops,
    price_without_follow_ups,
)
from dispatcher.market.changes.jobs import resume
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import differs_from_due, take_cash
from dispatcher.market.job_model.schedule import get_priced_legs, set_legs
from dispatcher.market.job_model.stops import (
    HANDOVER,
    LAST,
    NEVER,
    RETURN,
    SECOND_ATTEMPT,
    close_stops,
    find_latest_attempt,
    get_dropoff,
    get_route,
    get_stop,
    is_returning,
    open_stops,
    was_reached,
    with_route,
)
from dispatcher.market.jobs.progress import get_previous_step_us
from dispatcher.market.jobs.reports import ARRIVED, COMPLETED, FAILED
from dispatcher.market.operations.corrections import reprice_ended_job
from dispatcher.market.operations.decide import end_now
from dispatcher.market.payments.rebilling import (
    History,
    get_job_with_history,
    iter_interventions,
    rebill,
    sum_courier_cash,
)
from dispatcher.market.payments.settlement import hold_new_bill
from dispatcher.market.shared.interventions import check_reason, get_job_fields, record_intervention
from dispatcher.market.shared.job_checks import get_job_or_past
from dispatcher.market.shared.late_work import find_courier_work, find_meter, is_about_bill, list_waiting_expenses
from dispatcher.market.state.changes import forget_courier
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.pricing.prices import CALLED_OFF, count_follow_up, remove_lines
from gig.v1 import pb


@decides(pb.INTERVENTION_KIND_ACCEPT_REPORT, pb.INTERVENTION_KIND_REFUSE_REPORT)
def decide_report(state: MarketState, request: pb.InterveneRequest, context: Context) -> str:
    """Accept or reject all of a courier's pending reports for a job."""
    job, late_work = _get_waiting_reports(state, request, context)
    if request.kind == pb.INTERVENTION_KIND_ACCEPT_REPORT:
        accept_reports(state, job, late_work, request, context)
    else:
        record_intervention(context, request.kind, request, job_ids=[job.job_id], courier_id=late_work.courier_id)
    return job.job_id


def prepare_acceptance(state: MarketState, request: pb.InterveneRequest, context: Context) -> None:
    """Draft the next step, if any, that is required before a courier's late reports can be accepted."""
    prepare_late_work(state, *_get_waiting_reports(state, request, context), request, context)


def prepare_late_work(
    state: MarketState, job: pb.Job, late_work: pb.InterruptedJob, request: pb.InterveneRequest, context: Context
) -> None:
    """Draft the next step, if any, that is required before a late delivery report can be accepted.

    Second attempts at the delivered stops are dropped. If no goods are left, the job is cancelled so that it is not
    delivered twice, and priced without its return, unless that must first be replaced with a second attempt.
    """
    check_reason(request)
    _check_acceptable(job, late_work)
    if job.state in lifecycle.TERMINAL:
        return

    deliveries = {report.stop: report for report in reversed(late_work.waiting) if report.step == COMPLETED}
    if attempt_ids := _find_needless_attempts(job, deliveries):
        drop_attempts(state, job, attempt_ids, context)
    elif stop := _find_stop_to_retry(job, deliveries):
        choice = pb.Progress(step=pb.PROGRESS_STEP_TRY_AGAIN)
        at_us = timestamp_us(deliveries[stop.stop_id].time)
        choose_follow_up(state, job, stop, choice, by=lifecycle.OPERATOR, at_us=at_us, context=context)
    elif _can_remove_return(job, deliveries):
        end_now(state, request, context, price_without_follow_ups(state, job, context.now_us, context))
    elif job.stops[LAST].stop_id in deliveries:
        if _leaves_goods(job, deliveries) and not is_returning(job):
            text = "the goods of a failed stop are still on board: first cancel the job, so that they are returned"
            raise WrongState("GOODS_ABOARD", text, job_id=job.job_id)
        end_now(state, request, context)
    elif get_dropoff(job).stop_id in deliveries:
        _withdraw_call_off_credit(state, job, context)


def _withdraw_call_off_credit(state: MarketState, job: pb.Job, context: Context) -> None:
    """Draft the job at its booked fare if a call-off has lowered it."""
    new_job = copy_message(job)
    remove_lines(new_job.fare, CALLED_OFF)
    if new_job.fare.total.minor_units > job.fare.total.minor_units:
        count_follow_up(new_job.follow_up, job, new_job.fare, new_job.pay)
        context.add(stop_changed=pb.StopChanged(job=new_job, plan=state.couriers[job.courier_id].plan))


def _leaves_goods(job: pb.Job, delivered_ids: Collection[int]) -> bool:
    """Return whether the goods of a failed stop remain on board after the given stops are served."""
    missed_stops = find_missed_stops(get_route(job))
    return lifecycle.has_goods_aboard(job) and any(stop.stop_id not in delivered_ids for stop in missed_stops)


def _list_stops_ahead(job: pb.Job) -> list[pb.JobStop]:
    return [stop for stop in open_stops(job) if stop.purpose != HANDOVER]


def _find_needless_attempts(job: pb.Job, delivered_ids: Collection[int]) -> set[int]:
    """Return the IDs of the attempts at delivered stops, except one that a person added and that completes the job."""
    ahead = _list_stops_ahead(job)
    if not are_follow_ups(ahead):
        return set()

    changeable = get_route(job)[find_first_changeable(job) :]
    attempts = [stop for stop in changeable if stop.purpose == SECOND_ATTEMPT and stop.stop_id in delivered_ids]
    if attempts and len(ahead) == 1 and not _leaves_goods(job, delivered_ids):
        (attempt,) = attempts
        if attempt.is_chosen or not get_stop(job, attempt.first_attempt_id).nobody_there:
            return set()
    return {stop.stop_id for stop in attempts}


def _find_stop_to_retry(job: pb.Job, delivered_ids: Collection[int]) -> pb.JobStop | None:
    """Return the delivered stop that must replace an empty return, or None.

    The drop-off is always retried, so that the job is priced as of its delivery.
    """
    if job.state != lifecycle.PICKED_UP or not _is_return_empty(job, delivered_ids):
        return None

    dropoff = get_dropoff(job)
    if dropoff.stop_id in delivered_ids and dropoff.state == pb.STOP_STATE_FAILED:
        return dropoff
    if job.follow_up.called_off_by or not _can_remove_return(job, delivered_ids):
        return find_missed_stops(get_route(job))[LAST]
    return None


def _is_return_empty(job: pb.Job, delivered_ids: Collection[int]) -> bool:
    """Return whether only a return is left of the job, and all of its goods were delivered at the given stops."""
    missed_ids = {stop.stop_id for stop in find_missed_stops(get_route(job))}
    is_only_return = is_returning(job) and len(_list_stops_ahead(job)) <= 1
    return is_only_return and bool(missed_ids) and missed_ids.issubset(delivered_ids)


def _can_remove_return(job: pb.Job, delivered_ids: Collection[int]) -> bool:
    """Return whether a job can end at the stop before its empty return, which must not be a handover.

    A finished return remains, with any hold on its pay, unless the job was called off.
    """
    is_finished = job.outcome == pb.JOB_OUTCOME_RETURNED and not job.follow_up.called_off_by
    return _is_return_empty(job, delivered_ids) and not is_finished and get_route(job)[LAST - 1].purpose != HANDOVER


def find_first_reporter(state: MarketState, job_id: str) -> str:
    """Return the ID of the courier with the oldest pending late report for a job, or an empty string if none."""
    return next((courier_id for reported_id, courier_id in state.incidents.reported_late if reported_id == job_id), "")


def _get_waiting_reports(
    state: MarketState, request: pb.InterveneRequest, context: Context
) -> tuple[pb.Job, pb.InterruptedJob]:
    job = get_job_or_past(state, context.item_id, context.past, needs_events=True)
    late_work = find_courier_work(state, job, request.completion.courier_id or find_first_reporter(state, job.job_id))
    if late_work is None or not late_work.waiting:
        raise WrongState("NO_REPORT", f"no report for job {job.job_id!r} is awaiting a decision", job_id=job.job_id)

    attribute_to_latest_attempts(job, late_work)
    return job, late_work


def attribute_to_latest_attempts(job: pb.Job, late_work: pb.InterruptedJob) -> None:
    """Move each pending delivery to the latest attempt at its stop, or its cash would be counted once per attempt."""
    for report in late_work.waiting:
        if report.step == COMPLETED:
            report.stop = find_latest_attempt(job, get_stop(job, report.stop)).stop_id


def _check_acceptable(job: pb.Job, late_work: pb.InterruptedJob) -> None:
    """Raise WrongState if the client or the courier has been erased, or the delivery has been reversed."""
    if PSEUDONYM.fullmatch(job.client_id) or PSEUDONYM.fullmatch(late_work.courier_id):
        raise WrongState("PERSON_ERASED", "the client or the courier of this job has been erased", job_id=job.job_id)
    if job.outcome == pb.JOB_OUTCOME_TAKEN_BACK:
        text = f"job {job.job_id!r} has been reversed: reject the report, and correct the cash or adjust the pay"
        raise WrongState("JOB_STATE", text, job_id=job.job_id)


def accept_reports(
    state: MarketState, job: pb.Job, late_work: pb.InterruptedJob, request: pb.InterveneRequest, context: Context
) -> None:
    """Accept the pending reports, update the job and post the resulting cash, pay and fare.

    An operator's cash or fare correction takes precedence over the courier's report, which in turn takes precedence
    over a completion recorded by the desk.
    """
    has_ended = job.state in lifecycle.TERMINAL
    new_job, history = get_job_with_history(state, context) if has_ended else (copy_message(job), ())

    old_reports = {report.stop: report for report in late_work.recorded if not is_about_bill(report)}
    reports = {report.stop: report for report in late_work.waiting if report.step in (COMPLETED, FAILED)}
    new_reports = {
        stop_id: report
        for stop_id, report in reports.items()
        if stop_id not in old_reports or old_reports[stop_id].step != COMPLETED
    }
    delivered_ids = {stop_id for stop_id, report in new_reports.items() if report.step == COMPLETED}
    if has_ended and _can_remove_return(job, delivered_ids):
        new_job = _remove_return(new_job)
        _end_stops(state, new_job, late_work, new_reports)
    elif has_ended and job.stops[LAST].state != pb.STOP_STATE_SERVED:
        _end_stops(state, new_job, late_work, new_reports)
    _serve_failed_stops(new_job, delivered_ids)

    expenses = list_waiting_expenses(late_work)
    new_job.expenses.extend(expenses)

    is_delivered = new_job.outcome == pb.JOB_OUTCOME_DELIVERED and new_job.courier_id == late_work.courier_id
    has_new_bill = is_delivered and _update_prices(state, job, new_job, late_work, history)
    postings = pb.Postings() if is_delivered else _build_remaining_postings(state, job, late_work, new_reports)
    for expense in expenses:
        postings.MergeFrom(journal.build_expense_postings(job, late_work.courier_id, expense))
    journal.add_to_totals(new_job.money, postings)
    postings.MergeFrom(_take_late_cash(new_job, reports, old_reports, history))

    kind = pb.INTERVENTION_KIND_ACCEPT_REPORT
    record_intervention(context, kind, request, postings, **get_job_fields(job) | {"courier_id": late_work.courier_id})
    acted = context.events[LAST].operator_acted
    acted.work_time.CopyFrom(timestamp(known_end_us(job) if has_ended else context.now_us))

    # Put the reports that end a stop last, because a stop's cash is read from its last report.
    arrivals = [report for report in late_work.waiting if report.step == ARRIVED and report.stop not in old_reports]
    accepted = [*arrivals, *filter(is_about_bill, late_work.waiting), *reports.values()]
    event = context.add(
        lost_job_completed=pb.LostJobCompleted(job=new_job, courier_id=late_work.courier_id, reports=accepted)
    )
    body = event.lost_job_completed
    body.job.sequence = event.sequence

    if has_ended:
        history = [*reversed(context.events), *history]
        acted.postings.MergeFrom(rebill(state, body.job, history, only_cash=not has_new_bill))
    body.cash_differences.extend(_find_cash_differences(state, body, late_work, context.now_us))
    if has_new_bill:
        hold_new_bill(state, body.job, acted.postings, context, checks_meter=True)


def _update_prices(
    state: MarketState, job: pb.Job, new_job: pb.Job, late_work: pb.InterruptedJob, history: History
) -> bool:
    """Reprice ``new_job`` from its courier's reports, and return whether it needs to be rebilled.

    Rebilling is skipped if an operator corrected the fare, or the courier already completed the job at the same fare.
    """
    meter = find_meter(late_work)
    is_own_end = lifecycle.is_completed_by_courier(job)
    last_id = new_job.stops[LAST].stop_id
    ends = [report for report in late_work.waiting if (report.stop, report.step) == (last_id, COMPLETED)]
    if ends and not is_own_end:
        _count_expenses_at_door(new_job, history)

    is_corrected = any(iter_interventions(history, pb.INTERVENTION_KIND_CORRECT_FARE))
    if is_corrected or (is_own_end and meter in (None, job.fare.total.minor_units)):
        return False

    end_us = timestamp_us(new_job.end_time)
    if job.state == lifecycle.COMPLETED:  # the end time was estimated by the desk or already reported by the courier
        end_us = min(timestamp_us(ends[LAST].time), end_us) if ends and not is_own_end else 0
    reprice_ended_job(state, new_job, meter, pb.REASON_CODE_METER, end_us)
    return True


def _count_expenses_at_door(job: pb.Job, history: History) -> None:
    """Mark expenses that the courier submitted before reporting the last stop as due at that stop."""
    reports_us = (
        timestamp_us(event.time)
        for event in history
        if any(report.step == COMPLETED for report in event.work_reported_late.reports)
    )
    report_us = next(reports_us, NEVER)

    for expense in job.expenses:
        if timestamp_us(expense.add_time) <= report_us:
            expense.after_end = False


def _take_late_cash(
    job: pb.Job, reports: dict[int, pb.StopReport], old_reports: dict[int, pb.StopReport], history: History
) -> pb.Postings:
    """Overwrite the cash at the reported stops and return the postings, making sure that none is posted twice."""
    dropoff = get_dropoff(job)
    corrections = iter_interventions(history, pb.INTERVENTION_KIND_CORRECT_CASH)
    corrected_stops = [get_stop(job, correction.stop_id or dropoff.stop_id) for correction in corrections]
    corrected_ids = {find_latest_attempt(job, stop).stop_id for stop in corrected_stops}

    postings = pb.Postings()
    for stop_id, report in sorted(reports.items(), key=lambda item: item[0] == dropoff.stop_id):  # drop-off last
        # Nothing is due at a return, so any cash there came from a completion with no stop and belongs to the drop-off.
        if stop_id == dropoff.stop_id and report.step == COMPLETED and report.courier_id == job.courier_id:
            for stop in job.stops:
                if stop.purpose == RETURN and stop.cash_taken.minor_units:
                    no_cash = pb.StopReport(courier_id=report.courier_id, stop=stop.stop_id)
                    postings.MergeFrom(take_cash(job, no_cash, stop.cash_taken.minor_units))

        if stop_id in corrected_ids:
            report.cash.minor_units = get_stop(job, stop_id).cash_taken.minor_units
            continue

        booked_cash = old_reports[stop_id].cash.minor_units if stop_id in old_reports else 0
        if history:  # the stop may also include cash collected by another courier
            booked_cash = min(booked_cash, sum_courier_cash(history, report.courier_id))
        if booked_cash and (old_reports[stop_id].step, report.step) == (FAILED, COMPLETED):
            postings.MergeFrom(take_cash(job, report))  # as at a second attempt, it adds to the cash paid earlier
            get_stop(job, stop_id).cash_taken.due_minor_units += booked_cash
        elif booked_cash or report.cash.minor_units or report.cash.due_minor_units:
            postings.MergeFrom(take_cash(job, report, booked_cash))
    return postings


def _find_cash_differences(
    state: MarketState, body: pb.LostJobCompleted, late_work: pb.InterruptedJob, now_us: int
) -> Iterator[pb.StopReport]:
    """Yield a report for each reported or already flagged stop whose cash differs from the bill.

    Also include a drop-off that the driver moved without entering a taximeter amount, which only an operator can price.
    """
    job = body.job
    reported_ids = {report.stop for report in body.reports}
    is_unpriced = find_meter(late_work) is None and any(report.ends_here for report in body.reports)

    for stop in job.stops:
        is_listed = (job.job_id, stop.stop_id) in state.incidents.cash_differences
        ends_here = is_unpriced and stop.stop_id == job.stops[LAST].stop_id
        if ends_here or (differs_from_due(stop.cash_taken) and (is_listed or stop.stop_id in reported_ids)):
            yield pb.StopReport(
                # The reason was written by the job's courier, so attribute it to them for erasure to find it.
                courier_id=job.courier_id if stop.cash_taken.reason else body.courier_id,
                stop=stop.stop_id,
                step=FAILED if stop.state == pb.STOP_STATE_FAILED else COMPLETED,
                cash=stop.cash_taken,
                time=timestamp(now_us),
                ends_here=ends_here,
            )


def _build_remaining_postings(
    state: MarketState, job: pb.Job, late_work: pb.InterruptedJob, new_reports: dict[int, pb.StopReport]
) -> pb.Postings:
    """Build the postings for late work that does not complete the job, less any amounts already posted or held.

    Pay is prorated up to the last reported stop, and the fare up to the last served stop. If the job is still open,
    its client is not charged and its current courier is not paid until it ends.
    """
    route = get_route(job)
    has_ended = job.state in lifecycle.TERMINAL
    total_metres = sum(stop.distance_metres for stop in route)

    pay = 0
    fare = 0
    metres = 0
    for stop in route:
        metres += stop.distance_metres
        share = 1.0 if stop is route[LAST] else metres / max(total_metres, 1)
        if stop.stop_id in new_reports and (job.state not in lifecycle.HELD or job.courier_id != late_work.courier_id):
            pay = round(share * late_work.pay.total.minor_units)
            if has_ended and new_reports[stop.stop_id].step == COMPLETED:
                fare = round(share * job.fare.total.minor_units)

    fare -= job.money.fare_minor_units
    for review in state.reviews.open.values():
        if review.job_id == job.job_id:
            fare -= sum(line.minor_units for line in review.held_charges if line.kind != journal.EXPENSE)

    if state.is_hourly(late_work.courier_id):
        pay = 0
    paid_amount = min(late_work.paid_minor_units, pay)
    return journal.build_late_work_postings(
        job, late_work.courier_id, pay, paid_amount, max(fare, 0), state.policy.tax_basis_points
    )


def _remove_return(job: pb.Job) -> pb.Job:
    """Return a copy of an ended job without its return or any call-off. An unfinished return leaves the trip."""
    new_job = with_route(resume(job), get_route(job)[:LAST])
    return_stop = job.stops[LAST]
    if not (was_reached(return_stop) or job.follow_up.called_off_by):
        set_legs(new_job, get_priced_legs(new_job), job.trip_duration.seconds - return_stop.duration.seconds)
    return new_job


def _serve_failed_stops(job: pb.Job, delivered_ids: set[int]) -> None:
    """Mark the failed stops that were delivered after all as served, so that their goods are no longer on board."""
    for stop in job.stops:
        if stop.stop_id in delivered_ids and stop.state == pb.STOP_STATE_FAILED:
            stop.state = pb.STOP_STATE_SERVED
            clear_fields(stop, ("nobody_there", "reason"))


def _end_stops(
    state: MarketState, job: pb.Job, late_work: pb.InterruptedJob, new_reports: dict[int, pb.StopReport]
) -> None:
    """Apply stop reports to a job that ended early. Serving the last stop completes the job."""
    for stop in get_route(job):
        report = new_reports.get(stop.stop_id)
        if report is not None and stop.state != pb.STOP_STATE_SERVED:
            at_us = max(
                min(timestamp_us(report.time), timestamp_us(job.end_time)),
                get_previous_step_us(job),
                timestamp_us(late_work.assign_time),
            )
            stop.end_time.CopyFrom(timestamp(at_us))
            stop.state = pb.STOP_STATE_SERVED if report.step == COMPLETED else pb.STOP_STATE_FAILED

    close_stops(job)
    if job.stops[LAST].state != pb.STOP_STATE_SERVED:
        return

    is_holder = job.courier_id == late_work.courier_id and job.HasField("assign_time")
    if not is_holder and job.stops[LAST].stop_id in new_reports:
        forget_courier(job)
        job.courier_id = late_work.courier_id
        job.offer_id = ""
        job.assign_time.CopyFrom(late_work.assign_time)
        job.pay.CopyFrom(late_work.pay)
        job.pickup_distance_metres = late_work.pickup_distance_metres
        job.paid_by_hour = state.is_hourly(late_work.courier_id)

    job.state = lifecycle.FAILED if is_returning(job) else lifecycle.COMPLETED
    job.ended_by = lifecycle.OPERATOR
    job.end_report_time.CopyFrom(job.end_time)
    job.end_time.CopyFrom(timestamp(max(timestamp_us(stop.end_time) for stop in job.stops)))
    for name in ("end_reason", "fault", "fault_reason", "why"):
        job.ClearField(name)
