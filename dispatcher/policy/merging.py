"""Perform a three-way merge of concurrent policy edits, and write the changes back to a policy file.

``base`` is the common ancestor, ``ours`` is the edit being published, and ``theirs`` is the policy that was published
in the meantime.
"""

from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import tomlkit
from google.protobuf import json_format
from google.protobuf.message import Message

from dispatcher.core.price_lists import SURCHARGE_FIELDS
from dispatcher.core.toml_files import parse_toml, read_toml_text
from dispatcher.core.validation.json_values import AS_STRINGS
from dispatcher.policy.defaults import with_defaults
from dispatcher.policy.document import Difference, diff_policies, list_parameters, strip_indices
from dispatcher.policy.durations import convert_durations, to_file_duration
from dispatcher.policy.loading import DEFAULT, ROW_KEYS, load, preset_names
from dispatcher.policy.overrides import Tables, is_amount
from dispatcher.policy.retention import RETENTION_FIELDS
from gig.v1 import pb

_TRAVEL_MODELS = frozenset(field.name for field in pb.TravelPolicy.DESCRIPTOR.oneofs_by_name["model"].fields)

# --- Compare and merge


def find_undone_changes(base: pb.Policy, ours: pb.Policy, theirs: pb.Policy) -> list[Difference]:
    """Return each of their changes that is missing from our policy, as a difference from their value to ours."""
    filled = with_defaults(ours)  # as in the merge, so that a default does not count as their change
    return diff_policies(merge_policies(base, theirs, ours), filled, with_labels=True)


def find_own_values(latest: pb.Policy, preset: pb.Policy) -> list[Difference]:
    """Return the values that a market has set itself and that publishing a preset would reset.

    They are its differences from the preset that it is named after, or else from the default one.
    """
    base = load(latest.name if latest.name in preset_names() else DEFAULT, latest)
    base.time_zone = latest.time_zone
    rows = find_undone_changes(base, preset, latest)
    return [row for row in rows if row.path not in ("name", "description")]


def find_removed_parameters(before: pb.Policy, after: pb.Policy) -> list[str]:
    """Return the paths of the parameters that ``after`` omits, unless their defaults give the same values."""
    # A row whose key was edited in place, as when a tariff is renamed, has not been omitted.
    if {each.path for each in list_parameters(before)} <= {each.path for each in list_parameters(after)}:
        return []

    changed = {(row.old_row, strip_indices(row.path)) for row in diff_policies(before, with_defaults(after))}
    removed = (row for row in diff_policies(before, after) if not row.after)
    return [row.path for row in removed if (row.old_row, strip_indices(row.path)) in changed]


def find_base(history: Sequence[pb.PolicyPublication], file_id: str) -> int:
    """Return the index of the latest publication from a file's path, falling back to the market's first policy."""
    return max((index for index, entry in enumerate(history) if entry.file_id == file_id), default=0)


def find_conflicts(
    history: Sequence[pb.PolicyPublication], file_id: str, merged: pb.Policy, latest: pb.Policy, *, has_gaps: bool
) -> list[Difference]:
    """Return the difference from their value to ours wherever a merge may overwrite a value the author has not seen.

    Files get moved, copied and restored, so the path is only a hint as to the base. A change is safe only if it does
    not conflict with any publication that the file could have been based on.

    Args:
        history: The market's publications, oldest first.
        file_id: An identifier for the file's path.
        merged: The result of ``merge_policies`` for the file, using the base from ``find_base``.
        latest: The announced policy if there is one, otherwise the policy in force.
        has_gaps: Whether publications are missing from the history.
    """
    start = find_base(history, file_id)
    if has_gaps and not start:
        return diff_policies(latest, merged, with_labels=True)

    # The file may since have been published from another path or, if its path is new, without a path at all.
    bases = [entry.policy for entry in history[start:] if entry.file_id or not start]
    rows = [row for base in bases for row in find_undone_changes(base, merged, latest)]

    # Restoring an old copy to the same path would bring back values that others have since replaced.
    for before, after in pairwise(history):
        if after.file_id != file_id:
            reverted = merge_policies(after.policy, before.policy, latest)
            rows += diff_policies(merge_policies(reverted, merged, latest), merged, with_labels=True)
    return list(dict.fromkeys(rows))


def merge_policies(base: pb.Policy, ours: pb.Policy, theirs: pb.Policy) -> pb.Policy:
    """Return a policy that combines both edits. If both changed the same parameter, our value wins."""
    tables = _merge(_read_policy(base), _read_policy(ours), _read_policy(theirs), "")
    return json_format.ParseDict(tables, pb.Policy())


def _read_policy(policy: pb.Policy) -> Tables:
    """Convert a policy to tables, filling in the current release's defaults and dropping the version."""
    filled = with_defaults(policy)
    filled.ClearField("version")
    return _to_tables(filled)


def _to_tables(message: Message) -> Tables:
    """Convert a message to its policy file representation. Unlike in protobuf JSON, amounts are numbers."""
    tables = json_format.MessageToDict(message, preserving_proto_field_name=True)
    for field, value in message.ListFields():
        if is_amount(field):
            tables[field.name] = value
        elif field.message_type and field.message_type.full_name not in AS_STRINGS:
            tables[field.name] = list(map(_to_tables, value)) if field.is_repeated else _to_tables(value)
    return tables


def _merge(base: Any, ours: Any, theirs: Any, path: str) -> Any:
    """Return the merged value at a path. None represents an unset value."""
    if ours == base:
        return theirs
    if theirs == base or ours is None or theirs is None:
        return ours

    if isinstance(ours, dict):
        paths = {name: f"{path}.{name}".removeprefix(".") for name in ours | theirs}
        merged = _merge_entries(base or {}, ours, theirs, paths)
        if path == "travel" and len(_TRAVEL_MODELS & merged.keys()) > 1:  # only one travel model is allowed
            return {name: value for name, value in merged.items() if name in ours or name not in _TRAVEL_MODELS}
        return merged
    if path not in ROW_KEYS:
        return ours

    base, ours, theirs = (
        {str([*map(row.get, ROW_KEYS[path])]): row for row in rows or ()} for rows in (base, ours, theirs)
    )
    keys = _merge_order(list(base), list(ours), list(theirs))
    return list(_merge_entries(base, ours, theirs, dict.fromkeys(keys, path)).values())


def _merge_order(base: list[Any], ours: list[Any], theirs: list[Any]) -> list[Any]:
    """Return the row keys from both sides, in our order if we reordered any rows, and otherwise in theirs.

    The first row that matches a job wins, so a row found only on the other side is kept ahead of its successor.
    """
    has_moved = [key for key in ours if key in base] != [key for key in base if key in ours]
    keys, others = (list(ours), theirs) if has_moved else (list(theirs), ours)

    position = len(keys)
    for key in reversed(others):
        if key in keys:
            position = keys.index(key)
        else:
            keys.insert(position, key)
    return keys


def _merge_entries(base: Tables, ours: Tables, theirs: Tables, paths: dict[Any, str]) -> Tables:
    merged = {key: _merge(base.get(key), ours.get(key), theirs.get(key), path) for key, path in paths.items()}
    return {key: value for key, value in merged.items() if value is not None}


# --- Write


def export_policy(name_or_path: str) -> str:
    """Return the text of a policy file that gives the same policy without any other file. Raise PolicyError."""
    if name_or_path in preset_names():
        return f'extends = "{name_or_path}"\n'

    policy = load(name_or_path)
    text = Path(name_or_path).read_text("utf-8-sig")
    if tomlkit.parse(text).get("extends") in (None, *preset_names()):
        return text
    base = _find_preset(Path(name_or_path))
    return tomlkit.dumps(_restate_over_preset(policy, base)) if base else format_policy(policy)


def _find_preset(path: Path) -> str | None:
    """Return the preset that a valid policy file extends, directly or through other files."""
    base: str | None = parse_toml(read_toml_text(path)).get("extends")
    return base if base is None or base in preset_names() else _find_preset(path.parent / base)


def _restate_over_preset(policy: pb.Policy, preset: str) -> Tables:
    """Return tables that state a whole policy, but inherit the preset's travel model and retention if it has them.

    A running market keeps its own values for those unless a file states them.
    """
    tables, base = _to_file_tables(policy), _to_file_tables(load(preset))
    removed_paths = list(base)
    if tables["travel"] == base["travel"]:
        del tables["travel"]
        removed_paths.remove("travel")

    if "privacy" in tables and "privacy" in base:
        inherited = {name for name in RETENTION_FIELDS if tables["privacy"].get(name) == base["privacy"].get(name)}
        tables["privacy"] = {name: value for name, value in tables["privacy"].items() if name not in inherited}
        removed_paths.remove("privacy")
        removed_paths += [f"privacy.{name}" for name in base["privacy"] if name not in inherited]
    return {"extends": preset, "remove": removed_paths} | tables


def format_policy(policy: pb.Policy) -> str:
    """Return the text of a policy file that states every parameter of a policy, and extends nothing."""
    return tomlkit.dumps(_to_file_tables(policy))


def write_changes(text: str, old: pb.Policy, new: pb.Policy) -> str:
    """Apply the changes from ``old`` to ``new`` to a policy file's text, preserving its comments and layout."""
    document = tomlkit.parse(text)
    if removed_paths := _write_table(document, _to_file_tables(old), _to_file_tables(new)):
        document["remove"] = list(dict.fromkeys([*document.get("remove", ()), *removed_paths]))
    return tomlkit.dumps(document)


def _to_file_tables(policy: pb.Policy) -> Tables:
    return convert_durations(_read_policy(policy), to_file_duration)


def _write_table(table: Any, old: Tables, new: Tables) -> list[str]:
    """Update a TOML table in place, and return the paths that it must no longer inherit."""
    removed_paths = []
    for name in old | new:
        value = new.get(name)
        if value == old.get(name):
            continue

        if name == "extras" and any(field in table for field in SURCHARGE_FIELDS):  # these are among the extras
            for field in (*SURCHARGE_FIELDS, name):
                table.pop(field, None)

        if value is None:
            table.pop(name, None)
            removed_paths.append(name)
        elif isinstance(value, dict) and name in old:
            table.setdefault(name, {})
            removed_paths += [f"{name}.{path}" for path in _write_table(table[name], old[name], value)]
            if name == "straight_line":  # a table with its own speeds inherits nothing, so write all of it
                _write_table(table[name], {}, value)
        elif isinstance(value, list) and isinstance(value[0], dict) and len(table.get(name, ())) == len(value):
            for row, old_row, new_row in zip(table[name], old[name], value, strict=False):
                _write_table(row, old_row, new_row)  # rows do not inherit, so removed paths can be ignored
        else:
            table[name] = _to_item(value)
    return removed_paths


def _to_item(value: Any) -> Any:
    """Convert a value to inline TOML, which is valid at any nesting depth."""
    if isinstance(value, dict):
        table = tomlkit.inline_table()
        table.update({name: _to_item(entry) for name, entry in value.items()})
        return table
    if isinstance(value, list):
        rows = tomlkit.array()
        rows.extend(map(_to_item, value))
        return rows
    return value
