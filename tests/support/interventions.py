"""Intervene in one job or courier through OperationsService."""

from typing import Any
from uuid import uuid4

from gig.v1 import pb
from tests.support.signing import caller

ABOUT_COURIERS = ("SEND_NOTICE", "END_SHIFT", "ADJUST_PAY")


async def intervene(operations: Any, kind: str, item_id: str, **fields: Any) -> pb.InterventionResult:
    """Let the operator olu intervene, check that it is done, and return the result. ``kind``: such as CANCEL_JOB."""
    items = {"courier_ids" if kind in ABOUT_COURIERS else "job_ids": [item_id]}
    usual = {"request_id": uuid4().hex, "operator_id": "olu", "reason": "the client called"}
    request = pb.InterveneRequest(kind=f"INTERVENTION_KIND_{kind}", **usual | items | fields)
    (result,) = (await operations.Intervene(request, metadata=caller("operator", "olu"))).results
    assert not result.error, result.error
    return result


async def move_stop(jobs: Any, job: pb.Job, stop_id: int, place: Any) -> pb.Job:
    """Let the operator olu move a stop, and return the job."""
    about = {"request_id": uuid4().hex, "client_id": job.client_id, "job_id": job.job_id}
    olu = caller("operator", "olu")
    quoted = await jobs.QuoteChange(
        pb.QuoteChangeRequest(**about, moved_stop={"stop_id": stop_id, "place": place}), metadata=olu
    )
    return (await jobs.ChangeJob(pb.ChangeJobRequest(**about, change_id=quoted.change.change_id), metadata=olu)).job


def agreed(courier_id: str, **fields: Any) -> pb.Assignment:
    """Return the assignment to a courier who has agreed on the phone."""
    return pb.Assignment(courier_id=courier_id, mode="ASSIGNMENT_MODE_AGREED", evidence="on the phone", **fields)
