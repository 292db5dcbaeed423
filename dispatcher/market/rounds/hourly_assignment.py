"""Dispatch work to hourly couriers, either as direct assignments or as proposals for an operator to approve."""

from collections.abc import Iterable, Iterator

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND, duration_us, set_duration, set_time, timestamp_us
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

# The default time limit for confirming an assignment.
CONFIRM_US = 300 * SECOND
# The time limit is shortened if the job would otherwise expire before this many attempts.
MIN_ATTEMPTS = 3


def mark_if_assigned(offer: pb.Offer, state: MarketState) -> None:
    """Turn an offer to an hourly courier into an assignment, which allows more time to answer."""
    if not state.couriers[offer.courier_id].hourly_wage:
        return

    confirm_us = min(CONFIRM_US, state.parameters.max_wait_us // MIN_ATTEMPTS)
    answer_us = max(duration_us(offer.time_to_answer), confirm_us)

    offer.assigned = True
    set_duration(offer.time_to_answer, answer_us)
    set_time(offer.expire_time, timestamp_us(offer.make_time) + answer_us)


def check_reason(courier_wage: int, field: str, reason: str) -> None:
    """Raise InvalidField if an hourly courier hands back a job without giving a reason."""
    if courier_wage and not reason.strip():
        raise InvalidField(field, "is required to hand back a job: explain why you cannot do it")


def to_proposal(offer: pb.Offer, state: MarketState) -> pb.Proposal:
    """Convert an offer into a proposal, which an operator must confirm."""
    last_stops = {stop.job_id: index for index, stop in enumerate(offer.plan)}
    job_ids = sorted((job.job_id for job in offer.jobs), key=last_stops.__getitem__)
    number = state.courier_index[offer.courier_id]
    return pb.Proposal(job_ids=job_ids, courier_number=number, jobs_sequence=_get_last_sequence(state, job_ids))


def iter_open_proposals(state: MarketState) -> Iterator[pb.Proposal]:
    """Yield the last round's proposals whose jobs are unchanged and still waiting, and whose courier is available."""
    columns = state.columns
    for proposal in state.planning.proposals:
        number = proposal.courier_number
        if not (columns.available[number] or columns.en_route[number]):
            continue

        all_wait = all(job_id in state.queue or job_id in state.scheduled for job_id in proposal.job_ids)
        if all_wait and _get_last_sequence(state, proposal.job_ids) == proposal.jobs_sequence:
            yield proposal


def _get_last_sequence(state: MarketState, job_ids: Iterable[str]) -> int:
    return max(state.jobs[job_id].sequence for job_id in job_ids)
