"""Column and table types for the analytics export, with helpers that derive columns from protobuf fields."""

from dataclasses import dataclass
from enum import Enum

from google.protobuf.descriptor import EnumDescriptor, FieldDescriptor
from google.protobuf.message import Message

from dispatcher.core.messages import get_descriptor, get_enum_prefix, resolve_path
from dispatcher.core.redaction.people import FREE_TEXT_FIELDS, PERSON_ID_FIELDS


class Type(Enum):
    """A column type. Each value is the PostgreSQL type name."""

    TEXT = "text"
    INTEGER = "bigint"
    NUMBER = "double precision"
    BOOLEAN = "boolean"
    TIME = "timestamp with time zone"


@dataclass(frozen=True, slots=True)
class Column:
    """A column definition.

    Attributes:
        text: The description, including the unit.
        path: The path of the source field in the table's record, or empty for a computed column.
        person: Whether the column contains person IDs, which are replaced with pseudonyms.
    """

    name: str
    type: Type
    text: str
    path: str = ""
    person: bool = False


@dataclass(frozen=True, slots=True)
class Table:
    """A table definition.

    Attributes:
        row: A description of what each row represents.
        time: The time column that `gig tables` uses to filter rows.
        record: The protobuf message that the columns come from: one of the market's record types, or gig.v1.Event.
    """

    name: str
    row: str
    time: str
    record: type[Message]
    columns: tuple[Column, ...]


# The first column of every table.
MARKET_ID = Column("market_id", Type.TEXT, "The market.")
_TYPES = {
    FieldDescriptor.CPPTYPE_STRING: Type.TEXT,
    FieldDescriptor.CPPTYPE_ENUM: Type.TEXT,
    FieldDescriptor.CPPTYPE_BOOL: Type.BOOLEAN,
    FieldDescriptor.CPPTYPE_DOUBLE: Type.NUMBER,
}
_MESSAGE_TYPES = {"google.protobuf.Timestamp": Type.TIME, "google.protobuf.Duration": Type.NUMBER}


def field_column(record: type[Message], name: str, path: str, text: str) -> Column:
    """Define a column from a protobuf field, raising ValueError for a free-text field.

    The column type is derived from the field type. Durations are converted to seconds, and enum values to names.
    """
    field = resolve_path(get_descriptor(record), path)[-1]
    if field.name in FREE_TEXT_FIELDS:
        raise ValueError(f"{path}: free-text fields cannot be exported")

    if field.message_type is not None:
        column_type = _MESSAGE_TYPES[field.message_type.full_name]
    else:
        column_type = _TYPES.get(field.cpp_type, Type.INTEGER)
    return Column(name, column_type, text, path, person=field.name in PERSON_ID_FIELDS)


def get_enum_words(enum: EnumDescriptor) -> dict[int, str]:
    """Map an enum's values to lower-case names without the prefix, omitting 0 (unspecified)."""
    prefix = get_enum_prefix(enum)
    return {value.number: value.name.removeprefix(prefix).lower() for value in enum.values if value.number}
