"""`gig feed`: publish market events to NATS and print them as they arrive."""

import re
from datetime import timedelta
from typing import Annotated

import typer
from nats.aio.client import Client

from dispatcher.core.events import EVENT_KINDS
from dispatcher.log.event_texts import format_event_line
from services.cli import options
from services.cli.failures import USAGE, fail, warn
from services.feed import streams
from services.feed.checkpoints import find_unpublished_markets
from services.feed.messages import CONTENT_TYPES, Format, body_to_json, parse_event, read_events
from services.feed.processes import USER, run_feed, run_until_stopped
from services.runtime import logs
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import nats_connection
from services.runtime.settings import MARKET, PATTERNS
from services.runtime.tasks import run_process

feed_app = typer.Typer(help="Publish market events to NATS, or follow the feed.", no_args_is_help=True)

UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}

Markets = Annotated[
    list[str] | None,
    typer.Option("--market", help="Only this market. Repeatable.", show_default="all markets"),
]
Kinds = Annotated[
    str | None,
    typer.Option("--kind", help="Only these event types, separated by commas.", show_default="all types"),
]
FormatName = Annotated[str, typer.Option("--format", help="Message format: json or protobuf.")]
Since = Annotated[
    str | None,
    typer.Option(
        help="How far back to start: a duration such as 90s, 10m, 2h or 7d, or an event's sequence number in its "
        "market.",
        show_default="new events only",
    ),
]
EventsAsJson = Annotated[bool, typer.Option("--json", help="Print one JSON object per line.")]


@feed_app.command()
@options.with_settings(
    *options.NATS,
    *options.DISCOVERY,
    "database_url",
    "http_address",
    kind=ClusterSettings,
    texts={
        **options.STATUS_ADDRESS,
        "database_url": "URL of the PostgreSQL server that stores the event logs. Required.",
    },
)
def run(settings: ClusterSettings, market: Markets = None, form: FormatName = "json") -> None:
    """Continuously publish events from the markets in a database to the GIG_EVENTS stream.

    After a restart, publishing resumes where it left off. /metrics, /healthz and /readyz are served at --http-address.
    """
    if not settings.database_url:
        fail("database_url: set --database-url to the database that stores the event logs", USAGE)

    logs.set_up()
    run_process(run_feed(settings, validate_markets(market), _parse_format(form)))


@feed_app.command()
@options.with_settings(*options.NATS, kind=ClusterSettings)
async def tail(
    settings: ClusterSettings,
    market: Markets = None,
    kind: Kinds = None,
    since: Since = None,
    as_json: EventsAsJson = False,
) -> None:
    """Print events as they arrive, one per line, until interrupted."""
    markets = validate_markets(market)
    kinds = parse_kinds(kind)
    start = _parse_since(since)

    async with nats_connection(settings, "tail", USER) as client:
        await warn_of_unpublished(client, markets)
        await run_until_stopped(client, _print_events(client, streams.filter_subjects(markets, kinds), start, as_json))


async def _print_events(client: Client, filters: list[str], since: timedelta | int | None, as_json: bool) -> None:
    async for message in read_events(client, filters, since):
        headers = message.headers or {}
        if as_json:
            line = body_to_json(message.subject, headers, message.data).decode()
        else:
            market_id = streams.parse_subject_market(message.subject)
            line = f"{market_id} {format_event_line(parse_event(headers, message.data))}"
        print(line, flush=True)


async def warn_of_unpublished(client: Client, markets: list[str]) -> None:
    """Warn about markets with no published events. The ID may be mistyped, or the market may not have started yet."""
    for market_id in await find_unpublished_markets(client.jetstream(), markets):
        warn(f"--market {market_id}: the feed has not published any events for this market yet; check the ID")


def validate_markets(markets: list[str] | None) -> list[str]:
    """Validate and return the --market IDs, exiting with a usage error if any is invalid."""
    for market_id in markets or ():
        if not re.fullmatch(MARKET, market_id):
            fail(f"--market {market_id}: an ID {PATTERNS[MARKET]}", USAGE)
    return markets or []


def parse_kinds(text: str | None) -> list[str]:
    """Parse a comma-separated list of event kinds, exiting with a usage error if any is unknown."""
    kinds = [kind.strip() for kind in text.split(",")] if text else []
    for kind in kinds:
        if kind not in EVENT_KINDS:
            fail(f"--kind {kind}: unknown event kind; choose from {', '.join(sorted(EVENT_KINDS))}", USAGE)
    return kinds


def _parse_format(text: str) -> Format:
    for message_format in CONTENT_TYPES:
        if message_format == text:
            return message_format
    fail(f"--format {text}: choose {' or '.join(CONTENT_TYPES)}", USAGE)


def _parse_since(text: str | None) -> timedelta | int | None:
    """Parse --since as either a duration to look back or an event sequence number."""
    if text is None:
        return None

    match = re.fullmatch(r"([0-9]{1,9})([smhd]?)", text)
    if match is None:
        fail(f"--since {text}: must be a duration such as 10m or 2h, or an event sequence number", USAGE)

    count = int(match[1])
    unit = match[2]
    return timedelta(**{UNITS[unit]: count}) if unit else count
