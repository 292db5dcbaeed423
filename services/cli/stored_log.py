"""Open an event log from a running server, a data directory or a file."""

from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager
from datetime import UTC, tzinfo
from pathlib import Path

import asyncpg

from dispatcher.core.errors import DispatchError
from dispatcher.log.ack_log import Ack
from dispatcher.log.files import read_log, replay_error
from dispatcher.log.pay_tables import PayTableCheck, check_pay_tables
from dispatcher.log.store import LogReader, LogStore, list_market_ids, open_pool
from dispatcher.log.verification import LogVerifier, verify_log
from dispatcher.policy.defaults import time_zone_after
from gig.v1 import pb
from services.backups.destination import back_up_before_migration
from services.cli.failures import warn
from services.cli.output import show_progress
from services.local.postgres import EmbeddedPostgres, EmbeddedPostgresError
from services.runtime.settings import Settings

CONNECT_TIMEOUT_S = 10.0
# Reads a stored log's events, either all of them or only those that a command needs.
Read = Callable[[LogReader], AsyncIterator[pb.Event]]


@contextmanager
def run_database(dsn: str, settings: Settings) -> Iterator[str]:
    """Yield ``dsn`` if it is set. Otherwise, run the embedded database for the duration and yield its URL."""
    if dsn:
        yield dsn
        return

    postgres = EmbeddedPostgres(settings.data_dir, settings.postgres_bin)
    postgres.start()
    try:
        yield postgres.dsn
    finally:
        postgres.stop()


@asynccontextmanager
async def open_database(dsn: str, settings: Settings, size: int) -> AsyncIterator[asyncpg.Pool]:
    """Yield a connection pool for the database from ``run_database``, after applying any migrations."""
    with run_database(dsn, settings) as url:
        await back_up_before_migration(settings, url)
        pool = await open_pool(url, size)
        try:
            yield pool
        finally:
            await pool.close()


async def find_stored_database(settings: Settings) -> str:
    """Return the server's database URL, or an empty string if it uses an embedded database that is not running.

    Raises EmbeddedPostgresError if there is no database.
    """
    dsn = settings.database_url or await find_running_database(settings.data_dir / "database.url")
    if not dsn and not (settings.data_dir / "postgres").exists():
        raise EmbeddedPostgresError(
            f"there is no log in {settings.data_dir}: set --data-dir to the server's, or set --database-url"
        )
    return dsn


@asynccontextmanager
async def open_stored_log(settings: Settings) -> AsyncIterator[LogStore]:
    """Open the market's log over a single connection.

    If the embedded database is not running, it is started for the duration of the command.

    Raises:
        EmbeddedPostgresError: There is no log.
        SettingsError: The settings specify more than one market.
    """
    market_id = settings.only_market
    async with open_database(await find_stored_database(settings), settings, size=1) as pool:
        yield LogStore(pool, market_id)


@asynccontextmanager
async def open_log_as_of_now(settings: Settings) -> AsyncIterator[LogReader]:
    """Open a consistent snapshot of the market's log. Reads are unaffected by a concurrent erasure."""
    async with open_stored_log(settings) as store, store.as_of_now() as log:
        yield log


async def find_running_database(file: Path) -> str:
    """Return the database URL stored in ``file``, or an empty string if the file is missing or the database is down.

    The file can be stale, because a server that is killed leaves it behind.
    """
    if not file.exists():
        return ""

    dsn = file.read_text("utf-8-sig")
    try:
        connection = await asyncpg.connect(dsn, timeout=CONNECT_TIMEOUT_S)
    except OSError:
        return ""
    await connection.close()
    return dsn


async def verify_stored(settings: Settings, acknowledged: Iterable[Ack]) -> LogVerifier:
    """Check the market's whole log, and compare it with the acknowledgements that clients received."""
    async with open_log_as_of_now(settings) as log:
        return await verify_log(log.read(), acknowledged)


async def check_stored_log(
    store: LogStore, verifier: LogVerifier, on_event: Callable[[pb.Event], object] = lambda _event: None
) -> PayTableCheck:
    """Check a market's log with ``verifier`` and its pay projections in one pass. Return the projections' result."""
    async with check_pay_tables(store) as tables:
        with show_progress("checking", await fetch_log_length(tables.log)) as report:
            async for event in tables.log.read():
                on_event(event)
                verifier.check(event)
                await tables.add(event)
                report(event.sequence)
        await tables.finish()

    verifier.finish()
    return tables


async def fetch_log_length(log: LogReader) -> int:
    """Return the number of events. If the log is empty, raise a DispatchError that lists the existing markets."""
    length = await log.length()
    if not length:
        market_ids = ", ".join(await list_market_ids(log.database)) or "none"
        text = f"there is no market {log.market_id!r} in this database: set --market (existing markets: {market_ids})"
        raise DispatchError("MARKET_NOT_FOUND", text, market_id=log.market_id)
    return length


def format_log_name(source: Path | None, settings: Settings) -> str:
    """Return a display name for a log file, or for the market's log if ``source`` is None."""
    return f"Market {settings.only_market!r}" if source is None else str(source)


async def read_log_events(
    source: Path | None, settings: Settings, label: str, read: Read = LogReader.read
) -> AsyncIterator[pb.Event]:
    """Yield a log's events while showing a progress bar.

    Args:
        source: A log file, which is always read in full, or None to read the market's log from the database.
        settings: The settings that identify the market's log.
        label: The progress bar's label.
        read: Selects the events to read from the database.
    """
    if source is not None:
        with show_progress(label) as report:
            for count, event in enumerate(read_log(source), 1):
                if count == 1 and event.market_opened.simulated:
                    warn(f"{source} is simulated: it comes from a replay or a demo, not from real work")
                yield event
                report(count)
        return

    async with open_log_as_of_now(settings) as log:
        with show_progress(label, await fetch_log_length(log)) as report:
            async for event in read(log):
                yield event
                report(event.sequence)


async def apply_log(
    apply: Callable[[pb.Event], None],
    source: Path | None,
    settings: Settings,
    label: str,
    read: Read = LogReader.read,
) -> None:
    """Call ``apply`` on each event in a log. If a call fails, raise a DamagedLog that identifies the event."""
    async for event in read_log_events(source, settings, label, read):
        try:
            apply(event)
        except Exception as error:
            raise replay_error(settings.only_market, event, error) from error


async def find_log_time_zone(source: Path | None, settings: Settings) -> tzinfo:
    """Return the time zone in effect at the end of a log file or the market's log. This reads every event."""
    zone: tzinfo = UTC
    async for event in read_log_events(source, settings, "finding the time zone"):
        zone = time_zone_after(event, zone)
    return zone
