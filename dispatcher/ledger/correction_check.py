"""Reconcile each corrected job's postings with its record, independently of the code that makes corrections."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from dispatcher.core.events import get_posting_subjects
from dispatcher.core.messages import copy_message
from dispatcher.ledger.journal import OUTSIDE_BILL
from dispatcher.pricing.bill import select_lines, sum_lines
from dispatcher.pricing.prices import METER, TOP_UP, remove_lines, set_final_fare
from gig.v1 import pb

_NON_BILL_LINES = (
    pb.PRICE_LINE_KIND_TIP,
    pb.PRICE_LINE_KIND_EXPENSE,
    pb.PRICE_LINE_KIND_REFUND,
    pb.PRICE_LINE_KIND_ADJUSTMENT,
)


@dataclass(slots=True)
class CorrectionCheck:
    """Compares a job's posted totals with its record after each correction. Unmarked ones in older logs are skipped.

    - Couriers' cash postings match the cash taken at the stops, and drop-off cash is not booked again at the return.
    - The client is charged the fare, and the last courier receives the pay. Held money counts as paid.
    - The fare is the amount set by an operator, or failing that the last accepted taximeter amount.
    - When the final fare differs from the estimate, the pay is adjusted in proportion.
    """

    # Posted totals in minor units, keyed by job ID. Pay is keyed by job ID and courier ID.
    _cash: Counter[str] = field(default_factory=Counter)
    _fares: Counter[str] = field(default_factory=Counter)
    _added_charges: Counter[str] = field(default_factory=Counter)
    _pays: Counter[tuple[str, str]] = field(default_factory=Counter)
    _handovers: set[tuple[str, str]] = field(default_factory=set)
    # The decisions on fees for earlier bookings, which are not part of a job's bill even if an appeal reverses them.
    _booking_decision_ids: set[str] = field(default_factory=set)
    # Fares and cash set by operators, and accepted taximeter amounts, keyed by job ID.
    _set_fares: dict[str, int] = field(default_factory=dict)
    _set_cash: set[str] = field(default_factory=set)
    _meters: dict[str, int] = field(default_factory=dict)
    # The correction from the previous event, if any. The event that follows it contains the corrected job.
    _correction: pb.OperatorActed | None = None

    def check(self, body: Any) -> Iterator[str]:
        """Add the next event's body to the totals, and yield an error message for each incorrect amount."""
        correction = self._correction
        self._correction = body if isinstance(body, pb.OperatorActed) and body.HasField("work_time") else None
        self._count(body)
        if correction is None or not isinstance(body, pb.JobCorrected | pb.LostJobCompleted):
            return

        job = body.job
        yield from self._check_cash(body)
        is_new_fare = correction.intervention.kind == pb.INTERVENTION_KIND_CORRECT_FARE
        if is_new_fare or correction.postings.HasField("tax_basis_points"):  # the whole job was rebilled
            yield from self._check_bill(job)

        is_last_courier = correction.intervention.courier_id == job.courier_id
        final_fare = self._set_fares.get(job.job_id, self._meters.get(job.job_id))
        if final_fare is not None and job.state == pb.JOB_STATE_COMPLETED and is_last_courier:
            yield from _compare(job, "the recorded fare", job.fare.total.minor_units, final_fare)

    def _count(self, body: Any) -> None:
        if isinstance(body, pb.OfferAnswered) and body.outcome == pb.OFFER_OUTCOME_ACCEPTED:
            for job_id in body.job_ids:  # a courier who takes a job back is offered only the remaining pay
                if (job_id, body.courier_id) in self._handovers:
                    self._pays[job_id, body.courier_id] = 0
        if isinstance(body, pb.JobHandedOver):
            self._handovers.add((body.job_id, body.courier_id))

        is_late_work = isinstance(body, pb.LostJobCompleted) and body.job.HasField("end_time")
        if is_late_work and body.courier_id == body.job.courier_id:
            for report in body.reports:
                if report.HasField("meter_minor_units"):
                    self._meters[body.job.job_id] = report.meter_minor_units

        job_id = get_posting_subjects(body)[0]
        if not job_id or not hasattr(body, "postings"):
            return

        kind = body.intervention.kind if isinstance(body, pb.OperatorActed) else None
        if kind == pb.INTERVENTION_KIND_CORRECT_FARE:
            self._set_fares[job_id] = body.intervention.fare_minor_units
        elif kind == pb.INTERVENTION_KIND_CORRECT_CASH:
            self._set_cash.add(job_id)

        for transfer in body.postings.transfers:
            if transfer.account == pb.ACCOUNT_COURIER_CASH:
                self._cash[job_id] -= transfer.minor_units

        review = body.review if isinstance(body, pb.ReviewDecided) else None
        if kind == pb.INTERVENTION_KIND_ADD_CHARGE:
            client_legs = (leg for leg in body.postings.legs if leg.account == pb.ACCOUNT_CLIENT)
            self._added_charges[job_id] -= sum(leg.minor_units for leg in client_legs)
        elif review is not None and review.effect.reversal.kind == pb.REVERSAL_KIND_CHARGE:
            self._added_charges[job_id] -= review.effect.reversal.paid.minor_units
        elif isinstance(body, pb.JobReleased | pb.ReservationEnded):
            self._booking_decision_ids.update(filter(None, [body.decision_id]))
        elif review is None or review.decision_id not in self._booking_decision_ids:
            self._count_bill(job_id, body)

    def _count_bill(self, job_id: str, body: Any) -> None:
        for leg in body.postings.legs:
            if leg.held or leg.line in _NON_BILL_LINES or leg.why in OUTSIDE_BILL:
                continue
            if leg.account == pb.ACCOUNT_CLIENT:
                self._fares[job_id] -= leg.minor_units
            elif leg.account == pb.ACCOUNT_COURIER:
                self._pays[job_id, leg.holder_id] += leg.minor_units

    def _check_cash(self, body: pb.JobCorrected | pb.LostJobCompleted) -> Iterator[str]:
        job = body.job
        cash = sum(stop.cash_taken.minor_units for stop in job.stops)
        yield from _compare(job, "the posted cash", self._cash[job.job_id], cash)

        is_delivered_late = isinstance(body, pb.LostJobCompleted) and job.outcome == pb.JOB_OUTCOME_DELIVERED
        reported_ids = [report.stop for report in getattr(body, "reports", ()) if report.cash.minor_units]
        returns = [stop for stop in job.stops if stop.purpose == pb.STOP_PURPOSE_RETURN]
        if is_delivered_late and job.stops[-1].stop_id in reported_ids and job.job_id not in self._set_cash:
            yield from _compare(job, "the cash at the return", sum(stop.cash_taken.minor_units for stop in returns), 0)

    def _check_bill(self, job: pb.Job) -> Iterator[str]:
        if job.outcome == pb.JOB_OUTCOME_TAKEN_BACK:
            yield from _compare(job, "the posted fare", self._fares[job.job_id] + self._added_charges[job.job_id], 0)
            return

        yield from _compare(job, "the posted fare", self._fares[job.job_id], job.fare.total.minor_units)
        paid = self._pays[job.job_id, job.courier_id]
        if paid or not job.paid_by_hour:
            yield from _compare(job, "the posted pay", paid, job.pay.total.minor_units)

        if job.HasField("pay_share") or job.discount_basis_points or job.tariff_version:
            yield from _check_shared_final_fare(job)
            return

        fare_lines = _sum_by_kind(job.fare)
        pay_lines = _sum_by_kind(job.pay)
        fare_change = fare_lines.pop(pb.PRICE_LINE_KIND_METER, 0)
        pay_change = pay_lines.pop(pb.PRICE_LINE_KIND_METER, 0)
        pay_lines.pop(pb.PRICE_LINE_KIND_TOP_UP, 0)
        is_final = job.job_id in self._set_fares or job.job_id in self._meters
        share = min(pay_lines.total() / max(fare_lines.total(), 1), 1) if fare_lines.total() else 0
        if is_final and abs(pay_change - share * fare_change) > 1:
            yield from _compare(job, "the pay for the final fare", pay_change, round(share * fare_change))


def _check_shared_final_fare(job: pb.Job) -> Iterator[str]:
    """Check the pay for a final fare if it depends on a share or a client's terms, by applying the fare again."""
    for line in select_lines(job.fare, METER)[:1]:
        if job.tariff_version and line.why.code != pb.REASON_CODE_METER and not job.fare.HasField("is_metered"):
            continue  # 0.9.0 and earlier shared this correction differently

        expected = copy_message(job)
        remove_lines(expected.pay, TOP_UP)
        set_final_fare(expected, line.why.values[0].minor_units, line.why.code)
        pay, expected_pay = (sum_lines(select_lines(version.pay, METER)) for version in (job, expected))
        yield from _compare(job, "the pay for the final fare", pay, expected_pay)


def _sum_by_kind(price: pb.Price) -> Counter[int]:
    sums: Counter[int] = Counter()
    for line in price.lines:
        sums[line.kind] += line.minor_units
    return sums


def _compare(job: pb.Job, description: str, actual: int, expected: int) -> Iterator[str]:
    if actual != expected:
        yield f"after its correction, {description} of job {job.job_id} is {actual}, not {expected}"
