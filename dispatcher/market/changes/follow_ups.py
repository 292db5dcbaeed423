"""Follow up a failed stop with a second attempt or a return trip, chosen either by the policy or manually.

The failed stop is left unchanged. The new stops are priced by the tariff, and do not need confirmation.
"""

from collections.abc import Sequence
from contextlib import suppress

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, set_time, timestamp, timestamp_us
from dispatcher.languages.reasons import format_reason
from dispatcher.market.changes.agreed_trip import set_bill, with_agreed_trip
from dispatcher.market.changes.edits import merge_stop
from dispatcher.market.changes.jobs import (
    check_edit,
    check_vehicle,
    find_courier_position,
    measure_distance_m,
    plan_after_change,
    reroute,
    resume,
)
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import compute_load_changes, find_last_handover
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    MAX_STOPS,
    RETURN,
    SECOND_ATTEMPT,
    build_second_attempt,
    count_passed_stops,
    end_stop,
    find_unretried_stops,
    format_stop_name,
    get_dropoff,
    get_route,
    get_stop,
    is_returning,
    open_stops,
    reach_last_stop,
    to_point,
)
from dispatcher.market.rounds.plan_checks import Plan
from dispatcher.market.shared.job_checks import rename_error_field
from dispatcher.market.state.changes import drop_change
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context
from dispatcher.market.travel.disclosure import disclose_to_client
from dispatcher.policy.defaults import second_attempt_pause_us
from dispatcher.pricing.prices import add_waiting
from gig.v1 import pb
from matching.loads import LOAD_FIELDS

# How far a courier may move an address. Without a limit, the client could be charged for a much longer return.
MAX_COURIER_CORRECTION_M = 2000
# A choice reported later than this is priced from the previous stop, because the courier has since moved on.
LATE_CHOICE_US = 60 * SECOND

# --- Follow-ups chosen by the policy


def may_follow_up(job: pb.Job) -> bool:
    """Return whether a job can continue past its last stop if goods remain undelivered."""
    return lifecycle.has_goods_aboard(job) and not is_returning(job)


def explain_return(job: pb.Job) -> pb.Reason:
    """Return the reason why a job's goods were not delivered."""
    if job.follow_up.called_off_by:
        return pb.Reason(code=pb.REASON_CODE_CALLED_OFF)
    if any(stop.nobody_there for stop in job.stops):
        return pb.Reason(code=pb.REASON_CODE_NOBODY_THERE)
    return pb.Reason(code=pb.REASON_CODE_NOT_COMPLETED)


def draft_follow_up(state: MarketState, job: pb.Job, report: pb.StopReported, at_us: int, drafts: Drafts) -> bool:
    """Draft the last stop's ``report`` and add follow-up stops to the job. Return whether any were added.

    Nothing is drafted if all goods were delivered, or if the market cannot serve the longer trip.
    """
    missed_stops = find_missed_stops(get_route(job))
    has_failed = report.step == pb.PROGRESS_STEP_FAILED
    if not (missed_stops or has_failed):
        return False

    old_job = with_agreed_trip(state, job)
    last_stop = old_job.stops[LAST]
    route = get_route(old_job)
    reach_last_stop(old_job, timestamp(at_us))
    add_waiting(old_job, report)
    last_stop.ClearField("arrive_time")  # otherwise its leg would be counted twice, as passed and as driven
    fill_unloaded(last_stop, job)

    closed_doors = [stop for stop in missed_stops if stop.nobody_there]
    if report.nobody_there:
        closed_doors.append(last_stop)
    attempts = _build_second_attempts(state, job, closed_doors)
    pause_us = second_attempt_pause_us(state.get_job_policy(job).jobs.nobody_there) if attempts else 0
    position = PositionUpdate(*to_point(last_stop.place.position), drafts.now_us)

    old_job.agreed.pause_seconds += pause_us // SECOND
    try:
        new_job = reroute(state, old_job, [*route, *(attempts or [build_return_stop(job)])], position, drafts.now_us)
        if is_returning(new_job) and new_job.stops[LAST].place != job.stops[FIRST].place:
            to_pickup = reroute(state, old_job, [*route, _build_return_to(job.stops[FIRST])], position, drafts.now_us)
            _cap_prices(state, new_job, [to_pickup], job.follow_up.return_moved_by)
    except InvalidField:
        return False

    ended_stop, next_stop = get_route(new_job)[len(route) - 1 :][:2]
    set_time(ended_stop.arrive_time, timestamp_us(job.stops[LAST].arrive_time) or at_us)
    end_stop(new_job, ended_stop, timestamp(at_us), failed=has_failed)
    ended_stop.nobody_there = report.nobody_there
    ended_stop.reason = report.reason
    if attempts:
        set_time(next_stop.after, at_us + pause_us)
    new_job.ClearField("promise_time")
    new_job.ClearField("arrival")

    drafts.add(stop_reported=report)
    draft_new_stops(state, new_job, next_stop, by=lifecycle.RULE, position=position, drafts=drafts)
    return True


def fill_unloaded(last_stop: pb.JobStop, job: pb.Job) -> None:
    """Set the load of a job's last stop before others follow it: all goods on board except those for missed stops."""
    missed_stops = find_missed_stops(get_route(job))
    last_stop.unloaded.Clear()
    for name, change in zip(LOAD_FIELDS, compute_load_changes(job)[LAST], strict=True):
        other_goods = sum(getattr(stop.unloaded, name) for stop in missed_stops)
        if -change > other_goods:
            setattr(last_stop.unloaded, name, -change - other_goods)


def find_missed_stops(route: Sequence[pb.JobStop]) -> list[pb.JobStop]:
    """Return the failed stops whose goods are still on board. Stops that only load goods are excluded."""
    return [stop for stop in find_unretried_stops(route) if stop.unloaded.ByteSize() or not stop.loaded.ByteSize()]


def _build_second_attempts(state: MarketState, job: pb.Job, missed: list[pb.JobStop]) -> list[pb.JobStop]:
    """Return a second attempt for each ``missed`` stop that has not had one, if the policy calls for them."""
    if state.get_job_policy(job).jobs.nobody_there.follow_up != pb.FOLLOW_UP_KIND_SECOND_ATTEMPT:
        return []

    repeated_ids = {stop.first_attempt_id for stop in job.stops}
    attempts = [
        attempt for attempt in map(build_second_attempt, missed) if attempt.first_attempt_id not in repeated_ids
    ]
    for stop in attempts:
        stop.ClearField("loaded")

    middle_stop_count = len(get_route(job)) + len(attempts) - 2  # excluding the first and last stops
    if len(attempts) == 1 or middle_stop_count <= MAX_STOPS:
        return attempts
    return []


def build_return_stop(job: pb.Job) -> pb.JobStop:
    """Build a return stop at the address of the job's latest return, or at the pickup if there was none."""
    for stop in reversed(job.stops):
        if stop.purpose == RETURN:
            return _build_return_to(stop)
    return _build_return_to(job.stops[FIRST])


def _build_return_to(stop: pb.JobStop) -> pb.JobStop:
    return pb.JobStop(purpose=RETURN, place=stop.place, details=stop.details if stop.HasField("details") else None)


# --- Follow-ups chosen by the courier or an operator


def choose_follow_up(
    state: MarketState,
    job: pb.Job,
    stop: pb.JobStop,
    choice: pb.Progress,
    by: pb.Actor.ValueType,
    at_us: int,
    context: Context,
) -> None:
    """Draft the job's new stops after someone chooses to retry a stop or return the goods.

    The fare cannot rise, except by the usual price of a return to the pickup. The same cap applies to the pay if the
    courier made the choice. If an operator made it, the pay is calculated from the new trip.

    Args:
        state: The market's state.
        job: The job before the choice.
        stop: The stop to retry. Ignored for a return.
        choice: A TRY_AGAIN or RETURN step, optionally with a new place.
        by: Who made the choice: the courier or an operator.
        at_us: When the choice was made, in market time.
        context: Receives the events.

    Raises:
        DispatchError: The choice is not possible.
    """
    now_us = context.now_us
    job = with_agreed_trip(state, job)
    if job.follow_up.called_off_by and choice.step == pb.PROGRESS_STEP_TRY_AGAIN:
        if by == lifecycle.COURIER and job.follow_up.called_off_by != by:
            raise WrongState("CALLED_OFF", "an operator has called this delivery off: ask the desk", job_id=job.job_id)
        job = resume(job)

    next_index = find_first_changeable(job)
    current_job = _end_pause(job, next_index, at_us)
    behind = get_route(job)[:next_index]
    ahead = get_route(current_job)[next_index:]
    is_return = choice.step == pb.PROGRESS_STEP_RETURN
    if behind[LAST].state == pb.STOP_STATE_OPEN and behind[LAST].purpose == SECOND_ATTEMPT:
        text = "a second attempt is in progress: report it as COMPLETED or FAILED first"
        raise WrongState("STOP_OPEN", text, job_id=job.job_id)

    visible_position = get_pricing_position(state, job, at_us, context)
    with rename_error_field("progress.place" if by == lifecycle.COURIER else "completion.place"):
        if is_return:
            new_stops = [_move_to_chosen_place(state, _replace_attempts_with_return(job, ahead), choice)]
            default_return = ahead[LAST] if is_returning(job) else _build_return_to(job.stops[FIRST])
            limit_jobs = [reroute(state, current_job, [*behind, default_return], visible_position, now_us)]
            if is_returning(job):  # the return is already priced, wherever the courier has driven since
                limit_jobs.append(job)
        else:
            new_stops = _add_attempt(state, current_job, get_stop(current_job, stop.stop_id), ahead, choice, by)
            limit_jobs = [job]

        check_edit(state, job, [*behind, *new_stops], now_us, by_operator=True, may_leave_map=by == pb.ACTOR_OPERATOR)
        new_job = reroute(state, current_job, [*behind, *new_stops], visible_position, now_us)
        check_vehicle(state, new_job, "place")

    _cap_prices(state, new_job, limit_jobs, by)
    if is_return and choice.HasField("place"):
        new_job.follow_up.return_moved_by = by

    next_stop = get_route(new_job)[next_index]
    plan = draft_new_stops(state, new_job, next_stop, by=by, position=visible_position, drafts=context)
    if plan.overload and new_stops[FIRST].loaded.ByteSize():
        raise WrongState("NO_ROOM", "the vehicle has no room for this stop's load", job_id=job.job_id)


def find_first_changeable(job: pb.Job) -> int:
    """Return the route index of the first stop that a follow-up can replace."""
    return max(count_passed_stops(job), find_last_handover(job) + 1)


def price_without_follow_ups(state: MarketState, job: pb.Job, at_us: int, context: Context) -> pb.Job | None:
    """Price the job as if it ended at the courier's position. Return None if its follow-ups cannot be dropped."""
    route = get_route(job)
    next_index = count_passed_stops(job)
    if not are_follow_ups(route[next_index:]) or route[LAST].HasField("arrive_time") or job.follow_up.called_off_by:
        return None

    current_job = _end_pause(with_agreed_trip(state, job), next_index, at_us)
    position = get_pricing_position(state, job, at_us, context)
    end = pb.JobStop(purpose=RETURN, is_chosen=True)  # manually chosen stops carry no fee
    end.place.position.latitude, end.place.position.longitude = find_courier_position(state, job, position)

    with suppress(InvalidField):  # the job must be able to end even if there is no route to this position
        shortened_job = reroute(state, current_job, [*route[:next_index], end], position, context.now_us)
        _cap_prices(state, shortened_job, [job], lifecycle.COURIER)
        return shortened_job
    return None


def get_pricing_position(state: MarketState, job: pb.Job, at_us: int, context: Context) -> PositionUpdate | None:
    """Return the position from which to price a choice made at ``at_us``, or None to price from the previous stop."""
    if at_us < context.now_us - LATE_CHOICE_US:
        return None
    return disclose_to_client(state, job, state.position_for_pay(job.courier_id, context.live.seen(job.courier_id)))


def _end_pause(job: pb.Job, index: int, at_us: int) -> pb.Job:
    """Return a copy of the job in which any pause before the attempt at route ``index`` ends at ``at_us``."""
    job = copy_message(job)
    attempt = get_route(job)[index]
    if attempt.purpose == SECOND_ATTEMPT:
        remaining_s = max(timestamp_us(attempt.after) - at_us, 0) // SECOND
        job.agreed.pause_seconds = max(job.agreed.pause_seconds - remaining_s, 0)
        attempt.ClearField("after")
    return job


def _add_attempt(
    state: MarketState,
    job: pb.Job,
    stop: pb.JobStop,
    ahead: list[pb.JobStop],
    choice: pb.Progress,
    by: pb.Actor.ValueType,
) -> list[pb.JobStop]:
    """Add an attempt at ``stop`` to ``ahead`` and drop any return. The policy restores it if goods remain."""
    if by == lifecycle.COURIER and stop.is_chosen and stop.state == pb.STOP_STATE_FAILED:
        # Every extra attempt and return would increase the fare and pay.
        raise WrongState("TRIED_AGAIN", "ask an operator to allow another attempt at this stop", job_id=job.job_id)

    if stop.state == pb.STOP_STATE_FAILED:
        attempt = build_second_attempt(stop)
        attempt.is_chosen = True
    elif stop.purpose == SECOND_ATTEMPT and stop in ahead:
        attempt = copy_message(stop)
        attempt.ClearField("after")
    else:
        text = f"{format_stop_name(stop)} does not need another attempt: specify a stop that has failed"
        raise WrongState("NOT_FAILED", text, job_id=job.job_id)

    attempt = _move_to_chosen_place(state, attempt, choice)
    first_attempt = get_stop(job, attempt.first_attempt_id or stop.stop_id)
    if (
        by == lifecycle.COURIER
        and choice.HasField("place")
        and measure_distance_m(state, first_attempt, attempt) > MAX_COURIER_CORRECTION_M
    ):
        text = f"is more than {MAX_COURIER_CORRECTION_M} m from the original address: ask an operator to correct it"
        raise InvalidField("place", text, "TOO_FAR")

    other_stops = [other for other in ahead if other.purpose != RETURN and other != stop]
    if stop != get_dropoff(job):
        return [attempt, *other_stops]
    if other_stops and not choice.HasField("place"):
        raise WrongState("STOP_ORDER", "the drop-off comes last: report the other stops first", job_id=job.job_id)
    return [*other_stops, attempt]  # the last stop determines the outcome and any cash fare


def _move_to_chosen_place(state: MarketState, stop: pb.JobStop, choice: pb.Progress) -> pb.JobStop:
    if not choice.HasField("place"):
        return stop
    return merge_stop(state, stop, pb.Stop(place=choice.place), replace=False)


def are_follow_ups(stops: list[pb.JobStop]) -> bool:
    return all(stop.purpose in (SECOND_ATTEMPT, RETURN) for stop in stops)


def _replace_attempts_with_return(job: pb.Job, ahead: list[pb.JobStop]) -> pb.JobStop:
    """Return the job's existing return stop, or a new one to replace the second attempts in ``ahead``."""
    if not are_follow_ups(ahead):
        text = "goods can only be returned after the last booked stop: complete it, or report that nobody is there"
        raise WrongState("NOT_FAILED", text, job_id=job.job_id)
    return ahead[LAST] if is_returning(job) else build_return_stop(job)


# --- Pricing and drafting the new route


def _cap_prices(state: MarketState, job: pb.Job, limit_jobs: Sequence[pb.Job], by: pb.Actor.ValueType) -> None:
    """Cap a job's fare at the lowest among ``limit_jobs``. Cap the pay too if the courier made the choice."""
    max_fare = min(limit.fare.total.minor_units for limit in limit_jobs)
    job.agreed.fare_adjustment_minor_units -= max(job.fare.total.minor_units - max_fare, 0)
    if by == lifecycle.COURIER:
        max_pay = min(limit.pay.total.minor_units for limit in limit_jobs)
        job.agreed.pay_adjustment_minor_units -= max(job.pay.total.minor_units - max_pay, 0)
    set_bill(state, job)


def draft_new_stops(
    state: MarketState,
    new_job: pb.Job,
    next_stop: pb.JobStop,
    by: pb.Actor.ValueType,
    position: PositionUpdate | None,
    drafts: Drafts,
) -> Plan:
    """Draft the change to ``new_job``, which continues with ``next_stop``, and return the courier's new plan."""
    drop_change(new_job, format_reason(explain_return(new_job)))
    # A manually chosen attempt means that the recipient is available now, so it goes ahead of the rest of the tour.
    # It does not pull an earlier open stop forward, because there may be no room yet for the load of a handover.
    is_chosen_attempt = next_stop.purpose == SECOND_ATTEMPT and by != lifecycle.RULE
    comes_next = is_chosen_attempt and next_stop == open_stops(new_job)[FIRST]
    plan = plan_after_change(state, new_job, position, drafts.now_us, comes_next=comes_next)
    assert plan is not None, "the job must have a courier"

    is_return = next_stop.purpose == RETURN
    kind = pb.FOLLOW_UP_KIND_RETURN if is_return else pb.FOLLOW_UP_KIND_SECOND_ATTEMPT
    body = pb.StopChanged(job=new_job, plan=plan.stops, stop_id=next_stop.stop_id, follow_up=kind, by=by)
    drafts.add(stop_changed=body)
    return plan
