"""Top up pay to the floors of a job, a shift and a pay period.

Rules draft an ending without its top-up, and ``apply_floors`` then completes all events of the decision in order. No
ending can therefore forget a floor, and a shift that ends in the same decision sees the top-ups of its last jobs.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from dispatcher.core.events import event_body
from dispatcher.core.ids import new_id
from dispatcher.core.messages import copy_message
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import LATEST_US, duration, duration_us, occurred_us, timestamp, timestamp_us
from dispatcher.ledger import journal
from dispatcher.ledger.settled_floors import compute_correction_top_up
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import extract_courier_part, has_load
from dispatcher.market.job_model.stops import FIRST, end_stop
from dispatcher.market.payments.counted_work import Stint, WorkCounter, recount
from dispatcher.market.payments.downtime import list_unpaid, list_unpaid_after_reports
from dispatcher.market.payments.evidence import has_stood_still
from dispatcher.market.payments.wages import is_paid_per_job
from dispatcher.market.shared.updates import Ending
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.driven_distance import measure_last_leg
from dispatcher.pricing import floors
from dispatcher.pricing.prices import TOP_UP
from dispatcher.pricing.tariffs import MAX_JOB_AMOUNT
from gig.v1 import pb


def apply_floors(state: MarketState, events: Sequence[pb.Event], now_us: int) -> None:
    """Add the top-ups to one decision's events, and log the work that each floor counted in ``Event.floor``."""
    if not (state.job_rules.has_floor or state.policy_history.earlier or state.payments.settled_floors):
        return

    counters: dict[str, WorkCounter] = {}
    job_pay = Counter[str]()
    for event in events:
        match body := event_body(event):
            case pb.JobCompleted() | pb.JobFailed() | pb.JobCancelled() | pb.JobReleased() | pb.JobHandedOver():
                _top_up_job(state, event, events, counters, now_us)
                job_pay[body.courier_id] += journal.sum_earnings_with_held(body.postings, body.courier_id)
            case pb.CourierOffline() if not state.is_hourly(body.courier_id):
                _top_up_shift(state, event, job_pay[body.courier_id], now_us)
            case pb.PeriodSettled():
                _top_up_period(state, event, now_us)
            case pb.OperatorActed() if body.HasField("work_time"):
                _top_up_correction(state, body)


# --- Jobs


def _top_up_job(
    state: MarketState, event: pb.Event, events: Sequence[pb.Event], counters: dict[str, WorkCounter], now_us: int
) -> None:
    body = event_body(event)
    courier_id = body.courier_id
    if not (courier_id and is_paid_per_job(state, body.job_id, courier_id)):
        return

    job = _find_drafted_job(state, body.job_id, events)
    rebilled = next((other.lost_job_completed for other in events if other.HasField("lost_job_completed")), None)
    terms = state.job_floors(job)
    if not terms or (rebilled and courier_id in (rebilled.courier_id, rebilled.job.courier_id)):
        return  # accepted reports have their floor from ``rebuild_top_up``

    work = event.floor
    was_forfeited = work.is_forfeited  # a preview has no GPS data, so it keeps what was logged
    work.CopyFrom(_begin_job_work(state, job))
    work.is_forfeited = was_forfeited or _earns_nothing(state, job, body, now_us)
    stint = _build_stint(state, job, body, now_us)
    has_arrived = job.stops[FIRST].HasField("arrive_time") and job.state != lifecycle.PICKED_UP
    work.waives_minimum = work.is_forfeited or not (stint.has_load or has_arrived)

    if courier_id not in counters:
        counters[courier_id] = WorkCounter(state, stint, measure_last_leg(state, event))
    kinds = sorted({floor.counts for floor in terms})
    if work.is_forfeited and getattr(body, "came_no_nearer", False):
        on_appeal = copy_message(work)
        on_appeal.is_forfeited = False
        counters[courier_id].count(on_appeal, stint, kinds)
        _build_top_up(state, on_appeal, floors.JOB, 0)
        work.forfeited_minor_units = on_appeal.due_minor_units

    counters[courier_id].count(work, stint, kinds)
    interrupted = state.incidents.find_interrupted(job.job_id, courier_id)
    if interrupted and isinstance(body, pb.JobReleased | pb.JobHandedOver):  # other endings deduct an advance
        work.carried_minor_units += interrupted.advance_minor_units

    earned = journal.sum_earnings_with_held(body.postings, courier_id)
    top_up = _post_top_up(state, event, floors.JOB, earned + work.carried_minor_units)
    _mark_highest_span(state, work, terms)
    counters[courier_id].finish(job.job_id, work)

    if top_up and isinstance(body, pb.JobReleased) and not body.decision_id:
        body.decision_id = new_id(state.market_id, state.secret, "cancellation", event.sequence, 0)
    if top_up and rebilled:  # that event replaces the job, including its totals
        rebilled.job.money.pay_minor_units += top_up
        rebilled.job.money.platform_minor_units -= top_up


def _mark_highest_span(state: MarketState, work: pb.FloorWork, terms: Sequence[floors.Terms]) -> None:
    """Mark the kind of work that gave a job's floor, if another job could count the same minutes as the other kind."""
    job_floors = floors.list_floors_settled_by(floors.JOB, *state.policies_since(work.first_policy_version))
    if work.spans and len({floor.counts for floor in job_floors}) > 1:
        amounts = floors.read_work(work)

        def compute_due(span: pb.CountedSpan) -> int:
            return floors.compute_highest_floor((floor for floor in terms if floor.counts == span.counts), amounts)

        max(work.spans, key=compute_due).sets_floor = True


def _find_drafted_job(state: MarketState, job_id: str, events: Iterable[pb.Event]) -> pb.Job:
    """Return a job with the changes and the pickup that the decision has drafted before it ends."""
    job = state.jobs[job_id]
    for event in events:
        if event.HasField("job_released") and event.job_released.job_id == job_id:
            break
        if event.HasField("stop_changed") and event.stop_changed.job.job_id == job_id:
            job = event.stop_changed.job
        elif event.HasField("job_picked_up") and event.job_picked_up.job_id == job_id:
            job = copy_message(job)
            picked_up_us = occurred_us(event.job_picked_up, timestamp_us(event.time))
            end_stop(job, job.stops[FIRST], timestamp(picked_up_us))
    return job


def _earns_nothing(state: MarketState, job: pb.Job, body: Ending, now_us: int) -> bool:
    """Return whether the courier gave the job up before the pickup, or never set off for it."""
    if isinstance(body, pb.JobReleased) and body.fault == pb.FAULT_COURIER:
        return True
    return isinstance(body, pb.JobReleased | pb.JobCancelled) and has_stood_still(state, job, now_us)


def _build_stint(state: MarketState, job: pb.Job, body: Ending, now_us: int) -> Stint:
    part = extract_courier_part(job)
    end_us = occurred_us(body, now_us)
    unpaid = list_unpaid(state, body.courier_id, end_us)
    if isinstance(body, pb.JobCompleted) or (isinstance(body, pb.JobFailed) and body.returned):
        return Stint(part, end_us, has_load=True, trip_metres=part.trip_distance_metres, unpaid=unpaid)

    is_own_report = isinstance(body, pb.JobFailed) and body.by in (pb.ACTOR_UNSPECIFIED, pb.ACTOR_COURIER)
    courier = state.couriers[body.courier_id]
    if courier.HasField("silent_since") and not is_own_report:
        end_us = min(end_us, timestamp_us(courier.silent_since))
    elif isinstance(body, pb.JobReleased) and body.silent:
        last_step_us = state.clocks[body.courier_id].counted_until_us
        end_us = max(end_us - duration_us(state.policy.couriers.silence_limit), last_step_us)

    trip_metres = body.distance_metres if isinstance(body, pb.JobHandedOver) and has_load(job) else None
    return Stint(part, end_us, has_load(job), trip_metres, unpaid)


def _begin_job_work(state: MarketState, job: pb.Job) -> pb.FloorWork:
    assigned_us = timestamp_us(job.assign_time)
    work = _begin_work(state, job.policy_version, assigned_us, assigned_us)
    work.job_kind = job.kind
    return work


# --- Jobs that are billed again


def find_logged_floor(
    history: Iterable[pb.Event], courier_id: str, since_us: int = 0, until_us: int = LATEST_US
) -> pb.Event | None:
    """Return the newest of a job's events that logged a floor for work that a courier began within an interval."""
    for event in history:
        if event.floor.spans and since_us <= timestamp_us(event.floor.spans[FIRST].start_time) <= until_us:
            job = event.lost_job_completed.job if event.HasField("lost_job_completed") else event_body(event)
            if job.courier_id == courier_id:
                return event
    return None


def keep_top_up(state: MarketState, logged: pb.Event, earned: int, until_us: int = 0) -> pb.PriceLine | None:
    """Return the top-up to a logged floor for a new pay. Accepted reports extend its time up to ``until_us``."""
    work = copy_message(logged.floor)
    for span in work.spans:
        if not span.is_deferred:
            span.time.CopyFrom(duration(duration_us(span.time) + max(until_us - timestamp_us(span.end_time), 0)))

    line = _build_top_up(state, work, floors.JOB, earned + work.carried_minor_units)
    due = logged.floor.due_minor_units  # the policy that set this amount may have been replaced
    if work.due_minor_units == due or (work.due_minor_units > due and work.spans != logged.floor.spans):
        return line
    shortfall = due - work.earned_minor_units
    return pb.PriceLine(kind=TOP_UP, minor_units=shortfall, why=journal.CORRECTION) if shortfall > 0 else None


def find_replaced_top_up(job: pb.Job, history: Sequence[pb.Event]) -> int:
    """Return the top-up that a finished job's courier got when it was taken from them. Its new floor replaces that."""
    assigned_us = timestamp_us(extract_courier_part(job).assign_time)
    logged = find_logged_floor(history, job.courier_id, assigned_us, timestamp_us(job.end_time)) or pb.Event()
    legs = logged.job_released.postings.legs
    return sum(
        leg.minor_units for leg in legs if leg.account == journal.COURIER and leg.line == TOP_UP and not leg.held
    )


def rebuild_top_up(
    state: MarketState, job: pb.Job, end_us: int, earned: int, history: Sequence[pb.Event], replaced: int = 0
) -> tuple[pb.PriceLine | None, pb.FloorWork | None]:
    """Return the top-up and the counted work for the last part of a job, which its courier finished at ``end_us``.

    ``replaced`` is an earlier top-up for that part which is being taken back.
    """
    terms = state.job_floors(job)
    if not terms or job.courier_id not in state.clocks:
        return None, None

    part = extract_courier_part(job)
    logged = find_logged_floor(history, job.courier_id, timestamp_us(part.assign_time), end_us) or pb.Event()
    work = _begin_job_work(state, job)
    work.carried_minor_units = logged.floor.carried_minor_units
    work.carried_minor_units += journal.sum_earnings_with_held(logged.job_released.postings, job.courier_id) - replaced

    unpaid = list_unpaid_after_reports(state, part, end_us)
    stint = Stint(part, end_us, has_load=True, trip_metres=part.trip_distance_metres, unpaid=unpaid)
    for counts in sorted({floor.counts for floor in terms}):
        work.spans.append(recount(state, stint, counts, logged.floor.spans))
    return _build_top_up(state, work, floors.JOB, earned + work.carried_minor_units), work


# --- Shifts and pay periods


def _top_up_shift(state: MarketState, event: pb.Event, last_pay: int, now_us: int) -> None:
    """Apply the highest floor of any policy in force during the shift. ``last_pay`` is for jobs that end with it.

    After the planned end of the shift, only time spent on jobs counts, because the courier receives no more offers.
    """
    courier = state.couriers[event.courier_offline.courier_id]
    clock = state.clocks[courier.courier_id]
    end_us = occurred_us(event.courier_offline, now_us)
    if not state.shift_floors(courier.courier_id, end_us):
        return

    unpaid = list_unpaid(state, courier.courier_id, end_us)
    start_us = timestamp_us(courier.online_time)
    planned_us = timestamp_us(courier.shift_end) if courier.HasField("shift_end") else end_us
    worked_until_us = end_us if courier.job_ids else timestamp_us(courier.free_time)
    event.floor.CopyFrom(_begin_work(state, clock.shift_policy, start_us, end_us))
    for counts, until_us in ((floors.PLANNED, planned_us), (floors.ONLINE, max(planned_us, worked_until_us))):
        time_us = clock.measure_online_us(start_us, min(until_us, end_us), unpaid)
        event.floor.spans.add(counts=counts, start_time=courier.online_time, time=duration(time_us))
    _post_top_up(state, event, floors.SHIFT, courier.shift_pay_minor_units + clock.shift_top_up + last_pay)


def _top_up_period(state: MarketState, event: pb.Event, now_us: int) -> None:
    """Apply the highest floor of any policy in force during the pay period."""
    courier_id = event.period_settled.courier_id
    clock = state.clocks[courier_id]
    last_us = (state.period_end(courier_id) or state.time_us) - 1
    event.floor.CopyFrom(_begin_work(state, clock.period_policy, clock.period_start_us, last_us))
    for counts, (time_us, metres) in clock.period_work(state.couriers[courier_id].state, now_us).items():
        start_time = timestamp(clock.period_start_us)
        event.floor.spans.add(counts=counts, start_time=start_time, time=duration(time_us), metres=metres)
    _post_top_up(state, event, floors.PAY_PERIOD, clock.earned)


def _top_up_correction(state: MarketState, body: pb.OperatorActed) -> None:
    """Let the platform bear the part of a correction that would take a settled shift or pay period below its floor."""
    courier_id = body.intervention.courier_id
    settled = state.payments.settled_floors.get(courier_id, ())
    if amount := compute_correction_top_up(settled, body):
        line = pb.PriceLine(kind=TOP_UP, minor_units=amount, why=journal.SETTLED_FLOOR)
        body.postings.MergeFrom(
            journal.build_platform_payment(journal.COURIER, courier_id, state.policy.currency_code, line)
        )


# --- Amounts


def _begin_work(state: MarketState, policy_version: int, first_us: int, last_us: int) -> pb.FloorWork:
    """Return a record that selects the floors of all policies since a version, at the rates between two times."""
    return pb.FloorWork(
        first_policy_version=state.policies_since(policy_version)[0].version,
        first_day=str(to_local_day(first_us, state.time_zone)),
        last_day=str(to_local_day(last_us, state.time_zone)),
    )


def list_terms(state: MarketState, work: pb.FloorWork, settled: pb.SettledBy.ValueType) -> list[floors.Terms]:
    """Return the terms that apply to counted work."""
    return floors.list_terms_for(work, settled, state.policies_since(work.first_policy_version))


def _build_top_up(
    state: MarketState, work: pb.FloorWork, settled: pb.SettledBy.ValueType, earned: int
) -> pb.PriceLine | None:
    """Record the earnings and the amount due in ``work``, and return the line for any shortfall."""
    terms = list_terms(state, work, settled)
    amounts = floors.read_work(work)
    work.earned_minor_units = earned
    work.due_minor_units = min(floors.compute_highest_floor(terms, amounts), earned + MAX_JOB_AMOUNT)
    return floors.build_top_up_line(terms, amounts, earned, state.policy.currency_code)


def _post_top_up(state: MarketState, event: pb.Event, settled: pb.SettledBy.ValueType, earned: int) -> int:
    """Add any shortfall against the event's counted work to its postings, and return that amount."""
    line = _build_top_up(state, event.floor, settled, earned)
    if line is None:
        return 0

    body = event_body(event)
    currency = state.policy.currency_code
    body.postings.MergeFrom(journal.build_platform_payment(journal.COURIER, body.courier_id, currency, line))
    if hasattr(body, "top_up"):
        body.top_up.CopyFrom(line)
    return line.minor_units
