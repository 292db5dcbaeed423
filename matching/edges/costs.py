"""Compute the cost of each candidate as a sum of named terms, in thousandths of a second of pickup time.

- pickup_time: the time until the courier reaches the pickup of each new job.
- lateness: how much later the pickup is than the client asked for.
- overdue: how much later stops are served than promised or wanted, including those of accepted jobs.
  ``Weights.late`` adds a fixed cost for each late stop of a route.
- detour: how much longer the ride takes than the direct trip, and how much later accepted stops are served.
- waiting_at_pickup: how long the courier waits until the job is ready, or until a later stop can be served.
- deadhead: the travel time beyond the direct trips of the jobs.
- courier_time: the shift time that these jobs leave unavailable for other jobs, including future ones.
- courier_waiting: a bonus for the time that the courier has been without work.
- income_gap: a bonus for couriers whose hourly earnings are below the market's. Its weight is the highest bonus.

A parcel is in no hurry, so it has no pickup_time, lateness or detour.

``Weights`` says how much each term counts. All times are at the courier's own pace. The direct trip is that of the
round's fastest courier, so a slower courier's extra time counts as detour and as deadhead; see
``compute_extra_trip_s``.
"""

from __future__ import annotations

import numpy as np

from geo.units import Floats, Ints
from matching.problem import TOLERANCE_S, Problem, Weights
from matching.schedule import Points, Schedule, to_finite
from matching.terms import COST_TERMS

# The return trip takes the mean travel time to the pickups of at most this many jobs, spread evenly over the queue.
SAMPLED_PICKUPS = 32

TERMS = tuple(COST_TERMS)
# Costs are integers: thousandths of a second of pickup time.
MILLI = 1000
# The upper limit of a term, in these units: three years. Sums of all terms over a million jobs stay below 63 bits.
MAX_TERM = 10**11
# The terms of this many pairs fit into the processor's cache.
PAIRS_PER_BLOCK = 4_096


# --- The cost of a courier's time
#
# A courier is available again when the route has ended and they have driven back to where the pickups are. Time after
# the end of the shift is free, because no other job could use it. So a distant drop-off suits a courier whose shift
# ends soon, and a courier near the pickups is kept for the next job. The waiting jobs stand for future demand: their
# pickups show where it is, and their number shows how scarce couriers are.


def compute_time_price(problem: Problem) -> float:
    """Return the cost of one second of a shift. It reaches the policy's weight at one job for each courier.

    Below that ratio, the cost falls quadratically: if many couriers are spare, another one can serve the next job.
    """
    scarcity = min(len(problem.jobs) / max(len(problem.couriers), 1), 1.0)
    return problem.weights.courier_time * scarcity**2


def estimate_return_s(problem: Problem, latitude: Floats, longitude: Floats) -> Floats:
    """Return the mean travel time from places of any shape to the pickups of the waiting jobs.

    The time is the travel model's. A pickup beyond the policy's reach counts as if it were at that limit.
    """
    jobs = problem.jobs
    count = min(len(jobs), SAMPLED_PICKUPS)
    if not count:
        return np.zeros(latitude.shape)

    sample = np.arange(count) * len(jobs) // count

    # Many routes share their places. As complex numbers, pairs of coordinates are quick to deduplicate.
    places, place_index = np.unique(latitude + 1j * longitude, return_inverse=True)
    _, seconds = problem.travel.legs(
        places.real[:, None], places.imag[:, None], jobs.latitude[sample], jobs.longitude[sample], problem.at_s
    )
    mean_s: Floats = np.minimum(to_finite(seconds), problem.max_reach_s).mean(axis=1)
    return mean_s[place_index].reshape(latitude.shape)


def _compute_time_cost(problem: Problem, courier: Ints, before_s: Floats, after_s: Floats) -> Floats:
    """Return the cost in seconds if couriers are back at the pickups at ``after_s`` instead of ``before_s``.

    Times are in seconds from now. Shapes broadcast.
    """
    shift_left_s = problem.couriers.shift_left_s[courier]
    return compute_time_price(problem) * (np.minimum(after_s, shift_left_s) - np.minimum(before_s, shift_left_s))


# --- Slow couriers


def compute_extra_trip_s(problem: Problem, job: Ints, courier: Ints) -> Floats:
    """Return how much longer couriers drive on the direct trips of jobs than the round's fastest. Shapes broadcast."""
    pace = problem.couriers.pace
    profile = problem.couriers.profile
    all_alike = not np.count_nonzero((pace != pace[0]) | profile)
    if all_alike:
        return np.zeros(np.broadcast(job, courier).shape)

    trip_s = to_finite(problem.rides().trip_s)
    fastest_by_profile = [trip_s[number] * pace[profile == number].min() for number in problem.couriers.profiles]
    fastest_s = np.min(fastest_by_profile, axis=0)
    extra_s: Floats = trip_s[profile[courier], job] * pace[courier] - fastest_s[job]
    return extra_s


def _compute_detour_cost(weights: Weights, detour_s: Floats, extra_trip_s: Floats) -> Floats:
    """Return the term ``detour``."""
    return weights.detour * detour_s + weights.slower * extra_trip_s


# --- The terms of candidates


def compute_pair_terms(problem: Problem, job: Ints, courier: Ints, seconds: Floats) -> Ints:
    """Return the cost terms of pairs of a job and a courier without a plan.

    Args:
        problem: The round.
        job (E,): The job of each pair.
        courier (E,): The courier of each pair.
        seconds (E,): The travel time to the pickup.

    Returns:
        The terms in the order of TERMS, shape (E, T), int64.
    """
    if not job.size:
        return np.zeros((0, len(TERMS)), np.int64)

    weights = problem.weights
    jobs = problem.jobs
    couriers = problem.couriers
    travel = problem.travel

    start_s = couriers.starts_in_s[courier]
    earliest_pickup_s = start_s + seconds + travel.half_pickup_service_s
    ready_s = jobs.ready_in_s[job]
    pickup_s = np.maximum(earliest_pickup_s, ready_s)
    extra_trip_s = compute_extra_trip_s(problem, job, courier)

    # These three need the times of the whole ride. Skip that work if nothing in the round depends on them.
    zeros = np.zeros(job.size)
    overdue_s = zeros
    waits_s = zeros
    courier_time = zeros
    if _has_promises(problem) or weights.courier_time or jobs.stops is not None:
        rides = problem.rides()
        pace = couriers.pace[courier]
        ride = rides.for_couriers(job, courier)
        waits_s = ride.waits_s(pickup_s)
        overdue_s = ride.late_s(pickup_s)
        if weights.courier_time:
            end_s = pickup_s + ride.ride_s + waits_s + rides.stay_s[job]
            before_s = start_s + estimate_return_s(problem, couriers.latitude, couriers.longitude)[courier] * pace
            after_s = end_s + estimate_return_s(problem, jobs.to_latitude, jobs.to_longitude)[job] * pace
            courier_time = _compute_time_cost(problem, courier, before_s, after_s)

    stack = _stack_terms if job.size <= PAIRS_PER_BLOCK else _stack_terms_in_blocks
    return stack(
        pickup_time=weights.pickup_time * (start_s + seconds),
        lateness=weights.lateness * (pickup_s - ready_s),
        overdue=weights.overdue * overdue_s,
        detour=_compute_detour_cost(weights, waits_s, extra_trip_s),
        waiting_at_pickup=weights.waiting_at_pickup * (pickup_s - earliest_pickup_s + waits_s),
        deadhead=weights.deadhead * (seconds + extra_trip_s),
        courier_time=courier_time,
        courier_waiting=-weights.courier_waiting * couriers.idle_s[courier],
        income_gap=-weights.income_gap * couriers.income_gap[courier],
    )


def compute_route_terms(
    problem: Problem, courier: Ints, jobs: Ints, points: Points, schedule: Schedule, unchanged: Schedule
) -> Ints:
    """Return the terms that new jobs add to the accepted plans of couriers, shape (P, Q, T), int64.

    Args:
        problem: The round.
        courier (P,): The courier of each pair.
        jobs (P, m): The new jobs of each pair.
        points: The accepted and the new stops of each pair.
        schedule: The times of each of the Q orders of the points.
        unchanged: The schedule without the new jobs.
    """
    weights = problem.weights
    couriers = problem.couriers
    plans = couriers.plans
    accepted = points.accepted

    # The direct trips. In the order 0, 1, 2, …, each of these points follows the previous stop of the same job.
    later_points = points.after_pickups
    plain_legs = points.find_legs(np.arange(points.due_s.shape[1])[None, :])[0]
    direct_legs_s = points.leg_s[:, plain_legs[later_points]]
    direct_rides_s = _compute_direct_rides_s(points, later_points, direct_legs_s)[:, None, :]
    extra_trip_s = compute_extra_trip_s(problem, jobs, courier[:, None]).sum(axis=1, keepdims=True)
    deadhead_s = schedule.driven_s - unchanged.driven_s - direct_legs_s.sum(axis=1)[:, None] + extra_trip_s

    # The times of the new jobs. Parcels are masked out, except from being overdue.
    is_urgent = ~problem.jobs.is_parcel[jobs][:, None, :]
    ready_s = problem.jobs.ready_in_s[jobs][:, None, :]
    pickup_s = schedule.served_s[:, :, points.pickups]
    dropoff_s = schedule.served_s[:, :, points.dropoffs]
    detour_s = (is_urgent * (dropoff_s - pickup_s - direct_rides_s)).sum(axis=2)
    after_promise_s = schedule.served_s[:, :, accepted:] - points.due_s[:, None, accepted:]
    overdue_new = compute_overdue_cost(weights, after_promise_s).sum(axis=2)

    # The accepted stops count only by how much the new jobs delay them.
    before_s = unchanged.served_s[:, :, :accepted]
    after_s = schedule.served_s[:, :, :accepted]
    due_s = points.due_s[:, None, :accepted]
    overdue_before = compute_overdue_cost(weights, before_s - due_s).sum(axis=2)
    overdue_after = compute_overdue_cost(weights, after_s - due_s).sum(axis=2)
    accepted_stops = plans.first_stop[courier, None, None] + np.arange(accepted)
    delay_s = ((after_s - before_s) * ~plans.is_parcel[accepted_stops]).sum(axis=2)

    every_order = np.ones(schedule.end_s.shape)
    return _stack_terms(
        pickup_time=weights.pickup_time * (is_urgent * schedule.arrival_s[:, :, points.pickups]).sum(axis=2),
        lateness=weights.lateness * (is_urgent * (pickup_s - ready_s)).sum(axis=2),
        overdue=overdue_new + overdue_after - overdue_before,
        detour=_compute_detour_cost(weights, detour_s + delay_s, extra_trip_s),
        waiting_at_pickup=weights.waiting_at_pickup * (schedule.waited_s - unchanged.waited_s),
        deadhead=weights.deadhead * deadhead_s,
        courier_time=_compute_route_time_cost(problem, courier, points, schedule, unchanged),
        courier_waiting=-weights.courier_waiting * couriers.idle_s[courier][:, None] * every_order,
        income_gap=-weights.income_gap * couriers.income_gap[courier][:, None] * every_order,
    )


def compute_overdue_cost(weights: Weights, after_promise_s: Floats) -> Floats:
    """Return the term ``overdue`` in seconds, for stops that are served this long after their promised times."""
    cost: Floats = weights.overdue * np.maximum(after_promise_s, 0)
    if not weights.late:
        return cost

    is_late = after_promise_s > TOLERANCE_S
    return cost + weights.late * is_late


def _compute_route_time_cost(
    problem: Problem, courier: Ints, points: Points, schedule: Schedule, unchanged: Schedule
) -> Floats:
    """Return the term ``courier_time`` of each order of the points, in seconds, shape (P, Q)."""
    if not problem.weights.courier_time:
        return np.zeros(schedule.end_s.shape)

    back_s = estimate_return_s(problem, points.latitude, points.longitude) * problem.couriers.pace[courier][:, None]
    before_s = unchanged.end_s + back_s[:, unchanged.end_row]
    after_s = schedule.end_s + back_s[:, schedule.end_row]
    return _compute_time_cost(problem, courier[:, None], before_s, after_s)


def _compute_direct_rides_s(points: Points, later_points: Ints, legs_s: Floats) -> Floats:
    """Return the time from pickup to drop-off of each new job without other jobs and waits, shape (P, m).

    Args:
        points: The stops of each pair.
        later_points (n,): The points after the pickups.
        legs_s (P, n): The travel time to each of these from the stop before it.
    """
    pickups = points.pickups
    dropoffs = points.dropoffs

    if later_points.size > dropoffs.size:
        # Some jobs have intermediate stops. Add the time spent there, and sum the legs job by job.
        is_intermediate = np.isin(later_points, dropoffs, invert=True)
        legs_s = legs_s + np.where(
            is_intermediate, points.service_s[:, later_points] + points.stay_s[:, later_points], 0
        )
        legs_s = np.add.reduceat(legs_s, np.searchsorted(later_points, pickups), axis=1)

    return points.stay_s[:, pickups] + legs_s + points.service_s[:, dropoffs]


def compute_unmatched_cost(problem: Problem) -> Ints:
    """Return the policy's cost of each unmatched job, shape (jobs,), int64. It grows with the job's age.

    It includes the lateness that no courier can avoid any more. Otherwise, a late job would lose against every new one.
    """
    weights = problem.weights
    jobs = problem.jobs
    seconds = weights.unmatched + weights.job_age * jobs.age_s

    if _has_promises(problem) and len(problem.couriers):
        fastest = problem.rides().at_pace(np.arange(len(jobs)), problem.couriers.pace.min(keepdims=True))
        late_s = fastest.late_s(np.maximum(jobs.ready_in_s, 0))
        seconds += weights.overdue * np.where(np.isfinite(late_s), late_s, 0)

    return _to_thousandths(seconds)


def _has_promises(problem: Problem) -> bool:
    """Return whether lateness has a cost, and an open job may be late."""
    if not problem.weights.overdue:
        return False
    return problem.jobs.stops is not None or bool(np.isfinite(problem.jobs.due_in_s).any())


def _stack_terms_in_blocks(**seconds: Floats) -> Ints:
    """Stack terms (E,) block by block, without intermediate tables of the full size."""
    terms = np.empty((seconds[TERMS[0]].size, len(TERMS)), np.int64)
    for start in range(0, len(terms), PAIRS_PER_BLOCK):
        block = slice(start, start + PAIRS_PER_BLOCK)
        terms[block] = _stack_terms(**{name: column[block] for name, column in seconds.items()})
    return terms


def _stack_terms(**seconds: Floats) -> Ints:
    """Stack terms of equal shape on a new last axis, in the order of TERMS, as thousandths of a second."""
    stacked = np.empty((*seconds[TERMS[0]].shape, len(TERMS)))
    for column, name in enumerate(TERMS):
        stacked[..., column] = seconds[name]
    return _to_thousandths(stacked)


def _to_thousandths(seconds: Floats) -> Ints:
    """Convert seconds to int64 thousandths, clipped to the range of a term. NaN becomes the maximum."""
    return np.rint(np.maximum(np.fmin(seconds * MILLI, MAX_TERM), -MAX_TERM)).astype(np.int64)
