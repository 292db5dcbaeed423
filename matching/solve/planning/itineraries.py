"""Courier itineraries in the booking plan, and their schedules.

An itinerary (``Run``) is a list of nodes in visiting order, numbered as in ``routes``. It contains all the courier's
accepted stops, plus both nodes of every job planned for that courier.
"""

from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.loads import has_passengers
from matching.problem import MISSING, Insertion, Problem
from matching.schedule import to_finite
from matching.solve.planning.routes import build_nodes

Run = list[int]

# The plan aims to serve each stop this long before it is due.
MARGIN_S = 120.0
# Delays accumulate along a tour, so a parcel's margin grows to this fraction of its remaining window, up to a cap.
MARGIN_SHARE = 0.05
MAX_MARGIN_S = 600.0
# A parcel is held at its pickup until this long before it would have to leave to arrive as its drop-off window opens.
EARLY_S = 3600.0
# The longest acceptable detour for an urgent job with no promised time, or for collecting a held-back parcel later.
MAX_DETOUR_S = 600.0


class Times(NamedTuple):
    """An itinerary's earliest possible schedule, in whole seconds from now. Each array has shape (stops,).

    Attributes:
        sets_off_s: The departure time from the previous location.
        step_s: The time from that departure until the stop could be served.
        served_s: When the stop is served, after any wait for its time window.
        left_s: The departure time from the stop.
    """

    sets_off_s: Floats
    step_s: Floats
    served_s: Floats
    left_s: Floats

    @property
    def waited_s(self) -> Floats:
        """How long the courier waits at each stop."""
        return self.served_s - self.sets_off_s - self.step_s

    def compute_spare_s(self, deadline_s: Floats, first: int) -> float:
        """Return the forward time slack: how long departure for stop ``first`` can slip without missing a deadline."""
        return float((np.cumsum(self.waited_s[first:]) + (deadline_s - self.served_s)[first:]).min())


class Timetable:
    """The nodes for all booked jobs and accepted stops, with the constraints that every itinerary must satisfy.

    Attributes:
        pinned (jobs,): As in ``Bookings``.
        nodes: As in ``routes``, but with tightened time windows. The last load column counts urgent jobs.
        first_accepted: The index of the first accepted-stop node.
        aim_s (nodes,): The target time by which the plan tries to serve each node.
        is_pickup, is_parcel (nodes,): Whether the node is a pickup, and whether it belongs to a parcel.
        is_held_back (nodes,): Whether the node is a parcel pickup that has been postponed beyond its ready time.
        capacity (couriers, AMOUNTS + 1): Each courier's capacity.
    """

    def __init__(self, problem: Problem, pinned: Ints) -> None:
        self.problem = problem
        self.pinned = pinned
        # A round schedules the same few itineraries many times. Time windows may change in between, but steps do not.
        self._steps_s: dict[tuple[int, ...], Floats] = {}
        jobs = problem.jobs
        plans = problem.couriers.plans
        sharing = problem.sharing
        self.first_accepted = 2 * len(jobs)
        self.is_pickup: Bools = np.r_[np.tile([True, False], len(jobs)), plans.is_pickup]
        self.is_parcel: Bools = np.r_[jobs.is_parcel.repeat(2), plans.is_parcel]

        max_jobs = sharing.jobs_per_courier if sharing.under_way else sharing.jobs_per_offer
        loads = problem.couriers.capabilities.load
        self.capacity: Ints = np.column_stack([loads, np.full(len(loads), 1 if sharing.one_pickup else max_jobs)])

        # A booked job has a negative age until its lead time starts. Reset it so that the job does not lose priority.
        self.nodes = build_nodes(replace(problem, jobs=replace(jobs, age_s=np.zeros(len(jobs)))))
        self.nodes.load[self.is_parcel, -1] = 0
        ready_s = self.nodes.earliest_s.copy()
        self._narrow_windows(may_share=max_jobs > 1)
        self.is_held_back: Bools = self.nodes.earliest_s > ready_s

        window_s = self.nodes.due_s - np.maximum(self.nodes.earliest_s, 0)
        margin_s = np.where(self.is_parcel, np.clip(MARGIN_SHARE * window_s, MARGIN_S, MAX_MARGIN_S), MARGIN_S)
        self._slack_s = self._compute_slack_s()
        self.aim_s: Floats = self.nodes.due_s - np.maximum(margin_s, self._slack_s)
        # The plan never delays an urgent job that a courier has accepted.
        self.aim_s[self.first_accepted :][~plans.is_parcel] = -np.inf

    def _compute_slack_s(self) -> Floats:
        """Return the policy's safety margin before each parcel's deadline, shape (nodes,); 0 for other nodes.

        The margin is proportional to the parcel's maximum time in transit, because delays accumulate.
        """
        start_s = np.maximum(self.nodes.earliest_s, 0)
        pickups = slice(0, self.first_accepted, 2)
        dropoffs = slice(1, self.first_accepted, 2)
        start_s[dropoffs] = np.maximum(start_s[pickups], start_s[dropoffs])
        has_deadline = self.is_parcel & np.isfinite(self.nodes.due_s)
        return self.problem.tour_slack * np.where(has_deadline, np.maximum(self.nodes.due_s - start_s, 0), 0)

    def _narrow_windows(self, *, may_share: bool) -> None:
        """Tighten time windows so that parcels are not carried for hours and other jobs have deadlines at both ends."""
        jobs = self.problem.jobs
        nodes = self.nodes
        pickups = slice(0, self.first_accepted, 2)
        dropoffs = slice(1, self.first_accepted, 2)
        ride_s = to_finite(self.problem.rides().at_pace(np.arange(len(jobs)), np.ones(len(jobs))).ride_s)
        np.minimum(nodes.due_s, nodes.latest_s, out=nodes.due_s)
        ready_s = nodes.earliest_s[pickups]
        pickup_due_s = nodes.due_s[pickups]
        dropoff_due_s = nodes.due_s[dropoffs]

        leaves_s = np.minimum(nodes.earliest_s[dropoffs] - ride_s, pickup_due_s) - EARLY_S
        np.maximum(ready_s, leaves_s, out=ready_s, where=jobs.is_parcel)

        is_urgent = ~jobs.is_parcel
        # Passengers expect to be picked up when they are ready, whereas goods can wait as long as the deadline allows.
        can_wait = ~has_passengers(jobs.needs.load) & np.isfinite(dropoff_due_s)
        latest_s = np.maximum(ready_s + MARGIN_S, np.where(can_wait, dropoff_due_s - ride_s - MAX_DETOUR_S, -np.inf))
        np.copyto(pickup_due_s, latest_s, where=is_urgent & np.isinf(pickup_due_s))
        np.copyto(dropoff_due_s, pickup_due_s + ride_s + MAX_DETOUR_S, where=is_urgent & np.isinf(dropoff_due_s))
        if may_share:
            np.minimum(dropoff_due_s, ready_s + jobs.ride_limit_s + MARGIN_S, out=dropoff_due_s, where=is_urgent)

    def list_accepted(self, courier: int) -> Run:
        """Return an itinerary containing only the courier's accepted stops."""
        first_stop = self.problem.couriers.plans.first_stop
        return list(range(self.first_accepted + first_stop[courier], self.first_accepted + first_stop[courier + 1]))

    def list_waiting(self, run: Run) -> Run:
        """Return the itinerary's nodes that the courier has not yet accepted."""
        return [node for node in run if node < self.first_accepted]

    def list_jobs(self, run: Run) -> list[int]:
        """Return the itinerary's planned jobs in pickup order."""
        return [node // 2 for node in self.list_waiting(run) if node % 2 == 0]

    def list_trips(self, run: Run) -> list[range]:
        """Return the index range of each trip after the accepted stops. A trip ends when the vehicle is empty."""
        jobs_aboard = -np.cumsum(np.where(self.is_pickup[run], 1, -1)[::-1])[::-1]
        accepted_ahead = np.cumsum(np.array(run[::-1]) >= self.first_accepted)[::-1]
        starts = np.flatnonzero((jobs_aboard == 0) & (accepted_ahead == 0)).tolist()
        return [range(start, end) for start, end in pairwise([*starts, len(run)])]

    def remove_jobs(self, run: Run, jobs: set[int]) -> Run:
        """Return a copy of the itinerary without the given planned jobs."""
        return [node for node in run if node // 2 not in jobs]

    def is_reordered(self, courier: int, run: Run) -> bool:
        """Return whether the itinerary's sequence of accepted stops differs from the courier's current plan."""
        return [node for node in run if node >= self.first_accepted] != self.list_accepted(courier)

    def count_frozen(self, courier: int) -> int:
        """Count the accepted stops locked in place: the next stop, and everything up to the last intermediate stop."""
        plans = self.problem.couriers.plans
        sharing = self.problem.sharing
        stops = np.arange(*plans.first_stop[courier : courier + 2])
        if sharing.insertion is Insertion.APPEND:
            return stops.size

        previous_stops = plans.previous_stop[stops]
        is_intermediate = np.isin(stops, previous_stops[previous_stops != MISSING]) & ~plans.is_pickup[stops]
        last_intermediate = int(np.flatnonzero(is_intermediate).max(initial=0))
        return min(max(sharing.frozen_stops, last_intermediate + 1), stops.size)

    def compute_steps_s(self, courier: int, latitude: Floats, longitude: Floats, nodes: Ints) -> Floats:
        """Return the travel plus service time from each location to each node, in whole seconds. Shapes broadcast."""
        places = latitude, longitude, self.nodes.latitude[nodes], self.nodes.longitude[nodes]
        _, legs_s = self.problem.legs(np.array(courier), *places)
        return np.ceil(to_finite(legs_s) + self.nodes.service_s[nodes])

    def list_places(self, courier: int, run: Run) -> tuple[Floats, Floats]:
        """Return the latitudes and longitudes of the departure points: the courier's position, then each stop."""
        couriers = self.problem.couriers
        return (
            np.append(couriers.latitude[courier], self.nodes.to_latitude[run]),
            np.append(couriers.longitude[courier], self.nodes.to_longitude[run]),
        )

    def schedule(self, courier: int, run: Run) -> Times:
        """Compute an itinerary's schedule."""
        if not run:
            return Times(*np.zeros((4, 0)))

        key = courier, *run
        if key not in self._steps_s:
            latitude, longitude = self.list_places(courier, run)
            self._steps_s[key] = self.compute_steps_s(courier, latitude[:-1], longitude[:-1], np.array(run, np.int64))
        step_s = self._steps_s[key]
        stay_s = np.ceil(self.nodes.stay_s[run])
        start_s = np.ceil(self.problem.couriers.starts_in_s[courier])

        # A stop is served after the cumulative travel, service and dwell time, plus any wait forced by time windows.
        busy_s = np.cumsum(step_s + stay_s) - stay_s
        served_s = busy_s + np.maximum.accumulate(np.maximum(np.ceil(self.nodes.earliest_s[run]) - busy_s, start_s))
        left_s = served_s + stay_s
        return Times(np.append(start_s, left_s)[:-1], step_s, served_s, left_s)

    def compute_max_load(self, run: Run) -> Ints:
        """Return the itinerary's peak load per dimension, shape (AMOUNTS + 1,), given that the vehicle ends empty."""
        still_to_unload = -np.cumsum(self.nodes.load[run[::-1]], axis=0)
        return np.asarray(still_to_unload.max(axis=0, initial=0))

    def find_late_jobs(self, courier: int, run: Run, *, or_at_risk: bool = False) -> set[int]:
        """Return the itinerary's planned jobs that are late at any stop or picked up after the shift ends.

        With ``or_at_risk``, also return the parcels that have used more than half of their safety margin.
        """
        due_s = self.nodes.due_s - self._slack_s / 2 if or_at_risk else self.nodes.due_s
        served_s = self.schedule(courier, run).served_s
        is_after_shift = self.is_pickup[run] & (served_s > self.problem.couriers.shift_left_s[courier])
        is_late = (served_s > np.ceil(np.maximum(due_s, self.nodes.earliest_s)[run])) | is_after_shift
        return {node // 2 for node in self.list_waiting(np.array(run)[is_late].tolist())}
