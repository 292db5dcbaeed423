"""Folds: the counts that a single measure keeps, event by event, in addition to the records that all measures share.

A fold is a dataclass whose fields have defaults. Its methods declare the events that they handle:

    @dataclass(slots=True)
    class Nudges:
        sent: int = 0

        @on("nudge_sent")
        def count(self, _body: events_pb.NudgeSent, _records: Records) -> None:
            self.sent += 1

A measure names its fold in its declaration, and reads it with ``reading[Nudges].sent``. A handler runs after the event
has changed the records; a job that the event ends is still in them. A fold that stores ids of people has a method
``rename(person_id, pseudonym)`` for erasures.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Protocol, TypeVar, runtime_checkable

Handler = Callable[..., None]
AnyHandler = TypeVar("AnyHandler", bound=Handler)

# All folds, by their names in snapshots.
FOLDS: dict[str, type[Any]] = {}
# The names of occasions: folds can handle them like events, although they are not on the log.
OCCASIONS: set[str] = set()
_KINDS: dict[Handler, tuple[str, ...]] = {}


def on(*kinds: str) -> Callable[[AnyHandler], AnyHandler]:
    """Call a method of a fold for these kinds of events."""

    def mark(handler: AnyHandler) -> AnyHandler:
        _KINDS[handler] = kinds
        return handler

    return mark


def occasion(name: str) -> str:
    """Declare an occasion, and return its name."""
    OCCASIONS.add(name)
    return name


# The end of a week, on Monday at 00:00 UTC. The body is a recording.calendar.EndedWeek.
WEEK_ENDED = occasion("week_ended")


@runtime_checkable
class StoresPeople(Protocol):
    """A fold that stores ids of people."""

    def rename(self, person_id: str, pseudonym: str) -> None: ...


def register(fold: type[Any]) -> None:
    """Add a fold to the measures of every market. Raises ValueError if another fold has its name."""
    if FOLDS.setdefault(fold.__name__, fold) is not fold:
        raise ValueError(f"two folds are named {fold.__name__}: rename one")


def handlers(fold: type[Any]) -> Iterator[tuple[str, Handler]]:
    """Yield each kind of event that a fold handles, with the method."""
    for method in vars(fold).values():
        if callable(method):
            for kind in _KINDS.get(method, ()):
                yield kind, method
