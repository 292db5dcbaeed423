"""SQL helpers for loading query and migration files, running transactions and rewriting stored records in place."""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from functools import cache
from importlib import resources
from typing import Any

import asyncpg
from google.protobuf.message import Message

from dispatcher.core.messages import serialise_if_changed

# A standalone or pooled connection.
type Connection = asyncpg.Connection | asyncpg.pool.PoolConnectionProxy
type Database = Connection | asyncpg.Pool

# Errors raised when the database is unreachable or rejects a statement. asyncpg raises InternalClientError if a
# connection breaks in the middle of a response.
DATABASE_ERRORS = (asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError, OSError, TimeoutError)

# SQLSTATE classes of errors in the server or the connection: connection, resources, operator, system and internal.
SERVER_ERROR_CLASSES = frozenset({"08", "53", "57", "58", "XX"})
# The classes that a retry can cure also include transaction state (as on a replica), rollbacks and locks.
TEMPORARY_ERROR_CLASSES = SERVER_ERROR_CLASSES | {"25", "40", "55"}

# The idle timeout after which PostgreSQL aborts a short transaction. The lock_market query uses the same timeout.
SILENCE_LIMIT_S = 3


def is_outage(error: BaseException) -> bool:
    """Return whether an error comes from the database and may pass, unlike a missing permission or an invalid value."""
    if isinstance(error, asyncpg.PostgresError) and error.sqlstate is not None:
        return str(error.sqlstate)[:2] in TEMPORARY_ERROR_CLASSES
    return isinstance(error, DATABASE_ERRORS)


@cache
def query(name: str) -> str:
    """Return a query's SQL. In the files under ``queries/``, each query is preceded by a ``-- name: <name>`` line."""
    queries = _load_queries()
    return queries[name].replace("{log_end}", queries["log_end"])


@cache
def _load_queries() -> dict[str, str]:
    queries: dict[str, str] = {}
    for text in _read_sql_files("queries").values():
        _heading, *sections = text.split("\n-- name: ")
        for section in sections:
            name, _, statement = section.partition("\n")
            assert name not in queries, f"duplicate query name {name}"
            queries[name] = statement

    return queries


def _read_sql_files(folder: str) -> dict[str, str]:
    """Return the contents of each SQL file in one of this package's directories, keyed by file name."""
    files = resources.files("dispatcher.log").joinpath(folder).iterdir()
    return {file.name: file.read_text("utf-8-sig") for file in files if file.name.endswith(".sql")}


async def fetch_only_row(database: Database, name: str, *arguments: object) -> asyncpg.Record:
    """Run a query that always returns exactly one row, and return that row."""
    row = await database.fetchrow(query(name), *arguments)
    assert row is not None, f"the query {name} returned no row"
    return row


def load_migrations() -> list[tuple[int, str]]:
    """Return a (number, SQL) pair for each migration, in order."""
    return sorted((int(name.split("_")[0]), text) for name, text in _read_sql_files("migrations").items())


@asynccontextmanager
async def transaction(connection: Connection, **options: Any) -> AsyncIterator[None]:
    """Run the block in a transaction, rolling back and re-raising on error. ``options`` are passed to asyncpg.

    Unlike asyncpg's own context manager, this never masks the original exception with a rollback failure, which would
    make a cancelled task mistake its cancellation for an outage and retry.
    """
    open_transaction = connection.transaction(**options)
    await open_transaction.start()

    try:
        yield
    except BaseException:
        try:
            await open_transaction.rollback()
        except DATABASE_ERRORS:
            with suppress(asyncpg.InterfaceError):  # already returned to the pool
                connection.terminate()
        raise

    await open_transaction.commit()


@asynccontextmanager
async def short_transaction(pool: asyncpg.Pool) -> AsyncIterator[Connection]:
    """Start a transaction that PostgreSQL aborts if it is idle for SILENCE_LIMIT_S seconds.

    Otherwise, a process that loses connectivity would keep its row locks until TCP times out, which can take hours.
    """
    async with pool.acquire() as connection, transaction(connection):
        await connection.execute(f"SET LOCAL idle_in_transaction_session_timeout = '{SILENCE_LIMIT_S}s'")
        yield connection


@asynccontextmanager
async def require_replication(connection: Connection) -> AsyncIterator[None]:
    """Raise QueryCanceledError after the block if a commit in it did not wait for the synchronous replicas.

    If that wait is cancelled, PostgreSQL still reports success and only emits a warning.
    """
    warnings: list[bool] = []

    def note(_connection: object, message: Any) -> None:
        warnings.append(message.server_source_function == "SyncRepWaitForLSN")

    connection.add_log_listener(note)
    try:
        yield
    finally:
        with suppress(asyncpg.InterfaceError):  # the connection is closed
            connection.remove_log_listener(note)

    if any(warnings):
        raise asyncpg.QueryCanceledError("the wait for the synchronous replica was cancelled")


async def begin_rewriting(connection: Connection, market_id: str) -> None:
    """Lock a market's records for rewriting until the transaction ends."""
    await connection.execute(query("lock_rewriting"), market_id)


async def note_rewriting(connection: Connection, market_id: str, sequence: int) -> None:
    """Record that the log was rewritten, so that copies ending before event ``sequence`` count as outdated."""
    await connection.execute(query("note_rewriting"), market_id, sequence)


async def write_changed(
    connection: Connection, query_name: str, market_id: str, rows: Iterable[tuple[Any, bytes, Message]]
) -> int:
    """Write the records that changed and return how many there were. Each row is (key, old bytes, new record)."""
    changes = []
    for key, old_body, record in rows:
        new_body = serialise_if_changed(record, old_body)
        if new_body is not None:
            changes.append((key, new_body))

    if changes:
        keys, bodies = zip(*changes, strict=True)
        await connection.execute(query(query_name), market_id, list(keys), list(bodies))
    return len(changes)
