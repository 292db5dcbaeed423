"""Measure the trip of a job: its distance and duration over all stops."""

from __future__ import annotations

from math import ceil, isnan
from typing import NamedTuple

from dispatcher.core import money
from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import exact_duration_text
from dispatcher.core.times import SECOND
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.stops import BETWEEN, own_service_s, places_of, stops_reached
from dispatcher.money.prices import Served
from dispatcher.money.tariffs import MOST
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# The longest trip that can be priced: metres, and seconds. It bounds all amounts of money.
LONGEST_TRIP = 10**9
_DROPOFF = "spec.dropoff.position"


class Driven(NamedTuple):
    """Where the courier of a picked-up job is, and how far they have come since the last stop that they reached."""

    here: types_pb.Position
    metres: int
    seconds: int


def fill_trip(state: MarketState, job: job_pb.Job, leaves_us: int, driven: Driven | None = None) -> None:
    """Fill in the distance and the duration of a job's trip, and of the leg to each stop between pickup and drop-off.

    ``leaves_us``: when the trip begins (market time). ``driven``: the courier's progress, if the job is picked up. Legs
    to stops that the courier has reached do not change. Raises InvalidField if the travel model has no route, or only
    one beyond LONGEST_TRIP or the policy's limit.
    """
    spec = job.spec
    if spec.stops or job.stops:
        metres, seconds = _fill_stops(state, job, leaves_us, driven)
    else:
        metres, seconds = _leg(state, spec.pickup.position, spec.dropoff.position, leaves_us, _DROPOFF, driven)
    job.trip_distance_metres, job.trip_duration.seconds = metres, seconds
    _check_length(metres, seconds, state.job_rules.longest_trip_s)


def _fill_stops(state: MarketState, job: job_pb.Job, leaves_us: int, driven: Driven | None) -> tuple[int, int]:
    """Fill in the leg to each stop between pickup and drop-off. Return metres and seconds of the whole trip."""
    spec, seconds, metres = job.spec, 0, 0
    del job.stops[len(spec.stops) :]
    done = stops_reached(job)
    before = spec.pickup.position
    for number in range(1, len(spec.stops) + 1):
        record = job.stops[number - 1] if number <= len(job.stops) else job.stops.add()
        at = spec.stops[number - 1].place.position
        if number > done:
            leg = _leg(state, before, at, leaves_us, _field(number - 1), driven if number == done + 1 else None)
            record.distance_metres, record.duration.seconds = leg
        metres += record.distance_metres
        seconds += record.duration.seconds + _service_s(state, spec, number)
        before = at
    last = driven if done == len(spec.stops) else None
    leg_m, leg_s = _leg(state, before, spec.dropoff.position, leaves_us, _DROPOFF, last)
    return metres + leg_m, seconds + leg_s


def driven_since_last_stop(state: MarketState, job: job_pb.Job, here: types_pb.Position, now_us: int) -> Driven:
    """Return how far the courier of a picked-up job has come since the last stop that they reached.

    The result is the planned leg minus the remaining distance and time. It includes detours to destinations of earlier
    changes.
    """
    done = stops_reached(job)
    last, following = (place.position for place in places_of(job.spec)[done : done + 2])
    field = _field(done) if done < len(job.spec.stops) else _DROPOFF
    planned_m, planned_s = _planned_leg(state, job, done)
    least_m, least_s = _leg(state, last, here, now_us, field)
    left_m, left_s = _leg(state, here, following, now_us, field)
    return Driven(here, max(planned_m - left_m, least_m), max(planned_s - left_s, least_s))


def served_part(state: MarketState, job: job_pb.Job) -> Served:
    """Return the planned route up to the last stop that the courier has served, with the time at the served stops."""
    served = [number for number, record in enumerate(job.stops, 1) if record.HasField("end_time") and not record.failed]
    legs = job.stops[: max(served, default=0)]
    seconds = sum(leg.duration.seconds for leg in legs) + sum(_service_s(state, job.spec, number) for number in served)
    return Served(sum(leg.distance_metres for leg in legs), seconds, len(served))


def check_price(highest: int, currency_code: str) -> None:
    """Raise InvalidField if a trip is so long that the higher of its fare and pay (minor units) exceeds MOST."""
    if highest > MOST:
        text = f"is too far away: the trip would cost more than {money.text(MOST, currency_code)}"
        raise InvalidField(_DROPOFF, text, "TOO_DEAR")


def _planned_leg(state: MarketState, job: job_pb.Job, done: int) -> tuple[int, int]:
    """Return metres and seconds of the leg to the first stop that the courier has not reached."""
    if done < len(job.stops):
        return job.stops[done].distance_metres, job.stops[done].duration.seconds
    metres = sum(record.distance_metres for record in job.stops)
    seconds = sum(
        record.duration.seconds + _service_s(state, job.spec, number) for number, record in enumerate(job.stops, 1)
    )
    return job.trip_distance_metres - metres, job.trip_duration.seconds - seconds


def _field(index: int) -> str:
    return f"spec.stops[{index}].place.position"


def _leg(
    state: MarketState,
    start: types_pb.Position,
    end: types_pb.Position,
    leaves_us: int,
    field: str,
    driven: Driven | None = None,
) -> tuple[int, int]:
    """Return metres and seconds of a leg, of which a part may be driven already.

    Metres are rounded to the nearest integer. Seconds are rounded up, so that a promise of exactly this duration can be
    kept; rounding to microseconds first removes errors of floating-point numbers.
    """
    if driven is not None:
        left_m, left_s = _leg(state, driven.here, end, leaves_us, field)
        return driven.metres + left_m, driven.seconds + left_s
    assert state.travel is not None, "a market is opened with its policy"
    metres, seconds = state.travel.leg(start.latitude, start.longitude, end.latitude, end.longitude, leaves_us / SECOND)
    if not (0 <= metres <= LONGEST_TRIP and 0 <= seconds <= LONGEST_TRIP):
        before = "the pickup" if field.startswith(("spec.dropoff", "spec.stops[0]")) else "the stop before it"
        raise InvalidField(field, f"cannot be reached from {before}", "NO_WAY")
    return round(metres), _whole_seconds(seconds)


def _whole_seconds(seconds: float) -> int:
    """Round up to seconds, after rounding to microseconds.

    That rounding is slow, so it is done only just above a whole second.
    """
    return ceil(seconds if seconds % 1 > 1e-6 else round(seconds, 6))


def _service_s(state: MarketState, spec: job_pb.JobSpec, number: int) -> int:
    """Return how long the courier stays at a stop between pickup and drop-off, in seconds."""
    assert state.travel is not None, "a market is opened with its policy"
    own_s = own_service_s(spec, BETWEEN, number)
    return _whole_seconds(2 * state.travel.half_dropoff_service_s if isnan(own_s) else own_s)


def _check_length(metres: int, seconds: int, longest_s: int) -> None:
    if seconds > longest_s:
        text = (
            f"is too far away: {metres / 1000:.0f} km and {seconds / 3600:.1f} h from the pickup. This market serves "
            f"trips of at most {exact_duration_text(longest_s)} (jobs.longest_trip of its policy)"
        )
        raise InvalidField(_DROPOFF, text, "TRIP_TOO_LONG")
