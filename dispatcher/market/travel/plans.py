"""Maintain each courier's plan: the remaining stops of their accepted jobs, with ETAs."""

from collections.abc import Collection, Iterable, Sequence
from math import isfinite

import numpy as np

from dispatcher.core.times import SECOND, set_time, timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import compute_load_changes
from dispatcher.market.job_model.promises import ride_limit_us, stop_limits_us
from dispatcher.market.job_model.schedule import compute_legs_us, merge_pickups, schedule
from dispatcher.market.job_model.stops import FIRST, LAST, NEVER, PARCEL, StopKey, get_stop
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.speeds import get_nominal_pace, get_pace, get_traffic_factors, get_travel_model
from geo.units import Bools, Floats, Point
from gig.v1 import pb
from matching.loads import LOAD_FIELDS, Amounts

# Column indices for plan rows. Positions are in degrees and times are in microseconds.
LATITUDE = 0
LONGITUDE = 1
EARLIEST = 2
LATEST = 3
DUE = 4
RIDE_LIMIT = 5
PICKUP_INDEX = 6  # the index of the job's pickup in the plan, or -1
PREVIOUS_INDEX = 7  # the index of the job's previous stop in the plan, or -1
PICKED = 8  # when the job was picked up
IS_PICKUP = 9
SERVICE = 10  # the service time in seconds, or NaN to use the travel model's default
IS_PARCEL = 11
READY_SPREAD = 12  # the spread of the ready time, in seconds
BEGUN = 13  # the later of the courier's arrival and the window's opening, or infinity before arrival
WIDTH = 14 + len(LOAD_FIELDS)
LOAD = slice(14, WIDTH)  # the change in each load dimension


def is_open_stop(state: MarketState, courier_id: str, stop: pb.PlanStop) -> bool:
    """Return whether the courier still has to make this stop."""
    job = state.jobs.get(stop.job_id)
    if job is None or job.courier_id != courier_id or job.state not in lifecycle.HELD:
        return False
    return get_stop(job, stop.stop_id).state == pb.STOP_STATE_OPEN


def count_urgent_jobs(state: MarketState, job_ids: Iterable[str]) -> int:
    """Count the non-parcel jobs. The policy caps these, whereas parcels are limited only by vehicle capacity."""
    return sum(state.jobs[job_id].goods != PARCEL for job_id in job_ids)


def arrived_us(state: MarketState, stop: StopKey | pb.PlanStop) -> int:
    """Return the courier's reported arrival time at a stop, in market time, or 0 if there is none."""
    return timestamp_us(get_stop(state.jobs[stop.job_id], stop.stop_id).arrive_time)


def replace_plan(state: MarketState, courier: pb.Courier, stops: Sequence[pb.PlanStop]) -> None:
    """Replace a courier's plan with the given stops, skipping any that are no longer open."""
    del courier.plan[:]
    courier.plan.extend([stop for stop in stops[:] if is_open_stop(state, courier.courier_id, stop)])
    for stop in courier.plan[:]:  # the job record is the source of truth for a stop's purpose
        stop.purpose = state.visit(stop).key.purpose


def drop_stops(courier: pb.Courier, job_id: str, keep_ids: Collection[int] = ()) -> None:
    """Remove a job's stops from a courier's plan, except for those in ``keep_ids``."""
    for stop in courier.plan[:]:
        if stop.job_id == job_id and stop.stop_id not in keep_ids:
            courier.plan.remove(stop)


def count_optional_stops(state: MarketState, plan: Sequence[pb.PlanStop]) -> int:
    """Return how many stops at the start of a plan the courier could have passed without reporting them.

    Reporting an intermediate stop is optional unless it requires proof.
    """
    for index, stop in enumerate(plan):
        if state.visit(stop).rank in (FIRST, LAST) or get_stop(state.jobs[stop.job_id], stop.stop_id).proof:
            return index
    return 0


def route_metres(state: MarketState, courier_id: str, start: Point, end: Point) -> int:
    """Return the length of a courier's route between two places, or 0 if there is no route."""
    if start == end:
        return 0

    metres, _ = get_travel_model(state, courier_id).leg(*start, *end, state.time_us / SECOND)
    return round(metres) if isfinite(metres) else 0


def update_etas(state: MarketState, courier: pb.Courier, here: Point, leaves_us: int) -> None:
    """Update every ETA in the plan, assuming that the courier leaves ``here`` at ``leaves_us`` (market time)."""
    plan = courier.plan[:]  # a list is faster to iterate over than a repeated field
    visits = list(map(state.visit, plan))
    if state.job_rules.one_pickup:
        visits = merge_pickups(visits)

    travel = get_travel_model(state, courier.courier_id)
    pace = get_pace(state, courier.courier_id, leaves_us)
    legs_us = compute_legs_us(travel, here, visits, leaves_us, pace)

    for stop, times in zip(plan, schedule(visits, legs_us, leaves_us), strict=True):
        set_time(stop.expected_time, times.begun_us)


def left_us(state: MarketState, stop: pb.PlanStop) -> int:
    """Return when the courier is expected to leave a planned stop, in market time."""
    return timestamp_us(stop.expected_time) + state.visit(stop).stay_us


def find_overdue_stops(state: MarketState, by_us: int) -> dict[int, pb.PlanStop]:
    """Map courier numbers to their next stop that requires a report, if they were due to leave it by ``by_us``."""
    columns = state.columns
    overdue = {}
    for number in np.flatnonzero((columns.jobs > 0) & (columns.next_us <= by_us)).tolist():
        plan = state.couriers[columns.ids[number]].plan
        if not plan:
            continue

        stop = plan[0] if arrived_us(state, plan[0]) else plan[count_optional_stops(state, plan)]
        if left_us(state, stop) <= by_us:
            overdue[number] = stop
    return overdue


def get_plan_rows(state: MarketState, number: int) -> Floats:
    """Return a courier's plan as an array of shape (stops, WIDTH). The result is cached until the plan changes."""
    cache = state.columns.plans
    if number not in cache:
        cache[number] = _build_rows(state, state.couriers[state.columns.ids[number]])
    return cache[number]


def _build_rows(state: MarketState, courier: pb.Courier) -> Floats:
    rows = np.zeros((len(courier.plan), WIDTH))
    pickup_indexes: dict[str, int] = {}
    previous_indexes: dict[str, int] = {}
    loads: dict[str, list[Amounts]] = {}
    rules = state.job_rules

    for index, stop in enumerate(courier.plan):
        job_id = stop.job_id
        job = state.jobs[stop.job_id]
        visit = state.visit(stop)
        if job_id not in loads:
            loads[job_id] = compute_load_changes(job)

        is_pickup = visit.rank == FIRST
        is_last = visit.rank == LAST
        if is_pickup:
            pickup_indexes[job_id] = index
        latest_us, due_us = stop_limits_us(job, rules, visit)
        picked_up_us = timestamp_us(job.stops[FIRST].end_time) if job.state == lifecycle.PICKED_UP else 0
        arrival_us = 0 if index else arrived_us(state, stop)

        # In column order
        rows[index] = (
            *visit.point,
            visit.after_us,
            np.inf if latest_us == NEVER else latest_us,
            np.inf if due_us == NEVER else due_us,
            ride_limit_us(job, rules) if is_last else np.inf,
            pickup_indexes.get(job_id, -1) if is_last else -1,
            previous_indexes.get(job_id, -1),
            picked_up_us,
            is_pickup,
            visit.service_s,
            job.goods == PARCEL,
            job.ready_spread.seconds if is_pickup else 0,
            max(arrival_us, visit.after_us) if arrival_us else np.inf,
            *loads[job_id][visit.rank],
        )
        previous_indexes[job_id] = index

    return rows


def find_ending_by(state: MarketState, by_us: int, now_us: int) -> Bools:
    """Return a mask of the en-route couriers whose plans would end by ``by_us``, ignoring the traffic factor."""
    columns = state.columns
    is_en_route = columns.en_route > 0
    ends_by: Bools = is_en_route & (columns.end_us <= by_us)

    cache = columns.nominal_ends_us
    slowed = np.flatnonzero(is_en_route & ~ends_by)
    slowed = slowed[get_traffic_factors(state, slowed, now_us) != 1].tolist()
    for number in set(slowed).difference(cache):
        cache[number] = _compute_nominal_end_us(state, columns.ids[number])

    ends_by[slowed] = np.fromiter(map(cache.__getitem__, slowed), np.float64) <= by_us
    return ends_by


def _compute_nominal_end_us(state: MarketState, courier_id: str) -> int:
    clock = state.clocks[courier_id]
    visits = list(map(state.visit, state.couriers[courier_id].plan))
    pace = get_nominal_pace(state, courier_id, clock.leg_start_us)
    legs_us = compute_legs_us(get_travel_model(state, courier_id), clock.position, visits, clock.leg_start_us, pace)
    *_, last = schedule(visits, legs_us, clock.leg_start_us)
    return last.left_us


def write_plan_columns(state: MarketState, courier: pb.Courier, number: int) -> None:
    """Copy a courier's next ETA, and their plan's end position and time, to ``state.columns``."""
    if not courier.plan:
        state.columns.set_plan(number, 0, None, 0)
        return

    last_stop = courier.plan[-1]
    visit = state.visit(last_stop)
    end_us = timestamp_us(last_stop.expected_time) + visit.stay_us
    state.columns.set_plan(number, courier.plan[0].expected_time.seconds * SECOND, visit.point, end_us)
