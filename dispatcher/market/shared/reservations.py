"""Track which courier has reserved each scheduled job, and when the reservation's next step is due."""

from dispatcher.core.times import duration_us, set_time, timestamp_us
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.promises import can_wait_until_us
from dispatcher.market.job_model.stops import FIRST, due_pickup_us
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.market import MarketState
from dispatcher.policy.defaults import default_scheduling
from gig.v1 import pb

OPEN = pb.RESERVATION_STATE_OPEN
OFFERED = pb.RESERVATION_STATE_OFFERED
AGREED = pb.RESERVATION_STATE_AGREED
CONFIRMING = pb.RESERVATION_STATE_CONFIRMING
CONFIRMED = pb.RESERVATION_STATE_CONFIRMED
# States in which a courier has reserved the job.
RESERVED = frozenset({AGREED, CONFIRMING, CONFIRMED})


def is_reserved(job: pb.Job) -> bool:
    """Return whether a courier has agreed to do a scheduled job."""
    return job.state == lifecycle.SCHEDULED and job.reservation.state in RESERVED


def is_pinned_to_employee(state: MarketState, job: pb.Job) -> bool:
    """Return whether a job is reserved by an hourly-paid courier. Such reservations do not lapse."""
    return is_reserved(job) and state.will_be_hourly(job.reservation.courier_id)


def is_immediate(state: MarketState, job: pb.Job) -> bool:
    """Return whether a job has already fallen due and been queued. If reserved, it starts once its courier is free."""
    return timestamp_us(job.queue_time) >= state.queue_time_us(job)


def get_scheduling_policy(state: MarketState, job: pb.Job) -> pb.SchedulingPolicy:
    """Return a job's scheduling settings, taken from the latest policy that enables advance offers.

    This way, a reservation and its open offer keep their deadlines if a later policy disables advance offers.
    """
    sections = [policy.matching.scheduling for policy in reversed(state.policies_since(job.policy_version))]
    scheduling = next((section for section in sections if section.HasField("offer_ahead")), sections[0])
    return scheduling if scheduling.HasField("confirm_before") else default_scheduling()


def overdue_us(state: MarketState, job: pb.Job) -> int:
    """Return the market time after which a reserved job's pickup is overdue."""
    latest_us = max(due_pickup_us(job), can_wait_until_us(job, state.job_rules, state.visits[job.job_id]))
    return latest_us + duration_us(get_scheduling_policy(state, job).slack)


def last_offer_us(policy: pb.Policy, job: pb.Job) -> int:
    """Return the market time after which a scheduled job is no longer offered in advance."""
    scheduling = policy.matching.scheduling
    return due_pickup_us(job) - duration_us(scheduling.confirm_before) - duration_us(scheduling.time_to_answer)


def compute_next_search_us(policy: pb.Policy, job: pb.Job, now_us: int) -> int | None:
    """Return when the market will next search for a courier for an unreserved scheduled job.

    Return None if there will be no search before the job is queued at the policy's lead time.
    """
    scheduling = policy.matching.scheduling
    pickup_us = due_pickup_us(job)
    if scheduling.HasField("offer_ahead") and now_us < last_offer_us(policy, job):
        return max(now_us, pickup_us - duration_us(scheduling.offer_ahead))
    return None


def list_reserved_jobs(state: MarketState, courier_id: str) -> list[pb.Job]:
    """Return the scheduled jobs that a courier has reserved, sorted by pickup time."""
    jobs = (state.jobs[job_id] for job_id in state.reserved.get(courier_id, ()))
    return sorted(jobs, key=lambda job: (due_pickup_us(job), job.job_id))


# --- State updates, used when applying events and loading snapshots


def schedule_next_decision(state: MarketState, job: pb.Job, at_us: int | None) -> None:
    """Schedule a job's next reservation decision for market time ``at_us``, or cancel it if that is None."""
    if at_us is None:
        job.reservation.ClearField("next_time")
        return

    set_time(job.reservation.next_time, at_us)
    state.due.push(at_us, Due.RESERVATION, job.job_id)


def hold(state: MarketState, job: pb.Job) -> None:
    """Add a job to its courier's reservations."""
    state.reserved.setdefault(job.reservation.courier_id, {})[job.job_id] = None
    update_reserved_columns(state, job.reservation.courier_id)


def reopen(state: MarketState, job: pb.Job) -> None:
    """Resume the search for a courier after a scheduled job's offer or reservation has ended."""
    drop(state, job)
    job.reservation.state = OPEN
    schedule_next_decision(state, job, compute_next_search_us(state.policy, job, state.time_us))
    state.due.push(state.queue_time_us(job), Due.QUEUE, job.job_id)


def reschedule(state: MarketState, job: pb.Job) -> None:
    """Reschedule a job that is neither reserved nor offered, after its pickup time or the policy has changed."""
    if compute_next_search_us(state.policy, job, state.time_us) is None:
        drop(state, job)
        state.due.push(state.queue_time_us(job), Due.QUEUE, job.job_id)
    else:
        reopen(state, job)


def drop(state: MarketState, job: pb.Job) -> None:
    """Remove a job's reservation or its open reservation offer."""
    if not job.HasField("reservation"):
        return

    courier_id = job.reservation.courier_id
    state.offers.for_reservations.pop(job.reservation.offer_id, None)
    job.ClearField("reservation")

    job_ids = state.reserved.get(courier_id, {})
    if job.job_id in job_ids:
        del job_ids[job.job_id]
        if not job_ids:
            del state.reserved[courier_id]
        update_reserved_columns(state, courier_id)


def update_reserved_columns(state: MarketState, courier_id: str) -> None:
    """Update the columns that store the courier's next reserved pickup."""
    number = state.courier_index.get(courier_id)
    if number is None:  # the columns are set when the courier's first shift starts
        return

    jobs = list_reserved_jobs(state, courier_id)
    if jobs:
        next_job = jobs[0]
        state.columns.set_reserved(number, next_job.stops[FIRST].place.position, due_pickup_us(next_job))
    else:
        state.columns.set_reserved(number, None, 0)
