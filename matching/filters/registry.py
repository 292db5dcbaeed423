"""The eligibility filters: the number, the check and the explanations of each.

To add a filter, add its number to ``EligibilityFilter`` and to the contract, write its class, and list the class in
``FILTERS``. Rounds, explanations and plan checks then apply it.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from functools import cached_property

import numpy as np

from geo.units import Floats, Ints
from matching.filters.checks import (
    ArrivalFilter,
    CapabilityFilter,
    Constraint,
    ExclusionFilter,
    Filter,
    Limit,
    PairFilter,
    PickupFilter,
    Pickups,
    RouteFilter,
    Routes,
    Violation,
)
from matching.problem import MISSING, TOLERANCE_S, Bools, Problem, Rides


class EligibilityFilter(IntEnum):
    """The numbers of the filters, as in ``proto/gig/v1/offer.proto``.

    Filters are evaluated in this order, and a removed courier is counted under the first filter that removes them. For
    a courier with a plan, the route filters come last.
    """

    POSITION = 20
    VEHICLE = 1
    ZONE = 8
    CAPACITY = 2
    SKILLS = 3
    QUEUE = 9
    REACH = 4
    BLOCKED = 10
    DECLINED = 5
    DESTINATION = 11
    SHIFT_END = 6
    RESERVED = 14
    PROMISE = 12
    NEAREST = 7
    TRUNCATED = 13


class Position(Filter):
    """The courier's last position is recent. The market checks this before a round."""

    number = EligibilityFilter.POSITION
    why_job_waits = "with an old position"
    why_no_offer = "your last position was too old"


class Vehicle(CapabilityFilter):
    """The courier drives a vehicle that the job asks for."""

    number = EligibilityFilter.VEHICLE
    why_job_waits = "with another type of vehicle than the job needs"
    why_no_offer = "the job needs another type of vehicle"
    constraint = Constraint("vehicle", "the job needs another type of vehicle")

    def needs(self) -> Ints:
        return self.jobs.needs.vehicles[:, None]

    def passes(self, job: int) -> Bools:
        return np.asarray(self.couriers.capabilities.vehicles & self.jobs.needs.vehicles[job], bool)


class Zone(CapabilityFilter):
    """No zone bars the courier's vehicle from the pickup or the drop-off."""

    number = EligibilityFilter.ZONE
    why_job_waits = "with a vehicle that a zone does not allow"
    why_no_offer = "a zone does not allow your vehicle"
    constraint = Constraint("zone", "a zone does not allow the courier's vehicle")

    def needs(self) -> Ints:
        return self.jobs.barred[:, None]

    def passes(self, job: int) -> Bools:
        return ~np.asarray(self.couriers.capabilities.vehicles & self.jobs.barred[job], bool)


class Capacity(CapabilityFilter, RouteFilter):
    """The vehicle has enough capacity for the job: when it is empty, and at every stop of the route."""

    number = EligibilityFilter.CAPACITY
    why_job_waits = "without enough room"
    why_no_offer = "your vehicle did not have enough room"
    # In the order of the columns of a load.
    constraints = (
        Constraint("capacity_persons", "room for {amount:g} more persons is missing"),
        Constraint("capacity_parcels", "room for {amount:g} more parcels is missing"),
        Constraint("capacity_weight_g", "the load is {amount:g} g too heavy"),
    )

    def needs(self) -> Ints:
        return self.jobs.needs.loads()

    def passes(self, job: int) -> Bools:
        capacity, load = self.couriers.capabilities, self.jobs.needs
        fits = (capacity.persons >= load.persons[job]) & (capacity.parcels >= load.parcels[job])
        return np.asarray(fits & (capacity.weight_g >= load.weight_g[job]))

    def limits(self, routes: Routes) -> Iterator[Limit]:
        capacity = self.couriers.capabilities.loads()[routes.courier]
        aboard = self.couriers.plans.aboard[routes.courier]
        for kind, constraint in enumerate(self.constraints):
            load = routes.points.load[:, :, kind]
            if (aboard[:, kind] + np.maximum(load, 0).sum(axis=1) <= capacity[:, kind]).all():
                continue  # everything fits at once
            added = np.cumsum(load[:, routes.orders], axis=2)
            filled = aboard[:, None, None, kind] + added
            yield Limit(constraint, filled, capacity[:, None, None, kind], routes.orders, tolerance=0)

    def violations(self, route: Routes) -> list[Violation]:
        """Return the stop with the greatest excess of each kind of load."""
        by_limit = (limit.violations() for limit in self.limits(route))
        return [max(violations, key=lambda violation: violation.amount) for violations in by_limit if violations]


class Skills(CapabilityFilter):
    """The courier has every skill that the job asks for."""

    number = EligibilityFilter.SKILLS
    why_job_waits = "without a required skill"
    why_no_offer = "the job needs a skill that is not in your profile"
    constraint = Constraint("skills", "the courier lacks {amount:g} of the required skills")

    def needs(self) -> Ints:
        # Nobody passes for a job with an unmet skill, so all these jobs get equal rows.
        is_unmet = self.jobs.unmet_skills > 0
        return np.concatenate([is_unmet[:, None], np.where(is_unmet[:, None], 0, self.jobs.needs.skills)], axis=1)

    def passes(self, job: int) -> Bools:
        if self.jobs.unmet_skills[job]:
            return np.zeros(len(self.couriers), bool)
        return self.couriers.capabilities.has_skills(self.jobs.needs.skills[job])

    def lacks(self, job: int, courier: int) -> float:
        missing = self.jobs.needs.skills[job] & ~self.couriers.capabilities.skills[courier]
        return float(np.bitwise_count(missing).sum() + self.jobs.unmet_skills[job])


class Queue(Filter):
    """No courier ahead in the queue of the pickup's zone can take the job. ``edges.zone_queues`` applies this."""

    number = EligibilityFilter.QUEUE
    why_job_waits = "without a turn in the queue of the pickup's zone"
    why_no_offer = "other couriers were ahead of you in the queue of the pickup's zone"

    def may_follow(self) -> Bools:
        return np.equal(self.jobs.queue_zone, MISSING, dtype=bool)


class Reach(ArrivalFilter):
    """The pickup is within the market's reach."""

    number = EligibilityFilter.REACH
    why_job_waits = "too far from the pickup"
    why_no_offer = "you were too far from the pickup"
    constraint = Constraint("reach", "the way to the pickup is {amount:.0f} s too long")

    def bound(self, pickups: Pickups) -> tuple[Floats, float]:
        return pickups.travel_s, self.problem.max_reach_s


EXCLUDED = Constraint(
    "excluded", "the courier is blocked from matches with the client, or has recently declined the job"
)


class Blocked(ExclusionFilter):
    """Client and courier are not blocked from matches."""

    number = EligibilityFilter.BLOCKED
    why_job_waits = "blocked from matches with the client"
    why_no_offer = "you are blocked from matches with this client"
    constraint = EXCLUDED


class Declined(ExclusionFilter):
    """The courier has not declined the job lately."""

    number = EligibilityFilter.DECLINED
    why_job_waits = "who lately declined the job, missed its offer or lost it"
    why_no_offer = "you had declined it, not answered its offer or no longer had it, and the policy's wait was not over"
    constraint = EXCLUDED


class Destination(PairFilter):
    """The drop-off is nearer to the courier's chosen destination than the courier's present position is."""

    number = EligibilityFilter.DESTINATION
    why_job_waits = "with another destination"
    why_no_offer = "the job does not end nearer to your destination"

    def matters(self) -> bool:
        return bool(np.count_nonzero(self._has_destination))

    def rarely_eligible(self) -> Bools:
        return self._has_destination

    def may_follow(self) -> Bools:
        # The filter compares with the present position, which says little about a later job.
        return ~self._has_destination[:, None]

    def removes(self, job: Ints, courier: Ints) -> Ints:
        rows = np.flatnonzero(self._has_destination[courier])
        job, courier = job[rows], courier[rows]
        from_dropoff_s = self._onward_s(self.jobs.to_latitude[job], self.jobs.to_longitude[job], courier)
        not_nearer: Ints = rows[from_dropoff_s >= self._from_here_s[courier]]
        return not_nearer

    @cached_property
    def _has_destination(self) -> Bools:
        return ~np.isnan(self.couriers.destination_latitude)

    @cached_property
    def _from_here_s(self) -> Floats:
        """The travel time from each courier's position to their destination, or NaN, shape (couriers,)."""
        courier, seconds = np.flatnonzero(self._has_destination), np.full(len(self.couriers), np.nan)
        latitude, longitude = self.couriers.latitude[courier], self.couriers.longitude[courier]
        seconds[courier] = self._onward_s(latitude, longitude, courier)
        return seconds

    def _onward_s(self, latitude: Floats, longitude: Floats, courier: Ints) -> Floats:
        destination = self.couriers.destination_latitude[courier], self.couriers.destination_longitude[courier]
        _, seconds = self.problem.travel.legs(latitude, longitude, *destination, self.problem.at_s)
        return seconds


class ShiftEnd(ArrivalFilter):
    """The pickup comes before the end of the courier's shift."""

    number = EligibilityFilter.SHIFT_END
    why_job_waits = "with a shift that ends before the pickup"
    why_no_offer = "your shift ends before you could have reached the pickup"
    constraint = Constraint("shift_end", "the pickup is {amount:.0f} s after the end of the shift")

    def matters(self) -> bool:
        return bool(np.count_nonzero(np.isfinite(self.couriers.shift_left_s)))

    def rarely_eligible(self) -> Bools:
        return self.couriers.shift_left_s - self.couriers.starts_in_s < self.problem.max_reach_s

    def bound(self, pickups: Pickups) -> tuple[Floats, Floats]:
        return pickups.served_s, self.couriers.shift_left_s[pickups.courier]


class Reserved(PickupFilter, RouteFilter):
    """After this job, the courier still reaches their next reserved job on time."""

    number = EligibilityFilter.RESERVED
    why_job_waits = "who would be late for a job that they have reserved"
    why_no_offer = "you would have been late for the job that you have reserved"
    constraint = Constraint("reserved", "the courier reaches a reserved job {amount:.0f} s late")

    def matters(self) -> bool:
        return bool(np.count_nonzero(np.isfinite(self.couriers.reserved_in_s)))

    def bound(self, pickups: Pickups) -> tuple[Floats, Floats]:
        job, courier, served_s = np.broadcast_arrays(pickups.job, pickups.courier, pickups.served_s)
        reserved_in_s = self.couriers.reserved_in_s[courier]
        rows = np.isfinite(reserved_in_s)
        arrival_s, job, rides = np.zeros(served_s.shape), job[rows], self._rides
        ride = rides.at_pace(job, self.couriers.pace[courier[rows]])
        end_s = served_s[rows] + ride.ride_s + ride.waits_s(served_s[rows]) + rides.stay_s[job]
        to_latitude, to_longitude = self.jobs.to_latitude[job], self.jobs.to_longitude[job]
        arrival_s[rows] = end_s + self._onward_s(to_latitude, to_longitude, courier[rows])
        return arrival_s, reserved_in_s

    def limits(self, routes: Routes) -> Iterator[Limit]:
        if not self.matters():
            return
        plans, points, courier = self.couriers.plans, routes.points, routes.courier
        accepted = plans.first_stop[courier][:, None] + np.arange(points.accepted)
        places = []
        for of_plans, of_jobs in (
            (plans.latitude, self.jobs.to_latitude),
            (plans.longitude, self.jobs.to_longitude),
        ):
            # Every route ends with a drop-off.
            place = np.zeros(points.pickup_point.shape)
            place[:, : points.accepted], place[:, points.dropoffs] = of_plans[accepted], of_jobs[routes.jobs]
            places.append(place[:, routes.orders[:, -1]])
        latitude, longitude = places
        every = np.broadcast_to(courier[:, None], latitude.shape)
        onward_s = self._onward_s(latitude.reshape(-1), longitude.reshape(-1), every.reshape(-1)).reshape(
            latitude.shape
        )
        arrival_s = (routes.schedule.end_s + onward_s)[:, :, None]
        yield Limit(
            self.constraint, arrival_s, self.couriers.reserved_in_s[courier][:, None, None], routes.orders[:, -1:]
        )

    @cached_property
    def _rides(self) -> Rides:
        return self.problem.rides()

    def _onward_s(self, latitude: Floats, longitude: Floats, courier: Ints) -> Floats:
        """Return the travel time from each place to the reserved pickup of each courier, shape (n,)."""
        reserved = self.couriers.reserved_latitude[courier], self.couriers.reserved_longitude[courier]
        return (
            self.problem.travel.legs(latitude, longitude, *reserved, self.problem.at_s)[1] * self.couriers.pace[courier]
        )


class Promise(PickupFilter, RouteFilter):
    """The courier can keep the promises to this client and to the clients of jobs in progress."""

    number = EligibilityFilter.PROMISE
    why_job_waits = "unable to keep the promises to this client or to other clients"
    why_no_offer = "you could not have kept the promises to this client or to your other clients"
    latest = Constraint("latest", "{amount:.0f} s after the latest allowed time")
    promise = Constraint("promise", "{amount:.0f} s after the promised time")
    ride = Constraint("ride", "the ride takes {amount:.0f} s longer than allowed")
    order = Constraint("pickup_before_dropoff", "{amount:.0f} s before the job's previous stop")

    def matters(self) -> bool:
        return (
            self.problem.keep_promises or self._rides_are_limited or bool(np.isfinite(self.jobs.latest_pickup_s).any())
        )

    def bound(self, pickups: Pickups) -> tuple[Floats, Floats]:
        """Return each pickup, and the latest one that keeps every promise; -infinity if there is no such time."""
        job, keeps_promises = pickups.job, self.problem.keep_promises
        latest = self.jobs.latest_pickup_s[job]
        if keeps_promises or self._rides_are_limited:
            ride = self._rides.at_pace(job, self.couriers.pace[pickups.courier])
            if keeps_promises:
                latest = np.minimum(latest, ride.pickup_by_s())
            if self._rides_are_limited:
                latest = np.where(ride.ride_s > self.jobs.ride_limit_s[job] + TOLERANCE_S, -np.inf, latest)
        return pickups.served_s, latest

    @cached_property
    def _rides_are_limited(self) -> bool:
        return self.problem.has_routes and bool(np.isfinite(self.jobs.ride_limit_s).any())

    @cached_property
    def _rides(self) -> Rides:
        return self.problem.rides()

    def limits(self, routes: Routes) -> Iterator[Limit]:
        points, served_s = routes.points, routes.schedule.served_s
        every_point = np.arange(served_s.shape[2])
        yield Limit(self.latest, served_s, points.latest_s[:, None, :], every_point)
        pickup_point = points.pickup_point[:, None, :]
        # A ride that has begun counts from now.
        begun_s = np.take_along_axis(served_s, np.maximum(pickup_point, 0), axis=2)
        begun_s = np.where(pickup_point == MISSING, 0.0, begun_s)
        before_s = begun_s
        if not np.array_equal(points.previous_point, points.pickup_point):
            previous_point = points.previous_point[:, None, :]
            before_s = np.take_along_axis(served_s, np.maximum(previous_point, 0), axis=2)
            before_s = np.where(previous_point == MISSING, 0.0, before_s)
        yield Limit(self.order, before_s, served_s, every_point, tolerance=0)
        yield Limit(self.ride, served_s - begun_s, points.ride_limit_s[:, None, :], every_point)

    def violations(self, route: Routes) -> list[Violation]:
        """Return the constraints that the plan breaks. Broken promises count even if the policy allows them."""
        violations = super().violations(route)
        too_late = {violation.point for violation in violations if violation.constraint is self.latest}
        served_s, due_s = route.schedule.served_s, route.points.due_s[:, None, :]
        late = Limit(self.promise, served_s, due_s, np.arange(served_s.shape[2])).violations()
        return violations + [violation for violation in late if violation.point not in too_late]


class Nearest(Filter):
    """The courier is among the ``candidates_per_job`` nearest eligible couriers. The search applies this."""

    number = EligibilityFilter.NEAREST
    why_job_waits = "behind enough nearer couriers"
    why_no_offer = "enough other couriers were nearer"


class Truncated(Filter):
    """The round had enough time to check the courier. The search applies this."""

    number = EligibilityFilter.TRUNCATED
    why_job_waits = "not compared, because the round ran out of time"
    why_no_offer = "the round ran out of time before it compared you"


def _registered(*kinds: type[Filter]) -> dict[EligibilityFilter, type[Filter]]:
    """Return the class of every filter, in the order of evaluation. Raises TypeError if a class is missing."""
    by_number = {kind.number: kind for kind in kinds}
    missing = [number.name for number in EligibilityFilter if number not in by_number]
    if missing:
        raise TypeError(f"These eligibility filters have no class in FILTERS: {', '.join(missing)}.")
    return {number: by_number[number] for number in EligibilityFilter}


FILTERS = _registered(
    Position,
    Vehicle,
    Zone,
    Capacity,
    Skills,
    Queue,
    Reach,
    Blocked,
    Declined,
    Destination,
    ShiftEnd,
    Reserved,
    Promise,
    Nearest,
    Truncated,
)
# The number of columns of a table with one column for each filter number.
FILTER_COLUMNS = max(FILTERS) + 1
_CAPABILITY_FILTERS = [kind for kind in FILTERS.values() if issubclass(kind, CapabilityFilter)]


def capability_filters(problem: Problem) -> list[CapabilityFilter]:
    """Return the filters that compare jobs' needs with couriers' capabilities, in the order of evaluation."""
    return [kind(problem) for kind in _CAPABILITY_FILTERS]


def route_filters(problem: Problem) -> list[RouteFilter]:
    """Return the filters of routes in the order of evaluation: reach first, because it also limits the search."""
    kinds = [kind for kind in FILTERS.values() if issubclass(kind, RouteFilter)]
    return [kind(problem) for kind in sorted(kinds, key=lambda kind: kind is not Reach)]
