"""Pooling constraints for the route search: promised times and maximum ride times, as in the ``Promise`` filter."""

from dataclasses import replace

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.problem import MISSING, TOLERANCE_S, Problem
from matching.schedule import to_finite


class Promises:
    """The promised times and maximum ride times that pooled routes must respect.

    Args:
        problem: The round.
        served_s (S,): When each accepted stop would be served without new jobs. Promises already missed in this
            baseline are ignored, and a ride that already exceeds its limit is allowed as long as it gets no longer.
        node_count: The number of nodes, which are numbered as in ``routes``.
    """

    def __init__(self, problem: Problem, served_s: Floats, node_count: int) -> None:
        couriers = problem.couriers
        plans = problem.couriers.plans
        first_accepted = 2 * len(problem.jobs)
        accepted = first_accepted + np.arange(len(plans))
        dropoffs = np.arange(1, first_accepted, 2)
        pickups = dropoffs - 1

        has_pickup = plans.pickup_stop != MISSING
        planned_ride_s = served_s - np.where(has_pickup, served_s[plans.pickup_stop], 0)
        max_ride_s = np.maximum(plans.ride_limit_s, planned_ride_s)

        # For each drop-off whose pickup is still pending, store the pickup node and the maximum ride time.
        self._pickup = np.full(node_count, MISSING)
        self._pickup[dropoffs] = pickups
        self._pickup[accepted[has_pickup]] = first_accepted + plans.pickup_stop[has_pickup]
        self._max_ride_s = np.full(node_count, np.inf)
        self._max_ride_s[dropoffs] = problem.jobs.ride_limit_s
        self._max_ride_s[accepted[has_pickup]] = max_ride_s[has_pickup]
        self._limits_rides = bool(np.isfinite(self._max_ride_s).any())

        # Couriers with the same pace and profile can keep the same promises, so they share a row of deadlines.
        speeds = couriers.pace + 1j * couriers.profile  # as complex numbers, so that np.unique compares both
        _, example_couriers, self._row = np.unique(speeds, return_index=True, return_inverse=True)
        self._latest_s = np.full((example_couriers.size, node_count), np.inf)

        # For a ride in progress, ride time is measured from now.
        latest_s = np.where(has_pickup, np.inf, max_ride_s)
        if problem.keep_promises:
            is_on_time = served_s <= plans.due_s + TOLERANCE_S
            np.minimum(latest_s, plans.due_s, where=is_on_time, out=latest_s)
            latest_pickup_s, latest_dropoff_s = _compute_latest_times(problem, example_couriers)
            self._latest_s[:, pickups] = latest_pickup_s
            self._latest_s[:, dropoffs] = latest_dropoff_s
        self._latest_s[:, accepted] = latest_s

    def are_broken(self, routes: Ints, courier: Ints, served_s: Floats) -> Bools:
        """Return a mask of the routes (W, B) that violate a constraint under the given schedule, shape (B,)."""
        breaks = served_s > self._latest_s[self._row[courier], routes] + TOLERANCE_S

        if self._limits_rides:
            pickup = self._pickup[routes]
            earliest_pickup_s = served_s - self._max_ride_s[routes] - TOLERANCE_S
            # Look for each node's pickup one, two, … positions before it.
            for gap in range(1, len(routes) - 1):
                is_own_pickup = routes[:-gap] == pickup[gap:]
                breaks[gap:] |= is_own_pickup & (served_s[:-gap] < earliest_pickup_s[gap:])

        return np.asarray(breaks.any(axis=0))


def _compute_latest_times(problem: Problem, courier: Ints) -> tuple[Floats, Floats]:
    """Return the latest pickup and drop-off times that keep each job's promises, both with shape (couriers, jobs).

    Both are infinite if the job would be late even with the courier already at the pickup.
    """
    rides = problem.rides()
    rides = replace(rides, leg_s=to_finite(rides.leg_s))
    ride = rides.for_couriers(np.arange(len(problem.jobs)), courier[:, None])

    # Propagate earlier deadlines to the last stop, but never to before its time window opens.
    dropoff_s = np.min([due_s + ride.ride_s - ride_s for ride_s, _, due_s, _ in ride.stops[1:]], axis=0)
    _, earliest_dropoff_s, _, _ = ride.stops[-1]
    dropoff_s = np.maximum(dropoff_s, earliest_dropoff_s)

    pickup_s = ride.pickup_by_s()
    can_be_on_time = pickup_s >= np.maximum(problem.jobs.ready_in_s, 0)
    return np.where(can_be_on_time, pickup_s, np.inf), np.where(can_be_on_time, dropoff_s, np.inf)
