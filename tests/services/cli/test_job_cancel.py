"""`gig job cancel` tells a script when some of the selected jobs are still open."""

import asyncio

import pytest
from typer.testing import CliRunner

from dispatcher import policy
from services.cli.failures import FAILED
from services.cli.main import app
from tests.support.hand_market import hand_market
from tests.support.kit import HERE
from tests.support.signing import WALLET
from tests.support.stream import place_request


@pytest.mark.parametrize("options", [(), ("--json",)])
async def test_a_selection_over_the_limit_fails_until_no_job_is_left(pool, postgres, tmp_path, monkeypatch, options):
    monkeypatch.setattr("services.worker.methods.interventions.MAX_ITEMS", 1)
    async with hand_market(pool, postgres, tmp_path, policy.load("plain")) as market:
        for client_id in ("ann", "ben"):
            await market.jobs.PlaceJob(place_request(client_id, HERE))
        server = ("--target", f"127.0.0.1:{market.port}", "--token", WALLET.token("operator", "olu"))
        arguments = ["job", "cancel", "--state", "queued", "--reason", "flood", *options, *server]

        first = await asyncio.to_thread(CliRunner().invoke, app(), arguments)
        assert (first.exit_code, "1 more item left" in first.stderr) == (FAILED, True)

        second = await asyncio.to_thread(CliRunner().invoke, app(), arguments)
        assert (second.exit_code, second.stderr) == (0, "")
