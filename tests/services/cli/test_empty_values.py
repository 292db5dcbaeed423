"""An unset shell variable never widens a command: every option and argument but free text rejects an empty value."""

from collections.abc import Iterator
from typing import Any

import pytest
import typer.main
from typer.testing import CliRunner

from services.cli.failures import USAGE
from services.cli.main import app

FREE_TEXT = {
    "init": {"firm", "office_phone"},
    "invite": {"name", "phone"},
    "job place": {"reference", "contact", "phone", "notes"},
    "month settle": {"reference"},
}


def list_commands(group: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    for name in group.commands:
        command = group.get_command(None, name)
        if hasattr(command, "commands"):
            yield from list_commands(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


def test_only_free_text_may_be_empty() -> None:
    for name, command in list_commands(typer.main.get_command(app())):
        accepted = set()
        earlier_arguments: list[str] = []
        for parameter in command.params:
            if parameter.param_type_name == "argument":
                words = [*earlier_arguments, ""]
                earlier_arguments.append("1")
            elif parameter.is_flag:
                continue
            else:
                words = [f"{parameter.opts[0]}="]

            try:
                command.make_context(name, words)
                accepted.add(parameter.name)
            except typer.BadParameter as error:
                if "is empty" not in error.message:
                    accepted.add(parameter.name)
        assert accepted == FREE_TEXT.get(name, set()), name


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["month", "settle", "--person", "", "--write-off", "--yes"], "--person"),
        (["month", "settle", "--write-off", "--yes"], "either --person or --all"),
        (["job", "cancel", "--state", "queued", "--text", " ", "--reason", "closed"], "--text"),
        (["courier", "admit", "bo", "--reason", "seen", "--document", "licence:2031-03-31"], "REFERENCE"),
        (["courier", "admit", "bo", "--reason", "seen", "--document", "licence:L-1:"], "empty part"),
    ],
)
def test_a_forgotten_value_stops_the_command(arguments: list[str], error: str) -> None:
    result = CliRunner().invoke(app(), arguments)
    assert (result.exit_code, error in result.stderr) == (USAGE, True), result.stderr
