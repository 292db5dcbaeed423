"""A group of commands that imports the module of a command only when the command or its help is needed."""

from __future__ import annotations

from collections.abc import Iterable
from importlib.metadata import EntryPoint
from typing import Any

import typer
import typer.main
from typer.core import TyperCommand, TyperGroup

from services.cli.extras import missing_extra_reported
from services.cli.failures import USAGE, fail


class LazyCommand(TyperCommand):
    """A command that is not imported yet.

    ``line``: its help text in the list of commands. ``panel``: the title above it there.
    """

    def __init__(self, entry: EntryPoint, line: str, panel: str) -> None:
        super().__init__(entry.name, help=line, rich_help_panel=panel)
        self._entry = entry

    def load(self) -> Any:
        """Import and return the command, which may be a group."""
        parent = typer.Typer(add_completion=False, rich_markup_mode="markdown")
        parent.callback()(lambda: None)  # with a callback, Typer makes a group even for a single command
        code = self._entry.load()
        if isinstance(code, typer.Typer):
            parent.add_typer(code, name=self._entry.name)
        else:
            parent.command(name=self._entry.name)(code)
        group: Any = typer.main.get_command(parent)
        return group.commands[self._entry.name]


class LazyGroup(TyperGroup):
    """A group that loads each command when it is needed."""

    def __init__(self, lazy_commands: Iterable[LazyCommand], **attributes: Any) -> None:
        super().__init__(**attributes)
        for command in lazy_commands:
            self.add_command(command)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        command = super().get_command(ctx, cmd_name)
        if isinstance(command, LazyCommand):
            command = self.commands[cmd_name] = command.load()
        return command

    def format_help(self, ctx: Any, formatter: Any) -> None:
        """Write the list of commands without importing them."""
        listing = TyperGroup(
            name=self.name,
            help=self.help,
            params=self.params,
            commands=dict(self.commands),
            rich_markup_mode=self.rich_markup_mode,
        )
        listing.format_help(ctx, formatter)

    def invoke(self, ctx: Any) -> Any:
        with missing_extra_reported():
            try:
                return super().invoke(ctx)
            except typer.BadParameter as error:
                error.message = error.message.removeprefix("Value error, ")  # from Pydantic, which Typer uses
                raise
            except UnicodeEncodeError as error:
                if error.encoding != "utf-8":
                    raise
                fail(f"{error.object!a} is not valid UTF-8: check the encoding of your terminal", USAGE)
