"""An index of in-memory jobs by client and status, which distinguishes grace-period cancellations from others."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import IntEnum, auto

from dispatcher.market.job_model import lifecycle
from gig.v1 import pb


class Group(IntEnum):
    """A status group for a client's jobs. Expired jobs, failed jobs and unused quotes don't belong to any group."""

    QUOTED = auto()
    SCHEDULED = auto()
    # Waiting for a courier, or in progress.
    ACTIVE = auto()
    COMPLETED = auto()
    # Cancelled by the client without fault, after a courier had accepted it.
    CANCELLED_IN_GRACE = auto()
    # Cancelled by the client before a courier accepted it, or with fault.
    CANCELLED = auto()


# Job states that determine the group on their own.
_GROUP_BY_STATE = {state: Group.ACTIVE for state in pb.JobState.values() if state not in lifecycle.TERMINAL} | {
    lifecycle.QUOTED: Group.QUOTED,
    lifecycle.SCHEDULED: Group.SCHEDULED,
    lifecycle.COMPLETED: Group.COMPLETED,
}


def _classify_unfinished(job: pb.Job) -> Group | None:
    """Return the group of a job that has ended without being completed."""
    if job.ended_by != pb.ACTOR_CLIENT or job.fault == pb.FAULT_PLATFORM or not job.HasField("place_time"):
        return None

    in_grace = job.HasField("assign_time") and job.fault == pb.FAULT_NOBODY
    return Group.CANCELLED_IN_GRACE if in_grace else Group.CANCELLED


@dataclass(slots=True)
class ClientJobs:
    """An index of the market's jobs by group and client. It is derived from the jobs, so snapshots omit it.

    The index is updated lazily: events only mark jobs as changed, and the next read reclassifies them.
    """

    _changed_ids: dict[str, None] = field(default_factory=dict)
    # job ID -> (group, client ID)
    _memberships: dict[str, tuple[Group, str]] = field(default_factory=dict)
    # group -> client ID -> job IDs
    _groups: dict[Group, dict[str, set[str]]] = field(default_factory=lambda: {group: {} for group in Group})
    # Clients with more than one active job, as of the last call to ``groups``.
    busy_client_ids: set[str] = field(default_factory=set)

    def mark_changed(self, job_id: str) -> None:
        """Mark a job as new or changed."""
        self._changed_ids[job_id] = None

    def remove(self, job_id: str) -> None:
        """Remove a job from the index, for example when it is evicted from memory."""
        self._changed_ids.pop(job_id, None)
        if job_id not in self._memberships:
            return

        group, client_id = self._memberships.pop(job_id)
        by_client = self._groups[group]
        by_client[client_id].remove(job_id)
        if group is Group.ACTIVE and len(by_client[client_id]) == 1:
            self.busy_client_ids.discard(client_id)
        if not by_client[client_id]:
            del by_client[client_id]

    def groups(self, jobs: Mapping[str, pb.Job]) -> Mapping[Group, Mapping[str, Collection[str]]]:
        """Refresh the index from ``jobs``, and return the job IDs by group and client, in no particular order."""
        changed_ids = self._changed_ids
        self._changed_ids = {}

        for job_id in changed_ids:
            job = jobs.get(job_id)
            if job is None:
                self.remove(job_id)
                continue

            group = _GROUP_BY_STATE.get(job.state) or _classify_unfinished(job)
            if group is None:
                self.remove(job_id)
            elif self._memberships.get(job_id) != (group, job.client_id):
                self.remove(job_id)
                self._memberships[job_id] = group, job.client_id
                self._groups[group].setdefault(job.client_id, set()).add(job_id)
                if group is Group.ACTIVE and len(self._groups[group][job.client_id]) > 1:
                    self.busy_client_ids.add(job.client_id)

        return self._groups
