"""Read and write the ids of the humans who made a decision.

Records have the ids in ``decided_by_ids``, and also as one string in ``decided_by``.
"""

from __future__ import annotations

from collections.abc import Iterable

from gig.v1 import events_pb2 as events_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as transparency_pb

Decided = rating_pb.StandingChange | events_pb.RatingRevised | transparency_pb.Review | transparency_pb.Decision
# Separates the ids in the string. No id contains a comma or a space.
_SEPARATOR = ", "


def deciders(record: Decided) -> list[str]:
    """Return the ids of the humans who made a decision; none if a rule or the solver did."""
    return list(record.decided_by_ids)


def set_deciders(record: Decided, names: Iterable[str]) -> None:
    """Record the humans who made a decision, each once."""
    record.decided_by_ids[:] = dict.fromkeys(names)
    record.decided_by = _SEPARATOR.join(record.decided_by_ids)
