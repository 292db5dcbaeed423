"""Save and restore snapshots of the measures as JSON."""

from __future__ import annotations

from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, get_args, get_type_hints
from zlib import crc32

from pydantic import BaseModel, ConfigDict, create_model

from dispatcher.measures.fold import FOLDS
from dispatcher.measures.records.records import Records

# Increase this version when records or folds count differently with the same fields.
VERSION = 5
# A log can hold NaN and infinite values.
CONFIG = ConfigDict(ser_json_inf_nan="constants")


@cache
def _form(version: int) -> tuple[str, type[BaseModel]]:
    """Return the name of a snapshot's form, which changes with the version and with every field, and its model."""
    parts: dict[str, type[Any]] = {"records": Records, **FOLDS}
    shape = crc32(repr([(name, _shape(part)) for name, part in parts.items()]).encode())
    parts_of_model: dict[str, Any] = {name: (part, ...) for name, part in parts.items()}
    return f"{version}-{shape:08x}", create_model("Stored", __config__=CONFIG, form=(str, ...), **parts_of_model)


def _shape(kind: Any) -> Any:
    """Return the names and types of a dataclass's fields, with those of the dataclasses inside."""
    if is_dataclass(kind):
        types = get_type_hints(kind)
        return [(field.name, _shape(types[field.name])) for field in fields(kind)]
    return str(kind), [_shape(inner) for inner in get_args(kind)]


def to_json(parts: dict[str, Any]) -> str:
    form, model = _form(VERSION)
    return model.model_construct(form=form, **parts).model_dump_json()


def from_json(text: str) -> dict[str, Any]:
    """Return records and folds by name. Raises ValueError if the snapshot has another form."""
    form, model = _form(VERSION)
    if not text.startswith(f'{{"form":"{form}",'):
        raise ValueError("the snapshot of the measures has another form")
    stored = model.model_validate_json(text)
    return {name: getattr(stored, name) for name in model.model_fields if name != "form"}
