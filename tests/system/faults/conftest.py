"""A server and a phone that vanishes: the half minute until the server notices passes while other tests run."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

import grpc
import pytest

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from load_tests.load.processes.partition import Wire, wire_to
from load_tests.load.processes.server import ServerProcess, running_server
from tests.support.stream import CourierClient


@dataclass(frozen=True, slots=True)
class Vanished:
    """``wire``: the dead connection of a phone whose courier is online. ``promised``: what the log must hold."""

    server: ServerProcess
    wire: Wire
    promised: list[dict[str, Any]] = field(default_factory=list)


@pytest.fixture(scope="package")
async def vanished() -> AsyncIterator[Vanished]:
    """Tests of one module use it at the beginning of a unit, those of another at its end: see tests/distribution.py."""
    async with (
        running_server("--clock-speed", "1") as server,
        wire_to(server.grpc_port) as wire,
        grpc.aio.insecure_channel(wire.target) as channel,
    ):
        await CourierClient(courier_rpc.CourierServiceStub(channel), "cleo", server.wallet).online((2.0, 2.0))
        wire.cut = True
        assert await server.metric("gig_courier_streams") == 1
        yield Vanished(server, wire)
