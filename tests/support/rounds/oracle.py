"""A brute-force check in plain Python of whether a courier is eligible for a job, and of the best route.

This module checks ``matching``, so it shares no code with it and reads only the columns of a problem.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import combinations, permutations
from math import inf, isnan
from typing import Any

from matching.problem import Capabilities
from tests.support.rounds.driving import NONE, Drive, Loads, Place, Stop, seconds, stop_in

# Times are compared to the microsecond.
SLACK_S = 1e-6
# Up to this many movable stops, the policy allows all orders; with more, only insertion of the new stops.
ALL_ORDERS = 6
# The time to return to the pickups is the mean over at most this many jobs.
SAMPLED_PICKUPS = 32
FILTERS = ("REACH", "CAPACITY", "SHIFT_END", "RESERVED", "PROMISE")


@dataclass(frozen=True, slots=True)
class Route:
    """A feasible route of a courier who also serves a new job.

    ``order``: the stops; those of the new job come after the accepted ones in number. ``served``: when each stop of the
    order is served, seconds from now. ``cost``: what the job adds, in seconds of pickup time.
    """

    order: tuple[int, ...]
    served: tuple[float, ...]
    cost: float


class Oracle:
    """Checks the pairs of a matching problem. Its travel model must be the straight line."""

    def __init__(self, problem: Any) -> None:
        self.problem = problem
        excluded = problem.exclusions
        self._excluded = set(zip(excluded.job.tolist(), excluded.courier.tolist(), strict=True))
        self._metres_a_second: float = problem.travel.speed(problem.at_s) / problem.travel.circuity
        self._stops = [self._stops_of(job) for job in range(len(problem.jobs))]

    def removed_by(self, job: int, courier: int) -> str | None:
        """Return the first filter that removes a courier, or None. Queues of queue zones are not considered."""
        return self._needs(job, courier) or self._pair(job, courier) or self._route(job, courier)

    def feasible(self, job: int) -> list[int]:
        """Return the eligible couriers for a job."""
        return [courier for courier in range(len(self.problem.couriers)) if self.removed_by(job, courier) is None]

    def routes(self, job: int, courier: int) -> list[Route]:
        """Return all feasible routes of a courier who also serves a job, the cheapest first."""
        new = self._new(job, courier)
        unchanged = self.plan(courier)
        stops = self._limited(job, courier)
        routes = []
        for order in self._orders(courier, len(new)):
            drive = self._drive(stops, order, courier)
            if all(self._passed(stops, order, drive, courier)):
                cost = self._cost(stops, drive, unchanged, courier)
                routes.append(Route(order, tuple(drive.served[number] for number in order), cost))
        return sorted(routes, key=lambda route: route.cost)

    def plan(self, courier: int) -> Drive:
        """Return the drive over the stops that the courier has accepted."""
        accepted = self._accepted(courier)
        return self._drive(accepted, tuple(range(len(accepted))), courier)

    def seconds(self, start: Place, end: Place) -> float:
        """Return the travel time between two places."""
        return seconds(start, end, self._metres_a_second)

    # --- requirements of a job

    def _needs(self, job: int, courier: int) -> str | None:
        jobs = self.problem.jobs
        offers = self.problem.couriers.capabilities
        vehicle = int(offers.vehicles[courier])
        if not vehicle & int(jobs.needs.vehicles[job]):
            return "VEHICLE"
        if vehicle & int(jobs.barred[job]):
            return "ZONE"
        aboard: Loads = (0, 0, 0, 0)
        for stop in self._stops[job]:
            aboard = _sum(aboard, stop.load)
            if not _fits(aboard, self._room(courier)):
                return "CAPACITY"
        held = [int(word) for word in offers.skills[courier]]
        needed = [int(word) for word in jobs.needs.skills[job]]
        if jobs.unmet_skills[job] or any(need & ~have for have, need in zip(held, needed, strict=True)):
            return "SKILLS"
        return None

    def _room(self, courier: int) -> Loads:
        offers = self.problem.couriers.capabilities
        return _amounts(offers, courier)

    # --- conditions that do not depend on the route

    def _pair(self, job: int, courier: int) -> str | None:
        problem = self.problem
        pickup = self._pickup(job)
        places = [self._here(courier), *(stop.at for stop in self._accepted(courier))]
        reach_s = self._reach_s(problem.jobs.ready_in_s[job])
        if min(self.seconds(place, pickup) for place in places) * self._pace(courier) > reach_s + SLACK_S:
            return "REACH"
        if (job, courier) in self._excluded:
            return "EXCLUDED"
        home = (
            float(problem.couriers.destination_latitude[courier]),
            float(problem.couriers.destination_longitude[courier]),
        )
        if not isnan(home[0]) and self.seconds(self._dropoff(job), home) >= self.seconds(self._here(courier), home):
            return "DESTINATION"
        return None

    def _pace(self, courier: int) -> float:
        return float(self.problem.couriers.pace[courier])

    def _here(self, courier: int) -> Place:
        return float(self.problem.couriers.latitude[courier]), float(self.problem.couriers.longitude[courier])

    def _pickup(self, job: int) -> Place:
        return float(self.problem.jobs.latitude[job]), float(self.problem.jobs.longitude[job])

    def _dropoff(self, job: int) -> Place:
        return float(self.problem.jobs.to_latitude[job]), float(self.problem.jobs.to_longitude[job])

    # --- routes

    def _route(self, job: int, courier: int) -> str | None:
        """Return the first filter that no order of the stops passes together with the filters before it."""
        new = self._new(job, courier)
        stops = self._limited(job, courier)
        passed = [
            self._passed(stops, order, self._drive(stops, order, courier), courier)
            for order in self._orders(courier, len(new))
        ]
        for count, name in enumerate(FILTERS, 1):
            if not any(all(results[:count]) for results in passed):
                return name
        return None

    def _accepted(self, courier: int) -> list[Stop]:
        """Return the stops that the courier has accepted."""
        plans = self.problem.couriers.plans
        travel = self.problem.travel
        first = int(plans.first_stop[courier])
        end = int(plans.first_stop[courier + 1])
        return [
            stop_in(
                plans,
                row,
                latest=float(plans.latest_s[row]),
                service=travel.half_pickup_service_s if plans.is_pickup[row] else travel.half_dropoff_service_s,
                pickup=max(int(plans.pickup_stop[row]) - first, NONE),
                previous=max(int(plans.previous_stop[row]) - first, NONE),
                ride_limit=float(plans.ride_limit_s[row]),
            )
            for row in range(first, end)
        ]

    def _new(self, job: int, courier: int) -> list[Stop]:
        """Return the stops of a job, whose numbers follow those of the courier's accepted stops."""
        pickup = self._new_pickup(courier)
        stops = self._stops[job]
        later = [replace(stop, previous=pickup + place) for place, stop in enumerate(stops[1:])]
        return [stops[0], *later[:-1], replace(later[-1], pickup=pickup)]

    def _stops_of(self, job: int) -> list[Stop]:
        """Return the stops of a job, without the numbers of other stops."""
        jobs = self.problem.jobs
        travel = self.problem.travel
        limit = float(jobs.ride_limit_s[job])
        begin = {"service": travel.half_pickup_service_s}
        end = {"service": travel.half_dropoff_service_s}

        if jobs.stops is None:
            load = _amounts(jobs.needs, job)
            return [
                Stop(at=self._pickup(job), earliest=float(jobs.ready_in_s[job]), due=inf, load=load,
                     latest=float(jobs.latest_pickup_s[job]), stay=begin["service"], **begin),
                Stop(at=self._dropoff(job), earliest=-inf, due=float(jobs.due_in_s[job]), load=_less(load),
                     latest=inf, stay=end["service"], ride_limit=limit, **end),
            ]  # fmt: skip

        rows = range(int(jobs.stops.first_stop[job]), int(jobs.stops.first_stop[job + 1]))
        latest = [float(jobs.stops.latest_s[row]) for row in rows]
        stops = [stop_in(jobs.stops, row, latest=by, **end) for row, by in zip(rows, latest, strict=True)]
        return [
            stop_in(jobs.stops, rows[0], latest=latest[0], **begin),
            *stops[1:-1],
            replace(stops[-1], ride_limit=limit),
        ]

    def _limited(self, job: int, courier: int) -> list[Stop]:
        """Return the accepted stops and the new ones, with the limits that hold if they share the courier."""
        accepted = self._accepted(courier)
        new = self._new(job, courier)
        keeps = self.problem.keep_promises
        if not accepted:
            return [replace(stop, ride_limit=inf) for stop in new]
        served = self.plan(courier).served
        for number, stop in enumerate(accepted):
            ride = served[number] - (0.0 if stop.pickup == NONE else served[stop.pickup])
            due = stop.due if keeps and served[number] <= stop.due + SLACK_S else inf
            accepted[number] = replace(stop, latest=min(stop.latest, due), ride_limit=max(stop.ride_limit, ride))
        speed = self._metres_a_second / self._pace(courier)
        alone = Drive.of(new, tuple(range(len(new))), new[0].at, -new[0].service, speed)
        if keeps and all(alone.served[number] <= stop.due for number, stop in enumerate(new)):
            new = [replace(stop, latest=min(stop.latest, stop.due)) for stop in new]
        return accepted + new

    def _reach_s(self, ready_in_s: float) -> float:
        """Return the reach of a job that is ready at this time."""
        problem = self.problem
        return float(max(min(problem.max_reach_s - ready_in_s, problem.widest_reach_s), problem.max_reach_s))

    def _orders(self, courier: int, new: int) -> Iterator[tuple[int, ...]]:
        """Yield the orders that the policy allows. The new stops keep their order and have the last numbers."""
        plans = self.problem.couriers.plans
        sharing = self.problem.sharing
        old = self._new_pickup(courier)
        frozen = old if sharing.insertion.name == "APPEND" else min(sharing.frozen_stops, old)
        moving = tuple(range(frozen, old))
        may_reorder = sharing.insertion.name == "REORDER" and plans.reorder[courier]
        some = permutations(moving) if may_reorder and len(moving) + new <= ALL_ORDERS else [moving]
        for accepted in some:
            for places in combinations(range(len(moving) + new), new):
                rest = iter(accepted)
                added = iter(range(old, old + new))
                tail = (next(added) if place in places else next(rest) for place in range(len(moving) + new))
                yield (*range(frozen), *tail)

    def _drive(self, stops: list[Stop], order: tuple[int, ...], courier: int) -> Drive:
        start = float(self.problem.couriers.starts_in_s[courier])
        return Drive.of(stops, order, self._here(courier), start, self._metres_a_second / self._pace(courier))

    def _passed(
        self, stops: list[Stop], order: tuple[int, ...], drive: Drive, courier: int
    ) -> tuple[bool, bool, bool, bool, bool]:
        """Return whether a route keeps to reach, capacity, shift end, reserved jobs and promises."""
        problem = self.problem
        served = drive.served
        pickup = self._new_pickup(courier)
        reach_s = self._reach_s(stops[pickup].earliest)
        reach = drive.arrivals[pickup] - problem.couriers.starts_in_s[courier] <= reach_s + SLACK_S
        shift = served[pickup] <= problem.couriers.shift_left_s[courier] + SLACK_S
        aboard = tuple(problem.couriers.plans.aboard[courier].tolist())
        capacity = promise = True
        for number in order:
            stop = stops[number]
            aboard = _sum(aboard, stop.load)
            capacity &= _fits(aboard, self._room(courier))
            # A job that is aboard counts from now.
            begun, before = (0.0 if one == NONE else served[one] for one in (stop.pickup, stop.previous))
            promise &= before <= served[number] <= stop.latest + SLACK_S
            promise &= served[number] - begun <= stop.ride_limit + SLACK_S
        return bool(reach), capacity, bool(shift), not self._is_late(courier, drive), promise

    def _is_late(self, courier: int, drive: Drive) -> bool:
        """Return whether a courier reaches their reserved pickup late after a route."""
        couriers = self.problem.couriers
        pickup = float(couriers.reserved_latitude[courier]), float(couriers.reserved_longitude[courier])
        onward = self.seconds(drive.here, pickup) * self._pace(courier)
        return bool(drive.now + onward > couriers.reserved_in_s[courier] + SLACK_S)

    def _new_pickup(self, courier: int) -> int:
        """Return the number of a new job's pickup, which is that of the courier's accepted stops."""
        first = self.problem.couriers.plans.first_stop
        return int(first[courier + 1]) - int(first[courier])

    def _cost(self, stops: list[Stop], drive: Drive, unchanged: Drive, courier: int) -> float:
        """Return what a job adds to the cost of a courier's plan, without bonuses for open offers."""
        weights = self.problem.weights
        couriers = self.problem.couriers
        pickup = self._new_pickup(courier)
        accepted = range(pickup)
        new = range(pickup, len(stops))

        usual = sum(self.seconds(stops[number - 1].at, stops[number].at) for number in new[1:])
        trips = usual * self._pace(courier)
        fastest = usual * min(couriers.pace)
        # From pickup to drop-off, without waits and other jobs.
        direct = trips + sum(stops[number - 1].stay + stops[number].service for number in new[1:])

        late = sum(max(moment - stops[number].due, 0) for number, moment in drive.served.items())
        late -= sum(max(moment - stops[number].due, 0) for number, moment in unchanged.served.items())
        delays = sum(drive.served[number] - unchanged.served[number] for number in accepted)
        shift = float(couriers.shift_left_s[courier])

        return float(
            weights.pickup_time * drive.arrivals[pickup]
            + weights.lateness * (drive.served[pickup] - stops[pickup].earliest)
            + weights.overdue * late
            + weights.detour * (drive.served[new[-1]] - drive.served[pickup] - direct + delays)
            + max(weights.detour, weights.pickup_time) * (trips - fastest)
            + weights.waiting_at_pickup * (drive.waited - unchanged.waited)
            + weights.deadhead * (drive.driven - unchanged.driven - fastest)
            + self._time_cost(drive, unchanged, shift, self._pace(courier))
            - weights.courier_waiting * couriers.idle_s[courier]
            - weights.income_gap * couriers.income_gap[courier]
        )

    def _time_cost(self, drive: Drive, unchanged: Drive, shift_left: float, pace: float) -> float:
        """Return the cost of the part of a shift by which a job delays the courier's return to the pickups."""
        problem = self.problem
        jobs = len(self.problem.jobs)
        if not problem.weights.courier_time:
            return 0.0
        count = min(jobs, SAMPLED_PICKUPS)
        pickups = [self._pickup(number * jobs // count) for number in range(count)]
        before, after = (
            one.now + pace * sum(min(self.seconds(one.here, at), problem.max_reach_s) for at in pickups) / count
            for one in (unchanged, drive)
        )
        price = problem.weights.courier_time * min(jobs / len(problem.couriers), 1) ** 2
        return float(price * (min(after, shift_left) - min(before, shift_left)))


def _amounts(rows: Capabilities, row: int) -> Loads:
    return tuple(rows.load[row].tolist())


def _sum(aboard: Loads, more: Loads) -> Loads:
    return tuple(held + added for held, added in zip(aboard, more, strict=True))


def _less(load: Loads) -> Loads:
    return tuple(-amount for amount in load)


def _fits(aboard: Loads, capacity: Loads) -> bool:
    return all(amount <= most for amount, most in zip(aboard, capacity, strict=True))
