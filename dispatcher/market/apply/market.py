"""Apply events about the whole market: policy, zones, surge and blocked pairs."""

from __future__ import annotations

from dispatcher.market import lifecycle
from dispatcher.market.apply.quarantine import release
from dispatcher.market.apply.records import push_period, update_plan_columns
from dispatcher.market.apply.series import push_series
from dispatcher.market.due_entries import Due
from dispatcher.market.queue import all_queued, rezoned
from dispatcher.market.reservations import reschedule
from dispatcher.market.state import MarketState
from dispatcher.market.travel import travel_model
from dispatcher.pricing.surge import SurgeField, field_of
from dispatcher.times import micros, span
from geo.geojson import zones_of_log
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import oversight_service_pb2 as oversight_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

Event = events_pb.Event


def market_opened(state: MarketState, event: Event) -> None:
    state.market_id = event.market_opened.market_id
    state.secret = event.market_opened.secret


def market_resumed(state: MarketState, event: Event) -> None:
    state.secret = event.market_resumed.secret or state.secret
    state.note_roads(event.market_resumed.roads_digest)
    away_us = span(event.market_resumed.away)
    state.outages.append((state.time_us - away_us, state.time_us))
    oldest_us = state.time_us - span(state.policy.ratings.window) - span(state.policy.jobs.max_wait)
    while state.outages[0][1] < oldest_us:
        state.outages.popleft()


def policy_set(state: MarketState, event: Event) -> None:
    before, matching = state.policy.surge, state.policy.matching
    state.earlier_policies = _agreed_policies(state) if event.policy_set.keeps_terms else []
    state.enforce(event.policy_set.policy)
    release(state, types_pb.SUBJECT_KIND_POLICY)
    if state.announced is not None and micros(state.announced.effective_time) <= state.time_us:
        state.announced = None
    if not state.policy.HasField("surge") or state.policy.surge.resolution != before.resolution:
        state.surge = SurgeField()
        state.recent_demand.clear()
    state.travel = travel_model(state.policy, state.networks, state.travel)
    state.note_roads(event.policy_set.roads_digest)
    _recompute_queue(state)
    for job_id in state.queue:
        state.push_due(state.wait_limit(state.jobs[job_id]), Due.WAIT, job_id)
    for courier_id, courier in state.couriers.items():
        if courier.plan:
            update_plan_columns(state, courier)
        if state.period_end(courier_id) is None:
            # A policy without ``keeps_terms`` can end the guarantee of an open pay period.
            state.clocks[courier_id].end_period()
        push_period(state, courier_id)
    _reschedule_jobs(state, matching)
    for series in state.series.active():
        push_series(state, series)


def _reschedule_jobs(state: MarketState, before: policy_pb.MatchingPolicy) -> None:
    """Apply the times of a new policy to scheduled jobs. Reservations and their open offers stay."""
    matching = state.policy.matching
    has_changed = (before.scheduling, before.lead_time) != (matching.scheduling, matching.lead_time)
    for job in state.jobs.values():
        if job.state != lifecycle.SCHEDULED:
            continue
        if has_changed and not job.reservation.courier_id:
            reschedule(state, job)
        else:
            state.push_due(state.queue_moment(job), Due.QUEUE, job.job_id)


def _agreed_policies(state: MarketState) -> list[policy_pb.Policy]:
    """Return the policies whose terms or guarantees still apply to a job, shift or pay period; the oldest first."""
    versions = [job.policy_version for job in state.jobs.values() if job.state not in lifecycle.TERMINAL]
    for courier_id, courier in state.couriers.items():
        clock = state.clocks[courier_id]
        if clock.period_start_us:
            versions.append(clock.period_policy)
        if courier.state != courier_pb.COURIER_STATE_OFFLINE:
            versions.append(clock.shift_policy)
    return state.policies_since(min(versions)) if versions else []


def zones_set(state: MarketState, event: Event) -> None:
    state.zones_geojson = event.zones_set.geojson
    state.zones_sequence = event.sequence
    state.zones = zones_of_log(state.zones_geojson)
    release(state, types_pb.SUBJECT_KIND_ZONES)
    names = {zone.name for zone in state.zones.zones}
    state.pauses = {name: pause for name, pause in state.pauses.items() if name in names}
    rows = rezoned(list(state.queue.values()), state.zones)
    state.queue.update(zip(list(state.queue), rows, strict=True))
    for zone in [name for name in state.zone_queues if name not in state.zones.queue_numbers]:
        for courier_id in state.zone_queues.pop(zone):
            state.queue_zone_of.pop(courier_id, None)


def _recompute_queue(state: MarketState) -> None:
    """Compute the rows of all open jobs again: they depend on the policy."""
    rows = all_queued([state.jobs[job_id] for job_id in state.queue], state.job_rules, state.zones)
    state.queue.update(zip(list(state.queue), rows, strict=True))


def pair_blocked(state: MarketState, event: Event) -> None:
    body = event.pair_blocked
    couriers = state.blocked.setdefault(body.client_id, set())
    (couriers.add if body.blocked else couriers.discard)(body.courier_id)
    if not couriers:
        del state.blocked[body.client_id]


def policy_announced(state: MarketState, event: Event) -> None:
    body = event.policy_announced
    state.announced = oversight_pb.AnnouncedPolicy(
        policy=body.policy,
        announce_time=event.time,
        effective_time=body.effective_time,
        operator_id=body.operator_id,
    )
    state.push_due(micros(body.effective_time), Due.POLICY, "announced")


def surge_updated(state: MarketState, event: Event) -> None:
    state.surge = field_of(event.surge_updated, state.time_us, event.sequence)
