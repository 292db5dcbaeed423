"""Choose which courier is offered a scheduled job in advance, and build the offer."""

from collections.abc import Collection
from copy import copy
from dataclasses import dataclass, replace

import numpy as np

from dispatcher.core.times import SECOND, duration_us, round_us, set_duration, set_time, timestamp_us
from dispatcher.market.job_model.promises import build_trip
from dispatcher.market.job_model.schedule import Trip, compute_legs_us
from dispatcher.market.job_model.stops import (
    FIRST,
    LAST,
    NEVER,
    due_pickup_us,
    get_open_stop_keys,
    to_plan_stop,
)
from dispatcher.market.rounds.filter_counts import count_removed_by_filter, find_binding_filter, to_filter_counts
from dispatcher.market.rounds.offers import MAX_ALTERNATIVES, add_terms, fill_jobs_and_pay
from dispatcher.market.rounds.problem import build_problem
from dispatcher.market.shared.reservations import get_scheduling_policy, is_immediate, list_reserved_jobs
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import QuarantinedItems
from dispatcher.market.travel.roads import courier_legs_us
from dispatcher.market.travel.speeds import get_pace, get_travel_model
from geo.units import Ints
from gig.v1 import pb
from matching.edges.graph import Candidates
from matching.filters.registry import EligibilityFilter
from matching.problem import Problem, Sharing
from matching.solve.candidates import find_eligible_pairs

# A pickup at least this long after the end of a shift belongs to a later shift.
MIN_REST_US = 8 * 3600 * SECOND
# A reservation survives changes that move the pickup this far, in total, from the time that the courier agreed to.
MAX_MOVE_US = 30 * 60 * SECOND


@dataclass(frozen=True, slots=True)
class Choice:
    """The couriers who could reserve a job, cheapest first.

    Attributes:
        candidates: The eligible job-courier pairs.
        numbers: The courier number for each courier index in ``candidates``.
        removed: How many couriers each eligibility filter excluded.
    """

    candidates: Candidates
    numbers: Ints
    removed: dict[EligibilityFilter, int]


def rank_couriers(
    state: MarketState,
    job: pb.Job,
    position_delta: PositionDelta,
    quarantine: QuarantinedItems,
    busy_ids: Collection[str],
    now_us: int,
) -> Choice:
    """Rank the online couriers for a scheduled job, using the policy's costs.

    A courier with jobs in progress starts from the end of their plan. Couriers are excluded if their shift ends less
    than MIN_REST_US before the pickup, they have declined the job, it overlaps with their plan or reservations, or they
    already have an open reservation offer (``busy_ids``).
    """
    numbers = quarantine.filter_present(state.columns.online_numbers())
    failed_filters = _find_failed_filters(state, job, numbers, busy_ids)
    numbers = numbers[failed_filters == 0]

    problem = build_reservation_problem(state, job, numbers, position_delta, now_us)
    return _build_choice(problem, numbers, failed_filters, len(quarantine.stale))


def can_check_ahead(state: MarketState, job: pb.Job, courier_id: str) -> bool:
    """Return whether ``evaluate_courier`` can be used. If not, the vehicle is only checked when the job starts."""
    return courier_id in state.couriers and not is_immediate(state, job)


def evaluate_courier(
    state: MarketState,
    job: pb.Job,
    courier_id: str,
    position_delta: PositionDelta,
    now_us: int,
    *,
    by_operator: bool,
) -> Choice:
    """Check whether a specific courier, online or offline, can reserve a scheduled job.

    Distance, earlier answers and open offers for non-overlapping jobs are ignored. If an operator chose the courier,
    all of their other jobs are ignored too.
    """
    state = copy(state)
    state.offers = replace(state.offers, exclusions={})
    if by_operator:
        state.reserved = {}
        state.offers = replace(state.offers, for_reservations={})
    numbers = np.array([state.courier_index[courier_id]], np.int64)

    offered_ids = (
        offer.jobs[0].job_id for offer in state.offers.for_reservations.values() if offer.courier_id == courier_id
    )
    is_busy = any(
        job_id != job.job_id and jobs_overlap(state, courier_id, job, state.jobs[job_id]) for job_id in offered_ids
    )
    failed_filters = _find_failed_filters(state, job, numbers, [courier_id] if is_busy else [])
    if by_operator:
        failed_filters[failed_filters == EligibilityFilter.RESERVED] = 0
    if not state.is_online(courier_id):
        # The stored shift end belongs to a past shift, so it does not apply.
        failed_filters[failed_filters == EligibilityFilter.SHIFT_END] = 0

    numbers = numbers[failed_filters == 0]
    problem = replace(build_reservation_problem(state, job, numbers, position_delta, now_us), max_reach_s=np.inf)
    return _build_choice(problem, numbers, failed_filters, 0)


def can_move_reservation(state: MarketState, job: pb.Job, new_job: pb.Job, now_us: int) -> bool:
    """Return whether a reserved job's new pickup time is close to the agreed one, and fits the courier's other work."""
    if abs(due_pickup_us(new_job) - _get_agreed_pickup_us(job)) > MAX_MOVE_US:
        return False

    courier_id = job.reservation.courier_id
    if not can_check_ahead(state, new_job, courier_id):
        return True
    position_delta = state.position_delta(courier_id, None)
    choice = evaluate_courier(state.with_jobs(new_job), new_job, courier_id, position_delta, now_us, by_operator=False)
    return len(choice.candidates) > 0


def move_reservation(state: MarketState, job: pb.Job, new_job: pb.Job, now_us: int) -> None:
    """Adjust the reservation in ``new_job`` to its pickup time. An open confirmation request keeps its deadline."""
    reservation = new_job.reservation
    set_time(reservation.agreed_pickup_time, _get_agreed_pickup_us(job))
    if reservation.state == pb.RESERVATION_STATE_AGREED:
        ask_us = due_pickup_us(new_job) - duration_us(get_scheduling_policy(state, job).confirm_before)
        set_time(reservation.next_time, max(now_us, ask_us))
    elif reservation.state == pb.RESERVATION_STATE_CONFIRMED:
        set_time(reservation.next_time, now_us)


def _get_agreed_pickup_us(job: pb.Job) -> int:
    return timestamp_us(job.reservation.agreed_pickup_time) or due_pickup_us(job)


def _build_choice(problem: Problem, numbers: Ints, failed_filters: Ints, stale_count: int) -> Choice:
    """Return a problem's candidates, along with how many couriers each filter excluded.

    Args:
        problem: The job's matching problem.
        numbers: The courier numbers in the problem.
        failed_filters: The result of ``_find_failed_filters``, which also covers couriers who are not in the problem.
        stale_count: How many couriers were excluded because their position is stale.
    """
    candidates = find_eligible_pairs(problem)
    removed = candidates.removed[0] + np.bincount(
        failed_filters[failed_filters > 0], minlength=candidates.removed.shape[1]
    )
    return Choice(candidates, numbers, count_removed_by_filter(removed, stale_count))


def _find_failed_filters(state: MarketState, job: pb.Job, numbers: Ints, busy_ids: Collection[str]) -> Ints:
    """Return the number of the eligibility filter that each courier fails, or 0 if none, shape (n,)."""
    index = state.courier_index
    shift_end_us = state.columns.shift_end_us
    pickup_us = due_pickup_us(job)

    # Exclude couriers whose shift ends shortly before the pickup, because they need rest and time to confirm.
    rest_us = max(MIN_REST_US, duration_us(state.policy.matching.scheduling.confirm_before))
    between_shifts = (shift_end_us < pickup_us) & (shift_end_us > pickup_us - rest_us)
    failed_filters = np.where(between_shifts, int(EligibilityFilter.SHIFT_END), 0)
    failed_filters[state.columns.end_us > pickup_us] = EligibilityFilter.RESERVED

    online_numbers = set(numbers.tolist())
    for courier_id in state.reserved:
        if index.get(courier_id) not in online_numbers:
            continue
        others = (other for other in list_reserved_jobs(state, courier_id) if other.job_id != job.job_id)
        if any(jobs_overlap(state, courier_id, job, other) for other in others):
            failed_filters[index[courier_id]] = EligibilityFilter.RESERVED

    for courier_id in index.keys() & busy_ids:
        failed_filters[index[courier_id]] = EligibilityFilter.RESERVED
    for courier_id in state.offers.exclusions.get(job.job_id, ()):
        failed_filters[index[courier_id]] = EligibilityFilter.DECLINED
    return failed_filters[numbers]


def build_reservation_problem(
    state: MarketState, job: pb.Job, numbers: Ints, position_delta: PositionDelta, now_us: int
) -> Problem:
    """Build a matching problem for a single scheduled job, as if its pickup were due now.

    Destinations, zone queues and shift ends are ignored, so callers must check the shift against the pickup time.
    """
    row = state.build_job_row(job.job_id)._replace(
        waiting_since_us=now_us,
        ready_us=now_us,
        promise_us=NEVER,
        latest_pickup_us=NEVER,
        ride_limit_us=NEVER,
        queue_zone=-1,
        stops=(),
    )
    problem = build_problem(state, numbers, np.zeros(numbers.size, bool), position_delta, now_us, {job.job_id: row})

    anywhere = np.full(numbers.size, np.nan)
    no_limit = np.full(numbers.size, np.inf)
    couriers = replace(
        problem.couriers,
        destination_latitude=anywhere,
        destination_longitude=anywhere,
        shift_left_s=no_limit,
        reserved_in_s=no_limit,
    )
    return replace(problem, couriers=couriers, sharing=Sharing(), truncated=np.zeros(0, np.int64))


def jobs_overlap(state: MarketState, courier_id: str, job: pb.Job, other: pb.Job) -> bool:
    """Return whether two scheduled jobs are too close together for a courier to do both on time."""
    travel = get_travel_model(state, courier_id)
    pace = get_pace(state, courier_id, due_pickup_us(job))
    first_job, second_job = sorted((job, other), key=due_pickup_us)
    first_trip = _build_courier_trip(state, first_job, courier_id)
    second_trip = _build_courier_trip(state, second_job, courier_id)

    end_us = first_trip.times[LAST].left_us
    (leg_us,) = compute_legs_us(travel, first_trip.visits[LAST].point, second_trip.visits[:1], end_us, pace)
    slack_us = duration_us(get_scheduling_policy(state, job).slack)
    return end_us + leg_us + slack_us > second_trip.times[FIRST].reached_us


def _build_courier_trip(state: MarketState, job: pb.Job, courier_id: str) -> Trip:
    """Return a job's trip at one courier's travel times, starting when the job is ready and due."""
    trip = build_trip(job, state.job_rules)
    legs_us = courier_legs_us(state, job, courier_id, due_pickup_us(job))
    return Trip.from_visits(trip.visits, legs_us, trip.times[FIRST].begun_us)


def fill_reservation_offer(
    offer: pb.Offer, state: MarketState, job: pb.Job, choice: Choice | None, now_us: int
) -> None:
    """Fill in an offer to the best courier in ``choice``. If that is None, ``offer.courier_id`` must already be set."""
    scheduling = get_scheduling_policy(state, job)
    fill_jobs_and_pay(offer, state, [job], now_us)
    set_time(offer.jobs[0].pickup_after, due_pickup_us(job))
    set_time(offer.expire_time, now_us + duration_us(scheduling.time_to_answer))
    offer.time_to_answer.CopyFrom(scheduling.time_to_answer)

    if choice is not None:
        candidates = choice.candidates
        offer.courier_id = state.columns.ids[int(choice.numbers[int(candidates.courier[0])])]
        offer.pickup_distance_metres = round(float(candidates.metres[0]))
        set_duration(offer.pickup_duration, round_us(float(candidates.seconds[0]) * SECOND))
        _fill_reason(offer.reason, state, choice)

    trip = _build_courier_trip(state, job, offer.courier_id)
    for stop, times in zip(get_open_stop_keys(job), trip.times, strict=True):
        offer.plan.append(to_plan_stop(stop, times.begun_us))


def _fill_reason(reason: pb.OfferReason, state: MarketState, choice: Choice) -> None:
    candidates = choice.candidates
    add_terms(reason, candidates, 0)
    reason.cost = int(candidates.cost[0])

    for edge in range(1, min(len(candidates), 1 + MAX_ALTERNATIVES)):
        alternative = reason.alternatives.add(cost=int(candidates.cost[edge]))
        alternative.courier_id = state.columns.ids[int(choice.numbers[int(candidates.courier[edge])])]
        set_duration(alternative.pickup_duration, round_us(float(candidates.seconds[edge]) * SECOND))
        add_terms(alternative, candidates, edge)

    reason.gates.extend(to_filter_counts(choice.removed))
    reason.binding_gate = find_binding_filter(choice.removed)
    reason.couriers_considered = len(candidates) + sum(choice.removed.values())
    reason.couriers_eligible = len(candidates)
