"""Base classes for eligibility filters on capabilities, job-courier pairs, pickups and routes."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass
from typing import ClassVar, NamedTuple

import numpy as np
import numpy.typing as npt

from geo.units import Floats, Ints
from matching.problem import TOLERANCE_S, Bools, Problem
from matching.schedule import Points, Schedule

# For each pair, the number of the filter that rejected it, or PASSES.
Codes = npt.NDArray[np.int8]
PASSES = np.int8(-1)


class Constraint(NamedTuple):
    """A constraint that a proposed plan can violate.

    Attributes:
        name: The constraint's name in the API.
        sentence: The message template. An optional ``{amount}`` placeholder gives the size of the violation.
    """

    name: str
    sentence: str


class Violation(NamedTuple):
    """A constraint violation at one point on a route, with its size in seconds or the constraint's own unit."""

    constraint: Constraint
    point: int
    amount: float = 1.0


@dataclass(frozen=True, slots=True)
class Pickups:
    """Couriers en route to pickups. All shapes broadcast.

    Attributes:
        job, courier: Indices into the problem.
        travel_s: The travel time to the pickup.
        served_s: When the client boards or the goods are loaded, in seconds from now.
    """

    job: Ints
    courier: Ints
    travel_s: Floats
    served_s: Floats

    @classmethod
    def direct(cls, problem: Problem, job: Ints, courier: Ints, travel_s: Floats, start_s: Floats) -> Pickups:
        """Compute pickup times for couriers who depart at ``start_s`` and drive straight there."""
        arrival_s = start_s + travel_s
        served_s = np.maximum(arrival_s + problem.travel.half_pickup_service_s, problem.jobs.ready_in_s[job])
        return cls(job, courier, travel_s, served_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class Routes:
    """Routes for couriers (P,) through their accepted stops and new ``jobs`` (P, m), in each stop sequence (Q, N)."""

    problem: Problem
    courier: Ints
    jobs: Ints
    points: Points
    schedule: Schedule
    orders: Ints

    def pickups(self) -> Pickups:
        """Return the pickups of the new jobs, shape (P, Q, m)."""
        new_pickups = self.points.pickups
        courier = self.courier[:, None, None]
        travel_s = self.schedule.arrival_s[:, :, new_pickups] - self.problem.couriers.starts_in_s[courier]
        return Pickups(self.jobs[:, None, :], courier, travel_s, self.schedule.served_s[:, :, new_pickups])


@dataclass(frozen=True, slots=True)
class Limit:
    """An upper bound that a route must satisfy at every point.

    Attributes:
        constraint: The constraint to report if the bound is exceeded.
        value (P, Q, n): The values to check.
        maximum: The bound, which broadcasts to ``value``.
        point: The route point for each value, shape (Q, n) or (n,).
        tolerance: How far a value may exceed the bound.
    """

    constraint: Constraint
    value: Floats | Ints
    maximum: Floats | Ints | float
    point: Ints
    tolerance: float = TOLERANCE_S

    def is_satisfied(self) -> Bools:
        """Return whether the limit is satisfied for each pair and stop sequence, shape (P, Q)."""
        maximum = self.maximum + self.tolerance if self.tolerance else self.maximum
        return np.asarray((self.value <= maximum).all(axis=2))

    def violations(self) -> list[Violation]:
        """Return the violations of this limit, assuming a single pair and stop sequence."""
        excess = np.broadcast_to(self.value - self.maximum, self.value.shape)[0, 0]
        broken = np.flatnonzero((excess > self.tolerance) & np.isfinite(excess))
        point = self.point.reshape(-1)
        return [Violation(self.constraint, int(point[index]), float(excess[index])) for index in broken.tolist()]


class Filter:
    """An eligibility filter bound to one problem.

    Filters that define no check are enforced elsewhere, either by the market before the round or by the courier search.
    """

    # The filter's number in ``EligibilityFilter``.
    number: ClassVar[int]
    # Completes "Not eligible: 12 …" when explaining why a job is waiting.
    why_job_waits: ClassVar[str]
    # Completes "You were not compared: …" when explaining why a courier got no offer.
    why_no_offer: ClassVar[str]

    def __init__(self, problem: Problem) -> None:
        self.problem = problem
        self.jobs = problem.jobs
        self.couriers = problem.couriers

    def matters(self) -> bool:
        """Return whether the filter could reject any courier in this problem."""
        return True

    def rarely_eligible(self) -> Bools | None:
        """Return a mask of the couriers who fail this filter for most jobs, shape (couriers,), or None.

        The more such couriers there are, the wider the initial search.
        """
        return None


class CapabilityFilter(Filter, ABC):
    """A filter that compares a job's requirements with each courier's capabilities."""

    constraint: ClassVar[Constraint]

    @abstractmethod
    def needs(self) -> Ints:
        """Return each job's requirements, shape (jobs, n). Jobs with identical rows have the same capable couriers."""

    @abstractmethod
    def passes(self, job: int) -> Bools:
        """Return a mask of the couriers who meet the job's requirements, shape (couriers,)."""

    def lacks(self, job: int, courier: int) -> float:
        """Return the amount by which the courier falls short of the job's needs, or 0."""
        return 0.0 if self.passes(job)[courier] else 1.0


class PairFilter(Filter, ABC):
    """A filter that checks job-courier pairs independently of the courier's other jobs."""

    # The constraint to report for a proposed plan, or None if proposed plans are exempt from the filter.
    constraint: ClassVar[Constraint | None] = None

    @abstractmethod
    def removes(self, job: Ints, courier: Ints) -> Ints:
        """Return the indices of the pairs (E,) that fail the filter."""


class PickupFilter(Filter, ABC):
    """A filter on the travel or arrival time of a courier who goes directly to a pickup."""

    @abstractmethod
    def bound(self, pickups: Pickups) -> tuple[Floats, Floats | float]:
        """Return a value for each pickup, and its upper bound."""


class RouteFilter(Filter, ABC):
    """A filter on the routes of couriers who serve several stops."""

    @abstractmethod
    def limits(self, routes: Routes) -> Iterator[Limit]:
        """Yield the limits that a route must satisfy."""

    def violations(self, route: Routes) -> list[Violation]:
        """Return a proposed plan's violations. ``route`` must contain a single pair and stop sequence."""
        return [violation for limit in self.limits(route) for violation in limit.violations()]


class ArrivalFilter(PickupFilter, RouteFilter, ABC):
    """A filter that applies a pickup bound to every new pickup on a route."""

    constraint: ClassVar[Constraint]

    def limits(self, routes: Routes) -> Iterator[Limit]:
        """Yield one limit for the pickups of the new jobs."""
        value, maximum = self.bound(routes.pickups())
        yield Limit(self.constraint, value, maximum, routes.points.pickups)


class ExclusionFilter(PairFilter):
    """A filter that rejects the pairs listed for it in ``Problem.exclusions``.

    Attributes:
        job, courier: The pairs, sorted by job, then courier.
        count (jobs,): The number of excluded pairs per job.
    """

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem)
        exclusions = problem.exclusions
        self._courier_count = len(problem.couriers)
        rows = exclusions.filter == self.number

        # Encode each pair as a single integer to allow binary search.
        self._keys = np.sort(exclusions.job[rows] * self._courier_count + exclusions.courier[rows])
        self.job, self.courier = np.divmod(self._keys, self._courier_count)
        self.count = np.bincount(self.job, minlength=len(problem.jobs))

    def matters(self) -> bool:
        """Return whether any pairs are excluded."""
        return bool(self._keys.size)

    def removes(self, job: Ints, courier: Ints) -> Ints:
        """Return the indices of the pairs (E,) that are excluded."""
        candidates = np.flatnonzero(self.count[job])  # pairs whose job has at least one exclusion
        key = job[candidates] * self._courier_count + courier[candidates]
        index = np.minimum(np.searchsorted(self._keys, key), self._keys.size - 1)
        excluded: Ints = candidates[self._keys[index] == key]
        return excluded
