"""Describe the constraint violations in a courier's itinerary."""

from collections.abc import Iterable

from dispatcher.core.times import timestamp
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


def describe_clashes(clashes: Iterable[tuple[int, int]], narrator: Narrator) -> list[str]:
    """Return one sentence for each pair of pickup times that a courier cannot both make."""
    return [
        narrator.gettext(
            "A pickup will be late: the courier can't make both {time} and their other job at {other_time}.",
            time=timestamp(pickup_us),
            other_time=timestamp(other_us),
        )
        for pickup_us, other_us in clashes
    ]
