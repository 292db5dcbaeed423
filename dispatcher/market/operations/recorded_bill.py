"""Derive a job's fare, each courier's pay and each courier's cash from its record."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Sequence

from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.times import known_end_us, set_time, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.changes.agreed_trip import set_bill, to_trip_price, with_agreed_trip
from dispatcher.market.changes.cancellation_fees import build_compensation_lines
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.cash import compute_due_at, take_cash
from dispatcher.market.job_model.record import COMPLETED, FAILED, Call, Part, Record, Source
from dispatcher.market.job_model.stops import (
    LAST,
    NEVER,
    ORDERED,
    PICKUP_ID,
    RETURN,
    close_stops,
    get_route,
    get_stop,
    is_returning,
    open_stops,
)
from dispatcher.market.jobs.progress import compute_part_top_up, fill_waiting
from dispatcher.market.operations.corrections import finish_prices
from dispatcher.market.operations.recorded_route import derive_route, find_call
from dispatcher.market.payments.rebilling import History, iter_interventions, select_pay_legs
from dispatcher.market.shared.interventions import BY_OPERATOR
from dispatcher.market.shared.late_work import find_meter
from dispatcher.market.shared.updates import end_keeping
from dispatcher.market.state.changes import drop_change, forget_courier
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.bill import prorate_ordered_pay, select_lines, sum_lines
from dispatcher.pricing.prices import METER, WAITING, Waiting, add_waiting, append_line, remove_lines, set_final_fare
from gig.v1 import pb

# Each courier's pay lines, by courier ID.
Pays = dict[str, list[pb.PriceLine]]


def derive_job(
    state: MarketState, job: pb.Job, record: Record, work: pb.InterruptedJob, history: History, now_us: int
) -> tuple[pb.Job, list[Part], Pays]:
    """Return a job as it follows from its record, the parts that count, and the pay that is due to couriers now.

    ``work`` belongs to the courier whose reports were added last. Couriers whose pay stays as posted are left out.
    """
    earlier_parts = record.parts
    new_job = with_agreed_trip(state, job)
    if _takes_over(job, record, work.courier_id):
        record.parts = [Part(work.courier_id, PICKUP_ID)]
        new_job.assign_time.CopyFrom(work.assign_time)
        new_job.pickup_distance_metres = work.pickup_distance_metres
        new_job.agreed.pay.CopyFrom(to_trip_price(job, work.pay))
        new_job.agreed.pay_adjustment_minor_units = 0

    is_started = (
        job.state == lifecycle.PICKED_UP or job.state in lifecycle.TERMINAL or record.find_delivery(work.courier_id)
    )
    if not (is_started and work.courier_id in [part.courier_id for part in record.parts]):
        is_holder = job.state in lifecycle.HELD and job.courier_id == work.courier_id  # they are paid at the end
        pays = (
            {}
            if is_holder
            else {work.courier_id: price_calls(new_job, record, work.courier_id, to_trip_price(job, work.pay))}
        )
        new_job = copy_message(job)
        if new_job.HasField("agreed"):
            new_job.agreed.ClearField("policy_version")
        return new_job, record.parts, _drop_hourly(state, job, pays)

    new_job, parts = derive_route(state, new_job, record)
    if parts[LAST].courier_id != job.courier_id or not job.HasField("assign_time"):
        forget_courier(new_job)
        new_job.courier_id = parts[LAST].courier_id
        new_job.offer_id = ""
        new_job.paid_by_hour = state.is_hourly(new_job.courier_id)
    _end_job(job, new_job, now_us)

    final_fare = _find_final_fare(job, new_job, work, history)
    pays = _price_route(state, new_job, record, parts, is_metered=final_fare is not None)
    if final_fare is not None:
        set_final_fare(new_job, *final_fare)
    if is_finished(new_job):
        finish_prices(state, new_job, job)

    for part in earlier_parts[: record.find_last_part(work.courier_id)]:  # the reports cannot change earlier parts
        pays.pop(part.courier_id, None)
    pays.pop(new_job.courier_id, None)
    if new_job.state in lifecycle.TERMINAL:
        pays |= _price_last_courier(job, new_job, record, history)
    for courier_id in dict.fromkeys([work.courier_id, *(part.courier_id for part in earlier_parts)]):
        if courier_id != new_job.courier_id:
            pays |= _price_other_courier(state, job, new_job, record, courier_id, pays.get(courier_id), parts, history)
    return new_job, parts, _drop_hourly(state, job, pays)


def is_finished(job: pb.Job) -> bool:
    """Return whether a job's last stop was served, so that it is billed in full."""
    return job.outcome in (pb.JOB_OUTCOME_DELIVERED, pb.JOB_OUTCOME_RETURNED)


def _takes_over(job: pb.Job, record: Record, courier_id: str) -> bool:
    """Return whether a job goes to a courier who lost it before the pickup, as nobody else has done the work."""
    holder_ids = [part.courier_id for part in record.parts]
    if courier_id in holder_ids:
        return False
    if record.find_delivery(courier_id):
        return all(call.source == Source.DESK for call in filter(None, map(record.find_delivery, holder_ids)))
    caller_ids = {call.report.courier_id for call in record.iter_calls()}
    return job.state in lifecycle.TERMINAL and caller_ids == {courier_id}


def _end_job(job: pb.Job, new_job: pb.Job, now_us: int) -> None:
    """Set the state, outcome and end of a job that had ended or has no stop left."""
    if job.state not in lifecycle.TERMINAL:
        if open_stops(new_job):
            return
        new_job.state = lifecycle.FAILED
        new_job.ended_by = lifecycle.OPERATOR
        set_time(new_job.end_time, now_us)
        new_job.money.expenses_minor_units = sum(expense.minor_units for expense in job.expenses)
        drop_change(new_job, BY_OPERATOR)
        if job.kept.keeper:
            end_keeping(new_job, now_us)

    close_stops(new_job)
    if not is_finished(new_job):
        return

    end_us = max(timestamp_us(stop.end_time) for stop in get_route(new_job) if not stop.is_called_off)
    if end_us != timestamp_us(new_job.end_time):
        set_time(new_job.end_report_time, known_end_us(new_job))
        set_time(new_job.end_time, end_us)
    if new_job.outcome != job.outcome:
        new_job.state = lifecycle.FAILED if is_returning(new_job) else lifecycle.COMPLETED
        new_job.ended_by = lifecycle.OPERATOR
        clear_fields(new_job, ("end_reason", "fault", "fault_reason", "why"))


def _find_final_fare(
    job: pb.Job, new_job: pb.Job, work: pb.InterruptedJob, history: History
) -> tuple[int, pb.ReasonCode.ValueType] | None:
    """Return a ride's final fare and its source: an operator's correction, or else the last driver's taximeter."""
    if any(iter_interventions(history, pb.INTERVENTION_KIND_CORRECT_FARE)):
        return job.fare.total.minor_units, pb.REASON_CODE_CORRECTED_FARE

    meter = find_meter(work)
    if meter is not None and is_finished(new_job) and new_job.courier_id == work.courier_id:
        return meter, pb.REASON_CODE_METER
    if select_lines(job.fare, METER) and new_job.courier_id == job.courier_id:
        return job.fare.total.minor_units, pb.REASON_CODE_METER
    return None


# --- Pay


def _price_last_courier(job: pb.Job, new_job: pb.Job, record: Record, history: History) -> Pays:
    """Return an ended job's pay, if it is due in full, or else the pay for the courier's calls if that is more."""
    courier_id = new_job.courier_id
    if is_finished(new_job) and job.state in lifecycle.TERMINAL:
        return {}  # it is posted with the fare
    if is_finished(new_job) or (new_job.state == lifecycle.FAILED and not lifecycle.is_lost(new_job)):
        return {courier_id: list(new_job.pay.lines)}

    lines = price_calls(new_job, record, courier_id, new_job.agreed.pay)
    posted = sum(leg.minor_units for leg in select_pay_legs(new_job, history, courier_id))
    return {courier_id: lines} if sum_lines(lines) > posted else {}


def _price_other_courier(
    state: MarketState,
    job: pb.Job,
    new_job: pb.Job,
    record: Record,
    courier_id: str,
    part_lines: list[pb.PriceLine] | None,
    parts: Sequence[Part],
    history: History,
) -> Pays:
    """Return the pay of a courier who does not have the job at its end, unless it stays as posted.

    Their accepted calls are paid even if another courier reported the same stops. Without a part or a call, they were
    sent out in vain, and keep or get the compensation for a cancellation.
    """
    call_lines = price_calls(new_job, record, courier_id, new_job.agreed.pay)
    if courier_id in [part.courier_id for part in parts]:
        own_calls = [call for call in record.iter_calls() if call.report.courier_id == courier_id]
        deciding_calls = [find_call(record, get_stop(new_job, record.locate(call))) for call in own_calls]
        is_disputed = any(call and call.report.courier_id != courier_id for call in deciding_calls)
        return {} if part_lines is None else {courier_id: max(part_lines, call_lines * is_disputed, key=sum_lines)}

    is_guess = all(
        call.source == Source.DESK
        for call in record.iter_calls()
        if call.report.courier_id == courier_id and call.report.stop != PICKUP_ID
    )
    if call_lines and not is_guess:
        return {courier_id: call_lines}

    legs = [leg for leg in select_pay_legs(new_job, history, courier_id) if leg.line == journal.CANCELLATION]
    job_state = lifecycle.AT_PICKUP if job.state == lifecycle.AT_PICKUP else lifecycle.ASSIGNED
    kept_lines = journal.to_price_lines(pb.Postings(legs=legs), journal.COURIER)
    return {courier_id: kept_lines or build_compensation_lines(state, job, job_state)}


def _drop_hourly(state: MarketState, job: pb.Job, pays: Pays) -> Pays:
    """Leave out hourly couriers, unless they accepted the job in a shift that was paid per job."""
    is_paid = job.HasField("assign_time") and not job.paid_by_hour
    return {
        courier_id: lines
        for courier_id, lines in pays.items()
        if not state.is_hourly(courier_id) or (is_paid and courier_id == job.courier_id)
    }


def _price_route(state: MarketState, job: pb.Job, record: Record, parts: Sequence[Part], *, is_metered: bool) -> Pays:
    """Set a job's fare and pay for its route and the waiting at its stops, and return the pay for its earlier parts."""
    for price in (job.fare, job.pay):
        remove_lines(price, WAITING)

    route = get_route(job)
    starts = [route.index(get_stop(job, part.stop_id)) for part in parts]
    waits = [_list_waits(state, job, record, stop) for stop in route]
    for index, wait in ((index, wait) for index, stop_waits in enumerate(waits[:LAST]) for wait in stop_waits):
        append_line(job.fare, wait.fare_waiting)
        if index >= starts[LAST]:
            append_line(job.pay, wait.pay_waiting)

    bill = set_bill(state, job)
    for wait in (
        () if is_metered else waits[LAST]
    ):  # a taximeter includes the last wait, and a call-off does not waive it
        add_waiting(job, wait)

    pays: Pays = defaultdict(list)
    for part, pay, start, end in zip(parts, bill.earlier_pays, starts, starts[1:], strict=False):
        lines = [*pay.lines, *(wait.pay_waiting for stop_waits in waits[start:end] for wait in stop_waits)]
        end_us = min(timestamp_us(route[end].handover_time), record.kept_us.get(part.courier_id, NEVER))
        pays[part.courier_id] += [*lines, *compute_part_top_up(state, job, end, lines, end_us)]
    return pays


def _list_waits(state: MarketState, job: pb.Job, record: Record, stop: pb.JobStop) -> list[Waiting]:
    """Return the waiting lines for a stop, if any. The wait lasts until the courier's first call there."""
    deciding_call = find_call(record, stop)
    courier_id = deciding_call.report.courier_id if deciding_call else ""
    calls = [call for call in record.iter_calls(stop) if call.report.courier_id == courier_id]
    call = min(calls, key=lambda call: call.at_us, default=None)
    if call is None or call.waiting is not None or not call.report.is_timed:
        return [call.waiting] if call and call.waiting else []

    wait = pb.StopReported()
    view = state.with_jobs(job)
    fill_waiting(wait, view, job, stop, view.visits[job.job_id][get_route(job).index(stop)], call.at_us)
    return [wait]


def price_calls(job: pb.Job, record: Record, courier_id: str, pay: pb.Price) -> list[pb.PriceLine]:
    """Return a courier's ``pay`` up to their furthest call, on a job that had ended or went on without them."""
    calls = (call for call in record.iter_calls() if call.report.courier_id == courier_id)
    called_ids = {record.get_first_id(call.report.stop) for call in calls}
    stop_ids = [leg.stop_id for leg in job.agreed.legs[1:] if leg.stop_id in called_ids]
    return prorate_ordered_pay(job, pay, stop_ids[LAST]) if stop_ids else []


# --- Cash


def collect_cash(job: pb.Job, record: Record, parts: Sequence[Part], reported_ids: Container[int]) -> list[pb.Posting]:
    """Set the cash at a job's stops from its calls, and return the transfers for all of it.

    What was due at a stop is kept, unless its first attempt is among the ``reported_ids``.
    """
    old_cash = {stop.stop_id: copy_message(stop.cash_taken) for stop in job.stops if stop.HasField("cash_taken")}
    for stop in job.stops:
        stop.ClearField("cash_taken")

    transfers: list[pb.Posting] = []
    courier_ids = {part.stop_id: part.courier_id for part in parts}
    courier_id = job.courier_id
    for stop in job.stops:
        courier_id = courier_ids.get(stop.stop_id, courier_id)
        earlier = old_cash.get(stop.stop_id)
        for report in _list_cash_reports(job, record, stop, courier_id, earlier or pb.CashTaken()):
            if report.cash.minor_units or report.cash.due_minor_units:
                transfers += take_cash(job, report).transfers

        if earlier is not None and stop.HasField("cash_taken"):
            stop.cash_taken.tip_minor_units = earlier.tip_minor_units
            if record.get_first_id(stop.stop_id) not in reported_ids or stop.stop_id in record.corrected_cash:
                stop.cash_taken.due_minor_units = earlier.due_minor_units
                stop.cash_taken.reason = earlier.reason
    return transfers


def _list_cash_reports(
    job: pb.Job, record: Record, stop: pb.JobStop, courier_id: str, earlier: pb.CashTaken
) -> list[pb.StopReport]:
    """Return who collected what at a stop. A correction precedes the phone, which precedes the desk and any guess."""
    if stop.stop_id in record.corrected_cash:
        return [pb.StopReport(courier_id=record.corrected_cash[stop.stop_id], stop=stop.stop_id, cash=earlier)]
    if any(record.get_first_id(stop_id) == record.get_first_id(stop.stop_id) for stop_id in record.corrected_cash):
        return [pb.StopReport(courier_id=courier_id, stop=stop.stop_id, cash=earlier)]

    calls = [call for call in record.calls.values() if record.locate(call) == stop.stop_id]
    reported = [call for call in calls if call.source != Source.NOBODY]
    has_phone = any(call.source != Source.DESK and call.report.step == COMPLETED for call in reported)
    guesses = {Source.NOBODY, Source.DESK} if has_phone else {Source.NOBODY} if reported else set()
    calls = [call for call in calls if call.report.step == FAILED or call.source not in guesses]
    if stop.purpose == RETURN:  # nothing is due there, so a completion without a stop has booked the drop-off's cash
        calls = [call for call in calls if not _has_delivered_late(record, call.report.courier_id)]

    if not calls and stop.state == pb.STOP_STATE_SERVED and stop.purpose in ORDERED:
        due = compute_due_at(job, stop)
        calls = [Call(pb.StopReport(courier_id=courier_id, cash=pb.CashTaken(minor_units=due, due_minor_units=due)))]

    reports = [copy_message(call.report) for call in sorted(calls, key=lambda call: call.report.step == COMPLETED)]
    paid_before = sum(report.cash.minor_units for report in reports if report.step == FAILED)
    for report in reports:
        report.stop = stop.stop_id
        report.cash.due_minor_units += paid_before if report.step == COMPLETED else 0
    return reports


def _has_delivered_late(record: Record, courier_id: str) -> bool:
    call = record.find_delivery(courier_id)
    return call is not None and call.source == Source.LATE_REPORT
