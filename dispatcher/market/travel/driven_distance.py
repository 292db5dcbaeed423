"""Measure how far a courier drives between stops, counting each leg once even if several jobs share it.

Command handlers mark the events that end a leg. When the market first applies such an event, it measures the leg and
stores the result in ``Event.driven``. Pay floors, statements and measures read that field, so they do not depend on
logged positions. A leg is as long as the travel model says, unless its GPS track is longer.
"""

from collections.abc import Iterable
from math import dist

from dispatcher.core.commands import Live
from dispatcher.core.events import event_body
from dispatcher.core.times import event_occurred_us, occurred_us, timestamp_us
from dispatcher.market.job_model.loads import find_last_handover
from dispatcher.market.job_model.stops import FIRST, HANDOVER, LAST, PICKUP, get_route, get_stop, open_stops, to_point
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.gps_track import get_track, measure_track_m
from dispatcher.market.travel.plans import route_metres
from dispatcher.market.travel.whereabouts import TRAIL_GAP_US
from dispatcher.pricing.tariffs import BASIS_POINTS
from geo.units import Point
from gig.v1 import pb

Event = pb.Event
_EARLY_ENDS = frozenset({"job_cancelled", "job_released", "job_failed"})
_LEG_ENDS = _EARLY_ENDS | {"courier_arrived", "job_picked_up", "stop_reported", "job_completed", "job_handed_over"}
# A GPS track counts for at most this multiple of the modelled distance, which limits what driving in circles can earn.
MAX_DETOUR_FACTOR = 2


def mark_legs(state: MarketState, events: list[Event], live: Live | None = None) -> None:
    """Mark the draft events that end a leg.

    If a courier's only job ends early, there is no next stop, so the leg ends at their live (unlogged) GPS position.
    """
    steps = []
    for event in events:
        kind = event.WhichOneof("body")
        if kind in _LEG_ENDS:
            steps.append((event, kind))

    if state.phones is not None and (state.job_rules.has_floor or state.policy_history.earlier):
        _add_tracks(state, events)

    for event, kind in steps:
        event.driven.SetInParent()
        ends_early = len(steps) == 1 and kind in _EARLY_ENDS and not event.job_failed.returned
        if ends_early and live:
            _end_leg_at_phone(state, event, kind, live)


def _add_tracks(state: MarketState, events: list[Event]) -> None:
    """Log the GPS track since each courier's last counted position, with the first event that ends their leg."""
    measured_ids = set()
    for event in events:
        kind = event.WhichOneof("body") or ""
        if not (kind in _LEG_ENDS or event.HasField("driven")):
            continue

        courier = state.couriers.get(event_body(event).courier_id, pb.Courier())
        jobs = [state.jobs[job_id] for job_id in courier.job_ids]
        if not jobs or courier.courier_id in measured_ids or any(job.HasField("recorded") for job in jobs):
            continue
        measured_ids.add(courier.courier_id)

        clock = state.clocks[courier.courier_id]
        stop = _find_leg_end(state, event)
        until_us = event_occurred_us(event, kind)
        if stop is None and (len(jobs) > 1 or kind == "offer_answered"):  # the next leg begins at the logged position
            until_us = state.columns.position_us.item(state.courier_index[courier.courier_id])

        began_us = min(timestamp_us(job.assign_time) for job in jobs)
        start = clock.position if clock.position_us >= began_us - TRAIL_GAP_US else None
        track = get_track(state, courier.courier_id, max(clock.position_us, began_us), until_us)
        is_timed = getattr(event_body(event), "occurred", pb.Occurred()).HasField("time")
        if metres := measure_track_m(state, track, start, stop, is_timed=is_timed):
            event.driven.track_metres = metres


def _find_leg_end(state: MarketState, event: Event) -> Point | None:
    """Return the position of the stop at which an event ends a leg, or None if it ends the leg on the way."""
    match body := event_body(event):
        case pb.CourierArrived() | pb.JobPickedUp():
            return state.visits[body.job_id][FIRST].point
        case pb.StopReported():
            return next((visit.point for visit in state.visits[body.job_id] if visit.key.stop_id == body.stop), None)
        case pb.JobCompleted() | pb.JobFailed(returned=True):
            return state.visits[body.job_id][LAST].point
    return None


def _end_leg_at_phone(state: MarketState, event: Event, kind: str, live: Live) -> None:
    """Measure the leg up to the latest GPS fix, if this is the courier's only job and the fix is from this leg."""
    body = getattr(event, kind)
    if body.courier_id not in state.couriers:
        return

    update = state.position_for_pay(body.courier_id, live.seen(body.courier_id))
    courier = state.couriers[body.courier_id]
    if not update or courier.job_ids[:] != [body.job_id]:
        return

    clock = state.clocks[body.courier_id]
    if not clock.position_us < update.time_us <= occurred_us(body, timestamp_us(event.time)):
        return

    here = update.latitude, update.longitude
    _fill_leg(state, courier, [here], event.driven)

    goal = _get_next_point(state, courier)
    remaining_distance = dist(here, goal)
    whole_distance = dist(clock.position, goal)
    if remaining_distance < whole_distance:
        event.driven.progress_basis_points = round(BASIS_POINTS * (1 - remaining_distance / whole_distance))


def count_leg(state: MarketState, event: Event, courier: pb.Courier, end: Point, at_us: int) -> None:
    """Record the leg to ``end``, reached at ``at_us``. Positions older than the last counted one add no distance."""
    clock = state.clocks[courier.courier_id]
    share = event.driven.progress_basis_points / BASIS_POINTS
    if share:  # the job ended between two stops, so interpolate where the courier was
        latitude, longitude = clock.position
        goal = _get_next_point(state, courier)
        end = (latitude + share * (goal[0] - latitude), longitude + share * (goal[1] - longitude))
        at_us = state.time_us

    is_new = at_us >= clock.position_us
    if not is_new:
        end = clock.position
        at_us = clock.position_us

    # Events written by earlier versions have no ``driven`` field and must not be modified.
    leg = event.driven if event.HasField("driven") else pb.DrivenLeg()
    if courier.job_ids and not leg.HasField("metres"):
        job_id = ""
        if event.HasField("driven") and is_new:
            job_id = event.job_completed.job_id or event.stop_reported.job_id or event.job_failed.job_id
        stops = (get_stop(state.jobs[job_id], stop.stop_id) for stop in courier.plan[:] if stop.job_id == job_id)
        unreported = [to_point(stop.place.position) for stop in stops if stop.state == pb.STOP_STATE_SERVED]
        _fill_leg(state, courier, [*unreported, end], leg)

    if leg.metres:
        clock.add_distance(leg)
    if state.may_have_job_floor():
        clock.floor_tally.add_leg(leg, courier.job_ids[:], find_jobs_to_collect(courier))
    clock.position = end
    clock.position_us = at_us


def count_leg_so_far(state: MarketState, event: Event, courier: pb.Courier, confirmed_us: int = 0) -> None:
    """Record the leg up to the courier's last logged position, before their jobs change.

    Pass ``confirmed_us`` if the courier is known to have still been there at a later time.
    """
    number = state.courier_index[courier.courier_id]
    columns = state.columns
    at_us = max(columns.position_us.item(number), confirmed_us)
    count_leg(state, event, courier, columns.last_point(number), at_us)


def measure_last_leg(state: MarketState, event: Event) -> pb.DrivenLeg:
    """Return the leg that a marked event will count when it takes a job from its courier."""
    if event.driven.HasField("metres"):
        return event.driven

    body = event_body(event)
    number = state.courier_index[body.courier_id]
    points = []
    if isinstance(body, pb.JobHandedOver):
        points = [to_point(get_route(body.job)[find_last_handover(body.job)].place.position)]
    elif isinstance(body, pb.JobCompleted) or event.job_failed.returned:
        job = state.jobs[body.job_id]
        points = [to_point(stop.place.position) for stop in open_stops(job)]
        last_step_us = max(timestamp_us(time) for stop in job.stops for time in (stop.end_time, stop.handover_time))
        if any(span.end_us > last_step_us for span in state.clocks[body.courier_id].floor_tally.spans):
            points = points[-1:]  # another job has counted the way since, and may have passed the unreported stops
    elif state.columns.position_us.item(number) > state.clocks[body.courier_id].position_us:
        points = [state.columns.last_point(number)]

    leg = pb.DrivenLeg(track_metres=event.driven.track_metres)
    _fill_leg(state, state.couriers[body.courier_id], points, leg)
    return leg


def _get_next_point(state: MarketState, courier: pb.Courier) -> Point:
    """Return the position of a courier's next stop, or their last counted position if the plan is empty."""
    if not courier.plan:
        return state.clocks[courier.courier_id].position

    stop = courier.plan[0]
    return to_point(get_stop(state.jobs[stop.job_id], stop.stop_id).place.position)


def find_jobs_to_collect(courier: pb.Courier) -> set[str]:
    """Return the IDs of a courier's jobs that are not on board yet."""
    return {stop.job_id for stop in courier.plan[:] if stop.purpose in (PICKUP, HANDOVER)}


def _fill_leg(state: MarketState, courier: pb.Courier, points: Iterable[Point], leg: pb.DrivenLeg) -> None:
    """Measure the leg from the last counted position through the points, and add any detour that its track shows."""
    here = state.clocks[courier.courier_id].position
    to_collect = find_jobs_to_collect(courier)
    is_loaded = courier.state == pb.COURIER_STATE_WITH_JOB and not to_collect.issuperset(courier.job_ids)

    for there in points:
        metres = route_metres(state, courier.courier_id, here, there)
        if is_loaded and state.is_simulated:
            metres = _scale_to_recorded(state, courier, to_collect, (here, there), metres)
        leg.metres += metres
        if is_loaded:
            leg.loaded_metres += metres
        here = there
        is_loaded = True

    if leg.track_metres > leg.metres > 0:
        leg.detour_metres = min(leg.track_metres, MAX_DETOUR_FACTOR * leg.metres) - leg.metres
        leg.loaded_detour_metres = leg.detour_metres * leg.loaded_metres // leg.metres
        leg.metres += leg.detour_metres
        leg.loaded_metres += leg.loaded_detour_metres


def _scale_to_recorded(
    state: MarketState, courier: pb.Courier, to_collect: set[str], leg: tuple[Point, Point], metres: int
) -> int:
    """Return a leg's share of the recorded distance if the courier carries one recorded trip, or else ``metres``."""
    jobs = [state.jobs[job_id] for job_id in courier.job_ids if job_id not in to_collect]
    if len(jobs) != 1 or not jobs[0].recorded.HasField("distance_metres"):
        return metres

    trip = tuple(to_point(stop.place.position) for stop in jobs[0].stops[:2])
    if leg == trip:
        return jobs[0].recorded.distance_metres
    whole_metres = route_metres(state, courier.courier_id, *trip)
    return round(metres * jobs[0].recorded.distance_metres / whole_metres) if whole_metres else metres
