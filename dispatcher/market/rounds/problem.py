"""Build a matching problem from a market's open jobs, available couriers and policy."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import SECOND, duration_us
from dispatcher.market.job_model.stops import StopKey
from dispatcher.market.rounds.columns import (
    build_courier_columns,
    build_exclusions,
    build_job_columns,
    build_skill_columns,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import NO_QUARANTINE, QuarantinedItems
from dispatcher.market.state.rounds import QueuedJob
from dispatcher.market.travel.plans import count_urgent_jobs, find_overdue_stops, left_us
from dispatcher.pricing.terms import build_weights, pays_driving
from geo.units import Floats, Ints
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from matching.problem import (
    MISSING,
    Bools,
    Commitment,
    Insertion,
    Problem,
    Sharing,
    Solver,
)

# The reach of a job that has waited long, as a multiple of the policy's max_reach.
MAX_REACH_FACTOR = 4
# With more available couriers than this for each waiting job, a long pickup deprives nobody, however busy the fleet is.
AMPLE_COURIERS_PER_JOB = 4
# A job gets its full reach back this long before it expires.
LAST_CHANCE_US = 120 * SECOND

_SOLVERS = require_exhaustive(
    {
        policy_pb.SOLVER_MIN_COST_FLOW: Solver.MIN_COST_FLOW,
        policy_pb.SOLVER_GREEDY_NEAREST: Solver.GREEDY_NEAREST,
        policy_pb.SOLVER_ROUTE_SEARCH: Solver.ROUTE_SEARCH,
    },
    get_enum_numbers(policy_pb.Solver),
    "solvers of a policy",
)
_INSERTIONS = require_exhaustive(
    {
        policy_pb.INSERTION_UNSPECIFIED: Insertion.APPEND,
        policy_pb.INSERTION_APPEND: Insertion.APPEND,
        policy_pb.INSERTION_INSERT: Insertion.INSERT,
        policy_pb.INSERTION_REORDER: Insertion.REORDER,
    },
    policy_pb.Insertion.values(),
    "insertions of a policy",
)


class BookedWork(NamedTuple):
    """What the indices of ``Bookings.problem`` stand for: jobs, couriers, and the job id and stop id of each node."""

    job_ids: tuple[str, ...]
    numbers: Ints
    stops: list[tuple[str, int]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """A matching problem, with all that maps its solution back to the market.

    Attributes:
        problem: The problem for the solver, which knows jobs and couriers by their indices.
        job_ids: The id of each job. The booked jobs follow the urgent ones.
        numbers: The number of each courier, shape (n,).
        plans: By courier index, the stops that the courier had accepted when the round was opened. Couriers without a
            plan are missing.
        positions: The live positions that the round uses.
        as_of_us: The market time at which the round was opened.
        state_sequence: The last event that the market had applied then.
        policy_version: The version of the policy then.
        online_us: When each courier's shift began, shape (n,).
        quarantined: The jobs and couriers that were left out.
        booked: The booked work, if the round has any.
    """

    problem: Problem
    job_ids: tuple[str, ...]
    numbers: Ints
    plans: Mapping[int, Sequence[StopKey]]
    positions: PositionDelta
    as_of_us: int
    state_sequence: int
    policy_version: int
    online_us: Ints
    quarantined: QuarantinedItems = NO_QUARANTINE
    booked: BookedWork | None = None

    @property
    def name(self) -> str:
        """The name of the round in error messages: its time, and the event after which it was opened."""
        time = datetime.fromtimestamp(self.as_of_us // SECOND, UTC)
        return f"the round at {time:%Y-%m-%d %H:%M:%S} UTC (after event {self.state_sequence})"


def select_couriers(
    state: MarketState, now_us: int, quarantined: QuarantinedItems = NO_QUARANTINE
) -> tuple[Ints, Bools]:
    """Select the couriers of a round.

    A round includes free couriers, couriers with jobs if the policy allows sharing, and couriers who will be free
    within the policy's horizon, who get no offer yet.

    Returns:
        The numbers of the couriers, ascending, and whether each has jobs and can take more. Both have shape (n,).
    """
    columns = state.columns
    matching = state.policy.matching
    free_numbers = quarantined.filter_present(columns.available_numbers())
    if not (matching.sharing.under_way or matching.HasField("forward")):
        return free_numbers, np.zeros(free_numbers.size, bool)

    busy_numbers = quarantined.filter_present(columns.en_route_numbers())
    max_jobs = matching.sharing.jobs_per_courier if matching.sharing.under_way else 0
    can_share = columns.jobs[busy_numbers] < max_jobs
    if max_jobs:
        # Parcels do not count against the limit.
        for row in np.flatnonzero(~can_share).tolist():
            courier = state.couriers[columns.ids[busy_numbers[row]]]
            can_share[row] = count_urgent_jobs(state, courier.job_ids) < max_jobs
    sharing_numbers = busy_numbers[can_share]

    later_numbers = np.zeros(0, np.int64)
    if matching.HasField("forward"):
        full_numbers = busy_numbers[~can_share]
        horizon_us = now_us + duration_us(matching.forward.horizon)
        later_numbers = full_numbers[columns.end_us[full_numbers] <= horizon_us]

    numbers = np.concatenate([free_numbers, sharing_numbers, later_numbers])
    is_sharing = np.zeros(numbers.size, bool)
    is_sharing[free_numbers.size : free_numbers.size + sharing_numbers.size] = True

    order = np.argsort(numbers, kind="stable")
    return numbers[order], is_sharing[order]


def build_problem(
    state: MarketState,
    numbers: Ints,
    sharing: Bools,
    positions: PositionDelta,
    now_us: int,
    queue: dict[str, QueuedJob] | None = None,
) -> Problem:
    """Return the matching problem of a round.

    Args:
        state: The market's state.
        numbers: The numbers of the couriers, ascending, shape (n,).
        sharing: Whether each courier has jobs and can take more, shape (n,).
        positions: The live positions that differ from those on the log.
        now_us: The market time, in microseconds.
        queue: The rows of the jobs, by id. By default, the market's open jobs.
    """
    if queue is None:
        queue = state.queue
    skills = build_skill_columns(state, queue, numbers)

    is_time_paid = False
    if state.policy.floors:
        is_time_paid = pays_driving(state.policy, str(to_local_day(now_us, state.time_zone)))

    return Problem(
        jobs=build_job_columns(queue, skills, now_us),
        couriers=build_courier_columns(state, numbers, sharing, positions, skills.held, now_us),
        exclusions=build_exclusions(state, queue, numbers, now_us),
        travel=state.travel,
        at_s=now_us / SECOND,
        truncated=_find_truncated_jobs(state, queue),
        planned=_find_planned_couriers(state, queue, numbers),
        **_parse_rules(state.policy.matching.SerializeToString(), is_time_paid),
    )


def compute_reach_fraction(
    state: MarketState, queue: dict[str, QueuedJob], numbers: Ints, now_us: int
) -> Floats | float:
    """Return ``Problem.reach_fraction`` under the policy's adaptive reach.

    Args:
        state: The market's state.
        queue: The rows of the jobs, by id.
        numbers: All couriers in the round, who count as available, shape (n,). The rest of the fleet consists of the
            other couriers with jobs or offers.
        now_us: The market time, in microseconds.
    """
    if not state.policy.matching.HasField("adaptive_reach"):
        return 1.0

    is_working = state.columns.jobs > 0
    is_working[numbers] = True
    is_working[[state.courier_index[offer.courier_id] for offer in state.offers.open.values()]] = True
    fleet_size = np.count_nonzero(is_working)

    adaptive = state.policy.matching.adaptive_reach
    ample_count = adaptive.available_share * fleet_size
    if fleet_size < adaptive.min_couriers or numbers.size >= ample_count:
        return 1.0

    urgent_count = sum(not (row.is_parcel or state.jobs[job_id].is_booking) for job_id, row in state.queue.items())
    if numbers.size > AMPLE_COURIERS_PER_JOB * urgent_count:
        return 1.0

    def is_exempt(job: job_pb.Job, row: QueuedJob) -> bool:
        return job.is_booking or row.queue_zone != MISSING or state.wait_limit(job) <= now_us + LAST_CHANCE_US

    fraction = adaptive.min_fraction + (1 - adaptive.min_fraction) * numbers.size / ample_count
    return np.where([is_exempt(state.jobs[job_id], row) for job_id, row in queue.items()], 1.0, fraction)


def delay_overdue_couriers(problem: Problem, state: MarketState, numbers: Ints, now_us: int) -> Problem:
    """Return the problem with the start of each overdue courier delayed by the time that they are overdue.

    Otherwise a courier who makes no progress would seem nearly done in every round. Only the present stop counts, so
    the delay ends with the next reported step. Checks of plans that a person asks for do not add it.
    """
    matching = state.policy.matching
    if not matching.HasField("overdue_after"):
        return problem

    if not state.columns.jobs[numbers].any():
        return problem

    by_us = now_us - duration_us(matching.overdue_after)
    overdue_s = np.zeros(len(state.columns.ids))
    for number, stop in find_overdue_stops(state, by_us).items():
        overdue_s[number] = (by_us - left_us(state, stop)) / SECOND

    starts_in_s = problem.couriers.starts_in_s + overdue_s[numbers]
    return replace(problem, couriers=replace(problem.couriers, starts_in_s=starts_in_s))


@lru_cache(maxsize=256)
def _parse_rules(serialised: bytes, is_time_paid: bool) -> Mapping[str, Any]:
    """Return the fields of a problem that follow from the policy alone. They are the same in every round."""
    matching = policy_pb.MatchingPolicy.FromString(serialised)

    return {
        "weights": build_weights(matching.weights, is_time_paid),
        "solver": _SOLVERS[matching.solver],
        "candidates_per_job": matching.candidates_per_job,
        "max_reach_s": duration_us(matching.max_reach) / SECOND,
        "widest_reach_s": MAX_REACH_FACTOR * duration_us(matching.max_reach) / SECOND,
        "sharing": _build_sharing(matching.sharing),
        "commitment": Commitment(
            wait_while_safe=matching.commitment.wait_while_safe,
            next_round_s=duration_us(matching.batch_window) / SECOND,
        ),
        "keep_promises": matching.promise.keep,
        "tour_slack": matching.tour_slack,
        # The rest of the limit is a margin for busy machines and for the transfer between processes.
        "budget_s": 0.75 * duration_us(matching.solve_limit) / SECOND,
    }


def _build_sharing(policy: policy_pb.SharingPolicy) -> Sharing:
    return Sharing(
        jobs_per_offer=max(policy.jobs_per_offer, 1),
        jobs_per_courier=max(policy.jobs_per_courier, 1),
        under_way=policy.under_way,
        one_pickup=policy.one_pickup,
        insertion=_INSERTIONS[policy.insertion],
        frozen_stops=policy.frozen_stops,
    )


def _find_truncated_jobs(state: MarketState, queue: dict[str, QueuedJob]) -> Ints:
    """Return the indices of the jobs that the last round had no time for, in order. This round begins with them."""
    if not state.planning.truncated:
        return np.zeros(0, np.int64)

    index_by_id = {job_id: index for index, job_id in enumerate(queue)}
    return np.array([index_by_id[job_id] for job_id in state.planning.truncated if job_id in index_by_id], np.int64)


def _find_planned_couriers(state: MarketState, queue: dict[str, QueuedJob], numbers: Ints) -> Ints | None:
    """Return the index of each job's courier in the last round's plan, or MISSING, shape (jobs,); None without one."""
    if not state.planning.planned:
        return None

    index_by_number = {number: index for index, number in enumerate(numbers.tolist())}
    planned_numbers = [state.planning.planned.get(job_id, MISSING) for job_id in queue]
    return np.array([index_by_number.get(number, MISSING) for number in planned_numbers], np.int64)
