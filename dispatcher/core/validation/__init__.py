"""Validate messages before they have any effect. Each violation is the path of a field and a sentence."""

from __future__ import annotations

from google.protobuf.message import Message

from dispatcher.core.validation.rules import names_value_of_column, rule_violations
from dispatcher.core.validation.structure import Violation, structure_violations

__all__ = ["Violation", "names_value_of_column", "violations_of"]


def violations_of(message: Message) -> list[Violation]:
    """Return the violations of a message, at most one for each field; none for a valid message.

    Checks times, durations, texts, numbers and lengths first, then the rules of the contract. Never raises: a field
    whose rule cannot be evaluated is reported as unchecked.
    """
    structural = structure_violations(message)
    if not structural:
        return rule_violations(message)
    known = {path for path, _ in structural}
    return structural + [violation for violation in rule_violations(message) if violation[0] not in known]
