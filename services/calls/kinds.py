"""The fields that each kind of staff request uses. Any other field would be ignored, so it is rejected."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from google.protobuf.message import Message

from dispatcher.core.messages import find_messages_with_paths, get_descriptor, get_enum_prefix
from dispatcher.core.validation import Violation
from gig.v1 import pb


class Kinds(NamedTuple):
    """The fields of a message that has kinds.

    Attributes:
        selector: The enum field that specifies the kind.
        common: The other fields that every kind uses.
        details: The paths of the further fields for each kind, which is named without its enum's prefix.
    """

    selector: str
    common: tuple[str, ...]
    details: Mapping[str, tuple[str, ...]]


KINDS: Mapping[type[Message], Kinds] = {
    pb.InterveneRequest: Kinds(
        selector="kind",
        common=("job_ids", "selection", "preview", "reason", "operator_id", "request_id"),
        details={
            "CANCEL_JOB": ("fault",),
            "ASSIGN_JOB": ("assignment", "as_tour"),
            "REASSIGN_JOB": ("assignment",),
            "RETRY_MATCHING": ("delay",),
            "REQUEUE_JOB": ("delay",),
            "COMPLETE_JOB": ("completion",),
            "RECORD_STEP": ("completion",),
            "ACCEPT_REPORT": ("completion.courier_id",),
            "REFUSE_REPORT": ("completion.courier_id",),
            "HAND_OVER_JOB": ("assignment", "handover_place"),
            "HAND_OVER_ROUTE": ("courier_ids", "assignment", "handover_place"),
            "SEND_NOTICE": ("courier_ids", "notice"),
            "END_SHIFT": ("courier_ids",),
            "ADJUST_PAY": ("courier_ids", "adjustment"),
            "REFUND": ("refund_minor_units", "refund_all"),
            "CORRECT_CASH": ("correction.cash_minor_units", "correction.stop"),
            "CORRECT_FARE": ("correction.fare_minor_units",),
            "ADD_CHARGE": ("correction.charge_minor_units", "correction.pay_minor_units"),
            "TAKE_BACK_DELIVERY": ("correction.goods_place",),
        },
    ),
    pb.Assignment: Kinds(
        selector="mode", common=("courier_id", "accepted_violations"), details={"AGREED": ("evidence",)}
    ),
}


def find_unused_fields(request: Message) -> Iterator[Violation]:
    """Yield a violation for each field of a valid request that its kind would ignore."""
    for message_class, kinds in KINDS.items():
        for path, message in find_messages_with_paths(request, message_class):
            enum = get_descriptor(message).fields_by_name[kinds.selector].enum_type
            kind = enum.values_by_number[getattr(message, kinds.selector)].name.removeprefix(get_enum_prefix(enum))
            used = (*kinds.details.get(kind, ()), *kinds.common)

            text = f"does not apply to {kind}, which takes {', '.join(used)}"
            for field in _find_other_fields(message, (kinds.selector, *used)):
                yield f"{path}.{field}".removeprefix("."), text


def _find_other_fields(message: Message, used: Collection[str], prefix: str = "") -> Iterator[str]:
    for field, value in message.ListFields():
        path = prefix + field.name
        if any(used_path.startswith(f"{path}.") for used_path in used):
            yield from _find_other_fields(value, used, f"{path}.")
        elif path not in used:
            yield path
