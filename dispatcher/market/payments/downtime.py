"""Decide how much of the server's downtime counts as work.

Between two steps of a courier with a job, downtime counts for at most MAX_DOWNTIME_US plus the planned trip, because
they may have gone home. Idle downtime never counts, and clients never pay for downtime.
"""

from itertools import pairwise

from dispatcher.core.events import event_body
from dispatcher.core.intervals import Interval, cut_out
from dispatcher.core.times import HOUR_US, duration_us, event_occurred_us, timestamp_us
from dispatcher.market.job_model.loads import get_previous_step_us
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

MAX_DOWNTIME_US = HOUR_US
# A courier's steps, after each of which downtime can count again.
_STEPS = frozenset({"courier_arrived", "job_picked_up", "stop_reported", "job_completed", "job_failed"})
# The events up to which a courier's work goes on.
WORK_EVENTS = _STEPS | {"offer_answered", "job_cancelled", "job_released", "job_handed_over", "courier_offline"}


def add_unpaid(state: MarketState, outage: Interval) -> None:
    """Record an outage for each courier who was online, and forget those from before their shift and their jobs."""
    for courier_id, courier in state.couriers.items():
        if state.is_online(courier_id):
            clock = state.clocks[courier_id]
            times = [courier.online_time, *(state.jobs[job_id].assign_time for job_id in courier.job_ids)]
            clock.unpaid = [*cut_out(clock.unpaid, 0, min(map(timestamp_us, times))), outage]


def _find_cap_us(state: MarketState, step_us: int, jobs: list[pb.Job]) -> int:
    """Return the time at which the downtime since a step stops counting. The longest of the jobs sets the limit."""
    return state.outages.add_downtime(step_us, MAX_DOWNTIME_US + max(duration_us(job.trip_duration) for job in jobs))


def measure_unpaid_wait_us(state: MarketState, job: pb.Job, arrived_us: int, from_us: int, until_us: int) -> int:
    """Return the downtime that does not count in a part of the wait that began at ``arrived_us``."""
    if not state.outages.recent:
        return 0
    return state.outages.measure_downtime_us(max(from_us, _find_cap_us(state, arrived_us, [job])), until_us)


def list_unpaid(state: MarketState, courier_id: str, until_us: int) -> list[Interval]:
    """Return the downtime that does not count for a courier, if they keep their jobs until a time."""
    clock = state.clocks[courier_id]
    if not clock.unpaid:
        return []

    jobs = [state.jobs[job_id] for job_id in state.couriers[courier_id].job_ids]
    steps_us = [step_us for step_us in map(get_previous_step_us, jobs) if step_us <= until_us]
    if not steps_us:
        return clock.unpaid

    step_us = max(*steps_us, clock.step_us if clock.step_us <= until_us else 0)
    return cut_out(clock.unpaid, step_us, min(until_us, _find_cap_us(state, step_us, jobs)))


def list_unpaid_after_reports(state: MarketState, part: pb.Job, end_us: int) -> list[Interval]:
    """Return the downtime that does not count for a courier, once their part of a job has the steps reported late."""
    times = (part.assign_time, *(time for stop in part.stops for time in (stop.arrive_time, stop.end_time)))
    steps_us = sorted(step_us for step_us in map(timestamp_us, times) if 0 < step_us < end_us)

    unpaid = state.clocks[part.courier_id].unpaid
    for step_us, next_us in pairwise([*steps_us, end_us]):
        unpaid = cut_out(unpaid, step_us, min(next_us, _find_cap_us(state, step_us, [part])))
    return unpaid


def count_downtime(state: MarketState, event: pb.Event, kind: str) -> None:
    """Count the downtime before one of WORK_EVENTS. Call this before its handler advances the courier's clock."""
    courier_id = event_body(event).courier_id
    clock = state.clocks.get(courier_id)
    if clock is None or not clock.unpaid:
        return

    at_us = event_occurred_us(event, kind)
    clock.reduce_unpaid(state.couriers[courier_id].state, list_unpaid(state, courier_id, at_us))
    if kind in _STEPS and state.couriers[courier_id].job_ids[1:]:  # the step's own job may end, and forget it
        clock.step_us = max(clock.step_us, at_us)
