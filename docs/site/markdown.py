"""Helpers for formatting Markdown tables."""

import re
from collections.abc import Iterable, Sequence

SPECIAL_CHARACTER = re.compile(r"([\\*_<>\[\]|])")


def escape_cell(text: str) -> str:
    """Return a text for one cell of a table. Words in backticks become code, and all others are shown as they are."""
    parts = " ".join(text.split()).split("`")
    # Every second part lies outside backticks.
    for index in range(0, len(parts), 2):
        parts[index] = SPECIAL_CHARACTER.sub(r"\\\1", parts[index])
    return "`".join(parts)


def format_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table, followed by an empty line. Cells are Markdown."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines) + "\n"
