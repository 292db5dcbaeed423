"""Connect to the first usable host of a database URL, and check that connections keep their session."""

from __future__ import annotations

import re
import secrets
from typing import Any

import asyncpg
from asyncpg.exceptions import TargetServerAttributeNotMatched

from dispatcher.log.sql import DATABASE_ERRORS

# Connection timeout per host if the URL has several, so that a dead machine delays a failover only a little.
HOST_LIMIT_S = 2.0
# Connection timeout if the URL has one host.
LIMIT_S = 20.0
# How many times ``check_sessions`` looks for its own lock: a pooler can alternate between server connections.
LOOKS = 2


def urls_of_hosts(url: str) -> list[str]:
    """Return a URL for each host of ``postgresql://user:password@one:5432,two:5432/name?…``."""
    found = re.fullmatch(r"([^:/]+://(?:[^/?#]*@)?)([^/?#]*)(.*)", url, re.DOTALL)
    return [f"{found[1]}{host}{found[3]}" for host in found[2].split(",")] if found else [url]


class Connector:
    """Connects to the first host of a URL that responds and has the wanted ``target_session_attrs``.

    Each connection first tries the host that worked last.
    """

    def __init__(self, url: str) -> None:
        self._urls = urls_of_hosts(url)
        self._limit_s = LIMIT_S if len(self._urls) == 1 else HOST_LIMIT_S

    async def connect(self, **options: Any) -> asyncpg.Connection:
        """Return a connection. ``options``: those of asyncpg.connect. Raises the error of the last host."""
        failure: Exception = OSError("the URL of the database names no host")
        for url in tuple(self._urls):
            try:
                connection = await asyncpg.connect(url, **({"timeout": self._limit_s} | options))
            except TargetServerAttributeNotMatched as error:
                failure = ConnectionError(str(error))
            except DATABASE_ERRORS as error:
                failure = error
            else:
                self._urls.sort(key=lambda other: other != url)
                return connection
        raise failure

    async def pool(self, **options: Any) -> asyncpg.Pool:
        """Return a pool of such connections. ``options``: those of asyncpg.create_pool.

        Users of the pool must leave no locks or settings in a session: the pool only ends open transactions.
        """

        async def reset(_connection: asyncpg.Connection) -> None:
            """Do nothing. By default, asyncpg would make the caller wait for a reset query after each use."""

        async def connect(*_url: str, **arguments: Any) -> asyncpg.Connection:
            return await self.connect(**arguments)

        create: Any = asyncpg.create_pool  # its type does not allow a function with these arguments
        pool: asyncpg.Pool = await create(connect=connect, reset=reset, **options)
        return pool


async def check_sessions(connection: asyncpg.Connection, connector: Connector) -> None:
    """Raise ClientConfigurationError if a pooler gives the session of this connection to others between transactions.

    The lock of a market belongs to a session. This check works without prepared statements, which such poolers also
    break.
    """
    lock = secrets.randbits(62)
    found = f"SELECT 1 FROM pg_locks WHERE pid = pg_backend_pid() AND {_is_lock(lock)}"
    await connection.execute(f"SELECT pg_advisory_lock({lock})")
    other = await connector.connect()
    try:
        is_shared = await other.execute(found) != "SELECT 0"
    finally:
        await other.close()
    is_lost = any([await connection.execute(found) != "SELECT 1" for _ in range(LOOKS)])
    await connection.execute(f"SELECT pg_advisory_unlock({lock})")
    if is_shared or is_lost:
        raise asyncpg.ClientConfigurationError(
            "this address leads to a pooler in transaction mode, which cannot hold the lock of a market: use the "
            "address of PostgreSQL itself, or set the pooler to session mode (PgBouncer: pool_mode = session)"
        )


def _is_lock(lock: int) -> str:
    """Return a condition on pg_locks, which has the two halves of a bigint key in two columns."""
    return f"locktype = 'advisory' AND objsubid = 1 AND classid = {lock >> 32} AND objid = {lock & 0xFFFFFFFF}"
