"""Replan a courier's stops after a job changes, and report any promised times that could no longer be met."""

from collections.abc import Iterable
from functools import partial

import numpy as np

from dispatcher.market.job_model.stops import PARCEL, get_open_stop_keys, get_stop, to_stop_key
from dispatcher.market.rounds.plan_checks import Plan, PlanProblem, PlanViolation
from dispatcher.market.shared.job_limit import has_next_ride
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from geo.units import Ints
from gig.v1 import pb
from matching.problem import Insertion
from matching.schedule import enumerate_orders

# How much a change may worsen a constraint before it counts as a violation, in seconds or units of load. This absorbs
# rounding errors in times.
TOLERANCE = 0.5
# (constraint name, job ID)
ViolationKey = tuple[str, str]


def find_changed_plan(
    state: MarketState,
    old_job: pb.Job,
    job: pb.Job,
    position_delta: PositionDelta,
    now_us: int,
    *,
    reorder: bool = False,
    comes_next: bool = False,
) -> Plan:
    """Return the best plan for a changed job's courier, with the violations that the change causes or worsens.

    The stop order is kept if it causes no violations. Otherwise the job's stops may move earlier or later among those
    of other jobs, whose relative order never changes. The job's own promises are broken only as a last resort, so its
    client sees how the change would affect others.

    Args:
        state: The market's state.
        old_job: The job before the change.
        job: The job after the change.
        position_delta: The difference between the courier's live and logged positions.
        now_us: The current market time.
        reorder: Whether to look for a faster order even if the current one is valid, because the job's stops moved.
        comes_next: Whether to put the job's next stop first, regardless of any violations.
    """
    courier = state.couriers[job.courier_id]
    stops = [to_stop_key(stop) for stop in courier.plan]
    old_amounts = _sum_amounts(
        PlanProblem.for_held_job(state, old_job, stops, position_delta, now_us).plan().violations
    )

    other_stops = [stop for stop in stops if stop.job_id != job.job_id]
    own_stops = get_open_stop_keys(job)
    all_orders = enumerate_orders(len(other_stops), (len(own_stops),), Insertion.INSERT, 0)
    default_order = _build_default_order(courier, job.job_id, len(other_stops), len(own_stops))
    if job.goods == PARCEL and set(own_stops).isdisjoint(
        stops
    ):  # a return or second attempt follows the rest of the tour
        default_order.sort()

    problem = PlanProblem.for_held_job(state, job, [*other_stops, *own_stops], position_delta, now_us)
    judge = partial(_find_worsened, before=old_amounts)
    if comes_next:
        next_index = len(other_stops)
        order = np.r_[next_index, default_order[default_order != next_index]]
        return problem.find_best_plan(all_orders[all_orders[:, 0] == next_index], judge, order, job.job_id)

    if has_next_ride(state, courier):
        return problem.plan(default_order, judge)  # another order could pool the driver's next ride

    if reorder and other_stops:
        first_job = job if stops[0].job_id == job.job_id else state.jobs[stops[0].job_id]
        allowed_orders = all_orders
        # A courier who has already arrived at a stop must serve it first.
        if get_stop(first_job, stops[0].stop_id).HasField("arrive_time"):
            allowed_orders = all_orders[all_orders[:, 0] == default_order[0]]

        fastest_plan = problem.find_best_plan(np.vstack([default_order, allowed_orders]), judge)
        if not fastest_plan.violations:
            return fastest_plan

    return problem.find_best_plan(all_orders, judge, default_order, job.job_id)


def _build_default_order(courier: pb.Courier, job_id: str, other_count: int, own_count: int) -> Ints:
    """Return the stop order that puts the job's new stops in the slots of its old stops in the current plan.

    The stops of other jobs are numbered first, and then the job's own. If the job has more stops than before, the extra
    stops go in the last slot. If it has fewer, the first slots are dropped.
    """
    slot_count = sum(stop.job_id == job_id for stop in courier.plan)
    dropped_slots = max(slot_count - own_count, 0)
    other_indexes = iter(range(other_count))

    slot = 0
    start = 0
    order: list[int] = []
    for stop in courier.plan:
        if stop.job_id != job_id:
            order.append(next(other_indexes))
            continue

        slot += 1
        end = own_count if slot == slot_count else max(slot - dropped_slots, 0)
        order += range(other_count + start, other_count + end)
        start = end

    return np.array(order, np.int64)


def _find_worsened(plan: Plan, before: dict[ViolationKey, float]) -> Iterable[PlanViolation]:
    """Return the violations that are worse than in ``before``, keeping the worst stop per constraint and job."""
    after = _sum_amounts(plan.violations)
    worst_violations: dict[ViolationKey, PlanViolation] = {}
    for violation in plan.violations:
        key = violation.constraint, violation.job_id
        is_worse = after[key] > before.get(key, 0.0) + TOLERANCE
        if is_worse and (key not in worst_violations or violation.amount > worst_violations[key].amount):
            worst_violations[key] = violation
    return worst_violations.values()


def _sum_amounts(violations: Iterable[PlanViolation]) -> dict[ViolationKey, float]:
    """Sum the violation amounts by constraint and job."""
    amounts: dict[ViolationKey, float] = {}
    for violation in violations:
        key = violation.constraint, violation.job_id
        amounts[key] = amounts.get(key, 0.0) + violation.amount
    return amounts
