"""Estimate when clients are picked up and dropped off.

Rounds compare couriers by the times of the travel model. Clients also wait while couriers are at pickups, and while the
market gives their courier more jobs. The market learns both delays, and the travel model's error (see ``StopDelays``).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.times import SECOND, micros, rounded_us, set_time, timestamp
from dispatcher.market.couriers import plans
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.promises import promise_us
from dispatcher.market.jobs.state import MOST_SPARE_S, open_stops
from dispatcher.market.jobs.stops import BETWEEN, DROPOFF, PICKUP, StopKey, key_of
from geo.units import Point
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import offer_pb2 as offer_pb

# Seconds from a courier's arrival to the pickup that a new market assumes, if its travel model has no service times.
ASSUMED_PICKUP_S = 45.0
# A time this far in the future counts as unknown: the stop has no route.
FARTHEST_US = 366 * 86_400 * SECOND


def _legs_s(state: MarketState, stops: Sequence[StopKey], start: Point, leaves_us: int) -> list[float]:
    """Return the travel time to each stop from the one before it, in seconds."""
    assert state.travel is not None, "a market is opened with its policy"
    legs = []
    for stop in stops:
        end = state.visit(*stop).point
        legs.append(0.0 if start == end else state.travel.leg(*start, *end, leaves_us / SECOND)[1])
        start = end
    return legs


def served_us(
    state: MarketState, stops: Sequence[StopKey], legs: Sequence[float], leaves_us: int, now_us: int
) -> list[int]:
    """Return when each stop is served if the courier gets no more jobs, market time in microseconds.

    ``legs``: seconds to each stop. ``leaves_us``: when the courier is where the first leg begins.
    """
    times = []
    for stop, leg_s in zip(stops, legs, strict=True):
        served = leaves_us + rounded_us(state.delays.expected_leg_s(leg_s) * SECOND if leg_s else 0)
        _, earliest_us, before_s, stay_s = state.visit(*stop)
        if stop.kind == PICKUP:
            job = state.jobs[stop.job_id]
            if job.state == lifecycle.AT_PICKUP:
                served = micros(job.arrive_time)
            pickup_s = state.delays.expected_pickup_s(job.spec.kind, before_s or ASSUMED_PICKUP_S)
            served = max(served, earliest_us) + rounded_us(pickup_s * SECOND)
        else:
            served = max(served + rounded_us(before_s * SECOND), earliest_us)
        times.append(max(served, now_us))
        leaves_us = times[-1] + rounded_us(stay_s * SECOND)
    return times


def with_later_jobs(state: MarketState, times: Mapping[StopKey, int], spare: int, now_us: int) -> dict[StopKey, int]:
    """Return when the stops of a job are served, plus the usual delay from jobs that the courier gets later.

    ``times``: when they are served without later jobs. ``spare``: see ``spare_s``.
    """
    if not state.job_rules.shares_en_route:
        return dict(times)
    return {
        stop: now_us
        + rounded_us(state.delays.expected_wait_s(_learned_kind(stop), (served - now_us) / SECOND, spare) * SECOND)
        for stop, served in times.items()
    }


def _learned_kind(stop: StopKey) -> job_pb.StopKind:
    """Return the kind of stop whose delays apply: stops after the pickup are delayed like drop-offs."""
    return PICKUP if stop.kind == PICKUP else DROPOFF


def spare_s(job: job_pb.Job, dropoff_us: int) -> int:
    """Return the seconds by which later jobs can delay a job before it is later than promised."""
    return min(max(promise_us(job) - dropoff_us, 0) // SECOND, MOST_SPARE_S)


def leaves_us(state: MarketState, courier: courier_pb.Courier, position_us: int) -> int:
    """Return when a courier starts for the next stop from the position that they had at ``position_us``."""
    return max(position_us, state.clocks[courier.courier_id].counted_until_us)


def known_time(served: int, now_us: int) -> Timestamp | None:
    """Return an ETA as a message, or None for a stop without a route, which is infinitely far."""
    return timestamp(served) if served - now_us < FARTHEST_US else None


def fill_accepted_times(
    answer: events_pb.OfferAnswered, state: MarketState, offer: offer_pb.Offer, now_us: int
) -> None:
    """Add the times to announce to the clients of an offer that is accepted now, in the order of its jobs."""
    job_ids = list(answer.job_ids)
    plan_times = _plan_times(state, state.couriers[offer.courier_id], _open_stops(state, offer, job_ids), now_us)
    for job_id in job_ids:
        pickup, dropoff = StopKey(job_id, PICKUP), StopKey(job_id, DROPOFF)
        times = {pickup: plan_times[pickup], dropoff: plan_times[dropoff]}
        if state.job_rules.shares_en_route:
            times = with_later_jobs(state, times, spare_s(state.jobs[job_id], times[dropoff]), now_us)
        expected = answer.expected.add()
        for stamp, served in (expected.pickup_time, times[pickup]), (expected.dropoff_time, times[dropoff]):
            if served - now_us < FARTHEST_US:
                set_time(stamp, served)


def _open_stops(state: MarketState, offer: offer_pb.Offer, job_ids: Collection[str]) -> list[StopKey]:
    """Return the stops that the courier has to make after accepting an offer of these jobs."""
    stops = []
    for stop in offer.plan:
        job = state.jobs.get(stop.job_id)
        if job is not None and (stop.job_id in job_ids or plans.is_open_stop(job, offer.courier_id, stop)):
            stops.append(key_of(stop))
    return stops


def _plan_times(
    state: MarketState, courier: courier_pb.Courier, stops: Sequence[StopKey], now_us: int
) -> dict[StopKey, int]:
    """Return when each stop of a plan is served, from the courier's last position on the log."""
    number, columns = state.courier_index[courier.courier_id], state.columns
    position_us = columns.position_us.item(number)
    # If the first stop changes, the courier cannot have started for it before now.
    same_first_stop = bool(stops and courier.plan) and stops[0] == key_of(courier.plan[0])
    start_us = leaves_us(state, courier, position_us) if same_first_stop else max(position_us, now_us)
    legs = _legs_s(state, stops, columns.last_point(number), start_us)
    return dict(zip(stops, served_us(state, stops, legs, start_us, now_us), strict=True))


# --- Learning


def learn_leg(state: MarketState, courier_id: str, end: Point, at_us: int) -> None:
    """Learn from the leg since the courier's last stop. Call it before the arrival at ``end`` changes the courier."""
    clock = state.clocks[courier_id]
    start, began_us = clock.position, clock.counted_until_us
    if start != end:
        assert state.travel is not None, "a market is opened with its policy"
        _, model_s = state.travel.leg(*start, *end, began_us / SECOND)
        state.delays.add_leg(model_s, (at_us - began_us) / SECOND)


def learn_pickup(state: MarketState, job: job_pb.Job) -> None:
    """Learn from a job that was just picked up, unless the courier did not report the arrival."""
    if job.HasField("arrive_time"):
        began_us = max(micros(job.arrive_time), state.visit(job.job_id, PICKUP).earliest_us)
        state.delays.add_pickup(job.spec.kind, (micros(job.pickup_time) - began_us) / SECOND)


def learn_delays(state: MarketState, courier: courier_pb.Courier, offer: offer_pb.Offer) -> None:
    """Learn how much an accepted offer delays the stops of the present plan, and begin to count the new waits.

    Call it before the courier changes.
    """
    if not state.job_rules.shares_en_route:
        return
    job_ids = [offered.job_id for offered in offer.jobs]
    number, plan = state.courier_index[courier.courier_id], _open_stops(state, offer, job_ids)
    after = _plan_times(state, courier, plan, state.time_us)
    if courier.plan:
        before = _plan_times(state, courier, [key_of(stop) for stop in courier.plan], state.time_us)
        for stop, served in before.items():
            if stop.kind != BETWEEN:
                state.delays.add_delay(stop.kind, (after.get(stop, served) - served) / SECOND)
    spare = _known_spare(state, number)
    for job_id in job_ids:
        last = StopKey(job_id, DROPOFF)
        if last in after:  # plans of damaged logs may lack stops
            spare[job_id] = spare_s(state.jobs[job_id], after[last])
    _change_plan(state, number, plan, spare)


def count_waits(state: MarketState, courier: courier_pb.Courier, number: int) -> None:
    """Count how long jobs wait for a courier whose plan has changed. ``number``: the courier's index."""
    if number in state.delays.stops:
        _change_plan(state, number, courier.plan, _known_spare(state, number))
    else:
        state.delays.change_plan(number, [], state.time_us)


def _known_spare(state: MarketState, number: int) -> dict[str, int]:
    return {stop.job_id: stop.spare_s for stop in state.delays.stops.get(number, ())}


def _change_plan(
    state: MarketState, number: int, plan: Iterable[job_pb.PlanStop | StopKey], spare: Mapping[str, int]
) -> None:
    state.delays.change_plan(number, open_stops(plan, spare), state.time_us)
