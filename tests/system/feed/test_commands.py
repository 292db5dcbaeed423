"""`gig webhooks` adds, lists, tests and removes webhooks, and delivers dead letters again."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from typing import Any

import asyncpg
import pytest
from nats.aio.client import Client
from typer.testing import CliRunner

from gig.v1 import events_pb2 as events_pb
from services.cli.main import app
from services.feed.webhooks.sending import Retries
from services.feed.webhooks.subscriptions import IN_PROGRESS, Subscriptions
from services.local.nats import LocalNats
from tests.system.feed.feeding import delivering, feeding, new_market, stored, subscribed
from tests.system.feed.gig_process import GIG, gig
from tests.system.feed.receiving import accept, receiving

# Commands that take the id of a webhook.
BY_ID = ("remove", "enable", "test", "held", "dead")


async def run(nats: LocalNats, *arguments: str) -> tuple[int, str, str]:
    """Return the exit code, the output and the errors of a command of `gig webhooks`."""
    done = await asyncio.to_thread(CliRunner().invoke, app(), ["webhooks", *arguments, "--nats", nats.urls("feed")])
    return done.exit_code, done.stdout, done.stderr


async def test_a_webhook_gets_its_dead_letters_when_it_works_again(
    pool: asyncpg.Pool, client: Client, operator: Client, nats: LocalNats, busy_log: list[events_pb.Event]
) -> None:
    market = new_market()
    async with receiving(lambda _event: 500) as receiver:
        _, out, _ = await run(nats, "add", receiver.url, "--market", market, "--json")
        added = json.loads(out)
        receiver.secret = added["secret"]
        given_up = await operator.jetstream().subscribe(f"gig.dead.{added['id']}", ordered_consumer=True)
        await stored(pool, market, busy_log[:3])
        async with feeding(pool, client, market), delivering(client, Retries(attempts=1)):
            for _ in range(3):
                await given_up.next_msg(timeout=None)
        failed = await run(nats, "dead", added["id"], "--retry", "--allow-private")
        receiver.behaviour = accept
        tried = await run(nats, "test", added["id"], "--allow-private")
        delivered = await run(nats, "dead", added["id"], "--retry", "--allow-private", "--json")
    assert failed[0] == 1
    assert "3 events could not be delivered" in failed[2]
    assert tried[:2] == (0, "The endpoint accepted the event: HTTP 200.\n")
    assert (delivered[0], json.loads(delivered[1])) == (0, {"dead_letters": []})
    assert receiver.accepted[0]["type"] == "webhook_test"
    # The first two events are about the market, and keep their order. The third has another subject.
    assert [event["sequence"] for event in receiver.accepted[1:]] in ([1, 2, 3], [1, 3, 2], [3, 1, 2])
    assert added["id"] in (await run(nats, "list", "--json"))[1]
    assert (await run(nats, "remove", added["id"]))[0] == 0
    assert added["id"] not in (await run(nats, "list", "--json"))[1]


async def test_refused_events_hold_up_only_their_subjects_and_survive_a_restart(
    pool: asyncpg.Pool, client: Client, nats: LocalNats, busy_log: list[events_pb.Event]
) -> None:
    """One courier has more held events than the window, and more reviews than that are refused."""
    market, many, log = new_market(), IN_PROGRESS + 5, busy_log[:2]
    bodies = [{"courier_closing": {"courier_id": "bo"}}] * many
    bodies += [{"review_claimed": {"review_id": f"review-{number}"}} for number in range(many)]
    free = [{"courier_closing": {"courier_id": "cy"}}, {"job_queued": {"job_id": "job"}}, {"intake_resumed": {}}]
    log += [events_pb.Event(sequence=n, time=log[1].time, **body) for n, body in enumerate(bodies + free, 3)]

    def refuse(event: dict[str, Any]) -> int:
        return 400 if event["sequence"] == 3 or event["type"] == "review_claimed" else 200

    async with receiving(refuse) as receiver, subscribed(client, receiver, market) as (_, subscription):
        await stored(pool, market, log)
        async with feeding(pool, client, market), delivering(client, Retries(first_s=3600.0)):
            await receiver.until(2 + len(free))
            held = json.loads((await run(nats, "held", subscription.id, "--json"))[1])["held"]
        assert len(receiver.ids) == 2 + len(free)
        receiver.behaviour = accept
        async with delivering(client):
            await receiver.until(len(log))
    assert [(row["events"], row["reason"]) for row in held if "person" in row["subject"]] == [(many, "HTTP 400")]
    of_bo = [event["sequence"] for event in receiver.accepted if 3 <= event["sequence"] < 3 + many]
    assert of_bo == list(range(3, 3 + many))


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["add", "ftp://example.org"], "must begin with https:// or http://"),
        (["add", "https://example.org", "--kind", "job"], "--kind job: there is no such kind of event"),
        (["add", "https://example.org", "--market", "a b"], "must be 1 to 64 letters, digits or ._-"),
        (["remove", "0123456789ab"], "there is no webhook 0123456789ab"),
        *(([name, "http://127.0.0.1/"], "there is no webhook http://127.0.0.1/") for name in BY_ID),
    ],
)
async def test_a_wrong_argument_ends_the_command_with_the_reason(
    nats: LocalNats, arguments: Sequence[str], reason: str
) -> None:
    code, _, errors = await run(nats, *arguments)
    assert code in (1, 2)
    assert reason in errors


@pytest.mark.parametrize(
    ("command", "needed"),
    [
        (("feed", "run", "--database-url", "postgresql://"), "feed"),
        (("feed", "tail"), "feed"),
        (("webhooks", "list"), "feed"),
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
    assert "this user of the NATS servers may not do this (permissions violation for publish" in errors
    assert f"set nats to the URL of the user {needed}" in errors


async def test_a_webhook_for_an_unknown_market_and_a_private_address_is_added_with_warnings(
    client: Client, nats: LocalNats
) -> None:
    subscriptions = await Subscriptions.open(client.jetstream())
    await subscriptions.allow_private(False)
    code, out, errors = await run(nats, "add", "http://localhost:9/", "--market", "pariss", "--json")
    await subscriptions.remove(json.loads(out)["id"])
    assert code == 0
    assert "--market pariss: the feed has published no events of this market yet" in errors
    assert "is in a private network: start `gig webhooks run` with --allow-private" in errors


async def test_a_trial_reaches_private_networks_if_the_running_process_does(client: Client, nats: LocalNats) -> None:
    async with receiving() as receiver, subscribed(client, receiver, new_market()) as (_, subscription):
        async with gig("webhooks", "run", "--nats", nats.urls("feed")):
            refused = await run(nats, "test", subscription.id)
        async with gig("webhooks", "run", "--nats", nats.urls("feed"), "--allow-private"):
            accepted = await run(nats, "test", subscription.id)
    assert "start `gig webhooks run` with --allow-private" in refused[2]
    assert accepted[:2] == (0, "The endpoint accepted the event: HTTP 200.\n")
