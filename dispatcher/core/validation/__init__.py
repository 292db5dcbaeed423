"""Validate protobuf messages before they are processed. Each violation has a field path and an error message."""

from collections.abc import Iterator

from google.protobuf.message import Message

from dispatcher.core.messages import find_messages_with_paths
from dispatcher.core.validation.rules import find_rule_violations, is_column_value_path
from dispatcher.core.validation.structure import Violation, find_structure_violations
from gig.v1 import pb

__all__ = ["Violation", "find_message_violations", "find_missing_coordinates", "is_column_value_path"]


def find_message_violations(message: Message) -> list[Violation]:
    """Validate a message and return its violations, at most one per field.

    Times, durations, strings, numbers and list lengths are checked first, followed by the schema's rules. This never
    raises: if a rule cannot be evaluated, its field is reported as unchecked.

    Returns:
        A (field path, error message) pair for each violation. Paths look like ``spec.stops[0].place``.
    """
    violations = find_structure_violations(message)
    if not violations:
        return find_rule_violations(message)

    reported_paths = {path for path, _ in violations}
    return violations + [(path, text) for path, text in find_rule_violations(message) if path not in reported_paths]


def find_missing_coordinates(request: Message) -> Iterator[Violation]:
    """Yield a violation for each latitude or longitude of exactly 0, which is what an omitted one decodes to.

    Stored positions are exempt when an edit repeats them in ``based_on``.
    """
    positions = find_messages_with_paths(request, pb.Position)
    stored = [position for path, position in positions if path.startswith("based_on")]
    for path, position in positions:
        for name in ("latitude", "longitude"):
            if not getattr(position, name) and position not in stored:
                yield f"{path}.{name}", "is required, and must not be exactly 0"
