"""Limit each client's open jobs, quotes and free cancellations, so that one client cannot crowd out the others."""

from collections.abc import Collection

from dispatcher.core.errors import ClientLimitReached
from dispatcher.core.formatting import pluralise
from dispatcher.core.messages import copy_message
from dispatcher.core.reasons import Value, build_reason
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.state.clients import Group
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.cancellation import Finding, grace_us
from gig.v1 import pb


def find_limits_holder(state: MarketState, client_id: str) -> str:
    """Return the key under which a client's custom limits are stored: their ID, or a pseudonym after erasure."""
    return next((name for name in state.standing.get_names(client_id) if name in state.people.own_limits), client_id)


def has_lowered_limit(state: MarketState, client_id: str) -> bool:
    """Return whether an operator has set any of the client's limits lower than the policy's."""
    own_limits = state.people.own_limits.get(client_id, pb.ClientLimits())
    return any(limit < getattr(state.policy.client_limits, field.name) for field, limit in own_limits.ListFields())


def get_client_limits(state: MarketState, client_id: str) -> pb.ClientLimits:
    """Return a client's effective limits: the policy's, with any operator overrides. Treat the result as read-only."""
    own_limits = state.people.own_limits.get(find_limits_holder(state, client_id)) if state.people.own_limits else None
    if own_limits is None:
        return state.policy.client_limits

    limits = copy_message(state.policy.client_limits)
    limits.MergeFrom(own_limits)
    return limits


def _get_job_ids(state: MarketState, client_id: str, group: Group) -> Collection[str]:
    return state.client_jobs.groups(state.jobs)[group].get(client_id, ())


def open_job_count(state: MarketState, client_id: str) -> int:
    """Return the number of a client's active and scheduled jobs."""
    return len(_get_job_ids(state, client_id, Group.ACTIVE)) + len(_get_job_ids(state, client_id, Group.SCHEDULED))


# --- Enforcing limits


def check_open_jobs(state: MarketState, client_id: str, drafts: Drafts) -> None:
    """Raise ClientLimitReached if the client cannot place another job, counting their series jobs in ``drafts``."""
    drafted_jobs = sum(event.job_placed.job.client_id == client_id for event in drafts.events)
    check_open_jobs_after(state, client_id, drafted_jobs)


def check_open_jobs_after(state: MarketState, client_id: str, new_jobs: int) -> None:
    """Raise ClientLimitReached if ``new_jobs`` more jobs would put the client at or over their open job limit."""
    limit = get_client_limits(state, client_id).open_jobs
    if len(state.jobs) + new_jobs >= limit and open_job_count(state, client_id) + new_jobs >= limit:
        text = f"you have reached your limit of {pluralise(limit, 'open job')}: wait until one has ended"
        raise ClientLimitReached("TOO_MANY_OPEN_JOBS", text, client_id, "open_jobs", limit)


def check_open_quotes(state: MarketState, client_id: str) -> None:
    """Raise ClientLimitReached if the client has reached their open quote limit."""
    limit = get_client_limits(state, client_id).open_quotes
    if len(_get_job_ids(state, client_id, Group.QUOTED)) >= limit:
        text = f"you have reached your limit of {pluralise(limit, 'open quote')}: wait until one has expired"
        raise ClientLimitReached("TOO_MANY_OPEN_QUOTES", text, client_id, "open_quotes", limit)


# --- Cancellations


def limit_free_cancellations(state: MarketState, job: pb.Job, finding: Finding, now_us: int) -> Finding:
    """Return ``finding``, or a finding of client fault if the client has used up their free cancellations."""
    if job.state not in lifecycle.HELD or finding.fault != pb.FAULT_NOBODY:
        return finding

    cancelled_ids = _get_job_ids(state, job.client_id, Group.CANCELLED_IN_GRACE)
    limit = get_client_limits(state, job.client_id).free_cancellations
    if len(cancelled_ids) < limit:
        return finding

    since_us = now_us - state.parameters.memory_us
    recent_count = sum(timestamp_us(state.jobs[job_id].end_time) >= since_us for job_id in cancelled_ids)
    if recent_count < limit:
        return finding

    why = build_reason(
        pb.REASON_CODE_FREE_CANCELLATIONS_USED, Value(count=limit), Value(duration_us=state.parameters.memory_us)
    )
    return Finding(pb.FAULT_CLIENT, why)


# --- Jobs beyond ``trusted_jobs``

# A client can make this many recent cancellations, for example to correct an address, without losing queue priority.
FORGIVEN_CANCELLATIONS = 2


def find_untrusted_jobs(state: MarketState, now_us: int, *, forgiven: int = 0) -> set[str]:
    """Return the untrusted jobs: active jobs beyond their client's allowance that can still be cancelled for free.

    The allowance starts at ``trusted_jobs`` and covers the oldest jobs first. It grows by one for each job that the
    client recently completed or can no longer cancel for free, and shrinks by one for each recent cancellation beyond
    the first ``forgiven``.
    """
    if not state.people.own_limits and len(state.jobs) <= state.policy.client_limits.trusted_jobs:
        return set()

    groups = state.client_jobs.groups(state.jobs)
    completed = groups[Group.COMPLETED]
    in_grace = groups[Group.CANCELLED_IN_GRACE]
    other_cancelled = groups[Group.CANCELLED]

    # Without cancellations, the allowance is at least one job, so most clients need no check.
    active = groups[Group.ACTIVE]
    client_ids = state.client_jobs.busy_client_ids | (active.keys() & (in_grace.keys() | other_cancelled.keys()))

    untrusted_ids = set[str]()
    for client_id in client_ids:
        active_ids = active[client_id]
        cancellations = len(in_grace.get(client_id, ())) + len(other_cancelled.get(client_id, ()))
        allowance = get_client_limits(state, client_id).trusted_jobs + len(completed.get(client_id, ()))
        allowance -= max(cancellations - forgiven, 0)
        if len(active_ids) <= allowance:
            continue

        active_jobs = [state.jobs[job_id] for job_id in active_ids]
        cancellable_jobs = [job for job in active_jobs if not _is_binding(state, job, now_us)]
        cancellable_jobs.sort(key=lambda job: (timestamp_us(job.place_time), job.job_id))
        allowance += len(active_jobs) - len(cancellable_jobs)
        untrusted_ids.update(job.job_id for job in cancellable_jobs[max(allowance, 0) :])

    return untrusted_ids


def find_deprioritised_jobs(state: MarketState, queue: Collection[str], now_us: int) -> set[str]:
    """Return the queued jobs that rank behind all others. The set is empty if all jobs belong to one client."""
    if len(queue) <= 1:
        return set()

    untrusted_ids = find_untrusted_jobs(state, now_us, forgiven=FORGIVEN_CANCELLATIONS)
    if not untrusted_ids or len({state.jobs[job_id].client_id for job_id in queue}) < 2:
        return set()
    return untrusted_ids.intersection(queue)


def _is_binding(state: MarketState, job: pb.Job, now_us: int) -> bool:
    """Return whether the client can no longer cancel an active job for free."""
    if job.state not in lifecycle.HELD:
        return False

    free_us = grace_us(job, state.get_job_policy(job).jobs)
    return job.state == lifecycle.PICKED_UP or now_us - timestamp_us(job.assign_time) >= free_us
