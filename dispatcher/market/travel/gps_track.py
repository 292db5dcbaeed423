"""Read a courier's recent GPS fixes, and measure the track of a leg between two stops."""

from collections.abc import Callable, Sequence
from itertools import pairwise, takewhile
from math import dist, inf
from typing import NamedTuple

from dispatcher.market.state.market import MarketState
from geo.positions.presence import Reach, Sightings, remove_outliers
from geo.travel.models import scalar_great_circle_m
from geo.units import Point
from gig.v1 import pb

# Movement of less than this many metres could be GPS jitter from a stationary phone.
JITTER_M = 200
# The maximum plausible speed for a courier.
MAX_SPEED_MPS = 40.0
# The maximum expected error in a GPS fix.
POSITION_ERROR_M = 300


def build_reach(policy: pb.Policy) -> Reach:
    """Build the model of how far a courier can plausibly travel in a given time."""
    return Reach(MAX_SPEED_MPS, POSITION_ERROR_M, policy.travel.HasField("planar"))


def get_trail(state: MarketState, courier_id: str, since_us: int = 0) -> Sightings:
    """Return a courier's recent GPS fixes, minus outliers. Markets with no GPS data, such as replays, have none."""
    if state.phones is None:
        return Sightings.none()
    return remove_outliers(state.phones.trail(courier_id).since(since_us), build_reach(state.policy))


def get_track(state: MarketState, courier_id: str, since_us: int, until_us: int) -> Sightings:
    """Return all of a courier's usable fixes between two times, minus outliers."""
    if state.phones is None:
        return Sightings.none()
    fixes = (state.phones.track or state.phones.trail)(courier_id)
    return remove_outliers(fixes.since(since_us), build_reach(state.policy)).until(until_us).without_rough()


class _Fix(NamedTuple):
    point: Point
    accuracy_m: float = 0.0


def measure_track_m(
    state: MarketState, track: Sightings, start: Point | None, stop: Point | None, *, is_timed: bool
) -> int:
    """Return the length of the straight lines between a leg's fixes that are at least JITTER_M apart.

    Args:
        state: The market state.
        track: The usable fixes during the leg.
        start: Where the leg began, if that is known.
        stop: The stop at which it ends, if any.
        is_timed: Whether the step that ends it has a time. If not, it may have arrived long after the courier drove on.
    """
    is_planar = state.policy.travel.HasField("planar")

    def measure_m(first: Point, second: Point) -> float:
        return dist(first, second) if is_planar else scalar_great_circle_m(*first, *second)

    rows = zip(track.times_us.tolist(), track.latitudes.tolist(), track.longitudes.tolist(), strict=True)
    fixes = [_Fix((latitude, longitude), track.accuracies_m.get(at_us, 0.0)) for at_us, latitude, longitude in rows]

    fixes = _remove_spikes(fixes, measure_m)
    if stop is not None and not is_timed:
        arrival = next((index for index, fix in enumerate(fixes) if measure_m(stop, fix.point) < JITTER_M), len(fixes))
        arrival += _count_falling([measure_m(stop, fix.point) for fix in fixes[arrival:]])
        fixes = fixes[: arrival + 1]

    # After an early or a late tap, the way to the start and the way on from the stop belong to the adjacent legs.
    if stop is not None:
        fixes = fixes[: len(fixes) - _count_falling([measure_m(stop, fix.point) for fix in reversed(fixes)])]
    if start is not None:
        fixes = [_Fix(start), *fixes[_count_falling([measure_m(start, fix.point) for fix in fixes]) :]]

    corners = fixes[:1]
    for fix in fixes:
        if measure_m(corners[-1].point, fix.point) >= max(JITTER_M, corners[-1].accuracy_m + fix.accuracy_m):
            corners.append(fix)
    lines_m = [measure_m(first.point, second.point) for first, second in pairwise(corners)]
    if lines_m:  # the last line runs on to the last fix, but not past the stop
        before = corners[-2].point
        lines_m[-1] = min(
            max(lines_m[-1], measure_m(before, fixes[-1].point)), measure_m(before, stop) if stop else inf
        )
    return round(sum(lines_m))


def _remove_spikes(fixes: list[_Fix], measure_m: Callable[[Point, Point], float]) -> list[_Fix]:
    """Return the fixes without any single one that leaps out and back, much further than the courier was moving."""
    lines_m = [0.0, *(measure_m(first.point, second.point) for first, second in pairwise(fixes)), 0.0]
    spikes = set()
    for index in range(1, len(fixes) - 1):
        before_m, out_m, back_m, after_m = lines_m[index - 1 : index + 3]
        direct_m = measure_m(fixes[index - 1].point, fixes[index + 1].point)
        if min(out_m, back_m) > 2 * max(before_m, direct_m, after_m):
            spikes.add(index)
    return [fix for index, fix in enumerate(fixes) if index not in spikes]


def _count_falling(metres: Sequence[float]) -> int:
    """Return how many distances at the start of a sequence are each followed by one that is no greater."""
    return sum(1 for _ in takewhile(lambda pair: pair[1] <= pair[0], pairwise(metres)))
