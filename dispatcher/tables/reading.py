"""Read the columns that show fields from a record."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from operator import attrgetter
from typing import Any

from google.protobuf.descriptor import FieldDescriptor

from dispatcher.currencies import digits_of
from dispatcher.messages import descriptor_of
from dispatcher.tables.columns import Column, Table, fields_on, words_of
from dispatcher.times import SECOND, micros, span

Read = Callable[[Any], Any]


def row_reader(table: Table, columns: Iterable[Column], start: str = "") -> Callable[[Any], list[Any]]:
    """Return a function that reads these columns from a record of the table.

    Times are microseconds since the Unix epoch. A value is None if its message is absent, and for empty texts, enums
    without a value, and removed positions. ``start``: a path to a part of the record, which the function takes instead;
    all columns must show fields of this part.
    """
    skipped = start.count(".") + 1 if start else 0
    part = _Part()
    for place, column in enumerate(columns):
        part.add(fields_on(descriptor_of(table.record), column.path)[skipped:], place)
    empty = [None] * part.size

    def read(record: Any) -> list[Any]:
        row: list[Any] = empty.copy()
        part.fill(row, record)
        return row

    return read


class _Part:
    """The columns that show fields of one message, and those of the messages inside it. Each is read once for a row."""

    def __init__(self) -> None:
        # Most columns are times or texts. Reading them without a function for each is faster.
        self._times: list[tuple[int, str]] = []
        self._texts: list[tuple[int, str]] = []
        self._fields: list[tuple[int, Read]] = []
        self._inside: dict[str, _Part] = {}
        self.size = 0

    def add(self, path: list[FieldDescriptor], place: int) -> None:
        """Add a column. ``path``: the fields that lead to its value. ``place``: where it stands in the row."""
        field, *more = path
        self.size += 1
        if more:
            self._inside.setdefault(field.name, _Part()).add(more, place)
        elif field.is_repeated:
            self._fields.append((place, lambda record: next(iter(getattr(record, field.name)), None)))
        elif field.message_type is not None and field.message_type.name == "Timestamp":
            self._times.append((place, field.name))
        elif field.type == field.TYPE_STRING:
            self._texts.append((place, field.name))
        else:
            self._fields.append((place, _field_reader(field)))

    def fill(self, row: list[Any], record: Any) -> None:
        """Write the values of the columns into the row. Those of absent messages stay None."""
        for place, name in self._times:
            if record.HasField(name):
                row[place] = micros(getattr(record, name))
        for place, name in self._texts:
            row[place] = getattr(record, name) or None
        for place, read in self._fields:
            row[place] = read(record)
        for name, part in self._inside.items():
            if record.HasField(name):
                part.fill(row, getattr(record, name))


def _field_reader(field: FieldDescriptor) -> Read:
    name, enum = field.name, field.enum_type
    if enum is not None:
        words = words_of(enum)
        return lambda record: words.get(getattr(record, name))
    if field.message_type is not None:
        return lambda record: span(getattr(record, name)) / SECOND if record.HasField(name) else None
    if field.containing_type.name == "Position":  # a removed position has two zeros
        return lambda record: getattr(record, name) if record.latitude or record.longitude else None
    if field.containing_type.name == "Money" and name == "digits":  # the log omits it
        return lambda money: digits_of(money.currency_code)
    return attrgetter(name)
