"""Measure how long new requests wait inside gRPC before the server sees them.

gRPC hands one queued request to Python in each event loop iteration, and does not report how long it waited. A
saturated server can therefore queue requests for seconds while its handlers look fast. The probe calls the server over
a private socket, so that it waits in the same queue as quotes and all other methods that have none of their own.
"""

import asyncio
import weakref
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp
from time import monotonic

import grpc
from prometheus_client import CollectorRegistry, Histogram

from services.runtime.overload import MAX_WAIT_S, Overload, Queue
from services.runtime.tasks import wait_for

# The interval between probes, in wall-clock seconds.
EVERY_S = 0.5
BUCKETS_S = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


class QueueProbe:
    """A probe that exports the queueing delay and reports it to ``overload``. The server must listen on ``address``."""

    def __init__(self, overload: Overload, registry: CollectorRegistry) -> None:
        self._overload = overload
        # Socket paths are limited to about 100 bytes, which a custom TMPDIR can exceed.
        folder = mkdtemp(prefix="gig-probe-", dir="/tmp" if Path("/tmp").is_dir() else None)
        # A finaliser ensures cleanup even if the server fails to start and the probe never runs.
        self._remove_folder = weakref.finalize(self, rmtree, folder, ignore_errors=True)
        self.address = f"unix:{folder}/grpc"

        text = "Time that a new gRPC request waits before the server handles it, measured by a probe"
        self._delay = Histogram("gig_grpc_queue_seconds", text, registry=registry, buckets=BUCKETS_S)

    async def run(self) -> None:
        """Probe until cancelled."""
        try:
            async with grpc.aio.insecure_channel(self.address) as channel:
                # This method does not exist, so the server rejects it immediately, without even authenticating.
                probe: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/gig.probe/Probe")
                while True:
                    await asyncio.sleep(EVERY_S)
                    await self._time(probe(b""))
        finally:
            self._remove_folder()

    async def _time(self, call: grpc.aio.UnaryUnaryCall[bytes, bytes]) -> None:
        """Report a call's wait when it ends, and at intervals until then."""
        began_s = monotonic()
        answered = asyncio.Event()
        call.add_done_callback(lambda _call: answered.set())
        while not answered.is_set():
            await wait_for(answered, MAX_WAIT_S)
            self._overload.note_wait(Queue.NEW_CALLS, monotonic() - began_s)
        self._delay.observe(monotonic() - began_s)
