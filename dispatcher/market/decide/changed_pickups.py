"""A client moves the pickup of a job, or asks for another time: its checks, and the courier's additional way."""

from __future__ import annotations

from math import ceil, isfinite

from dispatcher import money
from dispatcher.errors import WrongState
from dispatcher.formatting import exact_duration_text, exact_km_text
from dispatcher.market import lifecycle
from dispatcher.market.pauses import check_intake, find_pause
from dispatcher.market.releases import MOVED_PICKUP
from dispatcher.market.state import MarketState
from dispatcher.market.stops import PICKUP
from dispatcher.pricing.amounts import rounded
from dispatcher.pricing.tariff import add_line
from dispatcher.times import SECOND, micros
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

_FIELDS = ("pickup", "pickup_after", "pickup_before", "pickup_service_time")


def is_moved(before: job_pb.JobSpec, after: job_pb.JobSpec) -> bool:
    """Return whether the pickup is at another position."""
    return bool(before.pickup.position != after.pickup.position)


def is_retimed(before: job_pb.JobSpec, after: job_pb.JobSpec) -> bool:
    """Return whether the earliest pickup is at another time."""
    return bool(before.pickup_after != after.pickup_after)


def check_not_arrived(job: job_pb.Job, spec: job_pb.JobSpec) -> None:
    """Raise WrongState if the place or a time of the pickup changes after the courier has arrived there."""
    has_arrived = job.state in (lifecycle.AT_PICKUP, lifecycle.PICKED_UP)
    if has_arrived and any(getattr(job.spec, name) != getattr(spec, name) for name in _FIELDS):
        text = "the courier has already reached the pickup: its place and time can no longer change"
        raise WrongState("STOP_REACHED", text, job_id=job.job_id)


def check_pause(state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise WrongState if a change brings the pickup under a pause of new jobs that does not cover it yet."""
    before, after = (
        find_pause(state, one.pickup.position, max(micros(one.pickup_after), now_us)) for one in (job.spec, spec)
    )
    if after != before:
        check_intake(state, spec, now_us)


def additional_way(
    state: MarketState, job: job_pb.Job, spec: job_pb.JobSpec, here: types_pb.Position
) -> tuple[int, int]:
    """Return the metres and seconds that a moved pickup adds to the way of the courier, who is ``here``.

    The way that is already driven counts, so they are negative only if the whole way becomes shorter. With other stops
    before the pickup, they are those from the old pickup to the new one: a price must not reveal these stops.
    """
    if job.state != lifecycle.ASSIGNED or not is_moved(job.spec, spec):
        return 0, 0
    assert state.travel is not None, "a market is opened with its policy"
    first = state.couriers[job.courier_id].plan[0]
    start = here if (first.job_id, first.kind) == (job.job_id, PICKUP) else job.spec.pickup.position
    (old_m, old_s), (new_m, new_s) = (
        state.travel.leg(start.latitude, start.longitude, end.latitude, end.longitude, state.time_us / SECOND)
        for end in (job.spec.pickup.position, spec.pickup.position)
    )
    if not isfinite(new_m - old_m) or not isfinite(new_s - old_s):
        return 0, 0  # the check of the plan refuses a pickup without a route
    return round(new_m - old_m), ceil(round(new_s - old_s, 6))


def add_way(earlier: types_pb.Price, price: types_pb.Price, tariff: policy_pb.Tariff, metres: int, seconds: int) -> int:
    """Add the additional way of this move and of ``earlier`` ones to a new price, and return their amount."""
    lines = (line for line in earlier.lines if line.kind == MOVED_PICKUP)
    total = sum(add_line(price, MOVED_PICKUP, line.minor_units, line.rule) for line in lines)
    metres, seconds, currency = max(metres, 0), max(seconds, 0), price.total.currency_code
    if amount := rounded(tariff.per_km * metres, 1000) + rounded(tariff.per_minute * seconds, 60):
        rule = (
            f"{exact_km_text(metres)} × {money.text(tariff.per_km, currency)}/km and {exact_duration_text(seconds)} × "
            f"{money.text(tariff.per_minute, currency)}/min more to the new pickup"
        )
        total += add_line(price, MOVED_PICKUP, amount, rule)
    price.total.minor_units += total
    return total
