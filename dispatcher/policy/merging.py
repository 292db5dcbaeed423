"""Compare two edits of one policy, merge them, and write changes into a policy file.

``base`` is the policy from which both edits began. ``ours`` is the edit to publish, and ``theirs`` is the policy that
was published meanwhile.
"""

from __future__ import annotations

from typing import Any

import tomlkit
from google.protobuf import json_format
from google.protobuf.message import Message

from dispatcher.core.messages import copy_message
from dispatcher.core.validation.json_values import AS_STRINGS
from dispatcher.policy.defaults import fill_in
from dispatcher.policy.document import diff_policies
from dispatcher.policy.loading import ROW_KEYS
from dispatcher.policy.overrides import Tables, is_amount
from gig.v1.policy_pb2 import Policy

# --- Compare and merge


def find_undone_changes(base: Policy, ours: Policy, theirs: Policy) -> list[tuple[str, str, str, str]]:
    """Return their changes that our policy lacks: path, their value, our value, meaning."""
    return diff_policies(merge_policies(base, theirs, ours), ours, with_labels=True)


def merge_policies(base: Policy, ours: Policy, theirs: Policy) -> Policy:
    """Return a policy with the changes of both edits. If both have changed a parameter, it has our value."""
    tables = _merge(_read_policy(base), _read_policy(ours), _read_policy(theirs), "")
    return json_format.ParseDict(tables, Policy())


def _read_policy(policy: Policy) -> Tables:
    """Return the tables of a policy with this release's defaults, and without its version."""
    filled = copy_message(policy)
    fill_in(filled)
    filled.ClearField("version")
    return _to_tables(filled)


def _to_tables(message: Message) -> Tables:
    """Return a message as a policy file has it. Unlike in JSON, amounts are numbers."""
    tables = json_format.MessageToDict(message, preserving_proto_field_name=True)
    for field, value in message.ListFields():
        if is_amount(field):
            tables[field.name] = value
        elif field.message_type and field.message_type.full_name not in AS_STRINGS:
            tables[field.name] = list(map(_to_tables, value)) if field.is_repeated else _to_tables(value)
    return tables


def _merge(base: Any, ours: Any, theirs: Any, path: str) -> Any:
    """Return the merged value at a path. None stands for a value that is not set."""
    if ours == base:
        return theirs
    if theirs == base or ours is None or theirs is None:
        return ours

    if isinstance(ours, dict):
        paths = {name: f"{path}.{name}".removeprefix(".") for name in ours | theirs}
        return _merge_entries(base or {}, ours, theirs, paths)
    if path not in ROW_KEYS:
        return ours

    base, ours, theirs = (
        {tuple(map(row.get, ROW_KEYS[path])): row for row in rows or ()} for rows in (base, ours, theirs)
    )
    # The first row that fits a job counts, so keep the order of the side that has added or moved rows.
    keys = theirs | ours if list(ours) == list(base) else ours | theirs
    return list(_merge_entries(base, ours, theirs, dict.fromkeys(keys, path)).values())


def _merge_entries(base: Tables, ours: Tables, theirs: Tables, paths: dict[Any, str]) -> Tables:
    merged = {key: _merge(base.get(key), ours.get(key), theirs.get(key), path) for key, path in paths.items()}
    return {key: value for key, value in merged.items() if value is not None}


# --- Write


def write_changes(text: str, old: Policy, new: Policy) -> str:
    """Return the text of a policy file with the changes from ``old`` to ``new``. Its comments and its layout stay."""
    document = tomlkit.parse(text)
    if removed_paths := _write_table(document, _read_policy(old), _read_policy(new)):
        document["remove"] = list(dict.fromkeys([*document.get("remove", ()), *removed_paths]))
    return tomlkit.dumps(document)


def _write_table(table: Any, old: Tables, new: Tables) -> list[str]:
    """Change a table of a file, in place. Return the paths that it must no longer inherit."""
    removed_paths = []
    for name in old | new:
        value = new.get(name)
        if value == old.get(name):
            continue

        if value is None:
            table.pop(name, None)
            removed_paths.append(name)
        elif isinstance(value, dict) and name in old:
            table.setdefault(name, {})
            removed_paths += [f"{name}.{path}" for path in _write_table(table[name], old[name], value)]
        elif isinstance(value, list) and isinstance(value[0], dict) and len(table.get(name, ())) == len(value):
            for row, old_row, new_row in zip(table[name], old[name], value, strict=False):
                _write_table(row, old_row, new_row)  # rows inherit nothing
        else:
            table[name] = _to_item(value)
    return removed_paths


def _to_item(value: Any) -> Any:
    """Return a value in the inline form of TOML, which is valid at any depth."""
    if isinstance(value, dict):
        table = tomlkit.inline_table()
        table.update({name: _to_item(entry) for name, entry in value.items()})
        return table
    if isinstance(value, list):
        rows = tomlkit.array()
        rows.extend(map(_to_item, value))
        return rows
    return value
