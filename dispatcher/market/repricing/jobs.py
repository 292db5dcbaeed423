"""Reprice a recorded job from its logged distance, duration, waiting times and surge multiplier."""

from __future__ import annotations

from copy import copy

from dispatcher.core.messages import copy_message
from dispatcher.core.times import duration_us, occurred_us, timestamp_us
from dispatcher.ledger import journal
from dispatcher.market.job_model.stops import FIRST, HANDOVER, LAST, due_pickup_us, get_route
from dispatcher.market.job_model.surcharges import compute_job_surcharges
from dispatcher.market.jobs.progress import compute_job_top_up, fill_waiting
from dispatcher.market.state.market import MarketState
from dispatcher.pricing import prices
from dispatcher.pricing.tariffs import NO_SURCHARGES, div_round_half_up, to_rates
from gig.v1 import pb

# Lines that are not derived from the trip. Waiting is repriced stop by stop, while the rest keep their amounts.
CARRIED_LINES = frozenset({prices.WAITING, prices.CARRIED_OVER, prices.MOVED_PICKUP, prices.CALLED_OFF})

StopEnd = pb.JobPickedUp | pb.StopReported | pb.JobCompleted


def reprice_waiting(state: MarketState, body: StopEnd, now_us: int) -> None:
    """Replace the waiting lines of an event that ends a stop, before the event is applied."""
    job = state.jobs[body.job_id]
    if body.occurred.by_operator and not (body.fare_waiting.minor_units or body.pay_waiting.minor_units):
        return  # the operator may not have known the actual time

    route = get_route(job)
    rank = FIRST if isinstance(body, pb.JobPickedUp) else LAST
    if isinstance(body, pb.StopReported):
        rank = [stop.stop_id for stop in route].index(body.stop)

    _choose_tariffs(state, job)
    body.ClearField("fare_waiting")
    body.ClearField("pay_waiting")
    fill_waiting(body, state, job, route[rank], state.visits[job.job_id][rank], occurred_us(body, now_us))


def reprice_completion(
    state: MarketState, body: pb.JobCompleted, logged_policy: pb.Policy, now_us: int
) -> pb.KeptReason.ValueType | None:
    """Reprice a completion's postings under the state's policy, or return the reason they cannot be repriced.

    Args:
        state: The market before the event, with the proposed policy in force.
        body: The completion, which is modified in place.
        logged_policy: The policy under which the job was priced.
        now_us: The time of the event, in microseconds.
    """
    job = state.jobs[body.job_id]
    if any(stop.purpose == HANDOVER for stop in job.stops):
        return pb.KEPT_REASON_HANDOVER
    interrupted = state.incidents.find_interrupted(body.job_id, body.courier_id)
    if interrupted and interrupted.advance_minor_units:
        return pb.KEPT_REASON_ADJUSTMENT

    logged_state = copy(state)
    logged_state.policy = logged_policy
    before = _price_trip(logged_state, job)
    after = _price_trip(state, job)
    if before is None or after is None or not _reproduces(before, job):
        return pb.KEPT_REASON_NO_TARIFF

    if any(line.kind == prices.METER for line in job.fare.lines):
        # Assume that the taximeter would change in proportion to the tariff.
        meter = job.fare.total.minor_units
        estimate = before.fare.total.minor_units
        prices.set_final_fare(
            after, div_round_half_up(meter * after.fare.total.minor_units, estimate) if estimate else meter
        )

    reprice_waiting(state, body, now_us)
    prices.add_waiting(after, body)
    top_up = compute_job_top_up(state, after, occurred_us(body, now_us))
    body.ClearField("postings")
    journal.fill_completion(body.postings, after, body.courier_id, state.policy.tax_basis_points, top_up)
    return None


def _get_pricing_time_us(state: MarketState, job: pb.Job) -> int:
    if job.HasField("quote_expire_time"):
        return timestamp_us(job.quote_expire_time) - duration_us(state.policy.jobs.quote_validity)
    return timestamp_us(job.place_time)


def _choose_tariffs(state: MarketState, job: pb.Job) -> None:
    due_us = due_pickup_us(job)
    is_scheduled = due_us > timestamp_us(job.place_time)
    state.choose_tariffs(job, due_us if is_scheduled else _get_pricing_time_us(state, job))


def _price_trip(state: MarketState, job: pb.Job) -> pb.Job | None:
    """Return a copy of a job priced under the state's policy, or None if the policy has no tariff for it."""
    priced = copy_message(job)
    _choose_tariffs(state, priced)
    fare_tariff = state.fare_tariff(priced)
    pay_tariff = state.pay_tariff(priced)
    if fare_tariff is None or pay_tariff is None:
        return None

    currency = state.policy.currency_code
    rates = to_rates(fare_tariff, currency), to_rates(pay_tariff, currency)
    surcharges = NO_SURCHARGES
    if any(tariff.extras for tariff in rates):
        surcharges = compute_job_surcharges(job, rates, state.zones, _get_pricing_time_us(state, job))
    prices.price_job(priced, *rates, state.policy, prices.get_applied_surge(job), surcharges)
    if job.has_agreed_fare:  # a different tariff changes only the courier's share of an agreed fare
        trip_lines = [line for line in job.fare.lines if line.kind not in CARRIED_LINES]
        prices.set_agreed_fare(priced, sum(line.minor_units for line in trip_lines))

    for price, logged_price in ((priced.fare, job.fare), (priced.pay, job.pay)):
        for line in logged_price.lines:
            if line.kind in CARRIED_LINES:
                prices.append_line(price, line)
    return priced


def _reproduces(priced: pb.Job, job: pb.Job) -> bool:
    """Return whether a tariff reproduces a job's logged prices. It will not if, for example, a plugin set them."""

    def sum_estimate(price: pb.Price) -> int:
        return sum(line.minor_units for line in price.lines if line.kind != prices.METER)

    # An offer to an hourly courier has no pay to compare.
    has_pay = any(line.kind not in CARRIED_LINES for line in job.pay.lines)
    if has_pay and sum_estimate(priced.pay) != sum_estimate(job.pay):
        return False
    return sum_estimate(priced.fare) == sum_estimate(job.fare)
