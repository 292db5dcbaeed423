"""A Babel extractor for translatable terms that come from enums and lookup tables."""

from collections.abc import Iterator

from dispatcher.core.formatting import format_choice
from dispatcher.core.roles import Role
from dispatcher.languages.quantities import get_level_name, get_line_name
from gig.v1 import pb
from matching.filters.registry import FILTERS
from matching.terms import COST_TERMS

# The enums whose values appear in sentences.
_ENUMS = (
    pb.Fault,
    pb.ExpenseKind,
    pb.ProofKind,
    pb.JobKind,
    pb.VehicleType,
    pb.NudgeOutcome,
    pb.ReviewKind,
    pb.ReviewOutcome,
)


def extract(*_arguments: object, **_options: object) -> Iterator[tuple[int, str | None, object, list[str]]]:
    """Yield enum values, filter descriptions, cost terms and roles in Babel's format, for ``make messages``."""
    words = [get_line_name(kind) for kind in pb.PriceLineKind.values() if kind]
    words += [get_level_name(level) for level in pb.StandingLevel.values() if level]
    for enum in _ENUMS:
        words += [format_choice(enum, value) for value in enum.values() if value]
    words += [kind.why_job_waits for kind in FILTERS.values()]
    for term in COST_TERMS.values():
        words += [text for text in (term.words, term.rule, term.note) if text]

    # Babel expects the line number, the name of the gettext function, the message, and comments.
    for word in words:
        yield 0, None, word, []
    for role in Role:
        yield 0, "pgettext", ("role", role.value), []
