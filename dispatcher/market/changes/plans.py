"""The plan of a courier after a job has changed, and the promises that the change would break."""

from __future__ import annotations

from collections.abc import Iterable
from copy import copy
from dataclasses import dataclass

import numpy as np

from dispatcher.core.messages import copied
from dispatcher.core.times import micros
from dispatcher.market.couriers.plan_checks import PlanProblem
from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.stops import is_open, keys_of, plan_stop
from geo.units import Ints
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import oversight_service_pb2 as pb
from matching.filters.plan_check import punctual_orders
from matching.problem import Insertion
from matching.schedule import orders

# By how much a change can worsen a constraint without breaking it: seconds, persons, parcels or grams. It covers
# rounding errors of times.
TOLERANCE = 0.5
# The maximum number of stop orders that get a full check.
MOST_CHECKED = 20
# Constraint and job.
Broken = tuple[str, str]


@dataclass(frozen=True, slots=True)
class ChangedPlan:
    """The stops in order, with ETAs, and each constraint violation that the change causes or worsens.

    A constraint appears once for each job, with the stop that breaks it the most.
    """

    stops: list[job_pb.PlanStop]
    broken: list[pb.PlanViolation]

    @property
    def end_us(self) -> int:
        """Return when the last stop is served, market time in microseconds."""
        return micros(self.stops[-1].expected_time)


def changed_plan(
    state: MarketState, before: job_pb.Job, job: job_pb.Job, moved: PositionDelta, now_us: int
) -> ChangedPlan:
    """Return the best plan of the courier who holds a job, with the job as ``job`` describes it.

    ``before``: the job without the change. Stops keep their order if that breaks nothing. Otherwise the stops of the
    job can come earlier or later between those of other jobs, which never change places with each other.
    """
    courier = state.couriers[job.courier_id]
    present = PlanProblem.of(state_with(state, before, courier), courier, [], moved, now_us)
    broken = _amounts(present.check(np.arange(present.accepted)).violations)
    own = [stop for stop in keys_of(job) if is_open(job, stop.number)]
    after = copied(courier)
    del after.plan[:]
    after.plan.extend(stop for stop in courier.plan if stop.job_id != job.job_id)
    others = len(after.plan)
    after.plan.extend(map(plan_stop, own))
    problem = PlanProblem.of(state_with(state, job, after), after, [], moved, now_us)
    best = _checked(problem, _usual_order(courier, job.job_id, others, len(own)), broken)
    if best.broken and others:
        rows = punctual_orders(problem.problem, 0, orders(others, (len(own),), Insertion.INSERT, 0), MOST_CHECKED)
        plans = (best, *(_checked(problem, row, broken) for row in rows))
        best = min(plans, key=lambda plan: _rank(plan, job.job_id))
    return best


def _rank(plan: ChangedPlan, job_id: str) -> tuple[int, int, int]:
    """Return a key that is lowest for the best plan.

    Among plans with equally many violations, prefer the one with the fewest on the changed job. The violations that its
    client sees are then those that the change causes to other jobs.
    """
    return len(plan.broken), sum(one.job_id == job_id for one in plan.broken), plan.end_us


def state_with(state: MarketState, job: job_pb.Job, courier: courier_pb.Courier) -> MarketState:
    """Return a copy of the state with these job and courier records. It holds only this courier and their jobs."""
    changed = copy(state)
    changed.jobs = {job_id: state.jobs[job_id] for job_id in courier.job_ids} | {job.job_id: job}
    changed.itineraries = {}
    changed.couriers = {courier.courier_id: courier}
    changed.columns = copy(state.columns)
    changed.columns.plans = {}
    return changed


def _usual_order(courier: courier_pb.Courier, job_id: str, others: int, own: int) -> Ints:
    """Return the stop order that puts the job's new stops in the slots of its old stops in the current plan.

    Points are numbered with the ``others`` first, and then the ``own`` stops of the job. If the job has more stops than
    before, the extra stops go in the last slot. If it has fewer, the first slots are dropped.
    """
    places = sum(stop.job_id == job_id for stop in courier.plan)
    left_out = max(places - own, 0)
    other, place, done = iter(range(others)), 0, 0
    order: list[int] = []
    for stop in courier.plan:
        if stop.job_id != job_id:
            order.append(next(other))
            continue
        place += 1
        until = own if place == places else max(place - left_out, 0)
        order += range(others + done, others + until)
        done = until
    return np.array(order, np.int64)


def _checked(problem: PlanProblem, order: Ints, before: dict[Broken, float]) -> ChangedPlan:
    plan = problem.check(order)
    after = _amounts(plan.violations)
    broken: dict[Broken, pb.PlanViolation] = {}
    for one in plan.violations:
        key = one.constraint, one.job_id
        if after[key] > before.get(key, 0.0) + TOLERANCE and (key not in broken or one.amount > broken[key].amount):
            broken[key] = one
    return ChangedPlan(list(plan.stops), list(broken.values()))


def _amounts(violations: Iterable[pb.PlanViolation]) -> dict[Broken, float]:
    """Return by how much a plan breaks each constraint at all stops of a job together."""
    amounts: dict[Broken, float] = {}
    for one in violations:
        key = one.constraint, one.job_id
        amounts[key] = amounts.get(key, 0.0) + one.amount
    return amounts
