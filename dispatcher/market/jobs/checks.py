"""Check requests about a job: who may act on it, and whether zones, pauses, time windows and limits allow it."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.formatting import moment_text, plural, time_text
from dispatcher.core.times import SECOND, micros
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from geo.zones.zone_set import ZoneSet
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

# Treat a requested pickup time up to this far in the past as "now".
PAST_PICKUP_US = 60 * SECOND

# Size limit for a job's contacts, instructions and items: several events hold them, and lists have up to 500 jobs.
MAX_CONTENT_BYTES = 10_000


# --- Who may act on a job


def job_of_client(state: MarketState, job_id: str, client_id: str) -> job_pb.Job:
    """Return a job of the client. Raise NotFound or NotYours."""
    job = state.job(job_id)
    if job.client_id != client_id:
        raise NotYours("NOT_YOUR_JOB", f"job {job_id!r} belongs to another client", job_id=job_id)
    return job


def held_job(state: MarketState, job_id: str, courier_id: str) -> job_pb.Job:
    """Return a job that the courier has accepted and not finished. Raise NotFound, NotYours or WrongState."""
    job = state.job(job_id)
    if job.courier_id != courier_id or job.state not in lifecycle.HELD:
        if job.courier_id == courier_id and job.state in lifecycle.TERMINAL:
            raise _job_ended(state, job)
        raise NotYours("NOT_YOUR_JOB", f"job {job.job_id!r} is not assigned to this courier", job_id=job.job_id)
    return job


def job_aboard(state: MarketState, job_id: str, courier_id: str, what: str) -> job_pb.Job:
    """Return a job that the courier has picked up and not finished. ``what``: what the courier adds, for the error."""
    job = held_job(state, job_id, courier_id)
    if job.state != lifecycle.PICKED_UP:
        text = f"job {job.job_id!r} is not picked up yet: report PICKED_UP before you add {what}"
        raise WrongState("NOT_PICKED_UP", text, job_id=job.job_id)
    return job


def ended_job(state: MarketState, job_id: str, past: commands.PastJob | None) -> job_pb.Job:
    """Return a job from memory, or from the tables (``past``). Raise NotFound."""
    job = state.jobs.get(job_id)
    if job is not None:
        return job
    if past is None:
        raise NotFound("job", job_id)
    return past.job


def check_stop_number(job: job_pb.Job, number: int, field: str) -> None:
    """Raise InvalidField if the job has no stop with this number between pickup and drop-off."""
    count = len(job.spec.stops)
    if number > count:
        text = f"must be at most {count}: job {job.job_id!r} has {plural(count, 'stop')} between pickup and drop-off"
        raise InvalidField(field, text, "NO_SUCH_STOP")


def _job_ended(state: MarketState, job: job_pb.Job) -> WrongState:
    """Return the error for a report on a job that has ended, with advice if lost contact was the cause."""
    name = lifecycle.state_name(job.state)
    text = f"job {job.job_id!r} is {name}"
    if job.state == lifecycle.FAILED and job.ended_by == job_pb.ACTOR_RULE:
        text += (
            f": it was ended at {time_text(micros(job.end_time), state.time_zone)} because your phone was silent. "
            "If you did the work, call ContestDecision with the decision_id of the notice, and a human decides"
        )
    return WrongState("JOB_ENDED", text, job_id=job.job_id, state=name)


# --- Which jobs the market accepts


def check_at_most(state: MarketState, field: str, at_us: int, latest_us: int, reason: str) -> None:
    """Raise InvalidField for a time after ``latest_us``."""
    if at_us > latest_us:
        raise InvalidField(field, f"must be at most {moment_text(latest_us, state.time_zone)}", reason)


def check_zones(zones: ZoneSet, at: types_pb.Position, end: str, field: str) -> None:
    """Raise InvalidField for ``field`` if the zones forbid a pickup or drop-off there. ``end``: "pickup", "dropoff"."""
    refusal = zones.refusal(at.latitude, at.longitude, end)
    if refusal:
        raise InvalidField(field, refusal, "ZONE")


def find_pause(state: MarketState, at: types_pb.Position, pickup_us: int) -> types_pb.IntakePause | None:
    """Return the pause that forbids a pickup at a place and market time (microseconds), or None."""
    if not state.pauses:
        return None
    for zone in state.zones.at(at.latitude, at.longitude):
        pause = state.pauses.get(zone.name)
        if pause is not None and pickup_us < micros(pause.until_time):
            return pause
    return None


def check_intake(state: MarketState, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise WrongState while the market accepts no new jobs at the pickup."""
    if not state.pauses:
        return
    wanted_us = micros(spec.pickup_after) if spec.HasField("pickup_after") else now_us
    pause = find_pause(state, spec.pickup.position, max(wanted_us, now_us))
    if pause is not None:
        until = moment_text(micros(pause.until_time), state.time_zone)
        text = f"there are no new pickups in the zone {pause.zone!r} until {until}. Reason: {pause.reason}"
        raise WrongState("INTAKE_PAUSED", text, zone=pause.zone, until_time=pause.until_time.ToJsonString())


def check_windows(state: MarketState, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise InvalidField for a time in the past, beyond the policy's horizon, or in contradiction to another.

    The latest time of a stop must be after the earliest times of this stop and of all stops before it.
    """
    wanted_us = now_us
    if spec.HasField("pickup_after"):
        wanted_us = micros(spec.pickup_after)
        if wanted_us < now_us - PAST_PICKUP_US:
            raise InvalidField("spec.pickup_after", "must not be in the past", "PAST_SCHEDULE")
        horizon_us = now_us + state.job_rules.schedule_horizon_us
        check_at_most(state, "spec.pickup_after", wanted_us, horizon_us, "BEYOND_HORIZON")
    if not (
        spec.stops
        or spec.HasField("pickup_before")
        or spec.HasField("dropoff_after")
        or spec.HasField("dropoff_before")
    ):
        return
    horizon_us = max(wanted_us, now_us) + state.job_rules.dropoff_horizon_us
    earliest_us, earliest = (wanted_us, "pickup_after") if spec.HasField("pickup_after") else (now_us, "")
    for field, at_us, is_latest in _times(spec):
        check_at_most(state, f"spec.{field}", at_us, horizon_us, "BEYOND_HORIZON")
        if is_latest:
            if at_us <= now_us:
                raise InvalidField(f"spec.{field}", "must not be in the past", "PAST_PROMISE")
            if at_us <= earliest_us:
                raise InvalidField(f"spec.{field}", f"must be after {earliest}", "PAST_PROMISE")
        elif at_us > earliest_us:
            earliest_us, earliest = at_us, field


def _times(spec: job_pb.JobSpec) -> Iterator[tuple[str, int, bool]]:
    """Yield the times after ``pickup_after``, in the order of the stops, with their fields.

    The last value says whether it is the latest time of a stop, not the earliest.
    """
    bounds: list[tuple[job_pb.JobSpec | job_pb.Stop, str, str, bool]] = [(spec, "pickup_before", "", True)]
    for index, stop in enumerate(spec.stops):
        bounds += [(stop, "after", f"stops[{index}].", False), (stop, "before", f"stops[{index}].", True)]
    bounds += [(spec, "dropoff_after", "", False), (spec, "dropoff_before", "", True)]
    for record, name, prefix, is_latest in bounds:
        if record.HasField(name):
            yield prefix + name, micros(getattr(record, name)), is_latest


def check_content(spec: job_pb.JobSpec) -> None:
    """Raise InvalidField if the texts of a job are too long together."""
    size = spec.content.ByteSize() if spec.HasField("content") else 0
    if spec.stops:
        size += sum(stop.details.ByteSize() for stop in spec.stops)
    if size > MAX_CONTENT_BYTES:
        text = f"has {size:,} bytes, and at most {MAX_CONTENT_BYTES:,} are possible: shorten the texts or the list"
        raise InvalidField("spec.content", text, "CONTENT_TOO_LONG")
