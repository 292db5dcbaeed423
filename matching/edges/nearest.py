"""Find the nearest couriers of many jobs at once, with a k-d tree."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree

from geo.units import Ints
from matching.problem import Bools, Problem


@dataclass(frozen=True, slots=True)
class Neighbours:
    """Pairs (E,) of jobs and couriers. The pairs of each job are contiguous, nearest first.

    ``exhausted`` (jobs,): whether all couriers within reach are among the job's pairs.
    """

    job: Ints
    courier: Ints
    exhausted: Bools


class CourierPoints:
    """Points near which a courier can start: the position of each courier, and each stop of their plans."""

    def __init__(self, problem: Problem) -> None:
        couriers, plans, travel = problem.couriers, problem.couriers.plans, problem.travel
        self.count = len(couriers)
        self.radius = travel.radius(problem.max_reach_s, problem.at_s)
        latitude, longitude = couriers.latitude, couriers.longitude
        self.owner = np.arange(self.count)
        if len(plans):
            latitude = np.concatenate([latitude, plans.latitude])
            longitude = np.concatenate([longitude, plans.longitude])
            self.owner = np.concatenate([self.owner, np.repeat(self.owner, plans.lengths)])
        self.places = travel.embed(latitude, longitude)
        self.pickups = travel.embed(problem.jobs.latitude, problem.jobs.longitude)


class CourierTree:
    """A k-d tree over the points of some couriers, which are ascending indices."""

    def __init__(self, points: CourierPoints, couriers: Ints) -> None:
        self._points = points
        self._has_stops = points.owner.size > points.count
        if couriers.size == points.count:
            self._places = np.arange(points.owner.size)
        else:
            is_member = np.zeros(points.count, bool)
            is_member[couriers] = True
            self._places = np.flatnonzero(is_member[points.owner])
        self._tree = cKDTree(points.places[self._places], balanced_tree=False, compact_nodes=False)

    def query(self, jobs: Ints, count: int) -> Neighbours:
        """Return about the ``count`` nearest couriers of each of the jobs, or all within reach."""
        points, places = self._points, self._places
        # A courier with stops has several places, and may be found several times.
        k = min(count * 2 if self._has_stops else count, places.size)
        _, near = self._tree.query(points.pickups[jobs], k=k, distance_upper_bound=points.radius)
        near = np.asarray(near).reshape(jobs.size, k)
        in_reach = near < places.size
        counts = in_reach.sum(axis=1)
        job, courier = jobs.repeat(counts), points.owner[places[near[in_reach]]]
        if self._has_stops:
            first = _first_of_equals(job * points.count + courier)
            job, courier = job[first], courier[first]
        return Neighbours(job, courier, (counts < k) | (k == places.size))


def _first_of_equals(keys: Ints) -> Bools:
    """Return a mask of the first occurrence of each key."""
    _, first = np.unique(keys, return_index=True)
    mask = np.zeros(keys.size, bool)
    mask[first] = True
    return mask
