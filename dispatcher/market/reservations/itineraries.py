"""Plan a courier's itinerary for the day: a timed sequence of their accepted stops and upcoming jobs.

The itinerary (``run`` in the code) is only a forecast for display. Matching rounds decide when each job actually
starts.
"""

from collections.abc import Callable, Iterable
from copy import copy
from dataclasses import replace
from datetime import date
from functools import partial

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.messages import copy_message
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import timestamp
from dispatcher.market.job_model.loads import to_amounts
from dispatcher.market.job_model.stops import FIRST, due_pickup_us
from dispatcher.market.rounds.bookings import list_node_stops, list_nodes
from dispatcher.market.rounds.plan_checks import Plan, PlanProblem
from dispatcher.market.state.couriers import CourierColumns
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.vehicles import default_capacity
from geo.units import to_e7
from gig.v1 import pb
from matching.filters.registry import Reach
from matching.solve.planning.bookings import plan_run

# The search budget per run, in seconds. It is measured by counting work rather than by the clock.
SEARCH_BUDGET_S = 0.4
# Fallback vehicle for a courier who has never been online, if the policy does not specify capacities.
_UNKNOWN_VEHICLE = pb.CourierProfile(
    vehicle_type=pb.VEHICLE_TYPE_VAN, capacity=pb.Load(persons=10**3, parcels=10**4, weight_grams=10**8)
)


def find_run_day(state: MarketState, job: pb.Job, now_us: int) -> date:
    """Return the local date of the run that a job belongs to. Overdue jobs belong to today's run."""
    return to_local_day(max(due_pickup_us(job), now_us), state.time_zone)


def prepare_day(
    state: MarketState, courier_id: str, job_ids: Iterable[str], day: date, position: PositionUpdate | None, now_us: int
) -> Callable[[], Plan]:
    """Return a function that plans a courier's run for a day and reports any constraint violations.

    The function does not read the market state, so it is safe to call from another thread.

    If the courier is offline or the day is in the future, the run starts at its first pickup.

    Args:
        state: The market state.
        courier_id: The courier, who need not have been online before.
        job_ids: The jobs to plan in addition to the accepted ones. Jobs on other days are ignored.
        day: The local date.
        position: The courier's last known position, if any.
        now_us: The market time, in microseconds.
    """
    jobs = [job for job in map(state.job, sorted(set(job_ids))) if find_run_day(state, job, now_us) == day]
    is_at_work = state.is_online(courier_id) and day == to_local_day(now_us, state.time_zone)
    if not jobs:
        accepted_stops = state.couriers[courier_id].plan if is_at_work else ()
        return partial(Plan, list(map(copy_message, accepted_stops)), [])

    state = copy(state)
    state.reserved = {}  # reserved jobs are part of the run, so they must not also constrain it
    state.offers = replace(state.offers, exclusions={})
    state.zone_queues = replace(state.zone_queues, zone_of={})
    if not is_at_work:
        first_job = min(jobs, key=due_pickup_us)
        now_us = max(now_us, due_pickup_us(first_job))
        position = None
        _begin_shift(state, courier_id, first_job.stops[FIRST].place.position, now_us)

    positions = state.position_delta(courier_id, position)
    job_ids = [job.job_id for job in jobs]
    problem = PlanProblem.for_courier(state, state.couriers[courier_id], job_ids, positions, now_us)
    planned_run = state.planning.runs.get(state.courier_index[courier_id]) if is_at_work else None
    node_by_stop = {stop: node for node, stop in enumerate(list_node_stops(state, job_ids, [courier_id]))}
    return partial(_plan, problem, list_nodes(planned_run, node_by_stop) if planned_run else [])


def _plan(problem: PlanProblem, planned_run: list[int]) -> Plan:
    order, timed_problem = plan_run(replace(problem.problem, budget_s=SEARCH_BUDGET_S), planned_run)
    plan = replace(problem, problem=timed_problem).plan(order)
    violations = [violation for violation in plan.violations if violation.constraint != Reach.constraint.name]
    return Plan(plan.stops, violations)


def _begin_shift(view: MarketState, courier_id: str, position: pb.Position, at_us: int) -> None:
    """Modify a copy of the state so that this is its only courier, starting a shift at the given place and time."""
    courier = pb.Courier(
        courier_id=courier_id,
        state=pb.COURIER_STATE_FREE,
        profile=_guess_vehicle(view, courier_id),
        online_time=timestamp(at_us),
        free_time=timestamp(at_us),
    )
    view.couriers = {courier_id: courier}
    view.courier_index = {courier_id: 1}
    view.planning = replace(view.planning, planned={})
    view.columns = CourierColumns()
    view.columns.enter(1, courier)
    view.columns.begin_at(1, to_e7(position.latitude), to_e7(position.longitude), at_us)


def _guess_vehicle(state: MarketState, courier_id: str) -> pb.CourierProfile:
    """Return the vehicle from the courier's last shift, falling back to the largest one in the policy."""
    if courier_id in state.couriers:
        return state.couriers[courier_id].profile
    if not state.policy.capacities:
        return _UNKNOWN_VEHICLE

    largest = max(state.policy.capacities, key=lambda vehicle: to_amounts(vehicle.capacity)[::-1])
    capacity = default_capacity(state, courier_id, largest.vehicle_type)
    return pb.CourierProfile(vehicle_type=largest.vehicle_type, capacity=capacity)
