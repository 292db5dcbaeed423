"""Record an operator's manual actions along with the reasons given."""

from typing import Any, Literal, Protocol

from dispatcher.core.errors import InvalidField
from dispatcher.languages.reasons import format_reason
from dispatcher.market.state.drafts import Drafts
from gig.v1 import pb

OPERATOR_DECIDED = pb.Reason(code=pb.REASON_CODE_OPERATOR_DECIDED)
# The same reason as a string, for plain-text fields.
BY_OPERATOR = format_reason(OPERATOR_DECIDED)


AGREED_WITH_OPERATOR = pb.Reason(code=pb.REASON_CODE_AGREED_WITH_OPERATOR)


class OperatorRequest(Protocol):
    """An operator's request. Its ``reason`` is recorded in the log and shown to the people affected."""

    operator_id: str
    reason: str


def require_details(request: pb.InterveneRequest, field: Literal["adjustment", "assignment"]) -> Any:
    """Return the request field that this kind of intervention requires. Raise InvalidField if it is missing."""
    if not request.HasField(field):
        raise InvalidField(field, "is required for this kind of intervention")
    return getattr(request, field)


def check_reason(request: OperatorRequest) -> None:
    """Raise InvalidField if the reason is blank."""
    if not request.reason.strip():
        raise InvalidField("reason", "is required: explain why you are intervening", "REASON_REQUIRED")


def record_intervention(
    drafts: Drafts,
    kind: pb.InterventionKind.ValueType,
    request: OperatorRequest,
    postings: pb.Postings | None = None,
    **fields: Any,
) -> str:
    """Draft an intervention record. Call this before drafting the events for the intervention's effects.

    Args:
        drafts: The decision's draft events.
        kind: The kind of intervention.
        request: The operator's request.
        postings: The intervention's ledger postings, if any.
        **fields: Additional fields for the Intervention message.

    Returns:
        The decision ID.

    Raises:
        InvalidField: The reason is blank.
    """
    check_reason(request)

    intervention = pb.Intervention(kind=kind, reason=request.reason, **fields)
    body = pb.OperatorActed(operator_id=request.operator_id, intervention=intervention, postings=postings)
    event = drafts.add(operator_acted=body)
    event.operator_acted.decision_id = drafts.new_id("intervention", event)
    return event.operator_acted.decision_id


def get_job_fields(job: pb.Job) -> dict[str, Any]:
    """Return the Intervention fields that identify a job, its client and its courier."""
    return {"job_ids": [job.job_id], "client_id": job.client_id, "courier_id": job.courier_id}
