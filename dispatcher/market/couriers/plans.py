"""Plans of couriers: the accepted stops that are still to do, with their ETAs."""

from __future__ import annotations

from collections.abc import Iterable
from math import isfinite

import numpy as np

from dispatcher.core.times import SECOND, micros, rounded_us, set_time
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.promises import NEVER, due_us, latest_pickup_us, ride_limit_us, wanted_us
from dispatcher.market.jobs.stops import (
    DROPOFF,
    PICKUP,
    Amounts,
    StopKey,
    earliest_us,
    is_open,
    key_of,
    load_changes,
    own_service_s,
    stop_position,
    stops_of,
)
from geo.units import Floats, Point
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb

# Columns of the rows of a plan: position in degrees; times in microseconds; indices of the job's pickup and of its
# previous stop in the plan, or -1; time of the pickup; 1 for a pickup; change of the load; seconds that
# the stop takes, or NaN where the travel model decides.
WIDTH = 14
LATITUDE, LONGITUDE, EARLIEST, PICKUP_BY, DUE, RIDE_LIMIT = range(6)
PICKUP_INDEX, PREVIOUS_INDEX, PICKED, IS_PICKUP, PERSONS, PARCELS, WEIGHT, SERVICE = range(6, WIDTH)


def is_open_stop(job: job_pb.Job, courier_id: str, stop: job_pb.PlanStop) -> bool:
    """Return whether the courier still has to make this stop."""
    return job.courier_id == courier_id and job.state in lifecycle.HELD and is_open(job, stop.kind, stop.number)


def replace_plan(state: MarketState, courier: courier_pb.Courier, stops: Iterable[job_pb.PlanStop]) -> None:
    """Replace the plan by these stops, without those that are done."""
    del courier.plan[:]
    courier.plan.extend(stops)
    drop_done_stops(state, courier)


def drop_done_stops(state: MarketState, courier: courier_pb.Courier) -> None:
    """Remove stops from the plan that are done, or whose job the courier no longer holds."""
    jobs, courier_id, plan = state.jobs, courier.courier_id, courier.plan
    for place in range(len(plan) - 1, -1, -1):
        stop = plan[place]
        job = jobs.get(stop.job_id)
        if job is None or not is_open_stop(job, courier_id, stop):
            del plan[place]


def route_metres(state: MarketState, start: Point, end: Point) -> int:
    """Return the length of the route between two places, or 0 if there is no route."""
    assert state.travel is not None, "a market is opened with its policy"
    if start == end:
        return 0
    metres, _ = state.travel.leg(*start, *end, state.time_us / SECOND)
    return round(metres) if isfinite(metres) else 0


def update_etas(state: MarketState, courier: courier_pb.Courier, here: Point, leaves_us: int) -> None:
    """Set the ETAs of all stops, for a courier who leaves ``here`` at ``leaves_us`` (market time)."""
    travel, now, one_pickup = state.travel, leaves_us, state.job_rules.one_pickup
    assert travel is not None, "a market is opened with its policy"
    # If the policy collects jobs together: the pickups of the current visit, and the courier's stay after them.
    together: list[job_pb.PlanStop] = []
    together_stay = 0.0
    for stop in courier.plan[:]:  # a slice is faster to go through
        kind = stop.kind
        there, earliest, service, stay = state.visit(stop.job_id, kind, stop.number)
        seconds = 0.0 if here == there else travel.leg(*here, *there, now / SECOND)[1]
        if together and (here != there or kind != PICKUP):
            together = []
        if together:
            now, service, stay = micros(together[0].expected_time), 0.0, max(stay, together_stay)
        served = max(now + rounded_us((seconds + service) * SECOND), earliest)
        set_time(stop.expected_time, served)
        if one_pickup and kind == PICKUP:
            for earlier in together:
                set_time(earlier.expected_time, served)
            together, together_stay = [*together, stop], stay
        now, here = served + rounded_us(stay * SECOND) if stay else served, there


def rows_of(state: MarketState, number: int) -> Floats:
    """Return the plan of a courier as numbers, shape (stops, WIDTH), in the columns above. Cached until it changes."""
    cached = state.columns.plans
    if number not in cached:
        cached[number] = _rows(state, state.couriers[state.columns.ids[number]])
    return cached[number]


def _rows(state: MarketState, courier: courier_pb.Courier) -> Floats:
    rows = np.zeros((len(courier.plan), WIDTH))
    pickup_places: dict[str, int] = {}
    previous_places: dict[str, int] = {}
    loads: dict[StopKey, Amounts] = {}
    rules = state.job_rules
    for place, stop in enumerate(courier.plan):
        job, key = state.jobs[stop.job_id], key_of(stop)
        if key not in loads:
            loads |= zip(stops_of(job), load_changes(job), strict=True)
        position, is_pickup = stop_position(job, stop.kind, stop.number), stop.kind == PICKUP
        due = due_us(job, key)
        if is_pickup:
            pickup_places[stop.job_id] = place
        rows[place] = (
            position.latitude,
            position.longitude,
            earliest_us(job, stop.kind, stop.number, wanted_us(job)),
            latest_pickup_us(job, rules) if is_pickup else np.inf,
            np.inf if due == NEVER else due,
            ride_limit_us(job, rules) if stop.kind == DROPOFF else np.inf,
            pickup_places.get(stop.job_id, -1) if stop.kind == DROPOFF else -1,
            previous_places.get(stop.job_id, -1),
            micros(job.pickup_time) if job.state == lifecycle.PICKED_UP else 0,
            is_pickup,
            *loads[key],
            own_service_s(job.spec, stop.kind, stop.number),
        )
        previous_places[stop.job_id] = place
    return rows


def end_of(state: MarketState, courier: courier_pb.Courier) -> tuple[Point, int]:
    """Return where and when (market time) a plan ends. The plan must not be empty."""
    last = courier.plan[-1]
    visit = state.visit(last.job_id, last.kind, last.number)
    return visit.point, micros(last.expected_time) + rounded_us(visit.stay_s * SECOND)
