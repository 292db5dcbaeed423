"""Derive a job's stops from its record: which were served and by whom, and what is left to do.

The result depends on the calls, not on the order in which they were reported.
"""

from collections.abc import Collection, Sequence
from itertools import accumulate, pairwise

from dispatcher.core.messages import clear_fields, copy_message
from dispatcher.core.times import duration_us, set_time, timestamp_us
from dispatcher.market.changes.follow_ups import build_return_stop, fill_unloaded, find_missed_stops
from dispatcher.market.job_model.record import COMPLETED, Call, Part, Record, Source
from dispatcher.market.job_model.schedule import Leg, set_legs
from dispatcher.market.job_model.stops import (
    DROPOFF,
    FIRST,
    HANDOVER,
    LAST,
    ORDERED,
    RETURN,
    SECOND_ATTEMPT,
    get_route,
    get_stop,
    to_point,
    with_route,
)
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.trips import measure_job_leg, measure_progress
from geo.units import Point
from gig.v1 import pb

OPEN = pb.STOP_STATE_OPEN
Legs = dict[tuple[int, int], Leg]


def derive_route(state: MarketState, job: pb.Job, record: Record, *, can_continue: bool) -> tuple[pb.Job, list[Part]]:
    """Return a copy of a job with the stops and legs that follow from its record, and the parts that count.

    A call-off counts if nobody called at the drop-off. A handover counts if the next courier called beyond it, or if
    something is left to do. A return counts if goods are left. One is added only if the job ``can_continue``.
    """
    new_job = copy_message(job)
    part_indexes = _apply_calls(new_job, record)
    left = _list_stops_left(new_job, can_continue=can_continue)
    parts = _list_parts(new_job, record, left)

    route = []
    finished = [stop for stop in _sort_stops(new_job) if stop.state != OPEN and stop.purpose not in (HANDOVER, RETURN)]
    for part in parts:
        if part != parts[FIRST]:
            route.append(get_stop(new_job, part.stop_id))
        route += [stop for stop in finished if _find_part(record, parts, part_indexes[stop.stop_id]) == part]

    has_new_return = bool(left) and not left[LAST].stop_id
    if has_new_return:
        fill_unloaded(get_route(new_job)[LAST], copy_message(new_job))
    new_job = with_route(new_job, [*route, *left])
    _move_guessed_handovers(new_job)
    _set_legs(state, job, new_job)
    _drop_lapsed_decisions(job, new_job)
    return new_job, parts


def find_call(record: Record, stop: pb.JobStop) -> Call | None:
    """Return the call that decides a stop: the first delivery, or else the first failure."""
    courier_ids = [part.courier_id for part in record.parts]
    calls = [call for call in record.iter_calls(stop) if call.report.courier_id in courier_ids]
    return min(calls, key=lambda call: call.report.step != COMPLETED, default=None)


def _apply_calls(job: pb.Job, record: Record) -> dict[int, int]:
    """Set each stop's state from its call, and return the index of the part that it belongs to, by stop ID."""
    handover_ids = [part.stop_id for part in record.parts]
    calls = {stop.stop_id: find_call(record, stop) for stop in get_route(job)}
    last_call = next((calls[stop.stop_id] for stop in get_route(job) if stop.purpose == DROPOFF), None)
    if last_call and any(stop.is_called_off and stop.purpose == DROPOFF for stop in job.stops):
        clear_fields(job.follow_up, ("called_off_by", "fault"))

    part_indexes = {}
    index = 0
    previous_us = timestamp_us(job.assign_time)
    for stop in get_route(job):
        if stop.state == pb.STOP_STATE_CANCELLED:
            stop.state = OPEN
        if stop.stop_id in handover_ids:
            index = handover_ids.index(stop.stop_id)
        part_indexes[stop.stop_id] = index

        call = calls[stop.stop_id]
        is_unvisited = stop.state == OPEN or stop.is_called_off
        implying_call = last_call or (next(filter(None, calls.values()), None) if stop is job.stops[FIRST] else None)
        if call is None and is_unvisited and stop.purpose in ORDERED and implying_call:
            call = Call(pb.StopReport(courier_id=implying_call.report.courier_id, step=COMPLETED), implying_call.part)
            ahead_us = duration_us(job.trip_duration) if stop is job.stops[FIRST] else 0
            set_time(call.report.time, implying_call.at_us - ahead_us)
        if call is None or call.source in (Source.DESK, Source.PHONE):
            previous_us = max(previous_us, call.at_us if call and not index else 0)
            continue

        if not any(other.report.step != COMPLETED for other in record.iter_calls(stop) if other is not call):
            part_indexes[stop.stop_id] = min(call.part, len(record.parts) - 1)
        _end_stop(job, record, stop, call, previous_us)
        previous_us = timestamp_us(stop.end_time)
    return part_indexes


def _end_stop(job: pb.Job, record: Record, stop: pb.JobStop, call: Call, earliest_us: int) -> None:
    """Mark a stop as served or failed by a call that was not reported in time."""
    at_us = call.at_us
    if job.HasField("end_time") and not call.report.is_timed:
        at_us = min(at_us, timestamp_us(job.end_time))
    set_time(stop.end_time, max(at_us, earliest_us))

    is_served = call.report.step == COMPLETED
    stop.state = pb.STOP_STATE_SERVED if is_served else pb.STOP_STATE_FAILED
    stop.nobody_there = call.report.nobody_there
    clear_fields(stop, ("is_called_off", "reason"))

    arrived_us = record.arrivals_us.get((call.report.courier_id, stop.stop_id))
    if arrived_us or (stop.purpose == DROPOFF and not is_served):
        set_time(stop.arrive_time, min(max(arrived_us or at_us, earliest_us), timestamp_us(stop.end_time)))


def _sort_stops(job: pb.Job) -> list[pb.JobStop]:
    """Return the route in its ordered sequence. An added stop stays behind the ordered stops that precede it."""
    ranks = {leg.stop_id: rank for rank, leg in enumerate(job.agreed.legs)}
    route = get_route(job)
    furthest = accumulate((ranks.get(stop.stop_id, 0) for stop in route), max)
    ranks = {stop.stop_id: rank for stop, rank in zip(route, furthest, strict=True)} | ranks
    return sorted(route, key=lambda stop: ranks[stop.stop_id])


def _find_part(record: Record, parts: Sequence[Part], index: int) -> Part:
    """Return the last part that counts among those up to ``index``."""
    return [part for part in record.parts[: index + 1] if part in parts][LAST]


def _list_stops_left(job: pb.Job, *, can_continue: bool) -> list[pb.JobStop]:
    """Return the open stops without attempts at stops that were served. If none are left, return any goods on board."""
    route = get_route(job)
    served_ids = {stop.first_attempt_id or stop.stop_id for stop in route if stop.state == pb.STOP_STATE_SERVED}
    left = [
        stop
        for stop in route
        if stop.state == OPEN
        and stop.purpose not in (HANDOVER, RETURN)
        and (stop.first_attempt_id not in served_ids or stop.HasField("arrive_time"))
    ]

    attempts = [stop for stop in route if stop.purpose == SECOND_ATTEMPT and stop.state == OPEN]
    if left and attempts and left[FIRST] in attempts[1:]:  # the remaining attempts keep the pause
        left[FIRST].after.CopyFrom(attempts[FIRST].after)

    missed_stops = find_missed_stops([stop for stop in route if stop.state != OPEN])
    if left or not missed_stops or job.kind != pb.JOB_KIND_DELIVERY:
        return left
    if route[LAST].purpose == RETURN:
        return [route[LAST]]
    return [build_return_stop(job)] if can_continue else []


def _list_parts(job: pb.Job, record: Record, left: Sequence[pb.JobStop]) -> list[Part]:
    """Return the parts whose couriers had something to do, and mark the handovers that their calls imply as served."""
    is_work_left = any(stop.state != pb.STOP_STATE_SERVED for stop in left)
    busy_indexes = {FIRST}
    for stop in get_route(job):
        call = find_call(record, stop)
        if call is not None and (stop in left or stop.purpose not in (HANDOVER, RETURN)):
            busy_indexes.add(call.part)

    parts: list[Part] = []
    for index, part in reversed(list(enumerate(record.parts))):
        start = get_stop(job, part.stop_id)
        if index in busy_indexes and start.purpose == HANDOVER and start.state != pb.STOP_STATE_SERVED:
            start.state = pb.STOP_STATE_SERVED
            start.end_time.CopyFrom(start.handover_time)
        if index in busy_indexes or (start.state != pb.STOP_STATE_REMOVED and (parts or is_work_left)):
            parts.insert(0, part)
    return parts


def _move_guessed_handovers(job: pb.Job) -> None:
    """Move a handover from its courier's last known position to the stop that they turn out to have reached since."""
    for previous, stop in pairwise(_list_visited(job)):
        seen_us = timestamp_us(stop.last_seen_time)
        if 0 < seen_us < timestamp_us(previous.end_time) and previous.purpose != HANDOVER:
            stop.place.CopyFrom(previous.place)


def _drop_lapsed_decisions(job: pb.Job, new_job: pb.Job) -> None:
    """Forget the price caps and pauses for stops that are no longer on the route."""
    route = get_route(new_job)
    if {stop.stop_id for stop in get_route(job)} - {stop.stop_id for stop in route}:
        clear_fields(new_job.agreed, ("fare_adjustment_minor_units", "pay_adjustment_minor_units"))
    if not any(stop.purpose == SECOND_ATTEMPT for stop in route):
        new_job.agreed.ClearField("pause_seconds")

    if any(stop.purpose in (SECOND_ATTEMPT, RETURN) for stop in route):
        new_job.follow_up.SetInParent()
    else:
        new_job.ClearField("follow_up")


# --- Legs


def _set_legs(state: MarketState, job: pb.Job, new_job: pb.Job) -> None:
    """Set the legs of a new route and its detour for handovers. Only legs that were never priced are measured."""
    agreed = new_job.agreed
    ordered_legs = {(start.stop_id, end.stop_id): Leg(end.metres, end.seconds) for start, end in pairwise(agreed.legs)}
    old_legs = {
        (start.stop_id, end.stop_id): Leg(end.distance_metres, end.duration.seconds)
        for start, end in pairwise(_list_visited(job))
        if all(stop.place == get_stop(new_job, stop.stop_id).place for stop in (start, end))
    }

    visited = _list_visited(new_job)
    legs = _measure_legs(state, new_job, visited, ordered_legs | old_legs)
    by_stop = {end_id: leg for (_, end_id), leg in legs.items()}
    set_legs(new_job, [by_stop.get(stop.stop_id, Leg(0, 0)) for stop in get_route(new_job)], trip_s=0)
    if legs == old_legs:
        return

    direct_stops = [stop for stop in _sort_stops(new_job) if stop in visited and stop.purpose != HANDOVER]
    direct_legs = legs if direct_stops == visited else _measure_legs(state, new_job, direct_stops, legs | ordered_legs)
    driven = _add_legs(legs.values())
    direct = _add_legs(direct_legs.values())
    new_job.handover_detour_metres = driven.metres - direct.metres
    agreed.handover_detour_seconds = driven.seconds - direct.seconds


def _add_legs(legs: Collection[Leg]) -> Leg:
    return Leg(sum(leg.metres for leg in legs), sum(leg.seconds for leg in legs))


def _list_visited(job: pb.Job) -> list[pb.JobStop]:
    return [stop for stop in get_route(job) if stop.distance_metres or not stop.is_called_off]


def _measure_legs(state: MarketState, job: pb.Job, stops: Sequence[pb.JobStop], known: Legs) -> Legs:
    """Return the legs between consecutive stops. A return leads via the place of a call-off that is the latest news."""
    legs = {}
    for start, end in pairwise(stops):
        key = start.stop_id, end.stop_id
        if key in known:
            legs[key] = known[key]
            continue

        left_us = timestamp_us(start.end_time if start.purpose != HANDOVER else start.handover_time)
        at_us = left_us or state.time_us
        has_turn = (
            end.purpose == RETURN and job.follow_up.called_off_by and timestamp_us(job.agreed.turn_time) > left_us
        )
        target = to_point(job.agreed.turn_position if has_turn else end.place.position)

        leg = measure_job_leg(state, job, to_point(start.place.position), target, at_us)
        if (has_turn or end.purpose == HANDOVER) and start.state == pb.STOP_STATE_FAILED:
            leg = _measure_after_failure(state, job, stops[: len(legs) + 1], legs, target, at_us) or leg
        if has_turn:
            leg = _add_legs([leg, measure_job_leg(state, job, target, to_point(end.place.position), at_us)])
        legs[key] = leg
    return legs


def _measure_after_failure(
    state: MarketState, job: pb.Job, behind: Sequence[pb.JobStop], legs: Legs, here: Point, at_us: int
) -> Leg | None:
    """Measure the way from a failed stop, which the courier may have skipped, or return None if none was to follow."""
    ahead = next((end for start, end in pairwise(job.agreed.legs) if start.stop_id == behind[LAST].stop_id), None)
    if ahead is None:
        return None

    trip = with_route(job, [*behind, get_stop(job, ahead.stop_id)])
    set_legs(trip, [Leg(0, 0), *legs.values(), Leg(ahead.metres, ahead.seconds)], trip_s=0)
    return measure_progress(state, trip, here, at_us, passed=len(behind)).leg
