"""The server works without the APIs that only Linux has."""

import aiohttp
import pytest

from load_tests.load_generator.processes.server import ServerProcess, running_server
from tests.support.http_streams import next_message, open_stream
from tests.support.times import AT_START

WITHOUT_LINUX_APIS = """
import ctypes, os, socket

for name in ("TCP_KEEPIDLE", "TCP_USER_TIMEOUT"):
    vars(socket).pop(name, None)
for name in ("sched_getaffinity", "sched_setaffinity", "pidfd_open", "fdatasync"):
    vars(os).pop(name, None)
os.process_cpu_count = os.cpu_count

class Library(ctypes.CDLL):
    def __getattr__(self, name):
        if name == "prctl":
            raise AttributeError(name)
        return super().__getattr__(name)

ctypes.CDLL = Library

from services.__main__ import main
main()
"""


async def test_the_server_starts_its_database_and_streams_without_linux_apis(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ServerProcess, "launcher", ("-c", WITHOUT_LINUX_APIS))

    async with (
        running_server(AT_START) as server,
        aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}") as http,
        await open_stream(http, "/api/PageService/WatchPublicOverview", {}) as feed,
    ):
        assert "overview" in await next_message(feed)
