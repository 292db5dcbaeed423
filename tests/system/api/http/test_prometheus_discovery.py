"""Prometheus finds a server that is alone with the same request as a cluster."""

import aiohttp

from load_tests.load_generator.processes.server import ServerProcess


async def test_a_server_that_is_alone_lists_itself(server: ServerProcess) -> None:
    address = f"127.0.0.1:{server.http_port}"
    async with aiohttp.ClientSession() as prometheus, prometheus.get(f"http://{address}/sd") as answer:
        assert await answer.json() == [
            {"targets": [address], "labels": {"role": "server", "process": "server", "__scheme__": "http"}}
        ]
