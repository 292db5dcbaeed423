"""Manage the PostgreSQL advisory locks for all of a process's markets over a single database session."""

import asyncio
import logging
import math
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic

import asyncpg

from dispatcher.log.sql import DATABASE_ERRORS, query
from dispatcher.log.store import LogStore

# The query timeout, after which the connection is considered lost.
QUERY_LIMIT_S = 5.0
CHANNEL = "gig_writer"
# PostgreSQL detects the loss of this machine 3 to 4 s after its last packet. Note that tcp_user_timeout is in ms.
LOST_AFTER_S = 3.0
# The lease duration: after a successful query, this process is guaranteed to hold its locks for this long.
LEASE_S = 2.5
KEEPALIVE = {
    "tcp_keepalives_idle": "1",
    "tcp_keepalives_interval": "1",
    "tcp_keepalives_count": "2",
    "tcp_user_timeout": f"{LOST_AFTER_S * 1000:.0f}",
}
# PostgreSQL truncates longer application names.
MAX_NAME_LENGTH = 63
# Errors raised by a query on a terminated session. Which one depends on how much of the shutdown the driver has seen.
SESSION_ENDED = (
    asyncpg.AdminShutdownError,
    asyncpg.PostgresConnectionError,
    asyncpg.InternalClientError,
    asyncpg.InterfaceError,
)

log = logging.getLogger(__name__)

# The retry interval for locking markets that other processes hold.
TRY_EVERY_S = 0.05
# The interval between epoch checks. A notification usually reports a new owner sooner.
CHECK_EVERY_S = 1.0


# --- The session


class LockSession:
    """The database session that owns the locks. It runs one query at a time and reconnects after a failure.

    Args:
        pool: The pool that provides the connection.
        on_notice: Called with the market ID whenever a process acquires a market.
        on_end: Called when the session ends unexpectedly.

    Attributes:
        confirmed_s: When the last successful query was sent, in monotonic seconds.
    """

    def __init__(self, pool: asyncpg.Pool, on_notice: Callable[[str], None], on_end: Callable[[], None]) -> None:
        self._pool = pool
        self._on_notice = on_notice
        self._on_end = on_end
        self._connection: asyncpg.pool.PoolConnectionProxy | None = None
        self._backend: asyncpg.Record | None = None
        self._query_lock = asyncio.Lock()
        self._confirming = asyncio.Lock()
        self._name = ""
        self.confirmed_s = -math.inf

    @property
    def is_open(self) -> bool:
        return self._connection is not None

    @property
    def is_confirmed(self) -> bool:
        """Return whether the session is open and its lease has not expired."""
        return self.is_open and monotonic() < self.confirmed_s + LEASE_S

    async def fetch(self, name: str, *arguments: object) -> list[asyncpg.Record]:
        """Run a named query and return its rows, connecting first if necessary. A failure closes the session."""
        async with self._query_lock:
            if self._connection is not None:
                # PostgreSQL may be terminating the session right now. If so, retry the query in a new session.
                with suppress(*SESSION_ENDED):
                    return await self._fetch(self._connection, name, *arguments)
            return await self._fetch(await self._open(), name, *arguments)

    async def fetch_if_open(self, name: str, *arguments: object) -> list[asyncpg.Record]:
        """Run a named query and return its rows, or return an empty list if the session is closed."""
        async with self._query_lock:
            if self._connection is None:
                return []
            return await self._fetch(self._connection, name, *arguments)

    async def _fetch(
        self, connection: asyncpg.pool.PoolConnectionProxy, name: str, *arguments: object
    ) -> list[asyncpg.Record]:
        sent_s = monotonic()
        try:
            rows = await connection.fetch(query(name), *arguments, timeout=QUERY_LIMIT_S)
        except TimeoutError as error:
            self._give_up(connection)
            raise ConnectionError(f"the database has not responded for {QUERY_LIMIT_S:g} s") from error
        except DATABASE_ERRORS:
            self._give_up(connection)
            raise

        self.confirmed_s = sent_s
        return list(rows)

    async def confirm(self) -> None:
        """Renew the lease with a query if it has expired. Concurrent callers share a single query."""
        async with self._confirming:
            # Skip a closed session: it has no locks to confirm, and every waiting caller would try to reconnect.
            if self.is_open and not self.is_confirmed:
                await self.fetch_if_open("epochs", [])

    async def rename(self, name: str) -> None:
        """Set the session's ``application_name``, which other processes use to identify this one."""
        if name != self._name or not self.is_open:
            self._name = name
            await self.fetch("set_session", ["application_name"], [name[:MAX_NAME_LENGTH]])

    async def close(self, still_unused: Callable[[], bool]) -> None:
        """Wait for any running query, then close the session and release its locks if it is still unused."""
        async with self._query_lock:
            connection = self._connection
            if connection is None or not still_unused():
                return

            self._connection = None
            # Never reuse a session that held a lock. Terminating it also removes its listener and frees its pool slot.
            with suppress(asyncpg.InterfaceError):  # already closed
                connection.terminate()

    async def _open(self) -> asyncpg.pool.PoolConnectionProxy:
        connection = await self._pool.acquire()
        try:
            await connection.fetch(query("set_session"), list(KEEPALIVE), list(KEEPALIVE.values()))
            await self._end_previous_backend(connection)
            self._backend = await connection.fetchrow(query("identify_backend"))
            await connection.add_listener(CHANNEL, self._handle_notice)
            connection.add_termination_listener(lambda _connection: self._handle_end(connection))
        except BaseException:  # including cancellation
            await self._pool.release(connection)
            raise

        self._connection = connection
        return connection

    async def _end_previous_backend(self, connection: asyncpg.pool.PoolConnectionProxy) -> None:
        """Terminate our previous backend and wait for it to exit, so its locks aren't mistaken for another owner's."""
        deadline_s = monotonic() + QUERY_LIMIT_S
        while self._backend is not None and await connection.fetch(query("end_backend"), *self._backend):
            if monotonic() >= deadline_s:
                raise ConnectionError("the database has not yet closed this process's previous session")
            await asyncio.sleep(TRY_EVERY_S)

    def _give_up(self, connection: asyncpg.pool.PoolConnectionProxy) -> None:
        """Terminate a failed connection and treat its locks as lost now, without waiting for the driver's callback."""
        with suppress(asyncpg.InterfaceError):  # already closed and returned to the pool
            connection.terminate()
        self._handle_end(connection)

    def _handle_notice(self, _connection: object, _pid: int, _channel: str, market_id: object) -> None:
        self._on_notice(str(market_id))

    def _handle_end(self, connection: asyncpg.pool.PoolConnectionProxy) -> None:
        """Handle the loss of a connection, which the pool has already reclaimed."""
        if connection is self._connection:
            self._connection = None
            self._on_end()


# --- The locks


@dataclass(slots=True, eq=False, kw_only=True)
class Claim:
    """A pending or granted request to lock a market.

    Attributes:
        purpose: What the process is using the market for.
        changed: Called when the lock is lost, or another process may have acquired the market.
        granted: Resolves to whether the lock was acquired, or fails with a database error.
        wait_s: How long to wait for the lock, measured from when PostgreSQL first reports that it is taken.
        deadline_s: When that wait times out, in monotonic seconds.
        confirmed: Whether the log's epoch has been verified against ``store`` since the lock was granted.
    """

    store: LogStore
    purpose: str
    changed: Callable[[], None]
    granted: asyncio.Future[bool]
    wait_s: float
    deadline_s: float = math.inf
    held: bool = False
    confirmed: bool = False

    @property
    def market_id(self) -> str:
        return self.store.market_id


class Leases:
    """Locks markets, and checks in a single query that no other process has acquired any of them.

    It occupies one pool connection for as long as it holds or is waiting for any lock.
    """

    def __init__(self, pool: asyncpg.Pool) -> None:
        self.pool = pool
        self.session = LockSession(pool, self._handle_notice, self._handle_end)
        self._held: dict[str, Claim] = {}
        self._pending: list[Claim] = []
        self._wake = asyncio.Event()
        self._next_check_s = 0.0
        self._task: asyncio.Task[None] | None = None

    async def lock(self, claim: Claim) -> bool:
        """Lock a market, or return False if it is still taken after ``claim.wait_s``. Database errors propagate."""
        self._pending.append(claim)
        self._wake.set()
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run())

        try:
            is_granted = await claim.granted
        except BaseException:  # including cancellation
            await self.unlock(claim)
            raise

        if not is_granted:
            await self.unlock(claim)
        return is_granted

    async def unlock(self, claim: Claim) -> None:
        """Release a market's lock, or stop waiting for it."""
        was_held = claim.held
        claim.held = False
        if claim in self._pending:
            self._pending.remove(claim)
        if was_held:
            del self._held[claim.market_id]

        if self._is_unused():
            await self.session.close(self._is_unused)
        elif was_held:
            with suppress(*DATABASE_ERRORS):  # a failure closes the session, which releases its locks
                await self.session.fetch("unlock", claim.market_id)
        self._wake.set()

    def _is_unused(self) -> bool:
        return not self._held and not self._pending

    async def _run(self) -> None:
        """Acquire pending locks as they become free and monitor held ones, until no claims remain."""
        while not self._is_unused():
            self._wake.clear()
            try:
                await self.session.rename(self._describe_process())
                if self._pending:
                    await self._try_locks()
                if self._held and monotonic() >= self._next_check_s:
                    await self._check_epochs()
            except Exception as error:  # re-raised in the callers that are waiting for a lock
                if not isinstance(error, DATABASE_ERRORS):
                    log.exception("unexpected error while managing market locks")
                self._fail(error)

            with suppress(TimeoutError):
                async with asyncio.timeout(TRY_EVERY_S if self._pending else CHECK_EVERY_S):
                    await self._wake.wait()

    def _describe_process(self) -> str:
        """Describe this process and its markets, for other processes to report when they cannot get a lock."""
        purposes = {claim.market_id: claim.purpose for claim in (*self._held.values(), *self._pending)}
        markets = min(purposes) if len(purposes) == 1 else f"{len(purposes)} markets"
        activity = f"{next(iter(purposes.values()), '')} {markets}"
        return f"gig {activity}, process {os.getpid()} on {socket.gethostname()}"

    async def _try_locks(self) -> None:
        tried = list(self._pending)
        sent_s = monotonic()

        # Advisory locks are re-entrant within a session, so skip markets that this process already holds.
        claims = {claim.market_id: claim for claim in reversed(tried) if claim.market_id not in self._held}
        for row in await self.session.fetch("try_locks", list(claims)):
            if not row["locked"]:
                continue

            claim = claims[row["market_id"]]
            if not claim.granted.done():
                self._pending.remove(claim)
                self._held[claim.market_id] = claim
                claim.held = True
                claim.granted.set_result(True)
            else:  # the caller has stopped waiting
                await self.session.fetch_if_open("unlock", claim.market_id)

        for claim in tried:
            claim.deadline_s = min(claim.deadline_s, monotonic() + claim.wait_s)
            if sent_s >= claim.deadline_s and not claim.granted.done():
                claim.granted.set_result(False)

    async def _check_epochs(self) -> None:
        """Detect markets that another process has acquired, in case the notification was missed."""
        self._next_check_s = monotonic() + CHECK_EVERY_S
        claims = [(claim, claim.store.epoch) for claim in self._held.values() if not claim.store.acquiring]
        rows = await self.session.fetch("epochs", [claim.market_id for claim, _ in claims])
        epochs = {row["market_id"]: row["epoch"] for row in rows}

        for claim, epoch in claims:
            unchanged = claim.store.epoch == epoch and not claim.store.acquiring
            if epoch and unchanged and epochs.get(claim.market_id) != epoch:
                claim.changed()

    def _fail(self, error: Exception) -> None:
        claims = self._pending
        self._pending = []
        for claim in claims:
            if not claim.granted.done():
                claim.granted.set_exception(error)

    def _handle_notice(self, market_id: str) -> None:
        if market_id in self._held:
            self._held[market_id].changed()

    def _handle_end(self) -> None:
        """Mark all locks as lost, since PostgreSQL releases them when the connection closes."""
        lost = self._held
        self._held = {}
        if lost:
            log.warning("lost the connection that held the locks for %d market(s): reacquiring them", len(lost))

        for claim in lost.values():
            claim.held = False
            claim.changed()
