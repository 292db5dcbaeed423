"""Connections to a database with several hosts."""

from __future__ import annotations

import socket
from collections.abc import Iterator

import pytest

from dispatcher.log.connecting import Connector, split_url_by_host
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
