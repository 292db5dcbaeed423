"""Trip, prices and promise of a job whose stops have changed."""

from __future__ import annotations

from dispatcher.core.times import micros, timestamp
from dispatcher.market.changes.specs import add_detour, detour, is_moved
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.promises import direct_ride_us, promised_us, wanted_us
from dispatcher.market.jobs.trips import check_price, driven_since_last_stop, fill_trip
from dispatcher.market.rounds.surge import surge_at
from dispatcher.money.prices import WAITING, Surge, price_job
from dispatcher.money.surge import NO_SURGE_PERCENT
from dispatcher.money.tariffs import tariff_for
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


def price_again(
    state: MarketState, before: job_pb.Job, job: job_pb.Job, here: types_pb.Position, now_us: int, *, by_client: bool
) -> job_pb.Job:
    """Fill in the trip of a changed job, and return a record with its fare, pay and surge by the tariffs of the job.

    ``before``: the job without the change. ``here``: where its courier is. The lines for waiting at the pickup
    stay. A pickup that is moved ``by_client`` has the surge of its new place, and the courier's additional way counts.
    Raises InvalidField for a trip that cannot be served or priced.
    """
    leaves_us = max(now_us, wanted_us(job))
    picked_up = job.state == lifecycle.PICKED_UP
    fill_trip(state, job, leaves_us, driven_since_last_stop(state, before, here, leaves_us) if picked_up else None)
    policy = state.policy_of(job)
    fare, pay = tariff_for(job.spec.kind, policy.fares), tariff_for(job.spec.kind, policy.pays)
    if fare is None or pay is None:  # a policy without ``keeps_terms`` has replaced the job's
        return before
    priced = job_pb.Job(spec=job.spec, trip_distance_metres=job.trip_distance_metres, trip_duration=job.trip_duration)
    moves, at = by_client and is_moved(before.spec, job.spec), job.spec.pickup.position
    surge = surge_at(state, at.latitude, at.longitude, now_us) if moves else _surge_of(before)
    price_job(priced, *state.rules_of(job).rates[job.spec.kind], policy, surge)
    way = detour(state, before, job.spec, here) if moves else (0, 0)
    fare_way, pay_way = add_detour(before.fare, priced.fare, fare, *way), add_detour(before.pay, priced.pay, pay, *way)
    if priced.HasField("surge"):
        priced.surge.base_fare_minor_units += fare_way
        priced.surge.base_pay_minor_units += pay_way
    for earlier, price in ((before.fare, priced.fare), (before.pay, priced.pay)):
        keep_waiting(earlier, price)
    check_price(max(priced.fare.total.minor_units, priced.pay.total.minor_units), policy.currency_code)
    return priced


def keep_waiting(earlier: types_pb.Price, price: types_pb.Price) -> None:
    """Copy the lines for waiting at the pickup to a new price, unless it already has them."""
    if not any(line.kind == WAITING for line in price.lines):
        for line in earlier.lines:
            if line.kind == WAITING:
                price.lines.append(line)
                price.total.minor_units += line.minor_units


def _surge_of(job: job_pb.Job) -> Surge:
    """Return the surge by which the job was priced. It holds unless the client moves the pickup."""
    if not job.HasField("surge"):
        return Surge(NO_SURGE_PERCENT)
    applied = job.surge
    return Surge(
        applied.multiplier_percent, applied.cell, applied.rule, applied.sequence, applied.demand, applied.supply
    )


def extend_promise(state: MarketState, job: job_pb.Job, expected_us: int = 0) -> None:
    """Promise a later arrival if the trip is longer now. A time that the client set stays.

    ``expected_us``: when the job's courier is expected at the drop-off, in microseconds.
    """
    promised = promised_us(job, state.rules_of(job))
    if job.HasField("promise_time") and promised is not None and not job.spec.HasField("dropoff_before"):
        job.promise_time.CopyFrom(timestamp(max(promised, micros(job.promise_time), expected_us)))


def least_delay_us(state: MarketState, job: job_pb.Job, now_us: int) -> int:
    """Return by how much a courier who is at the pickup now would miss the promise of a waiting job, or 0."""
    if not job.HasField("promise_time"):
        return 0
    arrival_us = max(now_us, wanted_us(job)) + direct_ride_us(job, state.rules_of(job))
    return max(arrival_us - micros(job.promise_time), 0)


def promise_from_now(state: MarketState, job: job_pb.Job, now_us: int) -> None:
    """Promise the arrival that the market would promise if the job were placed now, or at its requested pickup time."""
    begins = timestamp(max(now_us, wanted_us(job)))
    fresh = job_pb.Job(spec=job.spec, trip_duration=job.trip_duration, stops=job.stops, place_time=begins)
    fresh.spec.ClearField("dropoff_before")
    fresh.spec.ClearField("pickup_after")
    promised = promised_us(fresh, state.rules_of(job))
    job.ClearField("promise_time")
    if promised is not None:
        job.promise_time.CopyFrom(timestamp(promised))
