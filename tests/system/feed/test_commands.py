"""Commands that use NATS say which user they need."""

import asyncio
from collections.abc import Sequence

import pytest

from services.local.nats import LocalNats
from tests.system.feed.gig_process import GIG


@pytest.mark.parametrize(
    ("command", "needed"),
    [
        (("feed", "run", "--database-url", "postgresql://"), "feed"),
        (("feed", "tail"), "feed"),
        (("cluster", "drain", "worker-1"), "operator"),
    ],
)
async def test_a_user_without_the_permissions_gets_the_reason(
    nats: LocalNats, command: Sequence[str], needed: str
) -> None:
    # In a process of its own, because some of these commands handle signals.
    process = await asyncio.create_subprocess_exec(
        GIG, *command, "--nats", nats.urls("edge"), stderr=asyncio.subprocess.PIPE
    )
    errors = (await process.communicate())[1].decode()
    assert process.returncode == 1
    assert "this NATS user does not have permission (permissions violation for publish" in errors
    assert f"set nats to the URL of the user {needed}" in errors
