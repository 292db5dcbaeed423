"""Generate the command-line reference from each command's help text."""

import inspect
from collections.abc import Iterator
from typing import Any

from typer.main import get_command

from docs.site.markdown import escape_cell, format_table
from services.cli.main import app

INTRODUCTION = """# Command line

Run any command with `--help` to see its usage. Most commands also accept `--json`, which limits
standard output to a single JSON object. The exit code is 0 on success, 1 on failure, 2 for invalid
arguments or settings, and 130 if the command is interrupted.
"""


def render_page() -> str:
    """Return the text of the page: a section for each command, with its arguments and options."""
    return "\n".join([INTRODUCTION, *_render_sections(get_command(app()), "gig", None)])


def _render_sections(command: Any, name: str, parent: Any) -> Iterator[str]:
    """Yield the section of a command, or the sections of all commands of a group."""
    context = command.make_context(name, [], parent=parent, resilient_parsing=True)
    if hasattr(command, "list_commands"):
        for child in command.list_commands(context):
            yield from _render_sections(command.get_command(context, child), f"{name} {child}", context)
        return

    yield f"## {name}\n"
    yield inspect.cleandoc(command.help or "") + "\n"

    rows = []
    for parameter in command.params:
        if record := parameter.get_help_record(context):
            usage, text = record
            rows.append((f"`{usage}`", escape_cell(text)))
    if rows:
        yield format_table(("argument or option", "meaning"), rows)
