"""Record what an operator does, with the reason that they give."""

from __future__ import annotations

from typing import Any

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField
from dispatcher.languages.reasons import sentence
from dispatcher.market.state.drafts import Drafts
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.types_pb2 import Reason

OPERATOR_DECIDED = Reason(code=types_pb.REASON_CODE_OPERATOR_DECIDED)
# The same, for the fields that hold only text.
BY_OPERATOR = sentence(OPERATOR_DECIDED)


AGREED_WITH_OPERATOR = Reason(code=types_pb.REASON_CODE_AGREED_WITH_OPERATOR)


def check_reason(command: commands.Intervention) -> None:
    """Raise InvalidField if the reason is blank."""
    if not command.reason.strip():
        raise InvalidField("reason", "is required: write why you intervene", "REASON_REQUIRED")


def record(
    drafts: Drafts,
    kind: pb.InterventionKind,
    command: commands.Intervention,
    postings: types_pb.Postings | None = None,
    **about: Any,
) -> str:
    """Draft the record of an intervention, before the events of its effects. Return the id of the decision.

    ``about``: fields of pb.Intervention. Raise InvalidField if the reason is blank.
    """
    check_reason(command)
    intervention = pb.Intervention(kind=kind, reason=command.reason, **about)
    event = drafts.add(
        operator_acted=events_pb.OperatorActed(
            operator_id=command.operator_id, intervention=intervention, postings=postings
        )
    )
    event.operator_acted.decision_id = drafts.new_id("intervention", event)
    return event.operator_acted.decision_id
