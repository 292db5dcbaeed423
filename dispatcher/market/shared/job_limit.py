"""The limit on how many jobs a courier can have at once, and its one exception.

If the policy does not pool rides, an operator may still give a busy driver one *next ride*. It follows the driver's
current stops and is never pooled with them. Parcels do not count towards the limit.
"""

from collections.abc import Collection

from dispatcher.market.job_model import lifecycle
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel.plans import count_urgent_jobs
from gig.v1 import pb


def max_urgent_jobs(state: MarketState, offered: int = 1) -> int:
    """Return how many jobs other than parcels a courier may have after accepting an offer of ``offered`` jobs."""
    sharing = state.policy.matching.sharing
    if sharing.under_way:
        return max(sharing.jobs_per_courier, 1)
    return max(min(offered, sharing.jobs_per_offer), 1)


def exceeds_job_limit(
    state: MarketState, courier: pb.Courier, new_job_ids: Collection[str], *, by_operator: bool
) -> bool:
    """Return whether the new jobs would put the courier over the limit. Only an operator may add a next ride."""
    if by_operator and is_next_ride(state, courier, new_job_ids):
        return False
    return count_urgent_jobs(state, [*courier.job_ids, *new_job_ids]) > max_urgent_jobs(state, len(new_job_ids))


def is_next_ride(state: MarketState, courier: pb.Courier, new_job_ids: Collection[str]) -> bool:
    """Return whether the new jobs would be the courier's next ride."""
    if state.policy.matching.sharing.under_way or len(new_job_ids) != 1:
        return False

    count = count_urgent_jobs(state, courier.job_ids)
    return _has_ride(state, new_job_ids) and 0 < count <= max_urgent_jobs(state, count)


def has_next_ride(state: MarketState, courier: pb.Courier) -> bool:
    """Return whether one of the courier's accepted jobs is a next ride."""
    is_over_limit = count_urgent_jobs(state, courier.job_ids) > max_urgent_jobs(state, len(courier.job_ids))
    return is_over_limit and _has_ride(state, courier.job_ids)


def would_pool_next_ride(state: MarketState, job: pb.Job) -> bool:
    """Return whether picking up this ride now would pool it with a rider who was to be dropped off first."""
    if state.policy.matching.sharing.under_way or job.kind != pb.JOB_KIND_RIDE:
        return False

    planned_ids = [stop.job_id for stop in state.couriers[job.courier_id].plan]
    pickup = planned_ids.index(job.job_id)
    ended_ids = set(planned_ids[:pickup]) - set(planned_ids[pickup:])
    return _has_ride(state, [job_id for job_id in ended_ids if state.jobs[job_id].state == lifecycle.PICKED_UP])


def _has_ride(state: MarketState, job_ids: Collection[str]) -> bool:
    return any(state.jobs[job_id].kind == pb.JOB_KIND_RIDE for job_id in job_ids)
