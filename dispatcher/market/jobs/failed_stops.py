"""The load of a failed stop stays in the vehicle. Keep the courier's other work within the capacity."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from dispatcher.core.commands import SeenAt
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copied
from dispatcher.core.times import timestamp
from dispatcher.market.changes.decide import quoted_edit, withdraw_change
from dispatcher.market.changes.plans import changed_plan, state_with
from dispatcher.market.changes.state import ASKED
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.lifecycle import NO_CAPACITY, release
from dispatcher.market.jobs.stops import FIRST, LAST, StopKey, is_open, key_of, keys_of, load_changes, plan_stop
from dispatcher.market.rounds.offers import withdrawal
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

Jobs = Mapping[str, job_pb.Job]


def free_capacity(
    state: MarketState, report: events_pb.StopReported, seen: SeenAt | None, now_us: int, drafts: Drafts
) -> None:
    """Draft what follows from a failed stop, and add the new order of the stops to its drafted ``report``.

    Prefer reordering the stops, if that breaks no promise. Otherwise the jobs that no longer fit return to the queue.
    """
    courier, failed = state.couriers[report.courier_id], copied(state.jobs[report.job_id])
    failed.stops[report.stop - 1].failed = True
    failed.stops[report.stop - 1].end_time.CopyFrom(timestamp(now_us))
    if courier.state == courier_pb.COURIER_STATE_OFFLINE:
        return  # such a courier has only jobs that are picked up
    jobs = {job_id: state.jobs[job_id] for job_id in courier.job_ids} | {failed.job_id: failed}
    plan = _open_stops(jobs, courier.plan)
    released: list[str] = []
    if _overloads(courier, jobs, plan):
        released = _over_capacity(courier, jobs, plan)
        plan = [stop for stop in plan if stop.job_id not in released]
        best = changed_plan(
            state, state.jobs[failed.job_id], failed, state.position_delta(courier.courier_id, seen), now_us
        )
        order = _open_stops(jobs, best.stops)
        if not _overloads(courier, jobs, order) and (not best.broken or _overloads(courier, jobs, plan)):
            plan, released = order, []
            report.plan.extend(map(plan_stop, order))
    if courier.offer_id:
        offer = state.offers[courier.offer_id]
        with_offered = jobs | {one.job_id: state.jobs[one.job_id] for one in offer.jobs}
        if report.plan or released or _overloads(courier, with_offered, _open_stops(with_offered, offer.plan)):
            drafts.add(offer_answered=withdrawal(offer, "the load of the failed stop changes your plan"))
    for job_id in released:
        event = drafts.add(job_released=release(jobs[job_id], NO_CAPACITY, job_pb.FAULT_NOBODY, NO_CAPACITY))
        event.job_released.no_room = True
    after = _courier_with(courier, plan)
    _withdraw_changes(state_with(state, failed, after), after, seen, now_us, drafts)


def _withdraw_changes(
    state: MarketState, courier: courier_pb.Courier, seen: SeenAt | None, now_us: int, drafts: Drafts
) -> None:
    """Withdraw the changes that wait for the courier's answer and no longer fit. ``state``: after the failed stop."""
    for job in state.jobs.values():
        if job.change.state != ASKED:
            continue
        try:
            (changed, _), plan = quoted_edit(state, job, seen, now_us)
        except WrongState as error:
            withdraw_change(job, error.message, drafts)
            continue
        assert plan is not None, "the job has a courier"
        if _overloads(courier, state.jobs | {job.job_id: changed}, [key_of(stop) for stop in plan.stops]):
            withdraw_change(job, "the courier's vehicle no longer has room for the change", drafts)


def _courier_with(courier: courier_pb.Courier, plan: Sequence[StopKey]) -> courier_pb.Courier:
    """Return a copy of the courier with only these stops and their jobs."""
    after, stops = copied(courier), {key_of(stop): stop for stop in courier.plan}
    del after.plan[:]
    after.plan.extend(stops[stop] for stop in plan)
    after.job_ids[:] = [job_id for job_id in courier.job_ids if StopKey(job_id, LAST) in plan]
    return after


def _open_stops(jobs: Jobs, plan: Iterable[job_pb.PlanStop]) -> list[StopKey]:
    return [stop for stop in map(key_of, plan) if stop.job_id in jobs and is_open(jobs[stop.job_id], stop.number)]


def _over_capacity(courier: courier_pb.Courier, jobs: Jobs, plan: Sequence[StopKey]) -> list[str]:
    """Return the jobs that are not picked up and do not fit. Jobs with an earlier pickup get capacity first."""
    kept = {job_id for job_id, job in jobs.items() if job.state == lifecycle.PICKED_UP}
    released = []
    for pickup in (stop for stop in plan if stop.number == FIRST):
        stops = [stop for stop in plan if stop.job_id in kept or stop.job_id == pickup.job_id]
        aboard = stops[stops.index(pickup) : stops.index(StopKey(pickup.job_id, LAST))]
        if _overloads(courier, jobs, stops).isdisjoint(aboard):
            kept.add(pickup.job_id)
        else:
            released.append(pickup.job_id)
    return released


def _overloads(courier: courier_pb.Courier, jobs: Jobs, plan: Sequence[StopKey]) -> set[StopKey]:
    """Return the stops after which the load exceeds the capacity. ``plan``: all open stops of its jobs."""
    changes = {
        stop: change
        for job_id in {stop.job_id for stop in plan}
        for stop, change in zip(keys_of(jobs[job_id]), load_changes(jobs[job_id]), strict=True)
    }
    capacity = courier.profile.capacity
    limits = capacity.persons, capacity.parcels, capacity.weight_grams
    # The vehicle is empty at the end, so the load follows from the stops that are still to come.
    aboard, found = [0, 0, 0], set()
    for stop in reversed(plan):
        if any(amount > most for amount, most in zip(aboard, limits, strict=True)):
            found.add(stop)
        aboard = [amount - change for amount, change in zip(aboard, changes[stop], strict=True)]
    return found
