"""A round's sparse candidate graph. Each edge links a courier to one or more jobs, with a route and a cost."""

from dataclasses import dataclass, field
from functools import cache

import numpy as np

from geo.units import Floats, Ints
from matching.problem import MISSING, Bools, Columnar

# --- Edges


@dataclass(frozen=True, slots=True)
class EdgeRoutes:
    """The routes for all edges, stored in CSR form: edge e has stops first_stop[e] to first_stop[e + 1] - 1.

    Attributes:
        stop: New stops are numbered 0, 1, …, job by job. The courier's accepted stops are numbered -1, -2, ….
        served_s: When each stop is served, in seconds from now.
    """

    first_stop: Ints
    stop: Ints
    served_s: Floats

    def get_route(self, edge: int) -> tuple[Ints, Floats]:
        """Return an edge's stops and the times at which they are served."""
        stops = slice(int(self.first_stop[edge]), int(self.first_stop[edge + 1]))
        return self.stop[stops], self.served_s[stops]


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidates:
    """A set of E edges, each linking a courier to one or more jobs, sorted by first job and then by cost.

    Attributes:
        jobs (E, G): Each edge's jobs in ascending order, padded with MISSING to the largest bundle size G.
        courier (E,): Each edge's courier.
        metres, seconds (E,): The distance and travel time to the first pickup.
        terms (E, T): The cost terms in milliseconds, in ``costs.TERMS`` order.
        cost (E,): The sum of the terms.
        removed (jobs, filters): How many couriers each eligibility filter rejected, indexed by filter number.
        routes: None if every edge assigns a single job to a courier with no accepted stops.
        truncated: Jobs whose search was cut short. The next round searches for them first, in this order.
    """

    jobs: Ints
    courier: Ints
    metres: Floats
    seconds: Floats
    terms: Ints
    cost: Ints
    removed: Ints
    routes: EdgeRoutes | None = None
    truncated: Ints = field(default_factory=lambda: np.zeros(0, np.int64))

    def __len__(self) -> int:
        return int(self.courier.size)

    @property
    def job(self) -> Ints:
        """The first job of each edge, shape (E,). Most edges have only one."""
        return self.jobs[:, 0]

    def select(self, edges: Ints) -> Candidates:
        """Return a subset of the edges, without routes. The indices in ``edges`` must be ascending."""
        return Candidates(
            jobs=self.jobs[edges],
            courier=self.courier[edges],
            metres=self.metres[edges],
            seconds=self.seconds[edges],
            terms=self.terms[edges],
            cost=self.cost[edges],
            removed=self.removed,
        )

    def members(self, edge: int) -> list[int]:
        """Return an edge's jobs, without padding."""
        return [job for job in self.jobs[edge].tolist() if job != MISSING]

    def all_single(self) -> bool:
        """Return whether every edge has exactly one job."""
        return self.jobs.shape[1] == 1 or bool(self.is_single().all())

    def is_single(self, start: int = 0, stop: int | None = None) -> Bools:
        """Return a mask of the single-job edges in the range ``start:stop``."""
        jobs = self.jobs[start:stop]
        if jobs.shape[1] <= 1:
            return np.ones(len(jobs), bool)

        has_no_second_job: Bools = jobs[:, 1] == MISSING
        return has_no_second_job


# --- Grouped rows


def find_first_in_groups(count: int, group: Ints, *keys: Ints | Floats) -> Ints:
    """Return the indices of the first ``count`` rows of each group, group by group.

    Rows are sorted by the first key, then by the second, and so on.
    """
    order = np.lexsort((*reversed(keys), group))
    sorted_group = group[order]
    rank = np.arange(order.size) - np.searchsorted(sorted_group, sorted_group)
    return order[rank < count]


def rank_in_group(group: Ints) -> Ints:
    """Return each row's zero-based position within its group. Groups must be contiguous."""
    if not group.size:
        return group
    if group[0] == group[-1]:
        return np.arange(group.size)

    starts_group = np.empty(group.size, bool)
    starts_group[0] = True
    np.not_equal(group[1:], group[:-1], out=starts_group[1:])

    starts = starts_group.nonzero()[0]
    rank: Ints = np.arange(group.size) - starts[starts_group.cumsum() - 1]
    return rank


def find_distinct(numbers: Ints) -> list[int]:
    """Return the sorted unique values in an array of small non-negative integers. Faster than ``np.unique``."""
    return np.bincount(numbers).nonzero()[0].tolist()


# --- Eligible pairs


@dataclass(frozen=True, slots=True)
class Pairs(Columnar):
    """Job-courier pairs, with the distance and travel time to the pickup. Each column has shape (E,)."""

    job: Ints
    courier: Ints
    metres: Floats
    seconds: Floats

    @classmethod
    @cache
    def none(cls) -> Pairs:
        """Return an empty table."""
        return cls(np.zeros(0, np.int64), np.zeros(0, np.int64), np.zeros(0), np.zeros(0))
