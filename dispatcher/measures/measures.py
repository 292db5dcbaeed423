"""Compute the measures of a market from its log: records and folds, which each event updates."""

from __future__ import annotations

from collections.abc import Callable
from types import MethodType
from typing import Any, TypeVar

from dispatcher.measures import stored
from dispatcher.measures.fold import FOLDS, WEEK_ENDED, StoresPeople, handlers
from dispatcher.measures.recording import calendar
from dispatcher.measures.recording.handlers import RECORDING
from dispatcher.measures.records.records import Records
from dispatcher.times import event_micros
from gig.v1 import events_pb2 as events_pb

Fold = TypeVar("Fold")
Handler = Callable[[Any, Records], None]


class Measures:
    """Folds the log of a market, in constant time for each event. ``measures[Nudges]`` is the state of a fold.

    Memory grows with live jobs and with the couriers of the last five weeks.
    """

    def __init__(self, parts: dict[str, Any] | None = None) -> None:
        """Continue the records and folds ``parts``, by name. By default, start with empty records and all folds."""
        parts = parts or {"records": Records()} | {name: fold() for name, fold in FOLDS.items()}
        self.records: Records = parts["records"]
        self._parts = parts
        self._folds = {fold: parts[name] for name, fold in FOLDS.items() if name in parts}
        # The records are updated before the folds that read them.
        self._handlers: dict[str, list[Handler]] = {kind: [update] for kind, update in RECORDING.items()}
        for fold, state in self._folds.items():
            for kind, method in handlers(fold):
                self._handlers.setdefault(kind, []).append(MethodType(method, state))

    def __getitem__(self, fold: type[Fold]) -> Fold:
        state: Fold = self._folds[fold]
        return state

    @property
    def sequence(self) -> int:
        """The sequence of the last event."""
        return self.records.sequence

    def fold(self, event: events_pb.Event) -> None:
        """Count one event. Raises ValueError for a time out of range."""
        records, kind = self.records, event.WhichOneof("body")
        records.now_us = now_us = event_micros(event.time)
        records.sequence = event.sequence
        if now_us >= records.next_due_us:
            self._catch_up(now_us)
        if kind in self._handlers:
            self._handle(kind, getattr(event, kind))
        records.delete_ended()

    def bring_to(self, now_us: int) -> None:
        """Count running time up to ``now_us``, which lies between the last event and the next one."""
        if now_us >= self.records.next_due_us:
            self._catch_up(now_us)
        calendar.count_all_time(self.records, now_us)
        self.records.now_us = now_us

    def _catch_up(self, now_us: int) -> None:
        """Handle everything that was due before now: reminders, the ends of hours, and the end of the week."""
        records = self.records
        for kind, reminder in records.due_reminders(now_us):
            self._handle(kind, reminder)
        while now_us >= records.week_end_us:
            if records.week_end_us:
                calendar.end_hours(records, records.week_end_us)
                self._handle(WEEK_ENDED, calendar.end_week(records))
                calendar.forget_couriers(records)
            records.week_end_us = calendar.week_end_after(records.week_end_us if records.couriers else now_us)
        if now_us >= records.work.hour_end_us:
            calendar.end_hours(records, now_us)
        records.set_next_due()

    def _handle(self, kind: str, body: Any) -> None:
        for handle in self._handlers.get(kind, ()):
            handle(body, self.records)

    def rename(self, person_id: str, pseudonym: str) -> None:
        """Replace the id of an erased person."""
        for part in self._parts.values():
            if isinstance(part, StoresPeople):
                part.rename(person_id, pseudonym)

    def to_json(self) -> str:
        self.records.distances.update()  # forgets the positions of couriers who have gone offline
        return stored.to_json(self._parts)

    @classmethod
    def from_json(cls, text: str) -> Measures:
        """Restore a snapshot. Raises ValueError if its records or folds have other fields or another version."""
        return cls(stored.from_json(text))
