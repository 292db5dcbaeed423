"""Query which couriers can serve a job, and how that affects its ETAs."""

import numpy as np

from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import set_time, timestamp_us
from dispatcher.market.engine.market import Market
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.promises import build_trip
from dispatcher.market.job_model.stops import LAST, due_pickup_us
from dispatcher.market.queries.people import couriers_in_shift
from dispatcher.market.rounds import suitability
from dispatcher.market.rounds.bookings import LATE_NOTICE_US
from dispatcher.market.shared.reservations import is_reserved
from dispatcher.market.state.positions import PositionDelta
from geo.units import Ints
from gig.v1 import pb


def suitable_couriers(market: Market, job_id: str, now_us: int) -> Ints:
    """Return the sorted numbers of the on-shift couriers who are suitable for a job.

    Raises:
        WrongState: The job has ended.
    """
    job = market.state.job(job_id)
    if job.state in lifecycle.TERMINAL:
        raise WrongState("JOB_STATE", f"job {job_id!r} is {lifecycle.state_name(job.state)}", job_id=job_id)

    return next(suitability.find_suitable(market.state, [job_id], couriers_in_shift(market), now_us))


def has_capable_courier(market: Market, job_id: str, now_us: int) -> bool:
    """Return whether anyone on shift has the vehicle, capacity and skills for an open job. Clients may see this."""
    return suitability.is_anyone_capable(market.state, job_id, couriers_in_shift(market), now_us)


def bookings_without_vehicle(market: Market, now_us: int) -> list[pb.Job]:
    """Return the unreserved bookings for which no suitable courier is online.

    Only bookings that are due soon are included, because the others may still be served by a later shift.
    """
    state = market.state
    scheduled_ids = (job_id for job_id, due_us in state.scheduled.items() if due_us <= now_us + LATE_NOTICE_US)
    jobs = map(state.job, [*state.queue, *scheduled_ids])
    bookings = {
        job.job_id: job for job in jobs if job.is_booking and not is_reserved(job) and due_pickup_us(job) > now_us
    }
    if not bookings:
        return []

    numbers = couriers_in_shift(market)
    is_leaving = np.array([state.couriers[state.columns.ids[number]].closing for number in numbers.tolist()], bool)
    suitable = suitability.find_suitable(state, bookings, numbers[~is_leaving], now_us)
    return [job for job, couriers in zip(bookings.values(), suitable, strict=True) if not couriers.size]


def first_pickup_us(
    market: Market, job_id: str, positions: PositionDelta, stale_numbers: frozenset[int], now_us: int
) -> int | None:
    """Return the earliest time a suitable courier could pick up a quoted job, or None. Show this only to operators."""
    return suitability.estimate_pickup_us(market.state, job_id, stale_numbers, positions, now_us)


def arrival_after_pickup(market: Market, job: pb.Job, pickup_us: int | None) -> pb.ArrivalEstimate:
    """Return a job's forecast, pushed back to match a pickup time. If that is None, return only the promise."""
    if pickup_us is None:
        return pb.ArrivalEstimate(promise_time=job.arrival.promise_time, probability=job.arrival.probability)

    arrival = copy_message(job.arrival)
    direct_us = build_trip(job, market.state.job_rules, pickup_us).times[LAST].begun_us
    delay_us = max(direct_us - timestamp_us(arrival.median_time), 0)
    set_time(arrival.early_time, max(timestamp_us(arrival.early_time), direct_us))
    for field in arrival.median_time, arrival.late_time:
        set_time(field, timestamp_us(field) + delay_us)
    return arrival
