"""Surge: count demand and supply by cell at each tick, and look up the multiplier for a new job."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.position_delta import PositionDelta
from dispatcher.market.set_aside import NOTHING, SetAside
from dispatcher.market.state import MarketState
from dispatcher.market.waves import spare_couriers
from dispatcher.pricing.job_price import Surge
from dispatcher.pricing.surge import NO_SURGE_PERCENT, counted, tick
from dispatcher.times import micros, span
from geo.cells import cell_at, cell_name
from geo.units import Ints, from_e7_array
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb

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
    since = now_us - span(state.policy.surge.demand_window)
    return all(at < since for at, _ in state.recent_demand.values())


def update(
    state: MarketState, moved: PositionDelta, now_us: int, drafts: Drafts, set_aside: SetAside = NOTHING
) -> None:
    """Draft the multipliers of a tick, without absent couriers; nothing if there is no demand, supply or surge."""
    policy = state.policy.surge
    demand = _demand_cells(state, policy, now_us)
    supply = _supply_cells(state, policy, moved, now_us, set_aside)
    if demand.size or supply.size or state.surge.cells.size:
        event = tick(state.surge, counted(demand), counted(supply), policy, now_us, state.grid)
        event.policy_version = state.policy.version
        drafts.add(surge_updated=event)


def _demand_cells(state: MarketState, policy: policy_pb.SurgePolicy, now_us: int) -> Ints:
    """Return the pickup cells of jobs that queued within the policy's window, or still wait or are being offered."""
    since = now_us - span(policy.demand_window)
    recent = {job_id: cell for job_id, (at, cell) in state.recent_demand.items() if at >= since}
    waiting = [*state.queue, *(offered.job_id for offer in state.offers.values() for offered in offer.jobs)]
    for job_id in waiting:
        if job_id not in recent:
            recent[job_id] = pickup_cell(state.jobs[job_id], policy)
    return np.array(list(recent.values()), np.int64)


def _supply_cells(
    state: MarketState, policy: policy_pb.SurgePolicy, moved: PositionDelta, now_us: int, set_aside: SetAside
) -> Ints:
    """Return the cells of free couriers, and those where the plans of couriers end who will soon be free.

    Of the couriers of a wave, all but one count as free.
    """
    columns = state.columns
    latitude, longitude = columns.positions_with(moved)
    free = set_aside.present(np.concatenate([columns.available_numbers(), spare_couriers(state)]))
    busy = set_aside.present(columns.under_way_numbers())
    soon = busy[columns.end_us[busy] <= now_us + span(policy.supply_horizon)]
    at = np.concatenate([latitude[free], columns.end_latitude_e7[soon]])
    along = np.concatenate([longitude[free], columns.end_longitude_e7[soon]])
    numbers = np.concatenate([free, soon])
    return state.cell_cache.of(numbers, from_e7_array(at), from_e7_array(along), policy.resolution)


def pickup_cell(job: job_pb.Job, policy: policy_pb.SurgePolicy) -> int:
    """Return the H3 cell in which a job is picked up."""
    at = job.spec.pickup.position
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
