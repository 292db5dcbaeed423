"""Decide whether a courier is at a place. Arrivals, waiting charges, no-shows, zone queues and tracking all ask here.

Only usable GPS fixes count. Silence changes nothing, because the courier page sends no fixes while the phone is locked.
"""

from collections.abc import Callable
from enum import Enum, auto
from math import dist, inf, isfinite
from typing import NamedTuple

from dispatcher.core.commands import PositionUpdate
from dispatcher.core.times import LATEST_US, SECOND, timestamp_us
from dispatcher.market.job_model.stops import FIRST, get_route, to_point
from dispatcher.market.state.market import MarketState
from dispatcher.policy.contact_limits import position_limit_us
from geo.positions.presence import Sightings
from geo.travel.models import scalar_great_circle_m
from geo.units import Point
from gig.v1 import pb

# A GPS fix within this many metres of a stop counts as being there, unless the policy sets its own plausibility limits.
STOP_DISTANCE_M = 500.0
# A rider must be able to find the car, so it is at the door only within this share of that distance.
DOOR_SHARE = 0.3
# The app reports its own accuracy, so this is the most that it can add to the distance from the door.
MAX_ALLOWANCE_M = 50.0
# The approximate interval between the fixes kept in the trail. Fixes newer than this may still be replaced.
TRAIL_GAP_US = 150 * SECOND


class Whereabouts(Enum):
    AT = auto()
    AWAY = auto()
    UNKNOWN = auto()


class Area(NamedTuple):
    """The positions that count as being at a place.

    Attributes:
        measure_m: Returns the distance from a latitude and longitude to the place.
        radius_m: The maximum distance.
        max_allowance_m: How much a fix's accuracy can add to the radius.
    """

    measure_m: Callable[[float, float], float]
    radius_m: float
    max_allowance_m: float = 0.0


def locate(fix: PositionUpdate | None, area: Area, *, oldest_us: int = 0, is_doubted: bool = False) -> Whereabouts:
    """Return where a courier's last usable fix puts them.

    Args:
        fix: The fix, or None if there is none.
        area: The place.
        oldest_us: The market time before which a fix is too old to show anything.
        is_doubted: Whether unusable fixes since then suggest that the courier may have left.
    """
    if fix is None or fix.time_us < oldest_us:
        return Whereabouts.UNKNOWN
    if area.measure_m(fix.latitude, fix.longitude) > area.radius_m + min(fix.accuracy_m, area.max_allowance_m):
        return Whereabouts.AWAY
    return Whereabouts.UNKNOWN if is_doubted else Whereabouts.AT


def get_stop_distance_m(state: MarketState) -> float:
    """Return how far from a stop a courier may be and still count as being there."""
    bounds = state.job_rules.plausibility
    return STOP_DISTANCE_M if bounds is None else bounds.stop_distance_metres


def is_ride_pickup(job: pb.Job, stop: int) -> bool:
    """Return whether a stop, given by its index in the job's route, is where a rider looks for the car."""
    return stop == FIRST and job.kind == pb.JOB_KIND_RIDE


def build_stop_area(state: MarketState, stop: pb.JobStop, *, is_door: bool) -> Area:
    """Return the area around a stop and its street. With ``is_door``, the client can find the courier within it."""
    is_planar = state.policy.travel.HasField("planar")
    points = [to_point(stop.place.position)]
    if stop.HasField("street_position"):
        points.append(to_point(stop.street_position))

    def measure_m(*here: float) -> float:
        return min(dist(point, here) if is_planar else scalar_great_circle_m(*point, *here) for point in points)

    if is_door:
        return Area(measure_m, DOOR_SHARE * get_stop_distance_m(state), MAX_ALLOWANCE_M)
    return Area(measure_m, get_stop_distance_m(state))


def is_at_door(state: MarketState, courier_id: str, stop: pb.JobStop, here: Point) -> bool:
    """Return whether a courier's last usable position, ``here``, is within sight of the client at a stop."""
    area = build_stop_area(state, stop, is_door=True)
    accuracy_m = 0.0
    if state.phones is not None and 0 < area.measure_m(*here) - area.radius_m <= area.max_allowance_m:
        trail = state.phones.trail(courier_id).without_rough()  # slow, so read it only if it matters
        accuracy_m = trail.accuracies_m.get(int(trail.times_us.max(initial=0)), 0.0)
    return locate(PositionUpdate(*here, 0, accuracy_m), area) is Whereabouts.AT


def find_first_fix_us(state: MarketState, courier_id: str) -> int:
    """Return the time of the oldest fix that the server has from a courier, or LATEST_US. A restart loses them all."""
    return LATEST_US if state.phones is None else int(state.phones.trail(courier_id).times_us.min(initial=LATEST_US))


def measure_absence_us(
    state: MarketState, job: pb.Job, stop: int, trail: Sightings, from_us: int, until_us: int
) -> int:
    """Return for how much of a reported wait a courier's trail does not show them at a stop.

    Each fix applies until the next one. A fix's age only matters at the start, so that a confirmed arrival stands
    however long the phone is silent. An inaccurate fix casts doubt on it if it is far from the stop.

    Args:
        state: The market state.
        job: The job.
        stop: The stop's index in the job's route.
        trail: The courier's fixes.
        from_us: The start of the wait, in market time.
        until_us: Its end.
    """
    point = state.visits[job.job_id][stop].point
    is_door = is_ride_pickup(job, stop)
    area = build_stop_area(state, get_route(job)[stop], is_door=is_door)
    oldest_us = from_us - position_limit_us(state.policy)

    # A restart loses the trail, but not the confirmation.
    arrived_us = timestamp_us(job.stops[FIRST].arrive_time)
    if is_door and arrived_us and job.stops[FIRST].is_arrival_confirmed:
        trail = trail.since(arrived_us + 1).with_position(arrived_us, *point)
        oldest_us = 0
    elif from_us < state.outages.resumed_us and (not is_door or state.outages.was_down_at(arrived_us or from_us)):
        # Nobody is absent for want of the fixes that an outage lost.
        first_fix_us = find_first_fix_us(state, job.courier_id)
        if first_fix_us > from_us:
            trail = trail.since(first_fix_us)
            from_us = min(first_fix_us, state.outages.resumed_us, until_us)

    fix = None
    is_there = False
    absent_us = 0
    counted_until_us = from_us
    for time_us, latitude, longitude in zip(trail.times_us.tolist(), trail.latitudes, trail.longitudes, strict=True):
        accuracy_m = trail.accuracies_m.get(time_us, 0.0)
        if isfinite(accuracy_m):
            fix = PositionUpdate(latitude, longitude, time_us, accuracy_m)
        is_doubted = accuracy_m == inf and area.measure_m(latitude, longitude) > get_stop_distance_m(state)
        was_there = is_there
        is_there = locate(fix, area, oldest_us=oldest_us, is_doubted=is_doubted) is Whereabouts.AT

        if not is_door and time_us == trail.times_us[0]:  # after a restart, this fix stands in for the lost ones
            was_there = is_there
        # The fix that showed the arrival may have been replaced by this later one.
        changed_us = time_us - TRAIL_GAP_US if is_there and not was_there else time_us
        changed_us = min(max(changed_us, counted_until_us), until_us)
        absent_us += 0 if was_there else changed_us - counted_until_us
        counted_until_us = changed_us

    return absent_us + (0 if is_there else until_us - counted_until_us)
