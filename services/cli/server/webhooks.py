"""`gig webhooks`: deliver events to HTTP endpoints."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated
from urllib.parse import urlsplit

import typer
from nats.aio.client import Client
from nats.js import JetStreamContext
from rich.table import Table

from dispatcher.core.formatting import plural
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail, warn
from services.cli.output import print_table
from services.cli.server.feed import Kinds, Markets, valid_kinds, valid_markets, warn_of_unpublished
from services.feed import streams
from services.feed.processes import USER, run_webhooks
from services.feed.webhooks import undelivered
from services.feed.webhooks.sending import REQUEST_LIMIT_S, Retries, Sender, trial_event
from services.feed.webhooks.subscriptions import ID, Subscription, Subscriptions
from services.feed.webhooks.undelivered import Undelivered, dead_letters, held_events
from services.runtime import logs
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import connected
from services.runtime.outbound import private_address_of
from services.runtime.tasks import run_process

webhooks_app = typer.Typer(help="Deliver events to HTTP endpoints.", no_args_is_help=True)


def _valid_id(text: str | None) -> str | None:
    """Return the id of a webhook from an argument. An invalid id ends the command."""
    if text is not None and not re.fullmatch(ID, text):
        fail(f"there is no webhook {text}: `gig webhooks list` shows the ids of the existing ones", USAGE)
    return text


Id = Annotated[
    str, typer.Argument(help="Id of the webhook, from `gig webhooks list`.", metavar="ID", callback=_valid_id)
]
AnyId = Annotated[
    str | None,
    typer.Argument(help="Id of a webhook.", metavar="ID", show_default="all webhooks", callback=_valid_id),
]
AllowPrivate = Annotated[
    bool, typer.Option("--allow-private", help="Also deliver to endpoints in private networks and on this machine.")
]
AllowPrivateToo = Annotated[
    bool,
    typer.Option(
        "--allow-private",
        help="Also send to private networks and to this machine.",
        show_default="as `gig webhooks run`",
    ),
]
DEFAULT = Retries()
HELD_COLUMNS = ("webhook", "subject", "events", "first", "reason")

Attempts = Annotated[int, typer.Option(help="Attempts to deliver an event before it becomes a dead letter.", min=1)]
LongestWait = Annotated[float, typer.Option(help="Longest wait between two attempts, in seconds.", min=0.01)]
RequestLimit = Annotated[float, typer.Option(help="Seconds in which an endpoint must respond.", min=0.01)]
Retry = Annotated[bool, typer.Option("--retry", help="Deliver them once more, and remove those that are accepted.")]
with_nats = options.with_settings(*options.NATS, kind=ClusterSettings)


@webhooks_app.command()
@options.with_settings(
    *(*options.NATS, *options.ANNOUNCED, "http_address"), kind=ClusterSettings, texts=options.STATUS_ADDRESS
)
def run(
    settings: ClusterSettings,
    allow_private: AllowPrivate = False,
    attempts: Attempts = DEFAULT.attempts,
    longest_wait: LongestWait = DEFAULT.longest_s,
    request_limit: RequestLimit = REQUEST_LIMIT_S,
) -> None:
    """Deliver events to all webhooks, until it is stopped. Run one such process.

    --http-address serves /metrics, /healthz and /readyz.
    """
    logs.set_up()
    retries = Retries(attempts, min(DEFAULT.first_s, longest_wait), longest_wait)
    run_process(run_webhooks(settings, retries, allow_private=allow_private, limit_s=request_limit))


@webhooks_app.command()
@with_nats
async def add(
    url: Annotated[str, typer.Argument(help="Address of the endpoint: https://…", metavar="URL")],
    settings: ClusterSettings,
    market: Markets = None,
    kind: Kinds = None,
    as_json: options.Json = False,
) -> None:
    """Add a webhook that gets events from now on. Prints its id, and the secret to check its signatures."""
    _check_url(url)
    markets, kinds = valid_markets(market), valid_kinds(kind)
    async with _opened(settings) as (subscriptions, client):
        await warn_of_unpublished(client, markets)
        address = await private_address_of(urlsplit(url).hostname or "")
        if address and not await subscriptions.allows_private():
            warn(f"{address} is in a private network: start `gig webhooks run` with --allow-private to deliver there")
        added = await subscriptions.add(url, markets, kinds)
        if as_json:
            print(json.dumps({"id": added.id, "secret": added.secret}))
        else:
            typer.echo(f"Added webhook {added.id}. The secret of its signatures is {added.secret}")


@webhooks_app.command("list")
@with_nats
async def list_webhooks(settings: ClusterSettings, as_json: options.Json = False) -> None:
    """List the webhooks, without their secrets."""
    async with _opened(settings) as (subscriptions, _client):
        found = await subscriptions.all()
        if as_json:
            print(json.dumps({"webhooks": [_described(one) for one in found]}))
        elif found:
            table = Table("id", "URL", "markets", "kinds", "state")
            for one in found:
                markets, kinds = ", ".join(one.markets) or "all", ", ".join(one.kinds) or "all"
                table.add_row(
                    one.id, one.url, markets, kinds, f"disabled: {one.disabled}" if one.disabled else "active"
                )
            print_table(table)
        else:
            typer.echo("There are no webhooks. `gig webhooks add URL` adds one.")


@webhooks_app.command()
@with_nats
async def remove(webhook: Id, settings: ClusterSettings) -> None:
    """Remove a webhook. Events that it did not get yet are not delivered."""
    async with _opened(settings) as (subscriptions, _client):
        await subscriptions.remove(webhook)


@webhooks_app.command()
@with_nats
async def enable(webhook: Id, settings: ClusterSettings) -> None:
    """Continue a webhook that is disabled because its endpoint responded with 410. It gets all events since then."""
    async with _opened(settings) as (subscriptions, _client):
        await subscriptions.set_disabled(webhook, "")


@webhooks_app.command("test")
@with_nats
async def send_trial(webhook: Id, settings: ClusterSettings, allow_private: AllowPrivateToo = False) -> None:
    """Send a signed event of the type webhook_test to a webhook, and print the response."""
    async with _opened(settings) as (subscriptions, _client):
        event_id, body = trial_event()
        async with Sender(allow_private=allow_private or await subscriptions.allows_private()) as sender:
            response = await sender.send(await subscriptions.get(webhook), event_id, body)
        if not response.accepted:
            fail(f"the endpoint did not accept the event: {response}", FAILED)
        typer.echo(f"The endpoint accepted the event: {response}.")


@webhooks_app.command()
@with_nats
async def held(settings: ClusterSettings, webhook: AnyId = None, as_json: options.Json = False) -> None:
    """List the subjects whose events wait for a refused one, with the first event and the number of events."""
    async with _opened(settings) as (subscriptions, client):
        rows = []
        for one in [await subscriptions.get(webhook)] if webhook else await subscriptions.all():
            by_subject: dict[str, list[Undelivered]] = {}
            async for event in held_events(client.jetstream(), one.id):
                for subject in event.subjects:
                    by_subject.setdefault(subject, []).append(event)
            for subject, events in by_subject.items():
                first = min(events, key=lambda event: event.number)
                reason = first.reason or "waited for an earlier event"
                rows.append((one.id, subject, len(events), first.event_id, reason))
        if as_json:
            print(json.dumps({"held": [dict(zip(HELD_COLUMNS, row, strict=True)) for row in rows]}))
        elif rows:
            print_table(Table(*HELD_COLUMNS), rows)
        else:
            typer.echo("No events are held.")


@webhooks_app.command()
@with_nats
async def dead(
    settings: ClusterSettings,
    webhook: AnyId = None,
    retry: Retry = False,
    allow_private: AllowPrivateToo = False,
    as_json: options.Json = False,
) -> None:
    """List the events that could not be delivered, with the reasons, or deliver them again."""
    async with _opened(settings) as (subscriptions, client):
        context = client.jetstream()
        letters = [letter async for letter in dead_letters(context, webhook or streams.ANY)]
        if retry:
            known = {one.id: one for one in await subscriptions.all()}
            async with Sender(allow_private=allow_private or await subscriptions.allows_private()) as sender:
                letters = [one for one in letters if not await _delivered(context, sender, known, one)]
        rows = [{"webhook": one.subscription_id, "event": one.event_id, "reason": one.reason} for one in letters]
        if as_json:
            print(json.dumps({"dead_letters": rows}))
        elif letters:
            print_table(Table("webhook", "event", "reason"), (row.values() for row in rows))
        if retry and letters:
            fail(f"{plural(len(letters), 'event')} could not be delivered", FAILED)
        if not letters and not as_json:
            typer.echo("There are no undelivered events.")


async def _delivered(
    context: JetStreamContext, sender: Sender, known: dict[str, Subscription], letter: Undelivered
) -> bool:
    """Deliver a dead letter once more, and return whether the endpoint accepted it."""
    subscription, body = known.get(letter.subscription_id), await undelivered.body_of(context, letter, held=False)
    if subscription is None or body is None or not (await sender.send(subscription, letter.event_id, body)).accepted:
        return False
    await undelivered.remove(context, letter)
    return True


@asynccontextmanager
async def _opened(settings: ClusterSettings) -> AsyncIterator[tuple[Subscriptions, Client]]:
    async with connected(settings, "webhooks command", USER) as client:
        yield await Subscriptions.open(client.jetstream()), client


def _check_url(url: str) -> None:
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:  # the port is not a number
        valid = False
    if not valid:
        fail(f"URL {url}: must begin with https:// or http:// and name a host", USAGE)


def _described(subscription: Subscription) -> dict[str, object]:
    return {
        "id": subscription.id,
        "url": subscription.url,
        "markets": subscription.markets,
        "kinds": subscription.kinds,
        "disabled": subscription.disabled,
    }
