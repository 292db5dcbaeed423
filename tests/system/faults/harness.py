"""A busy server that tests disturb. Afterwards, `gig log check` compares its log with all acknowledgements."""

import asyncio
import json
import os
import shutil
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import grpc
import numpy as np
from typer.testing import CliRunner

from dispatcher.log.ack_log import write_ack_log
from gig.client.errors import Unavailable, parse_rpc_error
from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.people.scenario import POLL_S, LoadScenario
from load_tests.load_generator.processes.server import ServerProcess, make_data_directory
from services.cli.main import app
from services.local.ports import free_port
from services.local.postgres import EmbeddedPostgres, find_postmaster_pid
from tests.support.patience import patient_policy

SPEED = 60.0
COURIERS = 20
JOBS_PER_MINUTE = 15.0
LIVE_JOBS = 20
# Wall seconds until a market that does not go on is reported with its state; far longer than any restart takes.
CONTINUE_LIMIT_S = 100.0


async def gig(*command: str) -> str:
    """Run a command, which must succeed, and return its output."""
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), command)
    assert outcome.exit_code == 0, outcome.stderr
    return str(outcome.stdout)


def _accepts_connections(cluster: Path) -> bool:
    """Return whether the PostgreSQL of a data folder has started. The last line of its PID file is its status."""
    try:
        return (cluster / "postmaster.pid").read_text("utf-8").split()[-1:] == ["ready"]
    except FileNotFoundError:
        return False


@dataclass
class FaultScenario:
    """A server under load.

    ``postgres``: its database, if the server did not start it. ``place``: a place in the city.
    """

    server: ServerProcess
    load: LoadScenario
    folder: Path
    postgres: EmbeddedPostgres | None
    place: tuple[float, float]

    async def continues(self, jobs: int = 15) -> None:
        """Check that new jobs are acknowledged and that couriers continue to work."""
        try:
            async with asyncio.timeout(CONTINUE_LIMIT_S):
                await self.load.resynchronise()
                await self.load.until_more(jobs)
                await self.load.until_busy(LIVE_JOBS // 2)
        except TimeoutError as error:
            acks = self.load.run.acks
            clock = self.load.clock.seconds()
            async with asyncio.timeout(CONTINUE_LIMIT_S / 4):
                view = await self.load.view()
            text = f"requested {acks.requested}, placed {len(acks.placed)}, client clock {clock:.0f} s"
            log = "\n".join(self.output().splitlines()[-30:])
            raise AssertionError(f"the market does not continue: {text}; the server says {view}\n{log}") from error

    async def kill_postgres(self) -> None:
        """Kill the server's own PostgreSQL, and wait until another one accepts connections.

        Until then, sessions of the killed one may still acknowledge jobs.
        """
        cluster = (self.folder / "postgres").resolve()
        before = find_postmaster_pid(cluster)
        assert before is not None
        os.kill(before, signal.SIGKILL)
        while find_postmaster_pid(cluster) in (before, None) or not _accepts_connections(cluster):
            await asyncio.sleep(POLL_S)

    async def check_acknowledgements(self) -> None:
        """Stop the server, and check its lists and its log: no acknowledged job is lost or duplicated."""
        await self.load.stop_placing()
        acks = self.load.run.acks
        states = await self.load.count_job_states()
        assert acks.placed
        assert (states["lost"], states["doubled"], acks.without_response) == (0, 0, 0)
        assert self.load.run.tally.offers_doubled == 0
        ack_log = self.folder / "journal.jsonl"
        write_ack_log(ack_log, acks.lines())
        await self.load.close()
        await self.server.stop()
        where = ["--database-url", self.postgres.dsn] if self.postgres else ["--data-dir", str(self.folder)]
        found = json.loads(await gig("log", "check", "--journal", str(ack_log), "--json", *where))
        assert found["faults"] == 0
        assert found["acknowledged"] > len(acks.placed)

    def output(self) -> str:
        """Return the server's output so far."""
        return (self.folder / "server.log").read_text("utf-8")


@asynccontextmanager
async def fault_scenario(
    *flags: str, own_postgres: bool = True, folder: Path | None = None, seed: int = 5
) -> AsyncIterator[FaultScenario]:
    """Yield a busy server; all its processes end with the block."""
    folder = folder or make_data_directory()
    city = GeneratedCity(np.random.default_rng(seed))
    (folder / "zones.geojson").write_text(city.zones_geojson, "utf-8")

    postgres = None if own_postgres else EmbeddedPostgres(folder)
    if postgres is not None:
        postgres.start()
        flags = (*flags, "--database-url", postgres.dsn)

    server = ServerProcess(
        # The port stays the same, so that clients can reconnect.
        "--grpc-address",
        f"127.0.0.1:{free_port()}",
        "--clock-speed",
        f"{SPEED:g}",
        "--zones",
        str(folder / "zones.geojson"),
        "--policy",
        patient_policy(folder, "plain"),
        *flags,
        data_dir=folder,
        output=folder / "server.log",
    )
    await server.start()

    load = LoadScenario(server.target, server.wallet, COURIERS, survives_restarts=True)
    try:
        await load.begin_city(city, seed, COURIERS, JOBS_PER_MINUTE)
        await load.until_busy(LIVE_JOBS)
        home = city.homes(np.random.default_rng(seed), 1)[0]
        yield FaultScenario(server, load, folder, postgres, (home.latitude, home.longitude))
    finally:
        await load.close()
        if server.running:
            server.kill()
            await server.wait()
        if postgres is not None:
            postgres.stop()
        print((folder / "server.log").read_text("utf-8", "replace"))  # pytest shows it after a failure
        shutil.rmtree(folder, ignore_errors=True)


def is_cut(error: grpc.aio.AioRpcError) -> bool:
    """Return whether the connection failed, so that the same request may be sent again."""
    return isinstance(parse_rpc_error(error), Unavailable)


def is_away(error: grpc.aio.AioRpcError) -> bool:
    """Return whether the server was unreachable, overloaded or shutting down.

    A server that shuts down cancels the calls that are in progress.
    """
    return is_cut(error) or error.code() in (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.CANCELLED)
