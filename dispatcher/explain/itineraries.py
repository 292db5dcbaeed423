"""Describe the constraint violations in a courier's itinerary."""

from __future__ import annotations

from collections.abc import Iterable

from dispatcher.explain.narrator import Narrator
from dispatcher.languages.reasons import format_reason
from dispatcher.market.rounds.plan_checks import PlanViolation


def describe_misfits(violations: Iterable[PlanViolation], narrator: Narrator) -> list[str]:
    """Return one sentence per job that does not fit the itinerary, describing its first constraint violation."""
    sentences: dict[str, str] = {}
    for violation in violations:
        why = format_reason(violation.why, narrator.language)
        sentence = narrator.gettext("Job {job} doesn't fit the schedule: {why}.", job=violation.job_id, why=why)
        sentences.setdefault(violation.job_id, sentence)
    return list(sentences.values())
