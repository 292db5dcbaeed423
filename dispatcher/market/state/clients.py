"""The jobs in a market's memory, grouped by their client and by what they have cost the client."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from dispatcher.market.job_model import lifecycle
from gig.v1 import job_pb2 as job_pb


class Group(Enum):
    """A group of a client's jobs. Expired jobs, failed jobs and unused quotes are in none."""

    QUOTED = auto()
    SCHEDULED = auto()
    # Waiting for a courier, or in progress.
    ACTIVE = auto()
    COMPLETED = auto()
    # Cancelled by the client without fault, after a courier had accepted it.
    CANCELLED_IN_GRACE = auto()
    # Cancelled by the client before the acceptance, or with fault.
    CANCELLED = auto()


def _group_of(job: job_pb.Job) -> Group | None:
    if job.state == lifecycle.QUOTED:
        return Group.QUOTED
    if job.state == lifecycle.SCHEDULED:
        return Group.SCHEDULED
    if job.state not in lifecycle.TERMINAL:
        return Group.ACTIVE
    if job.state == lifecycle.COMPLETED:
        return Group.COMPLETED
    if job.ended_by != job_pb.ACTOR_CLIENT or job.fault == job_pb.FAULT_PLATFORM or not job.HasField("place_time"):
        return None
    in_grace = job.HasField("assign_time") and job.fault == job_pb.FAULT_NOBODY
    return Group.CANCELLED_IN_GRACE if in_grace else Group.CANCELLED


@dataclass(slots=True)
class ClientJobs:
    """An index of the market's jobs. It follows from the jobs, so snapshots do not hold it.

    Events only note which jobs they change. The next reader sorts these jobs into their groups.
    """

    _changed: set[str] = field(default_factory=set)
    # job id -> (group, client id)
    _places: dict[str, tuple[Group, str]] = field(default_factory=dict)
    # group -> client id -> job ids
    _groups: dict[Group, dict[str, set[str]]] = field(default_factory=lambda: {group: {} for group in Group})

    def note(self, job_id: str) -> None:
        """Note that a job is new or changes."""
        self._changed.add(job_id)

    def remove(self, job_id: str) -> None:
        """Remove a job that leaves the market's memory."""
        self._changed.discard(job_id)
        if job_id in self._places:
            group, client_id = self._places.pop(job_id)
            of_clients = self._groups[group]
            of_clients[client_id].remove(job_id)
            if not of_clients[client_id]:
                del of_clients[client_id]

    def groups(self, jobs: Mapping[str, job_pb.Job]) -> Mapping[Group, Mapping[str, Collection[str]]]:
        """Return the ids of the jobs by group and client, in no particular order. ``jobs``: the market's jobs."""
        while self._changed:
            job_id = self._changed.pop()
            self.remove(job_id)
            job = jobs.get(job_id)
            if job is not None and (group := _group_of(job)) is not None:
                self._places[job_id] = group, job.client_id
                self._groups[group].setdefault(job.client_id, set()).add(job_id)
        return self._groups
