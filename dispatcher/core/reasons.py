"""Build the structured reasons stored in events. Each reason is a code plus its arguments.

``dispatcher.languages.reasons`` renders them as sentences. A record stores its reason in the ``why`` field. In the
event log, the accompanying text field is used only for user-written text, plugin names and sentences logged before
0.3.0.
"""

from functools import lru_cache
from typing import Any

from google.protobuf.message import Message

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import get_descriptor, walk_fields
from gig.v1 import pb

Value = pb.ReasonValue
# A structured reason, or a string to show verbatim.
type Why = pb.Reason | str

# The text field that accompanies ``why``, keyed by message name.
TEXT_FIELDS = require_exhaustive(
    {
        "PriceLine": "rule",
        "Posting": "rule",
        "StatementLine": "rule",
        "JobSurge": "rule",
        "Job": "fault_reason",
        "JobCancelled": "fault_reason",
        "JobReleased": "fault_reason",
        "JobFailed": "fault_reason",
        "OfferAnswered": "reason",
        "Rating": "excluded_because",
        "StandingChange": "reason",
        "Intervention": "accepted_violations",
    },
    {
        field.containing_type.name
        for field in walk_fields(get_descriptor(pb.Event), get_descriptor(pb.StatementLine))
        if field.name == "why" and field.containing_type is not None
    },
    "text fields that show the sentence of a reason",
)


def build_reason(code: pb.ReasonCode.ValueType, *values: Value) -> pb.Reason:
    """Build a reason. Pass ``values`` in the order in which they appear in the English sentence."""
    return pb.Reason(code=code, values=values)


@lru_cache(maxsize=4096)  # policies have few distinct rates
def to_money_value(minor_units: int, currency_code: str) -> Value:
    """Wrap an amount of money as a reason argument. The result is cached, so do not modify it."""
    return Value(minor_units=minor_units, currency_code=currency_code)


def nest_reason(why: Why) -> Value:
    """Wrap a reason so that it can be used as an argument of another reason."""
    return Value(name=why) if isinstance(why, str) else Value(reason=why)


def get_why(record: Any) -> Why:
    """Return a record's structured reason, falling back to its text field, which may be empty."""
    why: Why = record.why
    if not record.why.code:
        why = getattr(record, TEXT_FIELDS[record.DESCRIPTOR.name])
    return why


def set_why[Record: Message](record: Record, why: Why) -> Record:
    """Set the structured reason or the text field on a record that has neither, and return the record."""
    holder: Any = record
    if isinstance(why, pb.Reason):
        holder.why.CopyFrom(why)
    elif why:
        setattr(holder, TEXT_FIELDS[holder.DESCRIPTOR.name], why)
    return record
