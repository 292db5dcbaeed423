"""Keep identifiers out of the names of files and columns, which the report repeats."""

from __future__ import annotations

import re

# An e-mail address, a UUID, or a number as long as a phone's.
_IDENTIFIER = re.compile(r"[^\s@]{1,64}@[\w.-]+|[0-9a-z]{8}(-[0-9a-z]{4}){3}-[0-9a-z]{12}|\d{9,}", re.IGNORECASE)
# A number with decimals, a date or a time.
_VALUE = re.compile(r"\d[.,:/-]\d")


def redacted_name(name: str) -> str:
    """Return the name of a file without the identifiers in it."""
    stem, dot, suffix = name.rpartition(".")
    return _IDENTIFIER.sub("…", stem) + dot + _IDENTIFIER.sub("…", suffix)


def column_names(first_line: tuple[str, ...]) -> tuple[str, ...]:
    """Return the cells of an unknown file's first line, or "…" for each if the line looks like data."""
    is_data = any(_IDENTIFIER.search(cell) or _VALUE.search(cell) for cell in first_line)
    return ("…",) * len(first_line) if is_data else first_line
