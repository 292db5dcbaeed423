"""On a full disk, the server acknowledges only what is durable."""

import asyncio
import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

import asyncpg
import grpc
import pytest

from gig.v1 import job_service_pb2_grpc as job_rpc
from load_tests.load_generator.processes.server import copy_empty_database, make_scratch_directory
from tests.support.stream import place_request
from tests.support.tools import skip_or_fail
from tests.system.faults.harness import FaultScenario, fault_scenario

VOLUME = "400m"


@pytest.fixture
def volume() -> Iterator[Path]:
    """Mount a small separate file system."""
    folder = make_scratch_directory()
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={VOLUME},mode=0755", "none", str(folder)], check=False
    )
    if mounted.returncode:
        skip_or_fail("a volume cannot be mounted: run the tests as root, in a container with --privileged")
    try:
        yield copy_empty_database(folder)
    finally:
        subprocess.run(["umount", "--lazy", str(folder)], check=True)


def fill(folder: Path) -> Path:
    ballast = folder / "ballast"
    with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as file:
        while True:
            file.write(b"\0" * (1 << 20))
    return ballast


async def use_up_the_log(dsn: str) -> None:
    """Fill the rest of the write-ahead log's present segment, until PostgreSQL can write no more."""
    operator = await asyncpg.connect(dsn)
    try:
        while True:
            await operator.execute("SELECT pg_switch_wal()")
            await operator.execute("CREATE TABLE IF NOT EXISTS filler (x text)")
            await operator.execute("INSERT INTO filler SELECT repeat('x', 1000) FROM generate_series(1, 1000)")
    finally:
        operator.terminate()


async def code_of_placing(scenario: FaultScenario, number: int) -> grpc.StatusCode:
    async with grpc.aio.insecure_channel(scenario.server.target) as channel:
        request = place_request("eve", scenario.place, number)
        call = job_rpc.JobServiceStub(channel).PlaceJob(
            request, timeout=10, metadata=scenario.server.wallet.client("eve")
        )
        return await call.code()


async def test_a_full_disk_stops_acknowledgements_until_there_is_space_again(volume) -> None:
    async with fault_scenario(folder=volume) as scenario:
        ballast = await asyncio.to_thread(fill, volume)
        with pytest.raises((asyncpg.PostgresError, OSError, asyncpg.InterfaceError)):
            await use_up_the_log((volume / "database.url").read_text("utf-8"))
        assert await code_of_placing(scenario, 1) in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
        ballast.unlink()
        await scenario.continues()
        assert await code_of_placing(scenario, 2) is grpc.StatusCode.OK
        assert "No space left on device" in (volume / "postgres.log").read_text("utf-8", "replace")
        await scenario.check_acknowledgements()
