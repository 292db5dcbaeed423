"""Commands end with one sentence for failures that users can fix, and with a traceback for all others."""

import asyncpg
import pytest
import typer

from dispatcher.core.errors import PolicyError
from dispatcher.log.backup import BackupError
from dispatcher.log.files import LogFileError
from geo.travel.roads.files import RoadsError
from services.cli.failures import FAILED, INTERRUPTED, USAGE, exit_on_error
from services.cli.main import exit_on_missing_extra
from services.edge.auth.keys import KeysError
from services.local.postgres import EmbeddedPostgresError
from services.runtime.metrics import PortTaken
from services.runtime.settings import SettingsError

ENDED = {
    **dict.fromkeys((SettingsError, PolicyError, KeysError, asyncpg.ClientConfigurationError), USAGE),
    **dict.fromkeys((BackupError, EmbeddedPostgresError, LogFileError, RoadsError, PortTaken), FAILED),
    **dict.fromkeys((ConnectionRefusedError, PermissionError, asyncpg.PostgresError), FAILED),
}


@pytest.mark.parametrize("error", ENDED, ids=lambda error: error.__name__)
def test_a_failure_that_users_can_fix_ends_with_one_sentence(
    error: type[Exception], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(typer.Exit) as end, exit_on_error():
        raise error("this is the cause")
    assert end.value.exit_code == ENDED[error]
    errors = capsys.readouterr().err
    assert errors.startswith("gig: ")
    assert "this is the cause" in errors


def test_an_error_of_a_file_names_the_file_and_the_cause(tmp_path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(typer.Exit), exit_on_error():
        tmp_path.read_bytes()
    assert capsys.readouterr().err == f"gig: {tmp_path}: Is a directory\n"


def test_an_interruption_has_its_own_exit_code() -> None:
    with pytest.raises(typer.Exit) as end, exit_on_error():
        raise KeyboardInterrupt
    assert end.value.exit_code == INTERRUPTED


def test_an_exit_keeps_its_code() -> None:
    with pytest.raises(typer.Exit) as end, exit_on_error():
        raise typer.Exit(7)
    assert end.value.exit_code == 7


@pytest.mark.parametrize("error", [ValueError("x"), ModuleNotFoundError("x", name="polars.missing"), AssertionError()])
def test_any_other_error_is_raised_as_it_is(error: Exception) -> None:
    with pytest.raises(type(error)) as raised, exit_on_missing_extra(), exit_on_error():
        raise error
    assert raised.value is error
