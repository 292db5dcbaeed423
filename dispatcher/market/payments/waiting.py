"""Determine who pays for the time a courier spends waiting at a pickup."""

from dispatcher.core.times import SECOND, duration_us, timestamp_us
from dispatcher.market.job_model.stops import FIRST, ready_us, unreported_ready_us
from dispatcher.market.state.market import MarketState
from dispatcher.pricing.prices import WAITING
from dispatcher.pricing.terms import ESTIMATE_HOLDS_US, remove_free_waiting
from gig.v1 import pb


def get_client_wait_start_us(job: pb.Job) -> int:
    """Return the market time from which the client is responsible for waiting at the pickup.

    This is the ready time the client gave. A postponement counts only if it was reported before a courier accepted. If
    the market estimated the ready time, the platform covers the wait until ESTIMATE_HOLDS_US after the estimate.
    """
    ordered_us = unreported_ready_us(job)
    if job.HasField("estimated_ready_time"):
        ordered_us += ESTIMATE_HOLDS_US
    if not job.HasField("ready_time"):
        return ordered_us

    was_known = timestamp_us(job.ready_report_time) <= timestamp_us(job.assign_time)
    return ready_us(job) if was_known else min(ready_us(job), ordered_us)


def get_pickup_wait_tariff(state: MarketState, job: pb.Job) -> pb.Tariff | None:
    """Return the pay tariff for waiting at the pickup. Waits caused by the market's estimate have no free minutes."""
    tariff = state.pay_tariff(job)
    if (
        tariff
        and job.HasField("estimated_ready_time")
        and timestamp_us(job.stops[FIRST].arrive_time) < get_client_wait_start_us(job)
    ):
        return remove_free_waiting(tariff)
    return tariff


def compute_paid_wait_us(state: MarketState, job: pb.Job, tariff: pb.Tariff, from_us: int) -> int:
    """Return how much of the pickup wait since ``from_us`` the courier's other jobs already paid for at this tariff."""
    paid_us = 0
    for job_id in state.couriers[job.courier_id].job_ids:
        other_job = state.jobs[job_id]
        shared_us = timestamp_us(other_job.stops[FIRST].end_time) - from_us - duration_us(tariff.waiting_free)
        if shared_us > 0 and tariff.waiting_per_minute:
            amount = sum(line.minor_units for line in other_job.pay.lines if line.kind == WAITING)
            paid_us += min(shared_us, amount * 60 * SECOND // tariff.waiting_per_minute)
    return paid_us
