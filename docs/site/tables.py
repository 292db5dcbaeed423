"""Generate the reference for the analytics tables from their column definitions."""

from collections.abc import Iterator

from docs.site.markdown import escape_cell, format_table
from services.analysis.tables.catalogue import CATALOGUE

INTRODUCTION = """# Tables

`gig tables` exports these tables to files or loads them into a PostgreSQL schema. See
[Analyse the data](../guides/experiments.md#analyse-the-data) for instructions.

Table and column names are stable, and new columns are only ever added at the end of a table. Values
that do not apply to a row are `NULL`. Personal IDs are pseudonymised unless you request the real ones.
"""


def render_page() -> str:
    """Return the text of the page: a section for each table, with its columns."""
    return "\n".join([INTRODUCTION, *_render_sections()])


def _render_sections() -> Iterator[str]:
    for definition in CATALOGUE:
        yield f"## {definition.name}\n"
        yield f"{definition.row} `--since` and `--until` filter on `{definition.time}`.\n"
        rows = [(f"`{column.name}`", column.type.value, escape_cell(column.text)) for column in definition.columns]
        yield format_table(("column", "type", "meaning"), rows)
