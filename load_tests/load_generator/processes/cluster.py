"""Run a local cluster of PostgreSQL, NATS, edges and worker processes as child processes.

Heartbeats are used to track which worker process serves each market.
"""

import asyncio
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from functools import cached_property
from pathlib import Path

from nats.aio.client import Client
from nats.aio.msg import Msg

from gig.v1 import pb
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.processes.replication import ReplicatedPostgres
from load_tests.load_generator.processes.server import ServerFailed, ServerProcess, make_data_directory
from services.cluster.bus import subjects
from services.cluster.operations import find_owners, find_standbys
from services.edge.auth.issuing import load_development_issuer
from services.local.nats import LocalNats
from services.local.postgres import EmbeddedPostgres
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import connect_nats, flush_all
from services.runtime.settings import resolve

# The timeout for each wait on the cluster, in wall-clock seconds.
WAIT_LIMIT_S = 150.0


class LocalCluster:
    """A local cluster. Start it from the main thread, since PostgreSQL and NATS exit with the thread that started them.

    Args:
        folder: An empty directory for all data.
        nats_servers: 1, or 3 for a NATS cluster.

    Attributes:
        edges: The edge processes, keyed by name.
        workers: The worker processes, keyed by name.
    """

    def __init__(self, folder: Path, nats_servers: int = 1) -> None:
        self.folder = folder
        self._first_postgres = EmbeddedPostgres(folder)
        # NATS must not advertise its addresses: some processes connect through relays, which they must not bypass.
        self.nats = LocalNats(folder / "nats", nats_servers, advertises=False)
        self.edges: dict[str, ServerProcess] = {}
        self.workers: dict[str, ServerProcess] = {}
        self.replication: ReplicatedPostgres | None = None
        self._stuck_reason = ""

    @property
    def postgres(self) -> EmbeddedPostgres:
        """The primary database server."""
        return self._first_postgres if self.replication is None else self.replication.primary

    @cached_property
    def wallet(self) -> Wallet:
        """A wallet whose tokens are signed with the development key that all edges share."""
        return Wallet(load_development_issuer(self.folder))

    def market_wallet(self, market_id: str) -> Wallet:
        """Return a wallet whose requests are addressed to the given market."""
        return Wallet(self.wallet.issuer, market_id)

    @property
    def target(self) -> str:
        """Return a gRPC target that lists every edge, so that clients fail over when their edge stops."""
        return f"ipv4:{','.join(edge.target for edge in self.edges.values())}"

    def start_servers(self) -> None:
        """Start PostgreSQL and NATS."""
        self.postgres.start()
        self.nats.start()

    async def add_replica(self) -> None:
        """Start a synchronous PostgreSQL replica. Workers started afterwards are configured with both servers."""
        self.replication = ReplicatedPostgres(self.postgres, EmbeddedPostgres(self.folder / "replica"))
        await self.replication.replicate()

    async def add_worker(self, name: str, markets: Iterable[str], *flags: str) -> ServerProcess:
        """Start a worker and wait until it is ready. It claims any of ``markets`` that no other worker is serving."""
        url = self.postgres.dsn if self.replication is None else self.replication.url
        worker_flags = ["--database-url", url]
        for market_id in markets:
            worker_flags += ["--market", market_id]

        # A worker needs no files, but would otherwise heed a restore into this machine's default data directory.
        process = self._create_process("worker", name, self.folder / name, *worker_flags, *flags)
        self.workers[name] = process
        await process.start()
        return process

    async def add_edge(self, name: str, *flags: str) -> ServerProcess:
        """Start an edge and wait until it is ready."""
        process = self._create_process("edge", name, self.folder, *flags)
        self.edges[name] = process
        await process.start()
        return process

    @asynccontextmanager
    async def waiting_for(self, what: str) -> AsyncIterator[None]:
        """Time out after WAIT_LIMIT_S, raising ServerFailed with all log tails. Later waits then fail immediately."""
        if self._stuck_reason:
            raise ServerFailed(self._stuck_reason)

        try:
            async with asyncio.timeout(WAIT_LIMIT_S):
                yield
        except TimeoutError as error:
            self._stuck_reason = f"the cluster is stuck: waited {WAIT_LIMIT_S:g} s for {what}"
            raise ServerFailed(f"{self._stuck_reason}\n{self.tails()}") from error

    async def until_redundant(self, workers: Heartbeats, *markets: str) -> None:
        """Wait until each market has both an active worker and a standby. Raise ServerFailed on timeout."""

        def is_redundant() -> bool:
            return all(workers.find_worker(market_id) and workers.find_standbys(market_id) for market_id in markets)

        async with self.waiting_for(f"a serving and a standby worker of {' and '.join(markets)}"):
            await workers.until(is_redundant)

    async def stop(self) -> None:
        """Stop the edges, then the workers. Raise ServerFailed if any of them does not shut down cleanly."""
        for process in (*self.edges.values(), *self.workers.values()):
            await process.stop()

    def kill(self) -> None:
        """Kill any edges and workers that are still running, and stop NATS and PostgreSQL."""
        for process in (*self.edges.values(), *self.workers.values()):
            if process.running:
                process.kill()

        self.nats.stop()
        self.postgres.stop()
        if self.replication is not None:
            self.replication.replica.stop()

    def tails(self) -> str:
        """Return the last lines of output from each edge and worker."""
        return "\n".join(
            f"--- {name} ({'running' if process.running else 'ended'})\n{process.tail()}"
            for name, process in (self.edges | self.workers).items()
        )

    def _create_process(self, role: str, name: str, data_dir: Path, *flags: str) -> ServerProcess:
        nats = self.nats.urls("edge" if role == "edge" else "worker")
        output = self.folder / f"{name}.log"
        return ServerProcess(
            "--nats", nats, "--process-name", name, *flags, data_dir=data_dir, output=output, role=role
        )


@asynccontextmanager
async def running_cluster(nats_servers: int = 1) -> AsyncIterator[LocalCluster]:
    """Yield a cluster that has no edges or workers yet, and stop all its processes on exit."""
    folder = make_data_directory()
    cluster = LocalCluster(folder, nats_servers)
    try:
        cluster.start_servers()
        yield cluster
        await cluster.stop()
    except Exception:
        keep_logs(cluster)
        raise
    finally:
        cluster.kill()
        shutil.rmtree(folder, ignore_errors=True)


def keep_logs(cluster: LocalCluster) -> None:
    """Copy the processes' logs to a folder that outlives the cluster, and say where it is."""
    kept = Path(tempfile.mkdtemp(prefix="gig-cluster-logs-"))
    for log in cluster.folder.rglob("*.log"):
        shutil.copyfile(log, kept / "-".join(log.relative_to(cluster.folder).parts))
    print(f"The cluster's logs are in {kept}", file=sys.stderr)


# --- Heartbeats


class Heartbeats:
    """Tracks each worker's latest heartbeat. ``connection`` is a NATS connection with operator credentials."""

    def __init__(self, connection: Client) -> None:
        self.connection = connection
        self._latest: dict[str, pb.Presence] = {}
        self._changed = asyncio.Condition()

    def find_worker(self, market_id: str) -> str:
        """Return the ID of the worker serving a market, or an empty string if there is none."""
        presence = find_owners(list(self._latest.values())).get(market_id)
        return "" if presence is None else presence.process_id

    def find_standbys(self, market_id: str) -> list[str]:
        """Return the IDs of a market's standby workers."""
        return [presence.process_id for presence in find_standbys(list(self._latest.values()), market_id)]

    def forget(self, worker_id: str) -> None:
        """Forget a stopped worker until it sends another heartbeat."""
        self._latest.pop(worker_id, None)

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until ``condition`` is true, rechecking it after each heartbeat."""
        async with self._changed:
            await self._changed.wait_for(condition)

    async def receive(self, message: Msg) -> None:
        """Record a heartbeat."""
        presence = pb.Presence.FromString(message.data)
        self._latest[presence.process_id] = presence
        async with self._changed:
            self._changed.notify_all()


@asynccontextmanager
async def track_heartbeats(nats: str) -> AsyncIterator[Heartbeats]:
    """Track worker heartbeats within the block. ``nats`` is the list of server URLs, with the operator's password."""
    connection = await connect_nats(resolve({"nats": nats}, kind=ClusterSettings), "operator")
    try:
        tracker = Heartbeats(connection)
        await connection.subscribe(subjects.WORKERS, cb=tracker.receive)
        await flush_all(connection)
        yield tracker
    finally:
        await connection.close()
