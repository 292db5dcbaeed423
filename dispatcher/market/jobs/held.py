"""Find the job that a courier reports about."""

from __future__ import annotations

from dispatcher.core.errors import InvalidField, NotYours, WrongState
from dispatcher.core.formatting import plural, time_text
from dispatcher.core.times import micros
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from gig.v1 import job_pb2 as job_pb


def held_job(state: MarketState, job_id: str, courier_id: str) -> job_pb.Job:
    """Return a job that the courier has accepted and not finished. Raise NotFound, NotYours or WrongState."""
    job = state.job(job_id)
    if job.courier_id != courier_id or job.state not in lifecycle.HELD:
        if job.courier_id == courier_id and job.state in lifecycle.TERMINAL:
            raise _job_ended(job)
        raise NotYours("NOT_YOUR_JOB", f"job {job.job_id!r} is not assigned to this courier", job_id=job.job_id)
    return job


def job_aboard(state: MarketState, job_id: str, courier_id: str, what: str) -> job_pb.Job:
    """Return a job that the courier has picked up and not finished. ``what``: what the courier adds, for the error."""
    job = held_job(state, job_id, courier_id)
    if job.state != lifecycle.PICKED_UP:
        text = f"job {job.job_id!r} is not picked up yet: report PICKED_UP before you add {what}"
        raise WrongState("NOT_PICKED_UP", text, job_id=job.job_id)
    return job


def check_stop_number(job: job_pb.Job, number: int, field: str) -> None:
    """Raise InvalidField if the job has no stop with this number between pickup and drop-off."""
    count = len(job.spec.stops)
    if number > count:
        text = f"must be at most {count}: job {job.job_id!r} has {plural(count, 'stop')} between pickup and drop-off"
        raise InvalidField(field, text, "NO_SUCH_STOP")


def _job_ended(job: job_pb.Job) -> WrongState:
    """Return the error for a report on a job that has ended, with advice if lost contact was the cause."""
    name = lifecycle.state_name(job.state)
    text = f"job {job.job_id!r} is {name}"
    if job.state == lifecycle.FAILED and job.ended_by == job_pb.ACTOR_RULE:
        text += (
            f": it was ended at {time_text(micros(job.end_time))} because your phone was silent. If you did the work, "
            "call ContestDecision with the decision_id of the notice, and a human decides"
        )
    return WrongState("JOB_ENDED", text, job_id=job.job_id, state=name)
