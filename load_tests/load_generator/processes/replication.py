"""Run a local PostgreSQL primary with a streaming replica, and simulate a failover between them."""

import asyncio
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any
from urllib.parse import quote

import asyncpg
import psutil

from services.local.postgres import EmbeddedPostgres, SystemUser

CHECK_EVERY_S = 0.05


class ReplicatedPostgres:
    """A PostgreSQL primary and its replica. Promotion swaps their roles.

    Args:
        primary: A running server.
        replica: A server that has not been started yet.
    """

    def __init__(self, primary: EmbeddedPostgres, replica: EmbeddedPostgres) -> None:
        self.primary = primary
        self.replica = replica
        self._started = False

    @property
    def url(self) -> str:
        """Return a multi-host URL that lists both servers, primary first."""
        # Each server's DSN ends with "?host=" followed by its socket directory.
        hosts = ",".join(quote(server.dsn.rpartition("=")[2], safe="") for server in (self.primary, self.replica))
        return f"postgresql://gig@{hosts}/postgres?target_session_attrs=read-write"

    async def replicate(self) -> None:
        """Rebuild the replica as a synchronous standby. After a promotion, this first stops the old primary."""
        if self.replica.alive:
            os.kill(self.replica.pid, signal.SIGQUIT)
        while self.replica.alive:
            await asyncio.sleep(CHECK_EVERY_S)

        await asyncio.to_thread(self._copy)
        if self._started:
            self.replica.respawn()
        else:
            self.replica.start()
        self._started = True

        await run_sql(self.primary, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
        while not await run_sql(self.primary, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'"):
            await asyncio.sleep(CHECK_EVERY_S)

    @contextmanager
    def paused_primary(self) -> Iterator[None]:
        """Suspend all the primary's processes for the duration of the block, leaving its connections open."""
        server = psutil.Process(self.primary.pid)
        server.suspend()
        processes = [server, *server.children()]
        try:
            _signal(processes, signal.SIGSTOP)
            yield
        finally:
            _signal(processes, signal.SIGCONT)

    async def promote(self) -> None:
        """Promote the replica to primary, without stopping or fencing the old primary."""
        await run_sql(self.replica, "SELECT pg_promote()")
        self.primary, self.replica = self.replica, self.primary

    def _copy(self) -> None:
        folder = self.replica.data_dir / "postgres"
        user = SystemUser.choose()
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700, parents=True)
        os.chown(folder, user.uid, user.gid)

        options = "-d", self.primary.dsn, "-D", str(folder), "--write-recovery-conf", "--checkpoint=fast", "--no-sync"
        subprocess.run([self.primary.programs() / "pg_basebackup", *options], check=True, cwd="/", **user.popen_kwargs)


def _signal(processes: list[psutil.Process], number: signal.Signals) -> None:
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)


async def run_sql(server: EmbeddedPostgres, *statements: str) -> Any:
    """Execute SQL statements and return the value of the last one."""
    connection = await asyncpg.connect(server.dsn)
    try:
        values = [await connection.fetchval(statement) for statement in statements]
        return values[-1]
    finally:
        await connection.close()
