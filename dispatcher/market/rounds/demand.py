"""Define the demand that sets prices: recent and waiting jobs that their clients back and that a courier could do."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cache
from itertools import takewhile
from typing import NamedTuple

from dispatcher.core.times import micros, span
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.promises import last_chance_us
from dispatcher.market.state.clients import Group
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rounds import QueuedJob, vehicle_mask
from gig.v1 import job_pb2 as job_pb


def demand(state: MarketState, unbacked: Collection[str], now_us: int) -> Iterator[job_pb.Job]:
    """Yield each job that counts as demand once, in no particular order. ``unbacked``: from ``unbacked_jobs``.

    A job counts while it waits. If a courier takes it, it counts until the policy's window has passed since it joined
    the queue. Quotes, scheduled jobs, and jobs that have ended without being completed never count.
    """
    since_us = now_us - span(state.policy.surge.demand_window)
    has_vehicle = cache(lambda needs: _has_vehicle(state, needs))
    for active in state.client_jobs.groups(state.jobs)[Group.ACTIVE].values():
        for job_id in active:
            job, row = state.jobs[job_id], state.queue.get(job_id)
            if job_id in unbacked or (row and (_is_too_late(state, job, now_us) or not has_vehicle(_needs(row)))):
                continue
            if job.state in lifecycle.WAITING or micros(job.queue_time) >= since_us:
                yield job
    ended = takewhile(lambda entry: entry[0] >= since_us, reversed(state.ended))
    for job in filter(None, map(state.jobs.get, {job_id for _, job_id in ended})):
        if job.state == lifecycle.COMPLETED and micros(job.queue_time) >= since_us:
            yield job


class _Needs(NamedTuple):
    """What a job asks of a courier, as in its ``QueuedJob``."""

    vehicles: int
    persons: int
    parcels: int
    weight_g: int
    skills: frozenset[str]


def _needs(row: QueuedJob) -> _Needs:
    return _Needs(row.vehicles & ~row.barred_vehicles, row.persons, row.parcels, row.weight_g, row.skills)


def _has_vehicle(state: MarketState, needs: _Needs) -> bool:
    """Return whether a courier with a usual vehicle of the policy, or a courier who is online, could do a job."""
    if not needs.skills and any(
        needs.vehicles & vehicle_mask([usual.vehicle_type])
        and needs.persons <= usual.capacity.persons
        and needs.parcels <= usual.capacity.parcels
        and needs.weight_g <= usual.capacity.weight_grams
        for usual in state.policy.capacities
    ):
        return True
    columns = state.columns
    fits = (columns.vehicle & needs.vehicles != 0) & (columns.persons >= needs.persons)
    fits &= (columns.parcels >= needs.parcels) & (columns.weight_g >= needs.weight_g)
    online = columns.online_numbers()
    return any(needs.skills <= columns.skills.get(number, frozenset()) for number in online[fits[online]].tolist())


def _is_too_late(state: MarketState, job: job_pb.Job, now_us: int) -> bool:
    """Return whether a waiting job can no longer meet a hard window, or has waited longer than ``jobs.max_wait``."""
    return now_us > min(last_chance_us(job, state.visits(job.job_id)), state.long_wait_us(job))
