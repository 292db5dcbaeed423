"""Apply a policy file's overrides to the policy it inherits from, by merging, replacing or removing parameters."""

from collections.abc import Iterator
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor

from dispatcher.core.errors import PolicyError
from dispatcher.core.formatting import shorten_for_error
from dispatcher.core.messages import get_descriptor
from dispatcher.core.validation import Violation
from dispatcher.core.validation.json_values import AS_STRINGS, find_json_violations, index_json_fields
from gig.v1 import pb

# A parsed TOML document, or one of its tables.
Tables = dict[str, Any]
POLICY = get_descriptor(pb.Policy)
# Setting the tax rate in either unit replaces the inherited rate.
TAX_FIELDS = ("tax_basis_points", "tax_millionths")


def is_amount(field: FieldDescriptor) -> bool:
    """Return whether a parameter is an amount of money. Amounts are the only int64 parameters in a policy."""
    return bool(field.type == FieldDescriptor.TYPE_INT64 and field.containing_type.full_name not in AS_STRINGS)


def apply_overrides(inherited: Tables, overrides: Tables, origin: str) -> Tables:
    """Remove the paths in ``overrides["remove"]`` from the inherited tables, then apply the remaining overrides.

    Tables are merged, while lists and scalars are replaced. Setting a oneof, such as the travel model, replaces it too.

    Raises:
        PolicyError: A name is unknown, a value has the wrong type, or the currency changes but amounts are inherited.
    """
    changes = dict(overrides)
    removed_paths = changes.pop("remove", [])
    violations = [*_removal_violations(removed_paths), *find_json_violations(changes, POLICY)]
    if violations:
        raise PolicyError.from_violations(origin, violations)

    before = inherited.get("currency_code")
    if any(field.name in TAX_FIELDS for field in _by_field(changes, POLICY)):
        removed_paths = [*removed_paths, *TAX_FIELDS]
    for path in removed_paths:
        inherited = _remove_path(inherited, path.split("."))
    tables = _merge(inherited, changes, POLICY)

    after = tables.get("currency_code")
    if before and after and before != after:
        amounts = dict.fromkeys(_find_inherited_amounts(tables, changes, POLICY))
        if amounts:
            text = f"changes from {before} to {after}, so set or remove each inherited amount: {', '.join(amounts)}"
            raise PolicyError.from_violations(origin, [("currency_code", text)])

    return tables


def _table_type(field: FieldDescriptor) -> Descriptor | None:
    """Return the message type of a table or a list's rows, or None for scalars, timestamps and durations."""
    kind: Descriptor | None = field.message_type
    return None if kind is None or kind.full_name in AS_STRINGS else kind


def _by_field(table: Tables, kind: Descriptor) -> dict[FieldDescriptor, Any]:
    return {index_json_fields(kind)[name]: value for name, value in table.items()}


def _merge(inherited: Tables, changes: Tables, kind: Descriptor) -> Tables:
    merged = dict(inherited)
    for field, value in _by_field(changes, kind).items():
        if field.containing_oneof:
            for choice in field.containing_oneof.fields:
                if choice.name != field.name:
                    merged.pop(choice.name, None)

        table_type = _table_type(field)
        if table_type is not None and isinstance(value, dict):
            merged[field.name] = _merge(inherited.get(field.name) or {}, value, table_type)
        else:
            merged[field.name] = value
    return merged


def _find_inherited_amounts(merged: Tables, changes: Tables, kind: Descriptor, prefix: str = "") -> Iterator[str]:
    """Yield the path of each amount that ``changes`` does not set, skipping zeros, which suit any currency."""
    stated = _by_field(changes, kind)
    for field, value in _by_field(merged, kind).items():
        path = prefix + field.name
        table_type = _table_type(field)
        is_replaced = field in stated and (table_type is None or field.is_repeated)
        if value is None or is_replaced:
            continue

        if table_type is not None:
            tables = value if field.is_repeated else [value]
            for table in tables:
                yield from _find_inherited_amounts(table, stated.get(field, {}), table_type, f"{path}.")
        elif is_amount(field) and value not in (0, "0"):
            yield path


def _removal_violations(paths: object) -> Iterator[Violation]:
    if not isinstance(paths, list) or not all(isinstance(path, str) for path in paths):
        yield "remove", 'must be a list of names, such as ["surge", "jobs.tip_window"]'
        return

    for path in paths:
        kind: Descriptor | None = POLICY
        for name in path.split("."):
            if kind is None or name not in kind.fields_by_name:
                hint = "remove the whole list or value"
                if kind:
                    hint = f"choose from {', '.join(kind.fields_by_name)}"
                yield "remove", f"there is no parameter {shorten_for_error(path)!r}: {hint}"
                break

            field = kind.fields_by_name[name]
            kind = None if field.is_repeated else _table_type(field)


def _remove_path(tables: Tables, path: list[str]) -> Tables:
    """Return a copy of the tables with the value at a path removed, if it exists."""
    name, *rest = path
    if rest and tables.get(name) is not None:
        return tables | {name: _remove_path(tables[name], rest)}
    return {key: value for key, value in tables.items() if key != name}
