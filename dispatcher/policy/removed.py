"""Convert a logged policy that has parameters which the contract has lost."""

from __future__ import annotations

import logging
from typing import Any

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

from gig.v1 import policy_pb2 as policy_pb

log = logging.getLogger(__name__)

_LEARNED_TRAVEL = (7, 3)
# By removed parameter: the field numbers that lead to it, and the encoded values under which nothing changes.
# None stands for an absent parameter.
REMOVED: dict[str, tuple[tuple[int, ...], set[int | bytes | None]]] = {
    "travel.learned": (_LEARNED_TRAVEL, {None}),
}


def drop_removed(policy: policy_pb.Policy) -> None:
    """Drop the removed parameters of a policy, in place. Warn of those whose setting no longer applies."""
    encoded = policy.SerializeToString()
    policy.DiscardUnknownFields()
    if policy.SerializeToString() == encoded:
        return
    if line := _encoded_value(encoded, (*_LEARNED_TRAVEL, 1)):
        policy.travel.straight_line.ParseFromString(line)
    if lost := [path for path, (numbers, same) in REMOVED.items() if _encoded_value(encoded, numbers) not in same]:
        log.warning(
            "Version %d of the policy has its own setting of parameters that no longer exist: %s. "
            "The changelog says what applies instead.",
            policy.version,
            ", ".join(lost),
        )


def _encoded_value(encoded: Any, numbers: tuple[int, ...]) -> Any:
    """Return the bytes or the integer at a path of field numbers in an encoded message, or None if it is absent."""
    for number in numbers:
        fields = UnknownFieldSet(Empty.FromString(encoded or b""))
        encoded = next((field.data for field in fields if field.field_number == number), None)
    return encoded
