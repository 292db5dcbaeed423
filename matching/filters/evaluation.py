"""Evaluate the eligibility filters for many pairs and routes at once."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce

import numpy as np

from geo.units import Floats, Ints
from matching.filters.checks import (
    PASSES,
    CapabilityFilter,
    Codes,
    ExclusionFilter,
    Filter,
    PairFilter,
    PickupFilter,
    Pickups,
    Routes,
)
from matching.filters.registry import FILTERS, build_capability_filters, build_route_filters
from matching.problem import TOLERANCE_S, Bools, Problem

# Estimated fraction of the jobs within reach for which a ``Filter.rarely_eligible`` courier is rejected.
REMOVED_SHARE = 0.6

_PAIR_FILTERS = [kind for kind in FILTERS.values() if issubclass(kind, PairFilter | PickupFilter)]
_PAIR_FILTERS_WITHOUT_EXCLUSIONS = [kind for kind in _PAIR_FILTERS if not issubclass(kind, ExclusionFilter)]


# --- Job-courier pairs


@dataclass(frozen=True, slots=True)
class CheckedPairs:
    """Filter results for E pairs. Each column has shape (E,).

    Attributes:
        code: The first filter that rejected the pair, or PASSES.
        metres, seconds: The distance and travel time to the pickup.
    """

    code: Codes
    metres: Floats
    seconds: Floats


class PairCheck:
    """An evaluator for the pair filters and pickup filters.

    Couriers with no accepted stops need no further checks. For other couriers, the pickup filters are skipped because
    the result depends on the route.

    Attributes:
        exclusions: The active ``ExclusionFilter`` instances.
        expected_removal: The estimated fraction of pairs that the filters reject.
    """

    def __init__(self, problem: Problem) -> None:
        self._problem = problem
        plans = problem.couriers.plans
        self._has_no_plan = plans.lengths == 0 if len(plans) else None

        kinds = _PAIR_FILTERS if problem.exclusions.job.size else _PAIR_FILTERS_WITHOUT_EXCLUSIONS
        filters = [kind(problem) for kind in kinds]
        self._filters = [filter_ for filter_ in filters if filter_.matters()]
        self.exclusions = [filter_ for filter_ in self._filters if isinstance(filter_, ExclusionFilter)]
        self.expected_removal = _estimate_removed_share(self._filters)

    def check(self, job: Ints, courier: Ints) -> CheckedPairs:
        """Apply the filters to the given job-courier pairs (E,)."""
        if not job.size:
            return CheckedPairs(np.zeros(0, np.int8), np.zeros(0), np.zeros(0))

        problem = self._problem
        jobs = self._problem.jobs
        couriers = self._problem.couriers
        metres, seconds = problem.legs(
            courier, couriers.latitude[courier], couriers.longitude[courier], jobs.latitude[job], jobs.longitude[job]
        )
        pickups = Pickups.direct(problem, job, courier, seconds, couriers.starts_in_s[courier])
        has_no_plan = None if self._has_no_plan is None else self._has_no_plan[courier]

        code = np.full(job.size, PASSES, np.int8)
        # Iterate in reverse so that the first failing filter overwrites the others.
        for filter_ in reversed(self._filters):
            if isinstance(filter_, PairFilter):
                code[filter_.removes(job, courier)] = filter_.number
            else:
                value, maximum = filter_.bound(pickups)
                is_removed = value > maximum + TOLERANCE_S
                if has_no_plan is not None:
                    is_removed &= has_no_plan
                code[is_removed] = filter_.number

        return CheckedPairs(code, metres, seconds)


def _estimate_removed_share(filters: Sequence[Filter]) -> float:
    """Estimate the fraction of pairs that will be rejected, using only courier data."""
    masks = [mask for filter_ in filters if (mask := filter_.rarely_eligible()) is not None]
    if not masks:
        return 0.0

    is_rare = reduce(np.logical_or, masks)
    return REMOVED_SHARE * (int(np.count_nonzero(is_rare)) / is_rare.size)


# --- Vehicles, capacities and skills


@dataclass(frozen=True, slots=True)
class CapableCouriers:
    """The couriers who pass every capability filter for each job.

    Attributes:
        groups: The distinct sets of capable couriers, each sorted by index.
        group_of (jobs,): Each job's index into ``groups``.
        count (jobs,): The number of capable couriers per job.
        couriers: The total number of couriers.
    """

    groups: list[Ints]
    group_of: Ints
    count: Ints
    couriers: int

    @classmethod
    def find(cls, problem: Problem, removed: Ints) -> CapableCouriers:
        """Evaluate the capability filters and write the rejection counts to ``removed`` (jobs, filters)."""
        filters = build_capability_filters(problem)
        job_count = len(problem.jobs)
        courier_count = len(problem.couriers)

        group_numbers: dict[bytes, int] = {}
        groups: list[Ints] = []
        group_of = np.zeros(job_count, np.int64)
        count = np.zeros(job_count, np.int64)
        for jobs in _group_jobs_by_needs(filters, job_count):
            couriers = _find_capable_couriers(filters, jobs, removed, courier_count)
            # Jobs with different needs share a group if the same couriers meet them.
            number = group_numbers.setdefault(couriers.tobytes(), len(group_numbers))
            group_of[jobs] = number
            count[jobs] = couriers.size
            if number == len(groups):
                groups.append(couriers)

        return cls(groups, group_of, count, courier_count)

    def split_by_group(self, jobs: Ints) -> list[tuple[int, Ints]]:
        """Partition ``jobs`` by capability group and return (group index, jobs) tuples in index order."""
        if len(self.groups) == 1:
            return [(0, jobs)]
        group = self.group_of[jobs]
        return [(number, jobs[group == number]) for number in np.bincount(group).nonzero()[0].tolist()]

    def has(self, job: Ints, courier: Ints) -> Bools:
        """Return whether each courier is capable of serving the corresponding job. Shapes broadcast."""
        is_member = np.zeros((len(self.groups), self.couriers), bool)
        for number, couriers in enumerate(self.groups):
            is_member[number, couriers] = True
        return is_member[self.group_of[job], courier]


def _group_jobs_by_needs(filters: Sequence[CapabilityFilter], job_count: int) -> list[Ints]:
    """Group the indices of jobs that have identical requirements, and therefore the same capable couriers."""
    if job_count == 0:
        return []
    if job_count == 1:
        return [np.arange(1)]

    needs = np.concatenate([filter_.needs() for filter_ in filters], axis=1)
    if (needs == needs[0]).all():  # fast path for the common case: no sort needed
        return [np.arange(job_count)]

    distinct_needs, group = np.unique(needs, axis=0, return_inverse=True)
    group = group.reshape(-1)
    order = np.argsort(group, kind="stable")
    group_starts = np.searchsorted(group[order], np.arange(1, len(distinct_needs)))
    return np.split(order, group_starts)


def _find_capable_couriers(filters: Sequence[CapabilityFilter], jobs: Ints, removed: Ints, courier_count: int) -> Ints:
    """Return the couriers who pass every filter for ``jobs``, which must have identical requirements."""
    passing = np.arange(courier_count)
    for filter_ in filters:
        count_before = passing.size
        passes = filter_.passes(int(jobs[0]))
        passing = passing[passes[passing]]
        if passing.size < count_before:
            removed[jobs, filter_.number] = count_before - passing.size

    return passing


# --- Routes


def check_routes(routes: Routes) -> tuple[Bools, Codes]:
    """Apply the route filters to every pair and stop sequence.

    Returns:
        A feasibility mask (P, Q), and the filter that ruled out each pair's last feasible sequence, or PASSES (P,).
    """
    code = np.full(routes.courier.size, PASSES, np.int8)
    is_feasible: Bools = np.ones(routes.schedule.end_s.shape, bool)
    for filter_ in build_route_filters(routes.problem):
        for limit in filter_.limits(routes):
            is_feasible &= limit.is_satisfied()
        code[~is_feasible.any(axis=1) & (code == PASSES)] = filter_.number

    return is_feasible, code
