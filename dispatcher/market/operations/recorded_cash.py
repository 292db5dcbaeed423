"""Derive the cash at each of a job's stops, and who has it, from the job's record."""

from collections.abc import Container, Sequence

from dispatcher.core.messages import copy_message
from dispatcher.market.job_model.cash import compute_due_at, take_cash
from dispatcher.market.job_model.lifecycle import is_finished
from dispatcher.market.job_model.record import COMPLETED, FAILED, Call, Part, Record, Source
from dispatcher.market.job_model.stops import ORDERED, RETURN
from gig.v1 import pb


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
    """Return who collected what at a stop. A correction precedes any call, and a skipped stop has what was due."""
    if stop.stop_id in record.corrected_cash:
        return [pb.StopReport(courier_id=record.corrected_cash[stop.stop_id], stop=stop.stop_id, cash=earlier)]
    if any(record.get_first_id(stop_id) == record.get_first_id(stop.stop_id) for stop_id in record.corrected_cash):
        return [pb.StopReport(courier_id=courier_id, stop=stop.stop_id, cash=earlier)]

    calls = [call for call in record.calls.values() if record.locate(call) == stop.stop_id]
    if stop.purpose == RETURN:  # nothing is due there, so a completion without a stop has booked a door's cash
        is_undone = stop.state == pb.STOP_STATE_REMOVED and is_finished(job)
        calls = [call for call in calls if not (is_undone or _has_delivered_late(record, call.report.courier_id))]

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
