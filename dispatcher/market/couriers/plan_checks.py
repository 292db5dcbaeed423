"""Check a proposed plan of a courier against all constraints that rounds respect."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, micros, rounded_us
from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.stops import StopKey, key_of, keys_of, plan_stop, stop_text
from dispatcher.market.rounds.problem import problem_of
from dispatcher.market.rounds.state import job_row
from geo.units import Ints
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import oversight_service_pb2 as pb
from matching.filters.checks import Violation
from matching.filters.plan_check import check_plan
from matching.problem import Insertion, Problem
from matching.schedule import orders


@dataclass(frozen=True, slots=True)
class PlanProblem:
    """The routing problem of one courier with extra jobs. ``check`` evaluates one order of all stops.

    ``stops``: the problem's points. The courier's accepted stops come first, then the stops of the new jobs.
    ``accepted``, ``new``: the number of accepted stops, and of the stops of each new job.
    """

    problem: Problem
    stops: list[StopKey]
    accepted: int
    new: tuple[int, ...]
    now_us: int

    @classmethod
    def of(
        cls, state: MarketState, courier: courier_pb.Courier, new: list[str], moved: PositionDelta, now_us: int
    ) -> PlanProblem:
        """Return the problem of a courier. Raise WrongState if the courier is offline."""
        if courier.state == courier_pb.COURIER_STATE_OFFLINE:
            raise WrongState("COURIER_OFFLINE", "the courier is offline", courier_id=courier.courier_id)
        accepted = [key_of(stop) for stop in courier.plan]
        of_new = [keys_of(state.jobs[job_id]) for job_id in new]
        numbers = np.array([state.courier_index[courier.courier_id]], np.int64)
        rows = {job_id: job_row(state.jobs[job_id], state.job_rules, state.zones) for job_id in new}
        problem = problem_of(state, numbers, np.array([bool(accepted)]), moved, now_us, rows)
        stops = [*accepted, *(stop for stops in of_new for stop in stops)]
        return cls(problem, stops, len(accepted), tuple(map(len, of_new)), now_us)

    def check(self, order: Ints) -> pb.CheckPlanResponse:
        """Return the stops with ETAs, and the violated constraints.

        ``order``: indices of ``stops``.
        """
        checked = check_plan(self.problem, 0, np.arange(len(self.new)), order)
        response = pb.CheckPlanResponse()
        for point, moment in zip(order.tolist(), checked.served_s.tolist(), strict=True):
            response.stops.append(plan_stop(self.stops[point], self.now_us + rounded_us(moment * SECOND)))
        response.violations.extend(self._violation(violation) for violation in checked.violations)
        return response

    def _violation(self, violation: Violation) -> pb.PlanViolation:
        job_id = self.stops[violation.point].job_id
        name, sentence = violation.constraint
        text = f"{job_id}: {sentence.format(amount=violation.amount)}"
        return pb.PlanViolation(constraint=name, job_id=job_id, amount=violation.amount, sentence=text)


def check(
    state: MarketState,
    courier_id: str,
    stops: Sequence[job_pb.PlanStop],
    moved: PositionDelta,
    now_us: int,
    *,
    only_accepted: bool = False,
) -> pb.CheckPlanResponse:
    """Return the stops with ETAs, and each violated constraint with its amount. Changes nothing.

    ``only_accepted``: refuse stops of jobs that the courier has not accepted. ETAs from several positions
    would reveal where the stops are.
    """
    courier = state.courier(courier_id)
    if only_accepted:
        _check_accepted(courier, stops)
    problem = PlanProblem.of(state, courier, _new_jobs(state, courier, stops), moved, now_us)
    order = np.array([_point_index(stop, problem.stops) for stop in stops], np.int64)
    if np.unique(order).size < order.size:
        raise InvalidField("stops", "must not hold the same stop twice", "STOP_TWICE")
    return problem.check(order)


def plan_with(
    state: MarketState, courier: courier_pb.Courier, job_id: str, moved: PositionDelta, now_us: int
) -> pb.CheckPlanResponse:
    """Return the courier's best plan with one more job, ranked by fewest violations, then by earliest end.

    New stops come between accepted ones only if the courier allows it.
    """
    problem = PlanProblem.of(state, courier, [job_id], moved, now_us)
    may_insert = state.columns.may_reorder[state.courier_index[courier.courier_id]]
    insertion = Insertion.INSERT if may_insert else Insertion.APPEND
    rows = orders(problem.accepted, problem.new, insertion, state.policy.matching.sharing.frozen_stops)
    plans = [problem.check(row) for row in rows]
    return min(plans, key=lambda plan: (len(plan.violations), micros(plan.stops[-1].expected_time)))


def _check_accepted(courier: courier_pb.Courier, stops: Sequence[job_pb.PlanStop]) -> None:
    """Raise WrongState if a stop belongs to a job that the courier has not accepted, or that does not exist."""
    for stop in stops:
        if stop.job_id not in courier.job_ids:
            text = (
                f"you have no job {stop.job_id!r} in progress: check only stops of jobs that you have accepted. "
                "Each offer contains its plan, with the expected times"
            )
            raise WrongState("JOB_NOT_ACCEPTED", text, job_id=stop.job_id)


def _new_jobs(state: MarketState, courier: courier_pb.Courier, stops: Sequence[job_pb.PlanStop]) -> list[str]:
    """Return the jobs of the plan that the courier does not hold yet, in the order of their first stops."""
    new: list[str] = []
    for stop in stops:
        job = state.job(stop.job_id)
        if job.state in lifecycle.TERMINAL or job.state == lifecycle.QUOTED:
            raise WrongState("JOB_STATE", f"job {job.job_id!r} is {lifecycle.state_name(job.state)}", job_id=job.job_id)
        if stop.job_id not in courier.job_ids and stop.job_id not in new:
            new.append(stop.job_id)
    return new


def _point_index(stop: job_pb.PlanStop, stops: Sequence[StopKey]) -> int:
    """Return the index of a stop among the points of the problem."""
    if not stop.kind:
        raise InvalidField("stops.kind", "must be pickup, drop-off or between", "STOP_KIND")
    key = key_of(stop)
    if key in stops and (plan_stop(key).kind, plan_stop(key).number) == (stop.kind, stop.number):
        return stops.index(key)
    text = (
        f"must not hold the {stop_text(key.number)} of {stop.job_id!r}: it is already done, or the job has no such stop"
    )
    raise InvalidField("stops", text, "STOP_DONE")
