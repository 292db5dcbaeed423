"""Connections to a database behind PgBouncer."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import asyncpg
import pytest

from dispatcher.log.store import open_pool
from load_tests.load_generator.processes.server import make_scratch_directory
from services.local.ports import free_port
from services.local.postgres import EmbeddedPostgres, SystemUser
from tests.support.tools import require_program


@contextmanager
def pooler(postgres: EmbeddedPostgres, mode: str) -> Iterator[str]:
    """Run PgBouncer in front of the database, and yield its URL."""
    program = require_program("pgbouncer")
    port = free_port()
    folder = make_scratch_directory()
    config = folder / "pgbouncer.ini"
    socket_dir = postgres.dsn.rpartition("=")[2]
    config.write_text(
        f"[databases]\npostgres = host={socket_dir} user=gig\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
        f"pool_mode = {mode}\nignore_startup_parameters = extra_float_digits\n"
    )

    process = subprocess.Popen([program, str(config)], stderr=subprocess.PIPE, **SystemUser.choose().popen_kwargs)
    assert process.stderr is not None
    try:
        for line in process.stderr:
            if b"process up" in line:
                break
        yield f"postgresql://gig@127.0.0.1:{port}/postgres"
    finally:
        process.kill()
        process.communicate()
        shutil.rmtree(folder)


async def test_a_pooler_in_transaction_mode_is_refused_with_advice(postgres) -> None:
    with pooler(postgres, "transaction") as url, pytest.raises(asyncpg.ClientConfigurationError) as refused:
        await open_pool(url)
    assert "pool_mode = session" in str(refused.value)


async def test_a_pooler_in_session_mode_is_accepted(postgres) -> None:
    with pooler(postgres, "session") as url:
        pool = await open_pool(url)
        assert await pool.fetchval("SELECT 1") == 1
        await pool.close()
