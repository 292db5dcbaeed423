"""Validate protobuf messages before they are processed. Each violation has a field path and an error message."""

from __future__ import annotations

from google.protobuf.message import Message

from dispatcher.core.validation.rules import find_rule_violations, is_column_value_path
from dispatcher.core.validation.structure import Violation, find_structure_violations

__all__ = ["Violation", "find_message_violations", "is_column_value_path"]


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
