"""Price a recorded job under another policy, from its logged trip and surge multiplier.

Both the policy preview and the measure of a price change use ``reprice_job``, so they cannot disagree.
"""

from collections.abc import Sequence
from datetime import tzinfo
from typing import NamedTuple

from dispatcher.core.messages import copy_message
from dispatcher.pricing import prices
from dispatcher.pricing.choice import choose_tariffs, find_pricing_time_us, find_rates, find_tariff_time_us
from dispatcher.pricing.recorded import has_recorded_amounts
from dispatcher.pricing.surcharges import compute_job_surcharges
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT, div_round_half_up
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb

# Lines that are not derived from the trip, and so keep their amounts.
CARRIED_LINES = frozenset({prices.WAITING, prices.CARRIED_OVER, prices.MOVED_PICKUP, prices.CALLED_OFF})


class PricingContext(NamedTuple):
    """What a price depends on besides the job and the policy. ``client_fares`` is empty if the policy's fares apply."""

    zones: ZoneSet
    time_zone: tzinfo
    client_fares: Sequence[pb.Tariff]


def reprice_job(job: pb.Job, logged_policy: pb.Policy, policy: pb.Policy, context: PricingContext) -> pb.Job | None:
    """Return a copy of a job that was priced under ``logged_policy``, with its fare and pay under ``policy``.

    Returns None if a tariff is missing, or if the logged prices did not come from the tariffs, as with a plugin.
    """
    before = price_trip(job, logged_policy, context)
    after = price_trip(job, policy, context)
    if before is None or after is None or not _reproduces(before, job):
        return None

    if any(line.kind == prices.METER for line in job.fare.lines):
        # Assume that the taximeter would change in proportion to the tariff.
        meter, estimate, new_estimate = (prices.sum_full_fare(version.fare) for version in (job, before, after))
        prices.set_final_fare(after, div_round_half_up(meter * new_estimate, estimate) if estimate else meter)
    return after


def price_trip(job: pb.Job, policy: pb.Policy, context: PricingContext) -> pb.Job | None:
    """Return a copy of a job priced under a policy, or None if the policy has no tariff for it."""
    priced = copy_message(job)
    choose_tariffs(priced, policy, context.client_fares, find_tariff_time_us(job, policy), context.time_zone)
    rates = find_rates(priced, policy, context.client_fares)
    if rates is None:
        return None

    pricing_us = find_pricing_time_us(job, policy)
    surcharges = compute_job_surcharges(priced, rates, context.zones, context.time_zone, pricing_us)
    surge = (
        prices.Surge(percent=NO_SURGE_PERCENT) if has_recorded_amounts(job, policy) else prices.get_applied_surge(job)
    )
    prices.price_job(priced, *rates, policy, surge, surcharges)
    if job.has_agreed_fare:  # a different tariff changes only the courier's share of an agreed fare
        trip_lines = [line for line in job.fare.lines if line.kind not in CARRIED_LINES]
        prices.set_agreed_fare(priced, sum(line.minor_units for line in trip_lines))

    for price, logged_price in ((priced.fare, job.fare), (priced.pay, job.pay)):
        for line in logged_price.lines:
            if line.kind in CARRIED_LINES:
                prices.append_line(price, line)
    return priced


def _reproduces(priced: pb.Job, job: pb.Job) -> bool:
    """Return whether a tariff reproduces a job's logged prices."""

    def sum_estimate(price: pb.Price) -> int:
        return sum(line.minor_units for line in price.lines if line.kind != prices.METER)

    # An offer to an hourly courier has no pay to compare.
    has_pay = any(line.kind not in CARRIED_LINES for line in job.pay.lines)
    if has_pay and sum_estimate(priced.pay) != sum_estimate(job.pay):
        return False
    return sum_estimate(priced.fare) == sum_estimate(job.fare)
