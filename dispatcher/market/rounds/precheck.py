"""Cheaply detect rounds in which no match is possible, to avoid building and solving the full problem."""

from collections.abc import Hashable

import numpy as np

from dispatcher.core.times import SECOND, duration_us
from dispatcher.market.rounds.bookings import list_bookings
from dispatcher.market.rounds.columns import list_excluded_pairs
from dispatcher.market.rounds.decide import narrow_stale
from dispatcher.market.rounds.problem import MAX_REACH_FACTOR, select_couriers
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.quarantine import QuarantinedItems
from dispatcher.market.travel.speeds import get_paces, get_road_profiles
from geo.travel.roads.model import by_profile
from geo.units import from_e7_array
from matching.problem import MISSING, TOLERANCE_S
from matching.problem.problem import compute_reach_s

# The check examines every pair and runs on the server's event loop, so its size is capped.
MAX_PAIRS = 10_000


def find_obstacles(
    state: MarketState, positions: PositionDelta, now_us: int, quarantined: QuarantinedItems
) -> Hashable | None:
    """Check whether every job-courier pair in a round is out of reach or excluded.

    The arguments are the same as for ``open_round``.

    Returns:
        A key that compares equal for rounds with the same participants and obstacles, or None if the round might have
        an eligible pair or has booked jobs.
    """
    queue = {job_id: row for job_id, row in state.queue.items() if job_id not in quarantined.jobs}
    numbers, _ = select_couriers(state, now_us, quarantined)
    if not 0 < len(queue) * numbers.size <= MAX_PAIRS:
        return None

    # For couriers with jobs, and in queue zones, reach depends on more than the current position.
    columns = state.columns
    if columns.jobs[numbers].any() or any(row.queue_zone != MISSING for row in queue.values()):
        return None

    rows = [(row.latitude, row.longitude, (row.ready_us - now_us) / SECOND) for row in queue.values()]
    latitude, longitude, ready_in_s = np.array(rows).T[:, :, None]  # each of shape (jobs, 1)
    from_latitude, from_longitude = (from_e7_array(column[numbers]) for column in columns.positions_with(positions))
    travel = by_profile(state.travel, get_road_profiles(state, numbers))
    _, seconds = travel.legs(from_latitude, from_longitude, latitude, longitude, now_us / SECOND)

    max_reach_s = duration_us(state.policy.matching.max_reach) / SECOND
    reach_s = compute_reach_s(ready_in_s, max_reach_s, MAX_REACH_FACTOR * max_reach_s)
    is_too_far = seconds * get_paces(state, numbers, now_us) > reach_s + TOLERANCE_S

    exclusions = list_excluded_pairs(state, queue, now_us)
    is_ruled_out = is_too_far.copy()
    for job, courier_id, _ in exclusions:
        is_ruled_out[job] |= numbers == state.courier_index[courier_id]
    if not is_ruled_out.all() or list_bookings(state, now_us, quarantined.jobs):
        return None

    return (
        tuple(queue.items()),
        numbers.tobytes(),
        columns.online_us[numbers].tobytes(),
        narrow_stale(state, now_us, quarantined),
        is_too_far.tobytes(),
        tuple(exclusions),
    )
