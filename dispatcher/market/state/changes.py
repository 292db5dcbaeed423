"""Update the status of a requested job change, which is stored in the job's record."""

from gig.v1 import pb

QUOTED = pb.JOB_CHANGE_STATE_QUOTED
ASKED = pb.JOB_CHANGE_STATE_ASKED
MADE = pb.JOB_CHANGE_STATE_MADE
DECLINED = pb.JOB_CHANGE_STATE_DECLINED
TIMED_OUT = pb.JOB_CHANGE_STATE_TIMED_OUT
WITHDRAWN = pb.JOB_CHANGE_STATE_WITHDRAWN


def close_change(change: pb.JobChange, state: pb.JobChangeState.ValueType, reason: str = "") -> None:
    """Move a change to a final state, dropping its stops, attributes and plan but keeping the old and new terms."""
    change.state = state
    change.reason = reason
    for name in ("stops", "attributes", "plan", "imported_cells"):
        change.ClearField(name)


def drop_change(job: pb.Job, reason: str) -> None:
    """Discard or withdraw a job's pending change when later events have made its quote obsolete."""
    if not job.HasField("change"):
        return

    if job.change.state == QUOTED:
        job.ClearField("change")
    elif job.change.state == ASKED:
        close_change(job.change, WITHDRAWN, reason)


def forget_courier(job: pb.Job) -> None:
    """Remove the previous courier's ID and free text from the job's stops and its change.

    Erasure would miss them, because it looks up stored jobs only by their current courier.
    """
    for stop in job.stops:
        stop.ClearField("reason")
        if stop.cash_taken.reason:
            stop.cash_taken.ClearField("reason")

    if job.change.courier_id:
        job.change.ClearField("courier_id")
        if job.change.state != WITHDRAWN:
            job.change.ClearField("reason")
