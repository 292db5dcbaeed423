"""Collect the recent rides that tell an idle courier how soon a nearer one is likely to come."""

from collections.abc import Iterator, Mapping
from itertools import chain

import numpy as np

from dispatcher.core.times import SECOND
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import compute_max_load, to_amounts
from dispatcher.market.job_model.stops import FIRST, to_point
from dispatcher.market.shared.client_limits import find_untrusted_jobs
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rounds import QueuedJob, vehicle_mask
from dispatcher.market.travel.vehicles import filter_by_capacity
from geo.units import Ints, Point
from gig.v1 import pb
from matching.problem import MISSING, RecentRides

WINDOW_S = 900
CAR = vehicle_mask([pb.VEHICLE_TYPE_CAR])


def find_recent_rides(
    state: MarketState, queue: Mapping[str, QueuedJob], numbers: Ints, now_us: int
) -> RecentRides | None:
    """Return the input for couriers' pickup limits, or None if no limit applies in this round.

    A ride counts once a courier has accepted it, unless it is untrusted or has since been cancelled. Otherwise a client
    could shrink a courier's limit at no cost, by placing orders next to them.

    Args:
        state: The market's state.
        queue: The jobs to match, by ID.
        numbers: The couriers in the round, shape (n,).
        now_us: The market time, in microseconds.
    """
    matching = state.policy.matching
    if not matching.HasField("adaptive_reach") or _count_working(state, numbers) < matching.adaptive_reach.min_couriers:
        return None

    coordinates = np.fromiter(chain.from_iterable(_iter_pickups(state, now_us)), np.float64)
    if not coordinates.size:
        return None

    latitude, longitude = coordinates.reshape(-1, 2).T
    applies_to = [_is_ordinary_ride(state, state.jobs[job_id], row.queue_zone) for job_id, row in queue.items()]
    return RecentRides(latitude=latitude, longitude=longitude, window_s=WINDOW_S, applies_to=np.array(applies_to, bool))


def _count_working(state: MarketState, numbers: Ints) -> int:
    """Count the couriers in the round, plus all others with a job or an open offer."""
    is_working = (state.columns.jobs > 0) | (state.columns.has_offer > 0)
    is_working[numbers] = True
    return int(np.count_nonzero(is_working))


def _is_ordinary_ride(state: MarketState, job: pb.Job, queue_zone: int) -> bool:
    """Return whether a job is an immediate ride for any nearby car. Only these count, and only these are skipped."""
    if job.kind != pb.JOB_KIND_RIDE or job.is_booking or queue_zone != MISSING:
        return False
    if job.skills or job.vehicle_types:
        return False
    return bool(filter_by_capacity(state.policy.capacities, CAR, to_amounts(compute_max_load(job))))


def _iter_pickups(state: MarketState, now_us: int) -> Iterator[Point]:
    untrusted_ids = find_untrusted_jobs(state, now_us)
    since_us = now_us - WINDOW_S * SECOND
    cache = state.ride_pickups

    for job_id, queued_us in reversed(state.queued_us.items()):
        if queued_us < since_us:
            return
        if job_id not in cache:
            cache[job_id] = _read_pickup(state, state.jobs[job_id])
        if (pickup := cache[job_id]) and job_id not in untrusted_ids:
            yield pickup


def _read_pickup(state: MarketState, job: pb.Job) -> Point | None:
    """Return the pickup of an accepted ordinary ride, or None for any other job."""
    # A job that has since been postponed has no queue_time.
    if job.state not in lifecycle.TAKEN or not job.HasField("queue_time"):
        return None

    pickup = to_point(job.stops[FIRST].place.position)
    return pickup if _is_ordinary_ride(state, job, state.zones.find_queue_index(*pickup)) else None
