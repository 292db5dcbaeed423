"""Nudges: notify free couriers of a nearby cell with higher surge, and record who goes there."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.position_delta import PositionDelta
from dispatcher.market.set_aside import NOTHING, SetAside
from dispatcher.market.state import MarketState
from dispatcher.times import SECOND, duration, micros, rounded_us, span, timestamp
from geo.cells import cell_at, cell_name, cells_at, centre_of
from geo.travel import TravelTime
from geo.units import E7, Floats, Ints, from_e7_array
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import types_pb2 as types_pb

# Limit of cells that a tick compares for each courier. Otherwise jobs in many cells could make ticks slow.
NEAREST_CELLS = 256

FOLLOWED, NOT_FOLLOWED = courier_pb.NUDGE_OUTCOME_FOLLOWED, courier_pb.NUDGE_OUTCOME_NOT_FOLLOWED
TOOK_JOB, WENT_OFFLINE = courier_pb.NUDGE_OUTCOME_TOOK_JOB, courier_pb.NUDGE_OUTCOME_WENT_OFFLINE
WITHOUT_JOB = (courier_pb.COURIER_STATE_FREE, courier_pb.COURIER_STATE_OFFERED)


def update(
    state: MarketState, moved: PositionDelta, now_us: int, drafts: Drafts, set_aside: SetAside = NOTHING
) -> None:
    """Close nudges that were followed or have expired, and send new ones by the current multipliers.

    ``set_aside``: couriers to skip.
    """
    if not state.nudges and not state.policy.HasField("nudges"):
        return
    latitude, longitude = state.columns.positions_with(moved)
    for courier_id, nudge in state.nudges.items():
        number = state.courier_index[courier_id]
        if number in set_aside.absent:
            continue
        at = cell_at(latitude[number] / E7, longitude[number] / E7, state.policy.surge.resolution)
        outcome = _outcome(state, nudge, cell_name(at), now_us)
        if outcome is not None:
            drafts.add(
                nudge_closed=events_pb.NudgeClosed(nudge_id=nudge.nudge_id, courier_id=courier_id, outcome=outcome)
            )
    if state.policy.HasField("nudges"):
        _send_nudges(state, latitude, longitude, now_us, drafts, set_aside)


def _outcome(state: MarketState, nudge: courier_pb.Nudge, cell: str, now_us: int) -> courier_pb.NudgeOutcome | None:
    """Return how a nudge has ended, or None while it is open. ``cell``: where the courier is now."""
    courier = state.couriers[nudge.courier_id]
    if courier.state == courier_pb.COURIER_STATE_OFFLINE:
        return WENT_OFFLINE
    if courier.state not in WITHOUT_JOB:
        return TOOK_JOB
    if cell == nudge.cell:
        return FOLLOWED
    return NOT_FOLLOWED if now_us >= micros(nudge.expire_time) else None


def _send_nudges(
    state: MarketState, latitude: Ints, longitude: Ints, now_us: int, drafts: Drafts, set_aside: SetAside
) -> None:
    """Nudge eligible couriers to the best cell within reach if its multiplier is higher than in their current cell.

    The best cell has the highest multiplier, and is the nearest one of those. Only the NEAREST_CELLS are compared.
    """
    policy, resolution = state.policy.nudges, state.policy.surge.resolution
    field = state.surge
    hot = np.flatnonzero(field.percent >= policy.min_multiplier_percent)
    if not hot.size or state.travel is None:
        return
    couriers = [
        courier_id
        for courier_id in _eligible_couriers(state, now_us - span(policy.rest))
        if state.courier_index[courier_id] not in set_aside.absent
    ]
    if not couriers:
        return
    numbers = np.array([state.courier_index[courier_id] for courier_id in couriers], np.int64)
    here = from_e7_array(latitude[numbers]), from_e7_array(longitude[numbers])
    centres = np.array([centre_of(cell) for cell in field.cells[hot].tolist()])
    current_percent = np.array([field.percent_of(cell) for cell in cells_at(*here, resolution).tolist()])
    courier, cell, seconds = _within_reach(state.travel, here, centres, span(policy.reach), now_us)
    gain = field.percent[hot][cell] - current_percent[courier]
    # By courier; the highest multiplier first, the nearest of equals first.
    order = np.lexsort((seconds, -gain, courier))
    order = order[np.diff(courier[order], prepend=-1) != 0]
    for best in order[gain[order] > 0].tolist():
        row, chosen = int(courier[best]), int(cell[best])
        nudge = courier_pb.Nudge(
            courier_id=couriers[row],
            kind=courier_pb.NUDGE_KIND_SURGE,
            cell=cell_name(int(field.cells[hot[chosen]])),
            centre=types_pb.Position(latitude=centres[chosen, 0], longitude=centres[chosen, 1]),
            multiplier_percent=int(field.percent[hot[chosen]]),
            travel_duration=duration(rounded_us(float(seconds[best]) * SECOND)),
            expire_time=timestamp(now_us + span(policy.valid_for)),
            policy_version=state.policy.version,
        )
        event = drafts.add(nudge_sent=events_pb.NudgeSent(nudge=nudge))
        event.nudge_sent.nudge.nudge_id = drafts.new_id("nudge", event)


def _within_reach(
    travel: TravelTime, here: tuple[Floats, Floats], centres: Floats, reach_us: int, now_us: int
) -> tuple[Ints, Ints, Floats]:
    """Return pairs of couriers and cells within reach, as three columns: row of ``here``, row of ``centres``, seconds.

    ``here``: latitudes and longitudes of the couriers. ``centres``: latitude and longitude of the cells, shape (n, 2).
    """
    at_s = now_us / SECOND
    tree = cKDTree(travel.embed(centres[:, 0], centres[:, 1]))
    most, radius = min(NEAREST_CELLS, len(centres)), travel.radius(reach_us / SECOND, at_s)
    _, near = tree.query(travel.embed(*here), k=[*range(1, most + 1)], distance_upper_bound=radius)
    courier, place = np.nonzero(near < len(centres))
    cell = np.asarray(near)[courier, place]
    _, seconds = travel.legs(here[0][courier], here[1][courier], centres[cell, 0], centres[cell, 1], at_s)
    reached = seconds * SECOND <= reach_us
    return courier[reached], cell[reached], seconds[reached]


def _eligible_couriers(state: MarketState, nudged_before_us: int) -> list[str]:
    """Return the free couriers without an open nudge whose last nudge was sent by ``nudged_before_us``."""
    return [
        courier_id
        for courier_id, courier in state.couriers.items()
        if courier.state == courier_pb.COURIER_STATE_FREE
        and not courier.closing
        and courier_id not in state.nudges
        and state.last_nudges.get(courier_id, nudged_before_us) <= nudged_before_us
    ]
