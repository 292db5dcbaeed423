"""Pay out the amounts that a courier's GPS data supports, and put the rest on hold.

Command handlers draft events with the full amounts, and the market then passes those events through ``verify_pay``.
This keeps evidence checks out of the code that ends jobs and shifts.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from math import ceil

from dispatcher.core.messages import copy_message
from dispatcher.core.reasons import build_reason, get_why, set_why, to_money_value
from dispatcher.core.times import SECOND, duration, duration_us, occurred_us, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.job_model.cash import compute_unpaid
from dispatcher.market.job_model.loads import extract_courier_part
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    PICKUP_ID,
    count_passed_stops,
    get_route,
    get_stop,
    with_route,
)
from dispatcher.market.payments.evidence import Finding, JobTrail, measure_stalling_us, time_away_us
from dispatcher.market.payments.floors import list_terms
from dispatcher.market.payments.holds import Hold, draft_hold
from dispatcher.market.payments.odometer import Odometer
from dispatcher.market.payments.wages import drop_job_pay
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.whereabouts import TRAIL_GAP_US, is_ride_pickup
from dispatcher.pricing import floors
from dispatcher.pricing.bill import sum_lines
from dispatcher.pricing.prices import (
    METER,
    TOP_UP,
    compute_own_tariff_saving,
    compute_pay_share,
    count_follow_up,
    undo_discount,
)
from dispatcher.pricing.tariffs import BASIS_POINTS, MAX_SUM, div_round_half_up, get_full_line
from gig.v1 import pb

WAITING = pb.PRICE_LINE_KIND_WAITING
DURATION = pb.PLAUSIBILITY_CHECK_DURATION
ENDS_STOP = (pb.PROGRESS_STEP_COMPLETED, pb.PROGRESS_STEP_FAILED)
# Expenses are held if the evidence supports less than this share of their job.
MIN_SHARE_FOR_EXPENSES = 0.5
# Nothing is held if the unsupported amount is at most this share of the supported pay, e.g. after a detour or tunnel.
HOLD_TOLERANCE = 0.1
# A taximeter fare is charged immediately if it exceeds the estimate by no more than this.
METER_TOLERANCE_PERCENT = 20

JobEnding = pb.JobCompleted | pb.JobFailed | pb.JobCancelled


def verify_pay(state: MarketState, drafts: Drafts, now_us: int) -> None:
    """Attach evidence to the drafted events, and hold any amounts that the evidence does not support.

    In a market without phones, such as a replay, couriers' movements are known exactly, so nothing is held.
    """
    drop_job_pay(state, drafts.events)
    if (state.incidents.interrupted or state.incidents.reported_late) and not _is_rebilled(drafts.events):
        _deduct_advances(state, drafts)
    if state.phones is None:
        return

    decision = _Decision(state, list(drafts.events), now_us)
    for event in decision.events:
        body = getattr(event, event.WhichOneof("body") or "")
        decision.record_evidence(body)
        hold = decision.find_hold(body, event.floor)
        if hold is not None and (hold.pay or hold.charges):
            draft_hold(state, hold, body.postings, now_us, drafts)


def _is_rebilled(events: Sequence[pb.Event]) -> bool:
    """Return whether the events accept late reports. Their postings already allow for earlier ones and for holds."""
    return any(event.HasField("lost_job_completed") for event in events)


class _Decision:
    """The events of one decision, and the evidence that they share."""

    def __init__(self, state: MarketState, events: list[pb.Event], now_us: int) -> None:
        self.events = events
        self._state = state
        self._now_us = now_us
        self._by_operator = any(event.HasField("operator_acted") for event in events)
        self._odometers: dict[str, Odometer] = {}  # one decision can end several of a courier's jobs
        self._cash_fare = 0  # the part of the fare paid in cash, according to this decision's report

    def record_evidence(self, body: object) -> None:
        """Record what an event that pays nothing reveals: cash taken, a stop served or a job given up."""
        state = self._state
        match body:
            case pb.CashReported():
                transfers = (transfer for transfer in body.postings.transfers if transfer.account == journal.CLIENT)
                self._cash_fare += sum(transfer.minor_units for transfer in transfers)
            case pb.JobPickedUp():
                _record_stop(state, body, self._get_odometer(body.courier_id), PICKUP_ID, self._now_us)
            case pb.StopReported() if body.step in ENDS_STOP:
                _record_stop(state, body, self._get_odometer(body.courier_id), body.stop, self._now_us)
            case pb.JobReleased() if not body.postings.legs:
                odometer = self._get_odometer(body.courier_id)
                trail = JobTrail(state, state.jobs[body.job_id], odometer, self._now_us)
                body.unproven_basis_points = _to_unproven_basis_points(trail.assess())
                body.odometer.CopyFrom(odometer.reading)

    def find_hold(self, body: object, floor: pb.FloorWork) -> Hold | None:
        """Return the amounts to hold from an event's payments, or None if it needs no evidence."""
        state = self._state
        match body:
            case pb.JobReleased() if body.postings.legs:
                return _verify_release(state, body, floor, self._get_odometer(body.courier_id), self._now_us)
            case pb.JobCompleted() | pb.JobFailed() | pb.JobCancelled() if body.courier_id:
                if _is_rebilled(self.events):
                    return self._verify_vouched(body, floor)
                return self._verify_ending(body, floor)
            case pb.JobHandedOver():
                return self._verify_vouched(body, floor)
            case pb.ExpenseAdded() if state.jobs[body.job_id].holds_expenses:
                return _hold_late_expense(state, body)
            case pb.ReservationEnded() if not self._by_operator:
                return _verify_reservation(state, body)
            case pb.CourierOffline() if body.top_up.minor_units or floors.ONLINE in state.job_rules.period_counts:
                return _verify_shift(state, body, self._now_us)
            case pb.PeriodSettled() if body.top_up.minor_units:
                return _verify_period(state, body, self._get_odometer(body.courier_id), self._now_us)
        return None

    def _verify_ending(self, body: JobEnding, floor: pb.FloorWork) -> Hold:
        # A simulated phone does not drive the route that a trace recorded.
        if not (body.occurred.by_operator or self._state.jobs[body.job_id].HasField("recorded")):
            odometer = self._get_odometer(body.courier_id)
            return _verify_job(
                self._state, body, floor, odometer, self._now_us, self._cash_fare, by_operator=self._by_operator
            )

        # By recording the job's end, an operator vouches for the whole trip, so only the taximeter is checked.
        metered_jobs = (event.stop_changed.job for event in self.events if event.HasField("stop_changed"))
        job = next(metered_jobs, self._state.jobs[body.job_id])
        bill = _Bill.from_event(job, body)
        _check_final_fare(bill, job, Finding(1.0), self._cash_fare)
        return bill.hold

    def _verify_vouched(self, body: JobEnding | pb.JobHandedOver, floor: pb.FloorWork) -> Hold | None:
        """Return the hold on the top-up of a courier whose route an operator vouches for, but not its duration."""
        if floor.due_minor_units <= floor.earned_minor_units:
            return None

        job = self._state.jobs[body.job_id]
        finding = JobTrail(self._state, job, self._get_odometer(body.courier_id), self._now_us).assess()
        bill = _Bill(journal.to_price_lines(body.postings, journal.COURIER), [], Hold(body.courier_id, job))
        _check_floor(self._state, bill, job, floor, finding.excess_us, self._now_us)
        return bill.hold

    def _get_odometer(self, courier_id: str) -> Odometer:
        if courier_id not in self._odometers:
            self._odometers[courier_id] = Odometer(self._state, courier_id, self._now_us)
        return self._odometers[courier_id]


# --- Jobs


def hold_new_bill(
    state: MarketState,
    job: pb.Job,
    postings: pb.Postings,
    drafts: Drafts,
    *,
    checks_meter: bool,
    keeps_holds: bool = False,
) -> None:
    """Hold the parts of an operator's new bill that remain unverified: a previously held top-up and a high meter fare.

    Args:
        state: The market.
        job: The completed job. Its totals are updated in place.
        postings: The difference between the old and new bills. Entries for the held amounts are appended.
        drafts: Receives the flag and its review.
        checks_meter: False if the operator set the fare.
        keeps_holds: Whether nobody has vouched for the trip, so that the new bill only caps what was held.
    """
    pay_lines = [] if job.paid_by_hour else list(map(copy_message, job.pay.lines))
    bill = _Bill(pay_lines, list(map(copy_message, job.fare.lines)), Hold(job.courier_id, job))

    released_top_up = sum(leg.minor_units for leg in postings.legs if leg.held and leg.line == TOP_UP)
    if bill.withhold(released_top_up, 0, TOP_UP):
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_ODOMETER, 0)
    if checks_meter:
        _check_final_fare(bill, job, Finding(1.0), cash_fare=0)
    if keeps_holds:
        pay = _compute_still_held(postings, journal.COURIER, 1) - sum_lines(bill.hold.pay)
        charge = _compute_still_held(postings, journal.CLIENT, -1) - sum_lines(bill.hold.charges)
        if bill.withhold(pay, charge):
            _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_ODOMETER, 0)

    if state.phones is not None and (bill.hold.pay or bill.hold.charges):
        held = pb.Postings()
        draft_hold(state, bill.hold, held, drafts.now_us, drafts)
        journal.record(job.money, held)
        postings.MergeFrom(held)


def _compute_still_held(difference: pb.Postings, account: pb.Account.ValueType, sign: int) -> int:
    """Return how much of the hold that a new bill releases is left after that bill's reductions."""
    legs = [leg for leg in difference.legs if leg.account == account and leg.line not in journal.PASSED_ON]
    return min(sum(sign * leg.minor_units for leg in legs if leg.held), sum(sign * leg.minor_units for leg in legs))


def _deduct_advances(state: MarketState, drafts: Drafts) -> None:
    """Deduct any advance already paid for late reports from the courier's pay for each job that is ending."""
    for event in drafts.events:
        body = getattr(event, event.WhichOneof("body") or "")
        if not isinstance(body, JobEnding):
            continue
        interrupted_job = state.incidents.find_interrupted(body.job_id, body.courier_id)
        if interrupted_job is None:
            continue

        advance = min(
            interrupted_job.advance_minor_units, journal.sum_earnings_with_held(body.postings, body.courier_id)
        )
        if advance:
            currency = state.policy.currency_code
            why = build_reason(pb.REASON_CODE_LATE_WORK, to_money_value(0, currency), to_money_value(advance, currency))
            line = pb.PriceLine(kind=journal.BASE, minor_units=-advance, why=why)
            body.postings.MergeFrom(journal.build_platform_payment(journal.COURIER, body.courier_id, currency, line))


@dataclass(slots=True)
class _Bill:
    """A job's price lines, split into pay and charges that are due immediately and amounts that are held."""

    pay: list[pb.PriceLine]
    charges: list[pb.PriceLine]
    hold: Hold
    # The platform-funded pay that needs no evidence, because it is due to an outage.
    outage_pay: int = 0

    @classmethod
    def from_event(cls, job: pb.Job, body: JobEnding) -> _Bill:
        """Build the bill from the event that ends a job, with nothing held yet."""
        charges = journal.to_price_lines(body.postings, journal.CLIENT)
        if isinstance(body, pb.JobCompleted) or (isinstance(body, pb.JobFailed) and body.returned):
            charges = [copy_message(line) for line in (*job.fare.lines, body.fare_waiting)]
        return cls(journal.to_price_lines(body.postings, journal.COURIER), charges, Hold(job.courier_id, job))

    def compute_platform_pay(self, vouched_pay: int) -> int:
        """Return the pay that the client's charges, an operator's word and an outage do not account for."""
        return max(sum_lines(self.pay) - max(sum_lines(self.charges) + self.outage_pay, vouched_pay), 0)

    def withhold(self, pay: int, charge: int, kind: pb.PriceLineKind.ValueType | None = None) -> bool:
        """Hold up to the given amounts, optionally from one kind of line only. Return whether anything was held."""
        held_pay = _take(self.pay, pay, kind)
        held_charges = _take(self.charges, charge, kind)
        self.hold.pay += held_pay
        self.hold.charges += held_charges
        return bool(held_pay or held_charges)


def _record_stop(
    state: MarketState,
    body: pb.JobPickedUp | pb.StopReported,
    odometer: Odometer,
    stop_id: int,
    now_us: int,
) -> None:
    job = state.jobs[body.job_id]
    at_us = occurred_us(body, now_us)
    trail = JobTrail(state, job, odometer, now_us)
    stop = get_route(job).index(get_stop(job, stop_id))

    if body.occurred.by_operator:
        trail.vouch(stop, at_us)
    else:
        trail.leave(stop, at_us)
        _check_waiting(state, trail, body, stop, at_us)

    body.evidence.CopyFrom(trail.record)
    body.odometer.CopyFrom(odometer.reading)


def _check_waiting(
    state: MarketState,
    trail: JobTrail,
    body: pb.JobPickedUp | pb.StopReported | pb.JobCompleted | pb.JobFailed,
    stop: int,
    at_us: int,
) -> None:
    """Record the waiting charges and pay that accrued at a stop while the courier was elsewhere or the server down."""
    if not (body.fare_waiting.minor_units or body.pay_waiting.minor_units):
        return

    job = trail.job
    record = trail.record
    arrived_us = timestamp_us(get_route(job)[stop].arrive_time)
    # If an outage delayed a step that has no time, later fixes show a courier who has rightly left.
    left_us = at_us if body.HasField("occurred") else state.outages.find_earliest_us(job, at_us)
    absent_us = trail.absent_us(stop, arrived_us, max(left_us, arrived_us))
    if downtime_us := state.outages.measure_downtime_us(arrived_us, at_us):
        record.downtime_pay_minor_units += _price_part(body.pay_waiting, state.pay_tariff(job), downtime_us)

    record.absent.CopyFrom(duration(duration_us(record.absent) + absent_us))
    if not is_ride_pickup(job, stop):  # a rider was never charged for that time
        record.absent_fare_minor_units += _price_part(body.fare_waiting, state.fare_tariff(job), absent_us)
    record.absent_pay_minor_units += _price_part(body.pay_waiting, state.pay_tariff(job), absent_us)


def _price_part(waiting: pb.PriceLine, tariff: pb.Tariff | None, part_us: int) -> int:
    """Return how much of a waiting line accrued during a part of the wait, in minor units."""
    if tariff is None:
        return 0

    full_amount = get_full_line(waiting).minor_units
    part_amount = min(full_amount, div_round_half_up(tariff.waiting_per_minute * part_us, 60 * SECOND))
    return div_round_half_up(waiting.minor_units * part_amount, max(full_amount, 1))


def _verify_job(
    state: MarketState,
    body: JobEnding,
    floor: pb.FloorWork,
    odometer: Odometer,
    now_us: int,
    cash_fare: int,
    *,
    by_operator: bool,
) -> Hold:
    """Return the amounts to hold when a job ends. ``cash_fare`` is the cash paid according to the final report.

    Pay in excess of the client's charges is funded by the platform. Unless an operator ends the job, this is paid only
    for the supported share of the job, and only as far as the odometer justifies it. An operator who calls off a
    delivery vouches for its fare and agreed pay, but not for the duration of the return trip. Nobody vouches for a
    floor's top-up by ending a job early.
    """
    job = state.jobs[body.job_id]
    is_called_off = job.follow_up.called_off_by == pb.ACTOR_OPERATOR
    vouched_pay = job.pay.total.minor_units if is_called_off else 0
    if by_operator:
        vouched_pay = MAX_SUM

    if isinstance(body, pb.JobFailed) and body.HasField("pay"):  # dropped follow-ups need no evidence
        job = with_route(job, get_route(job)[: count_passed_stops(job)])
        count_follow_up(job.follow_up, job, body.fare, body.pay)
        state = state.with_jobs(job)

    # If contact was lost, the time spent waiting for the phone does not count towards the job's duration.
    is_lost = isinstance(body, pb.JobFailed) and body.by == pb.ACTOR_RULE
    until_us = timestamp_us(state.couriers[job.courier_id].silent_since) if is_lost else now_us
    trail = JobTrail(state, job, odometer, until_us)
    at_us = occurred_us(body, now_us)
    lost_share = trail.measure_lost_share(at_us) if state.outages.recent else 0.0
    finding = trail.assess(is_abandoned=isinstance(body, pb.JobFailed) and not body.returned, lost_share=lost_share)
    body.unproven_basis_points = _to_unproven_basis_points(finding)

    bill = _Bill.from_event(job, body)
    # HOLD_TOLERANCE is for gaps in GPS data. It must not make a false arrival at a ride's pickup worth a little.
    was_absent = is_ride_pickup(job, FIRST) and trail.record.absent_pay_minor_units > 0
    if isinstance(body, pb.JobCancelled):
        _check_fee(bill, trail, body, at_us, by_operator=by_operator)
    else:
        _check_waiting(state, trail, body, LAST, at_us)
        _check_fare(bill, trail, finding, body, at_us, by_operator=by_operator or is_called_off)

    if not job.HasField("recorded"):
        _check_floor(state, bill, job, floor, finding.excess_us if by_operator else 0, now_us)

    if state.outages.recent:
        bill.outage_pay = _compute_outage_pay(state, trail, body, floor, at_us) + round(
            lost_share * sum_lines(bill.pay)
        )
    # Compute this after holding charges, because the platform funds the pay that a held charge would have covered.
    bill.withhold(ceil(bill.compute_platform_pay(vouched_pay) * (1 - finding.share)), 0)

    # Expenses with ``after_end`` come from late reports that an operator has already accepted.
    own_expenses = (expense for expense in extract_courier_part(job).expenses if not expense.after_end)
    expenses = journal.build_expense_lines(own_expenses) if holds_expenses(body) else []
    bill.hold.pay += expenses
    bill.hold.charges += expenses
    bill.hold.facts += finding.facts
    if job.paid_by_hour:  # hourly couriers get no per-job pay, so hold only the expenses
        bill.hold = Hold(job.courier_id, job, pay=expenses, charges=expenses, facts=[*finding.facts])

    held_amount = max(sum_lines(bill.hold.pay), sum_lines(bill.hold.charges))
    if held_amount <= HOLD_TOLERANCE * finding.share * sum_lines(bill.pay) and not was_absent:
        bill = replace(_Bill.from_event(job, body), outage_pay=bill.outage_pay)  # hold nothing

    _check_final_fare(bill, job, finding, cash_fare)
    if by_operator:
        vouched_pay = sum_lines(line for line in bill.pay if line.kind != TOP_UP)
    _check_odometer(bill, odometer, job, vouched_pay)
    if state.outages.recent and state.clocks[job.courier_id].period_start_us:
        odometer.excuse_downtime(job, at_us)
    body.odometer.CopyFrom(odometer.reading)
    return bill.hold


def _compute_outage_pay(state: MarketState, trail: JobTrail, body: JobEnding, floor: pb.FloorWork, at_us: int) -> int:
    """Return what the platform pays for a job's downtime: waiting, a fee that the client is spared, and the floor."""
    amount = trail.record.downtime_pay_minor_units
    arrived_us = timestamp_us(trail.job.stops[FIRST].arrive_time)
    if isinstance(body, pb.JobCancelled) and arrived_us and state.outages.measure_downtime_us(arrived_us, at_us):
        lines = journal.to_price_lines(body.postings, journal.COURIER)
        amount += sum_lines(line for line in lines if line.kind != TOP_UP)

    if floor.due_minor_units > floor.earned_minor_units and any(
        span.HasField("counted_downtime") for span in floor.spans
    ):
        uptime = {
            span.counts: (max(duration_us(span.time) - duration_us(span.counted_downtime), 0), span.metres)
            for span in floor.spans
        }
        amount += floor.due_minor_units - floors.compute_highest_floor(list_terms(state, floor, floors.JOB), uptime)
    return amount


def _verify_release(
    state: MarketState, body: pb.JobReleased, floor: pb.FloorWork, odometer: Odometer, now_us: int
) -> Hold:
    """Return the amounts to hold for a postponed or reassigned job, treating it as if the client had cancelled it."""
    cancelled = pb.JobCancelled(
        job_id=body.job_id, by=pb.ACTOR_CLIENT, postings=body.postings, came_no_nearer=body.came_no_nearer
    )
    hold = _verify_job(state, cancelled, floor, odometer, now_us, 0, by_operator=False)
    body.unproven_basis_points = cancelled.unproven_basis_points
    body.odometer.CopyFrom(cancelled.odometer)
    return hold


def _check_final_fare(bill: _Bill, job: pb.Job, finding: Finding, cash_fare: int) -> None:
    """Hold any part of the fare that only the driver attests to and that is still unpaid, along with its share of pay.

    This covers ride extensions that GPS data does not confirm, and taximeter fares far above the supported estimate.
    """
    meter_lines = [line for line in job.fare.lines if line.kind == METER]
    if not (meter_lines or job.end_here_minor_units):
        return

    fare = job.fare.total.minor_units
    estimate = fare - sum_lines(meter_lines)
    unproven = min(job.end_here_minor_units, ceil(estimate * (1 - finding.share)))
    limit = estimate - unproven if unproven > HOLD_TOLERANCE * finding.share * estimate else estimate
    if meter_lines:
        limit += compute_own_tariff_saving(job) * limit // max(estimate, 1)  # a taximeter shows the policy's fare
        limit += limit * METER_TOLERANCE_PERCENT // 100

    excess = min(fare - limit, compute_unpaid(job, fare) - cash_fare)
    if excess <= 0:
        return

    bill.withhold(compute_pay_share(job, undo_discount(job, excess)), excess)
    bill.hold.facts += [fact for fact in finding.facts if fact not in bill.hold.facts]
    if meter_lines:
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_METER, 0)


def _check_floor(state: MarketState, bill: _Bill, job: pb.Job, floor: pb.FloorWork, slow_us: int, now_us: int) -> None:
    """Hold the top-up for stalling on the way to the pickup, and for the ``slow_us`` that the job took too long."""
    if floor.due_minor_units <= floor.earned_minor_units:
        return

    work = dict(floors.read_work(floor))
    stalled_us = sum(
        measure_stalling_us(state, job, span, now_us) for span in floor.spans if span.counts == floors.ENGAGED
    )
    for counts, (time_us, metres) in work.items():
        doubted_us = max(stalled_us, slow_us) if counts == floors.ENGAGED else slow_us
        work[counts] = max(time_us - doubted_us, 0), metres

    supported = floors.compute_highest_floor(list_terms(state, floor, floors.JOB), work)
    if bill.withhold(floor.due_minor_units - supported, 0, TOP_UP):
        _add_fact(bill.hold, DURATION, max(stalled_us, slow_us))


def _check_odometer(bill: _Bill, odometer: Odometer, job: pb.Job, vouched_pay: int) -> None:
    """Hold platform-funded pay that the odometer does not justify."""
    from_platform = bill.compute_platform_pay(vouched_pay)
    if not from_platform:
        return

    shortfall = from_platform - odometer.draw(job, from_platform)
    if shortfall > 0:
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_ODOMETER, 0, _take(bill.pay, shortfall))


def _check_fee(bill: _Bill, trail: JobTrail, body: pb.JobCancelled, at_us: int, *, by_operator: bool) -> None:
    """Hold a cancellation's fee or waiting pay unless GPS data shows the courier heading for the pickup or there."""
    if body.came_no_nearer and bill.withhold(pay=MAX_SUM, charge=0):
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_PICKUP_PROGRESS, 0)

    arrived_us = timestamp_us(trail.job.stops[FIRST].arrive_time)
    if not arrived_us:
        return

    waited_us = at_us - arrived_us
    absent_us = trail.absent_us(FIRST, arrived_us, at_us)
    if 2 * absent_us <= waited_us and not body.is_fee_waived:  # the courier was there for at least half of the wait
        return

    is_false_arrival = absent_us == waited_us or is_ride_pickup(trail.job, FIRST)
    if body.by == pb.ACTOR_COURIER or (is_false_arrival and not by_operator):
        is_held = bill.withhold(pay=MAX_SUM, charge=MAX_SUM)
    else:
        is_held = bill.withhold(pay=MAX_SUM, charge=0, kind=WAITING) | bill.withhold(MAX_SUM, 0, TOP_UP)
    if is_held:
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_WAITING, absent_us)


def _check_fare(
    bill: _Bill,
    trail: JobTrail,
    finding: Finding,
    body: pb.JobCompleted | pb.JobFailed,
    at_us: int,
    *,
    by_operator: bool,
) -> None:
    """Hold trip charges that neither the client nor GPS data can confirm, along with the corresponding pay."""
    job = trail.job
    record = trail.record
    is_done = isinstance(body, pb.JobCompleted) or body.returned
    if bill.withhold(record.absent_pay_minor_units, record.absent_fare_minor_units, WAITING):
        _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_WAITING, duration_us(record.absent))

    # A second attempt or return relies on the courier's claim that nobody was there, so it needs full evidence.
    if not by_operator:
        is_driven = is_done and (finding.share == 1 or trail.is_plausible_short_trip())
        is_supported = is_driven and _waited_for_windows(job, at_us)
        if not is_supported and bill.withhold(job.follow_up.pay_minor_units, job.follow_up.fare_minor_units):
            _add_fact(bill.hold, pb.PLAUSIBILITY_CHECK_FOLLOW_UP, 0)

    if isinstance(body, pb.JobFailed) and not by_operator:
        unserved = ceil(sum_lines(bill.charges) * (1 - trail.served_share()))
        bill.withhold(unserved, unserved)

    if body.fare_waiting.minor_units and any(fact.check == DURATION for fact in finding.facts):
        # Once the client has left at the last stop, they cannot see how long the courier stays there.
        bill.withhold(body.pay_waiting.minor_units, body.fare_waiting.minor_units, WAITING)


def _waited_for_windows(job: pb.Job, last_us: int) -> bool:
    """Return whether the courier waited for the time window of every stop after the pickup, e.g. a second attempt."""
    for stop in get_route(job)[1:]:
        ended_us = timestamp_us(stop.end_time) or last_us
        if ended_us + TRAIL_GAP_US < timestamp_us(stop.after):
            return False
    return True


def holds_expenses(body: JobEnding) -> bool:
    """Return whether the expenses of the job that this event ends are held, including any added later."""
    return body.unproven_basis_points > (1 - MIN_SHARE_FOR_EXPENSES) * BASIS_POINTS


def _hold_late_expense(state: MarketState, body: pb.ExpenseAdded) -> Hold:
    lines = journal.build_expense_lines([body.expense])
    fact = pb.ImplausibleFact(check=pb.PLAUSIBILITY_CHECK_LATE_EXPENSE)
    return Hold(body.courier_id, state.jobs[body.job_id], pay=lines, charges=lines, facts=[fact])


def _verify_reservation(state: MarketState, body: pb.ReservationEnded) -> Hold:
    """Return a hold on the part of a reservation's compensation that the client does not pay for."""
    pay = journal.to_price_lines(body.postings, journal.COURIER)
    charges = journal.to_price_lines(body.postings, journal.CLIENT)
    held_pay = _take(pay, sum_lines(pay) - sum_lines(charges))

    fact = pb.ImplausibleFact(check=pb.PLAUSIBILITY_CHECK_PICKUP_PROGRESS)
    return Hold(body.courier_id, state.jobs[body.job_id], pay=held_pay, facts=[fact])


def _to_unproven_basis_points(finding: Finding) -> int:
    return ceil((1 - finding.share) * BASIS_POINTS)


# --- Pay floors for shifts and pay periods


def _verify_shift(state: MarketState, body: pb.CourierOffline, now_us: int) -> Hold:
    """Return a hold on the part of the hourly floor that accrued while the courier was away."""
    courier_id = body.courier_id
    online_us = state.clocks[courier_id].measure_online_us(timestamp_us(state.couriers[courier_id].online_time), now_us)
    away_us = time_away_us(state, state.courier_index[courier_id], now_us)
    if floors.ONLINE in state.job_rules.period_counts:
        body.away.CopyFrom(duration(away_us))

    terms = state.shift_floors(courier_id, now_us)
    due = floors.compute_highest_floor(terms, dict.fromkeys(floors.TIME_ONLINE, (online_us, 0)))
    supported = floors.compute_highest_floor(terms, dict.fromkeys(floors.TIME_ONLINE, (online_us - away_us, 0)))
    return _build_floor_hold(body, due, supported, pb.PLAUSIBILITY_CHECK_ONLINE_TIME, away_us)


def _verify_period(state: MarketState, body: pb.PeriodSettled, odometer: Odometer, now_us: int) -> Hold:
    """Return a hold on the part of a pay period's floor that the evidence does not support."""
    courier = state.couriers[body.courier_id]
    clock = state.clocks[body.courier_id]

    # Include the work done so far on jobs in progress.
    findings = [JobTrail(state, state.jobs[job_id], odometer, now_us).assess() for job_id in courier.job_ids]
    open_share = max(map(_to_unproven_basis_points, findings), default=0)
    unchecked_us = clock.unchecked_until(courier.state, now_us)
    unproven_us = clock.unproven_us + div_round_half_up(unchecked_us * open_share, BASIS_POINTS)
    unproven_m = clock.unproven_metres + div_round_half_up(clock.unchecked_metres * open_share, BASIS_POINTS)
    unproven_m = max(unproven_m, clock.unshown_at(odometer.total.metres))

    terms = state.period_floors(body.courier_id)
    work = clock.period_work(courier.state, now_us)
    away_us = clock.away_us
    if courier.state != pb.COURIER_STATE_OFFLINE:
        away_us += time_away_us(state, state.courier_index[body.courier_id], now_us)

    supported_work = {}
    for kind, (time_us, metres) in work.items():
        doubted_us = away_us if kind == floors.ONLINE else unproven_us
        supported_work[kind] = max(time_us - doubted_us, 0), max(metres - unproven_m, 0)

    due = floors.compute_highest_floor(terms, work)
    supported = floors.compute_highest_floor(terms, supported_work)
    if all(floor.counts == floors.ONLINE for floor in terms):
        return _build_floor_hold(body, due, supported, pb.PLAUSIBILITY_CHECK_ONLINE_TIME, away_us)
    return _build_floor_hold(body, due, supported, pb.PLAUSIBILITY_CHECK_ENGAGED_TIME, unproven_us)


def _build_floor_hold(
    body: pb.CourierOffline | pb.PeriodSettled,
    due: int,
    supported: int,
    check: pb.PlausibilityCheck.ValueType,
    time_us: int,
) -> Hold:
    """Return a hold on a top-up for the difference between the floor ``due`` and the floor the evidence supports."""
    hold = Hold(body.courier_id)
    if due - supported > HOLD_TOLERANCE * supported:
        held_pay = _take(journal.to_price_lines(body.postings, journal.COURIER), due - supported)
        _add_fact(hold, check, time_us, held_pay)
    return hold


# --- Lines


def _add_fact(
    hold: Hold, check: pb.PlausibilityCheck.ValueType, time_us: int, pay: Sequence[pb.PriceLine] = ()
) -> None:
    hold.pay += pay
    hold.facts.append(pb.ImplausibleFact(check=check, elapsed=duration(time_us)))


def _take(
    lines: Sequence[pb.PriceLine], amount: int, kind: pb.PriceLineKind.ValueType | None = None
) -> list[pb.PriceLine]:
    """Remove up to ``amount`` from the lines, last line first, optionally filtered by kind. Return what was removed."""
    amount = min(amount, sum_lines(lines))  # a negative line reduces what can be held
    parts: list[pb.PriceLine] = []
    for line in reversed(lines):
        part = min(amount, line.minor_units)
        if part > 0 and kind in (None, line.kind):
            parts.insert(0, set_why(pb.PriceLine(kind=line.kind, minor_units=part), get_why(line)))
            line.minor_units -= part
            amount -= part
    return parts
