"""Connections to a database with several hosts."""

import socket
from collections.abc import Iterator

import asyncpg
import pytest

from dispatcher.log.connecting import Connector, split_url_by_host
from services.calls.errors import report_unexpected
from services.local.ports import free_port
from tests.support.hosting import reachable


def test_each_host_of_a_url_gets_a_url_of_its_own() -> None:
    one, two = split_url_by_host("postgresql://u:p%2C@one:5432,[::1]:5433/gig?target_session_attrs=read-write")
    assert one == "postgresql://u:p%2C@one:5432/gig?target_session_attrs=read-write"
    assert two == "postgresql://u:p%2C@[::1]:5433/gig?target_session_attrs=read-write"
    assert split_url_by_host("postgresql://gig@/postgres?host=/run") == ["postgresql://gig@/postgres?host=/run"]


@pytest.fixture
def silent() -> Iterator[int]:
    """Yield the port of a machine that accepts connections, but never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


async def test_hosts_that_are_dead_or_read_only_are_passed_over(postgres, silent) -> None:
    async with reachable(postgres) as port:
        hosts = f"127.0.0.1:{free_port()},127.0.0.1:{silent},127.0.0.1:{port}"
        connector = Connector(f"postgresql://gig@{hosts}/postgres?target_session_attrs=read-write")
        connection = await connector.connect()
        assert await connection.fetchval("SELECT 1") == 1
        await connection.close()
        read_only = Connector(f"postgresql://gig@127.0.0.1:{port}/postgres?target_session_attrs=standby")
        with pytest.raises(ConnectionError, match="standby"):
            await read_only.connect()


@pytest.mark.parametrize(("setting", "used"), [("off", "on"), ("local", "local"), ("remote_apply", "remote_apply")])
async def test_sessions_commit_synchronously(postgres, setting: str, used: str) -> None:
    connection = await Connector(f"{postgres.dsn}&options=-csynchronous_commit%3D{setting}").connect()
    assert await connection.fetchval("SHOW synchronous_commit") == used
    await connection.close()


async def test_the_options_of_libpq_are_accepted_or_named(postgres) -> None:
    options = "connect_timeout=10&keepalives=1&keepalives_idle=30&gssencmode=disable&channel_binding=prefer"
    connection = await Connector(f"{postgres.dsn}&{options}&application_name=a%20b").connect()
    assert await connection.fetchval("SHOW application_name") == "a b"
    await connection.close()

    for option in ("channel_binding=require", "connect_timeout=soon", "misspelt=1"):
        with pytest.raises(asyncpg.ClientConfigurationError, match=option.partition("=")[0]):
            await Connector(f"{postgres.dsn}&{option}").connect()


def test_only_an_error_that_can_pass_is_reported_as_an_outage(caplog) -> None:
    for error in (OSError(), asyncpg.AdminShutdownError(), asyncpg.DeadlockDetectedError()):
        assert "not responding" in report_unexpected("a method", error).message
    assert "incident" in report_unexpected("a method", asyncpg.InsufficientPrivilegeError("secret")).message
    assert ("42501" in caplog.text, "secret" in caplog.text) == (True, False)
