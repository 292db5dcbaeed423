"""Find the jobs, couriers and other people that an event concerns."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from dispatcher.complete import complete, known
from dispatcher.event_kinds import BODIES, EVENT_KINDS, Use, bodies_for, reader
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb

Jobs = Sequence[job_pb.Job]


def jobs_of(event: events_pb.Event) -> list[str]:
    """Return the ids of the jobs that an event concerns."""
    body = event.WhichOneof("body")
    read = _JOBS.get(body)
    return [] if read is None else read(getattr(event, body))


def couriers_of(event: events_pb.Event, jobs: Jobs) -> list[str]:
    """Return the ids of the couriers whose activity an event can change. ``jobs``: its jobs after the event."""
    body = event.WhichOneof("body")
    read = _COURIERS.get(body)
    return [] if read is None else read(getattr(event, body), jobs)


def held_job(event: events_pb.Event) -> job_pb.Job | None:
    """Return the record that an event holds of a job that may have left the market's memory, or None."""
    body = event.WhichOneof("body")
    return getattr(event, body).job if body in _OF_PAST_JOBS else None


def paid_for(body: Any) -> tuple[str, str]:
    """Return the ids of the job and the review to which the postings of an event belong; empty if there is none."""
    if isinstance(body, events_pb.ReviewDecided):
        return body.review.job_id, body.review.review_id
    if isinstance(body, events_pb.OperatorActed):
        return next(iter(body.intervention.job_ids), ""), ""
    if isinstance(body, events_pb.JobCompleted):  # most postings; asking for a missing field is slow
        return body.job_id, ""
    job_id = body.job.job_id if isinstance(body, events_pb.TipAdded) else getattr(body, "job_id", "")
    return job_id, getattr(body, "review_id", "")


def people_of_access(body: events_pb.DataAccessed) -> list[str]:
    """Return the people whose data was read by privileged access. One empty id stands for everyone in the market."""
    return [*body.subject_ids] or [""]


def _courier_id(body: Any, _jobs: Jobs) -> list[str]:
    return [body.courier_id]


def _courier_who_accepts(body: events_pb.OfferAnswered, _jobs: Jobs) -> list[str]:
    return [body.courier_id] if body.outcome == courier_pb.OFFER_OUTCOME_ACCEPTED else []


def _courier_of_job(_body: Any, jobs: Jobs) -> list[str]:
    return [jobs[0].courier_id] if jobs else []


def _courier_with_plan(body: events_pb.StopChanged, _jobs: Jobs) -> list[str]:
    return [body.job.courier_id] if body.plan else []


def _couriers_of_quarantine(body: events_pb.SubjectQuarantined, _jobs: Jobs) -> list[str]:
    offline = [body.subject_id] if body.kind == types_pb.SUBJECT_KIND_COURIER else []
    return [*dict.fromkeys([*(one.courier_id for one in body.jobs), *offline])]


_OF_PAST_JOBS = known(frozenset({"tip_added", "job_refunded"}), BODIES, "events that change jobs of the past")
_JOBS = {body: reader(kind.jobs) for body, kind in EVENT_KINDS.items() if kind.jobs}
_COURIERS: dict[str, Callable[[Any, Jobs], list[str]]] = complete(
    {
        "courier_online": _courier_id,
        "courier_offline": _courier_id,
        "job_released": _courier_id,
        "offer_answered": _courier_who_accepts,
        "courier_arrived": _courier_of_job,
        "stop_reported": _courier_of_job,
        "job_picked_up": _courier_of_job,
        "job_completed": _courier_of_job,
        "job_failed": _courier_of_job,
        "job_cancelled": _courier_of_job,
        "stop_changed": _courier_with_plan,
        "subject_quarantined": _couriers_of_quarantine,
    },
    bodies_for(Use.ACTIVITY),
    "couriers whose activity events may change",
)
