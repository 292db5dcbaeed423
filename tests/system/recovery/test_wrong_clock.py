"""`gig serve` does not touch a database that was last served long ago until the operator types today's date."""

import asyncio
import os
import pty
import sys
from contextlib import suppress
from pathlib import Path

import asyncpg
import pytest

from dispatcher.log.store import open_pool
from load_tests.load_generator.processes.server import clean_environment
from services.local.postgres import EmbeddedPostgres
from tests.support.hosting import leave_market
from tests.support.today import read_today
from tests.system.in_process import new_database

# The schema of the last release that did not store when a market was served.
DOWNGRADE = """
ALTER TABLE market DROP served_time, DROP confirmed_time;
ALTER TABLE webhook DROP job_cursor, DROP job_sequence;
DROP INDEX address_point_name, account_entry_by_holder;
DROP TABLE installation, uncounted_time, mention, log_index;
DELETE FROM migration WHERE number >= 32
"""


@pytest.fixture
async def dsn(postgres: EmbeddedPostgres) -> str:
    url = await new_database(postgres)
    async with await open_pool(url) as pool:
        await leave_market(pool, "main", days=15)
        await pool.execute(DOWNGRADE)
    return url


async def serve(folder: Path, dsn: str, stdin: int) -> asyncio.subprocess.Process:
    flags = "--database-url", dsn, "--data-dir", "data", "--backups", "backups", "--solver-processes", "1"
    addresses = "--http-address", "127.0.0.1:0", "--grpc-address", "127.0.0.1:0"
    return await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "services", "serve", *flags, *addresses),
        cwd=folder,
        env=clean_environment(),
        stdin=stdin,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )


async def read_tables(dsn: str) -> list[list[asyncpg.Record]]:
    connection = await asyncpg.connect(dsn)
    tables = [await connection.fetch(f"TABLE {name}") for name in ("migration", "market", "event")]
    await connection.close()
    return tables


async def test_without_a_terminal_it_exits_with_2_before_any_backup_or_migration(tmp_path: Path, dsn: str) -> None:
    before = await read_tables(dsn)
    server = await serve(tmp_path, dsn, asyncio.subprocess.DEVNULL)
    output, _ = await server.communicate()

    assert (server.returncode, b"GIG_TODAY" in output) == (2, True)
    assert await read_tables(dsn) == before
    assert not (tmp_path / "backups").exists()


async def test_at_a_terminal_it_starts_once_the_date_is_typed(tmp_path: Path, dsn: str) -> None:
    keyboard, terminal = pty.openpty()
    os.write(keyboard, f"tomorrow\n{read_today()}\n".encode())
    server = await serve(tmp_path, dsn, terminal)
    try:
        output = await server.stdout.readuntil(b"Ready: ")
    finally:
        with suppress(ProcessLookupError):
            server.terminate()
        await server.communicate()
        os.close(keyboard)
        os.close(terminal)

    assert (server.returncode, b"That is not a date" in output) == (0, True)
