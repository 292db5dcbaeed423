"""Make the SQL views of the schema gig_v1, which compute the tables from the log and its projections.

The columns that show fields follow from the catalogue. The files sql/<table>.sql compute the others.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from importlib import resources
from string import Template

from google.protobuf.descriptor import FieldDescriptor

from dispatcher.event_kinds import BODIES
from dispatcher.messages import descriptor_of
from dispatcher.tables.catalogue import CATALOGUE
from dispatcher.tables.catalogue.jobs import ANSWERS, JOBS, OFFERS
from dispatcher.tables.catalogue.people import PHASES_OF_SHIFT
from dispatcher.tables.columns import MARKET_ID, Column, Table, words_of
from dispatcher.tables.field_select import digits_of, field_select
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from gig.v1 import types_pb2 as types_pb

_EVENT = descriptor_of(events_pb.Event).fields_by_name
_KINDS = {body: _EVENT[body].number for body in BODIES}


def statements() -> Iterator[str]:
    """Yield the statements that create or update the role, functions and views."""
    yield _file("prepare")
    # A call of another function for each field would take much longer than the same text in both loops.
    yield _file("functions").replace("-- include next_field.sql", _file("next_field"))
    for table in CATALOGUE:
        columns = ", ".join(map(_shown, table.columns))
        yield f"CREATE OR REPLACE VIEW gig_v1.{table.name} AS SELECT {columns} FROM ({_query(table)}) AS rows"
        yield f"COMMENT ON VIEW gig_v1.{table.name} IS {_quoted(table.row)}"
        for column in table.columns:
            yield f"COMMENT ON COLUMN gig_v1.{table.name}.{column.name} IS {_quoted(column.text)}"
    yield _file("grant")


def _shown(column: Column) -> str:
    value = f"rows.{column.name}"
    if column.person:
        value = f"gig_protobuf.person({value}, rows.market_id, (SELECT keys FROM gig_protobuf.pseudonym_keys))"
    return f"{value}::{column.type.value} AS {column.name}"


def _query(table: Table) -> str:
    """Return the query of a table, with the real ids of people."""
    if not resources.files(__package__).joinpath("sql", f"{table.name}.sql").is_file():
        return field_select(table)
    return Template(_file(table.name)).substitute(_VALUES, phases=_phases() if table.name == "shifts" else "")


def _phases() -> str:
    return Template(_file("phases")).substitute(_VALUES)


def _file(name: str) -> str:
    return resources.files(__package__).joinpath("sql", f"{name}.sql").read_text("utf-8-sig")


def _quoted(text: str) -> str:
    escaped = text.replace("'", "''")
    return f"'{escaped}'"


def _array(values: Mapping[int, object], kind: str = "text") -> str:
    """Return an array with these values at these indices."""
    first, last = min(values), max(values)
    listed = ",".join(str(values.get(index, "NULL")) for index in range(first, last + 1))
    return f"'[{first}:{last}]={{{listed}}}'::{kind}[]"


def _numbers_of(field: str) -> str:
    """Return an array with the number of a field of this name, by the kind of event."""
    bodies: Iterable[tuple[int, FieldDescriptor | None]] = (
        (number, _EVENT[body].message_type.fields_by_name.get(field)) for body, number in _KINDS.items()
    )
    return _array({number: found.number for number, found in bodies if found is not None}, "int")


# Values for the files: queries of other tables, numbers of the contract, and words for the values of enums.
_MADE = replace(OFFERS, columns=tuple(column for column in OFFERS.columns if column.path or column == MARKET_ID))
_VALUES: Mapping[str, object] = {
    **_KINDS,
    "kinds": _array({number: body for body, number in _KINDS.items()}),
    "jobs": field_select(JOBS),
    "made": field_select(_MADE),
    "answers": field_select(ANSWERS),
    "postings_fields": _numbers_of("postings"),
    "job_fields": _numbers_of("job_id"),
    "review_fields": _numbers_of("review_id"),
    "digits": digits_of("currency_code"),
    "accounts": _array(words_of(types_pb.Account.DESCRIPTOR)),
    "price_lines": _array(words_of(types_pb.PriceLineKind.DESCRIPTOR)),
    "decision_kinds": _array(words_of(transparency_pb.DecisionKind.DESCRIPTOR)),
    "phases_of_shift": _array(dict(enumerate(PHASES_OF_SHIFT, 1))),
    "seconds_by_phase": ", ".join(
        f"coalesce(sum(extract(epoch FROM end_time - start_time)) FILTER (WHERE phase = '{phase}'), 0) AS {phase}_s"
        for phase in PHASES_OF_SHIFT
    ),
}
