"""Each setting is declared once, and every command that uses it has the same option for it."""

import json
from typing import Any

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.policy.document import list_parameters
from services.cli.main import app
from services.cli.options import ATTENTION
from services.runtime.settings import Settings


def options_of(name: str) -> dict[str, str]:
    """Return the help texts of a command's options."""
    group: Any = get_command(app())
    command = group.get_command(None, name)
    return {option: parameter.help for parameter in command.params for option in parameter.opts}


@pytest.mark.parametrize("command", ["serve", "config"])
def test_a_command_that_takes_all_settings_has_an_option_for_each(command: str) -> None:
    wanted = {f"--{name.replace('_', '-')}": field.description for name, field in Settings.model_fields.items()}
    assert wanted.items() <= options_of(command).items()


def test_a_setting_has_the_same_option_in_every_command() -> None:
    assert {options_of(command)["--data-dir"] for command in ("serve", "backup", "observe", "token")} == {
        Settings.model_fields["data_dir"].description
    }


def test_the_help_of_a_worker_says_what_it_requires_and_names_no_default_market() -> None:
    worker = options_of("worker")
    assert "embedded" not in worker["--database-url"]
    for option in ("--database-url", "--market"):
        assert "Required" in worker[option]
    for command in (["worker"], ["job", "list"], ["policy", "publish"]):
        shown = CliRunner().invoke(app(), [*command, "--help"], env={"COLUMNS": "200"}).stdout
        assert "default: main" not in shown


def test_what_needs_attention_is_set_where_it_is_found() -> None:
    names = {f"--{name.replace('_', '-')}" for name in ATTENTION}
    assert names <= options_of("serve").keys() & options_of("worker").keys()
    assert names.isdisjoint(options_of("edge"))


def test_the_command_receives_the_value_of_the_option() -> None:
    printed = CliRunner().invoke(app(), ["config", "--capacity", "7", "--json"])
    assert json.loads(printed.stdout)["capacity"] == {"value": 7, "origin": "flag"}


def test_values_are_shown_with_their_units() -> None:
    printed = CliRunner().invoke(app(), ["config", "--http-body-seconds", "30"], env={"COLUMNS": "120"})
    (line,) = (line for line in printed.stdout.splitlines() if "http_body_seconds" in line)
    assert line.split() == ["http_body_seconds", "30.0", "seconds", "flag"]


def test_a_narrow_terminal_shows_the_name_of_every_setting_in_full() -> None:
    printed = CliRunner().invoke(app(), ["config"], env={"COLUMNS": "80"})
    assert Settings.model_fields.keys() <= set(printed.stdout.split())


def test_a_log_file_that_does_not_exist_is_named() -> None:
    refused = CliRunner().invoke(app(), ["measures", "/nowhere"], env={"COLUMNS": "80"})
    assert refused.exit_code == 1
    assert refused.stderr.strip() == "gig: /nowhere does not exist"


def test_a_narrow_terminal_shows_the_name_of_every_parameter_in_full() -> None:
    printed = CliRunner().invoke(app(), ["policy", "show", "city"], env={"COLUMNS": "80"})
    assert {parameter.path for parameter in list_parameters(policy.load("city"))} <= set(printed.stdout.split())
