"""Surge ticks: count demand and supply by cell, and nudge free couriers to cells with higher surge."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.spatial import cKDTree

from dispatcher.core.times import SECOND, duration, micros, rounded_us, span, timestamp
from dispatcher.market.clients.limits import unbacked_jobs
from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.set_aside import NOTHING, SetAside
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.stops import FIRST, places_of
from dispatcher.market.rounds.demand import demand
from dispatcher.market.rounds.offers import spare_couriers
from dispatcher.market.travel.speeds import paces
from dispatcher.money.prices import Surge
from dispatcher.money.surge import NO_SURGE_PERCENT, counted, tick
from geo.positions.cells import cell_at, cell_name, cells_at, centre_of
from geo.travel.models import TravelTime
from geo.units import E7, Floats, Ints, from_e7_array
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

# --- Surge

# The rule of a multiplier that an operator has set.
BY_OPERATOR = "set by an operator's zone"
NO_SURGE = Surge(NO_SURGE_PERCENT)


def is_due(state: MarketState, now_us: int) -> bool:
    """Return whether the policy has surge and its next tick is due."""
    return state.surge_tick_us is not None and now_us >= state.surge.time_us + state.surge_tick_us


def is_quiet(state: MarketState, now_us: int) -> bool:
    """Return whether ticks have no effect before the next event: there is no demand, supply, surge or nudge."""
    if state.queue or state.offers or state.nudges or state.surge.cells.size or state.columns.online_numbers().size:
        return False
    return not state.departed and next(demand(state, (), now_us), None) is None


def update_surge(
    state: MarketState, moved: PositionDelta, now_us: int, drafts: Drafts, set_aside: SetAside = NOTHING
) -> None:
    """Draft the multipliers of a tick, without absent couriers; nothing if there is no demand, supply or surge."""
    policy = state.policy.surge
    unbacked = unbacked_jobs(state, now_us)
    jobs = np.array([_pickup_cell(job, policy) for job in demand(state, unbacked, now_us)], np.int64)
    couriers = _supply_cells(state, unbacked, moved, now_us, set_aside)
    if jobs.size or couriers.size or state.surge.cells.size or state.departed:
        event = tick(state.surge, counted(jobs), counted(couriers), policy, now_us, state.grid)
        event.policy_version = state.policy.version
        drafts.add(surge_updated=event)


def _supply_cells(
    state: MarketState, unbacked: set[str], moved: PositionDelta, now_us: int, set_aside: SetAside
) -> Ints:
    """Return the cells of free couriers and, for couriers who will soon be free, the cells where their plans end.

    Of the couriers of a wave, all but one count as free. Free actions do not lower the supply: couriers count as free
    if only ``unbacked`` jobs occupy them, or if they have gone offline since the last tick.
    """
    columns, policy = state.columns, state.policy.surge
    latitude, longitude = columns.positions_with(moved)
    free = np.concatenate([columns.available_numbers(), spare_couriers(state), _occupied_by(state, unbacked)])
    free = set_aside.present(np.unique(free))
    busy = set_aside.present(np.setdiff1d(columns.en_route_numbers(), free))
    soon = busy[columns.end_us[busy] <= now_us + span(policy.supply_horizon)]
    at = np.concatenate([latitude[free], columns.end_latitude_e7[soon]])
    along = np.concatenate([longitude[free], columns.end_longitude_e7[soon]])
    numbers = np.concatenate([free, soon])
    cells = state.cell_cache.of(numbers, from_e7_array(at), from_e7_array(along), policy.resolution)
    departed = [
        cell
        for number, cell in state.departed.items()
        if state.couriers[columns.ids[number]].state == courier_pb.COURIER_STATE_OFFLINE
    ]
    return np.concatenate([cells, np.array(departed, np.int64)])


def _occupied_by(state: MarketState, job_ids: set[str]) -> Ints:
    """Return the numbers of the couriers who have one of these jobs or its offer, and no other job."""
    couriers = (state.couriers.get(state.jobs[job_id].courier_id) for job_id in job_ids)
    occupied = (courier for courier in couriers if courier is not None and job_ids.issuperset(courier.job_ids))
    return np.array([state.courier_index[courier.courier_id] for courier in occupied], np.int64)


def _pickup_cell(job: job_pb.Job, policy: policy_pb.SurgePolicy) -> int:
    """Return the H3 cell in which a job is picked up."""
    at = places_of(job.spec)[FIRST].position
    return cell_at(at.latitude, at.longitude, policy.resolution)


def surge_at(state: MarketState, latitude: float, longitude: float, now_us: int) -> Surge:
    """Return the multiplier for a pickup. A zone's override beats that of the cell; emergency caps limit both."""
    zones = state.zones
    override = zones.surge_override(latitude, longitude) if zones.zones else None
    if override is None and not state.surge.surging:
        return NO_SURGE
    if not state.policy.HasField("surge"):
        return NO_SURGE if override is None else Surge(round(100 * override), rule=BY_OPERATOR)
    policy = state.policy.surge
    cell = cell_at(latitude, longitude, policy.resolution)
    if override is not None:
        found = Surge(round(100 * override), cell_name(cell), BY_OPERATOR)
    elif cell in state.surge.surging:
        percent, demand, supply = state.surge.surging[cell]
        found = Surge(percent, cell_name(cell), "demand", state.surge.sequence, demand, supply)
    else:
        return NO_SURGE
    if found.percent == NO_SURGE_PERCENT:
        return NO_SURGE
    names = {zone.name for zone in zones.at(latitude, longitude)} if policy.emergency_caps else set()
    for cap in policy.emergency_caps:
        if found.percent > cap.cap_percent and _cap_applies(cap, names, now_us):
            found = replace(found, percent=cap.cap_percent, rule=f"emergency cap: {cap.reason}")
    return found


def _cap_applies(cap: policy_pb.EmergencyCap, names: set[str], now_us: int) -> bool:
    begun = not cap.HasField("start_time") or micros(cap.start_time) <= now_us
    over = cap.HasField("end_time") and micros(cap.end_time) <= now_us
    return begun and not over and (not cap.zone or cap.zone in names)


# --- Nudges

# Limit of cells that a tick compares for each courier. Otherwise jobs in many cells could make ticks slow.
NEAREST_CELLS = 256

FOLLOWED, NOT_FOLLOWED = courier_pb.NUDGE_OUTCOME_FOLLOWED, courier_pb.NUDGE_OUTCOME_NOT_FOLLOWED
TOOK_JOB, WENT_OFFLINE = courier_pb.NUDGE_OUTCOME_TOOK_JOB, courier_pb.NUDGE_OUTCOME_WENT_OFFLINE
WITHOUT_JOB = (courier_pb.COURIER_STATE_FREE, courier_pb.COURIER_STATE_OFFERED)


def update_nudges(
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
        outcome = outcome_of(state, nudge, cell_name(at), now_us)
        if outcome is not None:
            drafts.add(
                nudge_closed=events_pb.NudgeClosed(nudge_id=nudge.nudge_id, courier_id=courier_id, outcome=outcome)
            )
    if state.policy.HasField("nudges"):
        _send_nudges(state, latitude, longitude, now_us, drafts, set_aside)


def outcome_of(state: MarketState, nudge: courier_pb.Nudge, cell: str, now_us: int) -> courier_pb.NudgeOutcome | None:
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

    The best cell has the highest multiplier. In a tie, the nearest wins. Only the NEAREST_CELLS are compared.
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
    courier, cell, seconds = _within_reach(
        state.travel, here, paces(state, numbers, now_us), centres, span(policy.reach), now_us
    )
    gain = field.percent[hot][cell] - current_percent[courier]
    # Sort by courier, then by highest multiplier, then by shortest travel time.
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
    travel: TravelTime, here: tuple[Floats, Floats], pace: Floats, centres: Floats, reach_us: int, now_us: int
) -> tuple[Ints, Ints, Floats]:
    """Return pairs of couriers and cells within reach, as three columns: row of ``here``, row of ``centres``, seconds.

    ``here``, ``pace``: the couriers' latitudes, longitudes and paces. ``centres``: the cells' positions, shape (n, 2).
    """
    at_s = now_us / SECOND
    tree = cKDTree(travel.embed(centres[:, 0], centres[:, 1]))
    most, radius = min(NEAREST_CELLS, len(centres)), travel.radius(reach_us / SECOND / pace.min(), at_s)
    _, near = tree.query(travel.embed(*here), k=[*range(1, most + 1)], distance_upper_bound=radius)
    courier, place = np.nonzero(near < len(centres))
    cell = np.asarray(near)[courier, place]
    _, seconds = travel.legs(here[0][courier], here[1][courier], centres[cell, 0], centres[cell, 1], at_s)
    seconds = seconds * pace[courier]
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
