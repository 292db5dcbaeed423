"""`gig cluster` says what is wrong with the names that it gets."""

import pytest
from typer.testing import CliRunner

from services.cli.failures import FAILED
from services.cli.main import app
from services.local.nats import LocalNats

UNKNOWN_WORKER = "there is no worker {!r}: see gig cluster status"
UNKNOWN_MARKET = "the directory has no market {!r}"


@pytest.mark.parametrize(("command", "message"), [("drain", UNKNOWN_WORKER), ("forget", UNKNOWN_MARKET)])
@pytest.mark.parametrize("name", ["nobody", "two words"])
def test_an_unknown_name_is_reported(nats: LocalNats, command: str, message: str, name: str) -> None:
    result = CliRunner().invoke(app(), ["cluster", command, name, "--nats", nats.urls()])
    assert (result.exit_code, result.stderr) == (FAILED, f"gig: {message.format(name)}\n")
