"""Deadline types and the heap of pending deadlines. Their handlers are in ``engine.deadline_decisions``.

The heap uses lazy deletion: each entry is checked when it falls due, and ignored if it no longer applies.
"""

import heapq
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from enum import IntEnum


class Due(IntEnum):
    """Kinds of deadlines, in the order in which simultaneous deadlines are handled."""

    # An offer times out.
    OFFER = 0
    # A scheduled job joins the queue.
    QUEUE = 1
    # A quote expires.
    QUOTE = 2
    # A job has waited too long for a courier.
    WAIT = 3
    # A courier's pay period ends.
    PERIOD = 4
    # A standing rule has been triggered for a person.
    STANDING = 5
    # An announced policy comes into force.
    POLICY = 6
    # A courier's documents are about to expire.
    DOCUMENT = 7
    # The next job in a series is due to be placed.
    SERIES = 8
    # The next reservation decision for a scheduled job is due.
    RESERVATION = 9
    # A courier's time to answer a job change runs out.
    CHANGE = 20
    # The rating window closes for a job with a hidden rating.
    RATING = 21


# (market time in microseconds, kind, subject ID). The subject is an offer, job, series or person.
DueEntry = tuple[int, Due, str]
# A DueEntry with its insertion order before the ID. The kind is a plain int, because the garbage collector skips tuples
# of plain values, and a large market has millions of rows.
_Row = tuple[int, int, int, str]
_KINDS = {kind.value: kind for kind in Due}
# Simultaneous deadlines of these kinds are handled in insertion order. Other kinds are ordered by ID.
_FIFO_KINDS = frozenset({Due.OFFER, Due.QUEUE, Due.QUOTE, Due.WAIT})
# Kinds whose subject is a person.
PERSON_DEADLINES = (Due.PERIOD, Due.STANDING, Due.DOCUMENT)


@dataclass(slots=True)
class DueEntries:
    """A market's pending deadlines. Queries take an ``applies`` callback, which checks that an entry is still valid."""

    _rows: list[_Row] = field(default_factory=list)
    _count: int = 0

    def push(self, at_us: int, kind: Due, subject_id: str) -> None:
        """Schedule a deadline."""
        self._count += 1
        order = self._count if kind in _FIFO_KINDS else 0
        heapq.heappush(self._rows, (at_us, int(kind), order, subject_id))

    def earliest_us(self, default: int) -> int:
        """Return the market time of the earliest entry, even if it is stale, or ``default`` if the heap is empty."""
        return self._rows[0][0] if self._rows else default

    def next_us(self, applies: Callable[[DueEntry], bool], skip: Collection[tuple[int, str]] = ()) -> int | None:
        """Return the market time of the next valid entry, or None, ignoring the (kind, subject) pairs in ``skip``."""
        skipped_rows = []
        while self._rows:
            at_us, kind, _, subject_id = self._rows[0]
            if (kind, subject_id) in skip:
                skipped_rows.append(heapq.heappop(self._rows))
            elif applies((at_us, _KINDS[kind], subject_id)):
                break
            else:
                heapq.heappop(self._rows)

        next_us = self._rows[0][0] if self._rows else None
        for row in skipped_rows:
            heapq.heappush(self._rows, row)
        return next_us

    def list_due(
        self, now_us: int, applies: Callable[[DueEntry], bool], skip: Collection[tuple[int, str]] = ()
    ) -> list[DueEntry]:
        """Return the entries that are due by ``now_us``, earliest first, without removing them from the heap."""
        due_rows = []
        pending_indexes = [0]
        while pending_indexes:
            index = pending_indexes.pop()
            if index >= len(self._rows) or self._rows[index][0] > now_us:
                continue

            at_us, kind, _, subject_id = self._rows[index]
            if (kind, subject_id) not in skip and applies((at_us, _KINDS[kind], subject_id)):
                due_rows.append(self._rows[index])
            pending_indexes += [2 * index + 1, 2 * index + 2]  # this node's children

        entries = ((at_us, _KINDS[kind], subject_id) for at_us, kind, _, subject_id in sorted(due_rows))
        return list(dict.fromkeys(entries))  # deduplicate

    def rename(self, person_id: str, pseudonym: str) -> None:
        """Replace an erased person's ID with their pseudonym."""
        for index, (at_us, kind, order, subject_id) in enumerate(self._rows):
            if subject_id == person_id and kind in PERSON_DEADLINES:
                self._rows[index] = at_us, kind, order, pseudonym
        heapq.heapify(self._rows)
