"""Check that lookup tables have no missing or unknown keys.

If you add an event, command or eligibility filter and forget to update a table, the error appears at import time rather
than on the first request that needs the entry.
"""

from collections.abc import Collection, Iterable, Mapping
from enum import Enum, IntEnum
from typing import Any

from dispatcher.core.messages import value_names


class Numbers(dict[int, str]):
    """A mapping from a protobuf enum's numbers to its value names."""


class IncompleteTable(LookupError):
    """A lookup table has missing or unexpected keys, which the message lists."""


def require_exhaustive[Keyed: Collection[Any]](
    table: Keyed, needed: Iterable[Any], what: str, without: Collection[Any] = ()
) -> Keyed:
    """Check that ``table`` has exactly the required keys, and return it.

    Args:
        table: A mapping or a set.
        needed: The required keys: names, classes, Enum members, or a protobuf enum's ``Numbers``.
        what: A description of the table's contents, used in the error message.
        without: The keys that are exempt from having an entry.

    Raises:
        IncompleteTable: A key is missing or unknown, or has an entry despite being exempt.
    """
    names = needed if isinstance(needed, Numbers) else {}
    keys = set(table)
    required = set(needed)
    exempt = set(without)
    problems = (
        (required - keys - exempt, "has no entry for", "add one, or list the key as exempt"),
        ((keys | exempt) - required, "has keys that do not exist", "remove them, or correct their spelling"),
        (keys & exempt, "has entries for exempt keys", "remove the entry or the exemption"),
    )

    sentences = []
    for wrong_keys, problem, remedy in problems:
        if wrong_keys:
            key_list = ", ".join(sorted(_format_key(key, names) for key in wrong_keys))
            sentences.append(f"The table of {what} {problem}: {key_list}; {remedy}.")

    if sentences:
        raise IncompleteTable(" ".join(sentences))
    return table


def require_known_keys[Keyed: Collection[Any]](table: Keyed, existing: Collection[Any], what: str) -> Keyed:
    """Return ``table``, or raise IncompleteTable if it has a key that is not in ``existing``.

    Use this for tables that do not need an entry for every key.
    """
    return require_exhaustive(table, existing, what, without=set(existing) - set(table))


def check_same_members(kind: type[Enum], contract: Any, without: Collection[str] = ()) -> None:
    """Check that an Enum has the same members as a protobuf enum, ignoring the unspecified value.

    Args:
        kind: The Python Enum. For an IntEnum, the numbers must match as well.
        contract: The protobuf enum.
        without: The protobuf value names, minus their prefix, that do not need a member.

    Raises:
        IncompleteTable: The members differ.
    """
    numbers = {name.upper(): number for number, name in value_names(contract).items() if number}
    require_exhaustive(
        {member.name for member in kind}, numbers, f"members of {kind.__name__} for the contract", without
    )

    if issubclass(kind, IntEnum):
        pairs = {(member.name, member.value) for member in kind}
        require_known_keys(pairs, numbers.items(), f"numbers of {kind.__name__}")


def get_enum_numbers(enum: Any) -> Numbers:
    """Map a protobuf enum's numbers to their names, omitting the unspecified value 0."""
    return Numbers((number, name) for name, number in enum.items() if number)


def find_subclasses[Base](namespace: Mapping[str, Any], base: type[Base]) -> tuple[type[Base], ...]:
    """Return a module's subclasses of ``base`` in definition order. ``namespace`` is the module's ``vars()``."""
    classes = [value for value in namespace.values() if isinstance(value, type)]
    return tuple(cls for cls in classes if issubclass(cls, base) and cls is not base)


def _format_key(key: Any, names: Mapping[Any, str]) -> str:
    if key in names:
        return names[key]
    if isinstance(key, Enum):
        return key.name
    return key.__name__ if isinstance(key, type) else str(key)
