"""Calculate a job's surcharges for zones, parcels, weight and urgency."""

from __future__ import annotations

from math import inf

from dispatcher.core.stops import DROPOFF, FIRST, LAST, get_dropoff, get_route, to_point
from dispatcher.core.times import timestamp_us
from dispatcher.pricing.tariffs import URGENT, Rates, Shipment, Surcharges, build_surcharge_lines, is_urgent
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb


def compute_job_surcharges(
    job: pb.Job, rates: tuple[Rates, Rates], zones: ZoneSet, now_us: int, before: pb.Job | None = None
) -> Surcharges:
    """Return the surcharge lines for a job's fare and pay.

    Args:
        job: The job to price.
        rates: The fare rates and pay rates.
        zones: The market's zones.
        now_us: The market time, in microseconds.
        before: The previous version of the job, if it is being changed.
    """
    loads = [stop.loaded for stop in get_route(job) if not stop.first_attempt_id]
    parcels = sum(load.parcels for load in loads)
    grams = sum(load.weight_grams for load in loads)
    start_zones = {zone.name for zone in zones.at(*to_point(job.stops[FIRST].place.position))}
    end_zones = {zone.name for zone in zones.at(*to_point(get_dropoff(job).place.position))}
    shipment = Shipment(start_zones, end_zones, parcels, grams)

    fare_rates, pay_rates = rates
    earlier_job = before or job

    fare = []
    if fare_rates.extras:
        urgent = _is_urgent(fare_rates.extras, job, now_us, before, earlier_job.fare)
        fare = build_surcharge_lines(fare_rates.extras, fare_rates.currency, shipment, urgent=urgent)

    pay = []
    if pay_rates.extras:
        urgent = _is_urgent(pay_rates.extras, job, now_us, before, earlier_job.pay)
        pay = build_surcharge_lines(pay_rates.extras, pay_rates.currency, shipment, urgent=urgent)

    return fare, pay


def _is_urgent(tariff: pb.Tariff, job: pb.Job, now_us: int, before: pb.Job | None, price: pb.Price) -> bool:
    """Return whether the urgency surcharge applies. ``price`` is the job's price before any change.

    A job can only become urgent when it is placed or its deadline is brought forward, never just by waiting.
    """
    left_us = _time_left_us(job, now_us)
    is_tighter = before is None or left_us < _time_left_us(before, now_us)
    if not is_urgent(tariff, left_us):
        return False
    return is_tighter or any(line.kind == URGENT for line in price.lines)


def _time_left_us(job: pb.Job, now_us: int) -> float:
    """Return the time left until the ordered drop-off's deadline, or infinity if it has none."""
    dropoff = next((stop for stop in job.stops if stop.purpose == DROPOFF), job.stops[LAST])
    if not dropoff.HasField("before"):
        return inf
    return timestamp_us(dropoff.before) - now_us
