"""Measure how long new calls wait inside gRPC before the server sees them.

gRPC hands one waiting call to Python every few iterations of the event loop, and does not say how long it waited. A
saturated server can therefore queue calls for seconds while its handlers look fast. The probe calls the server over a
private socket, so that it waits in the same queue.
"""

from __future__ import annotations

import asyncio
import weakref
from shutil import rmtree
from tempfile import mkdtemp
from time import monotonic

import grpc
from prometheus_client import CollectorRegistry, Histogram

from services.edge.limits.limits import Limits

# Wall seconds between two probes.
EVERY_S = 0.5
# Calls that wait longer than this many wall seconds make the edge shed load.
MAX_DELAY_S = 0.25
BUCKETS_S = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


class QueueProbe:
    """Exports the queueing delay, and sheds load when it is long. The gRPC server must listen on ``address``."""

    def __init__(self, limits: Limits, registry: CollectorRegistry) -> None:
        self._limits = limits
        folder = mkdtemp(prefix="gig-probe-")
        # A finaliser also cleans up after a server that fails to start, and so never runs the probe.
        self._remove_folder = weakref.finalize(self, rmtree, folder, ignore_errors=True)
        self.address = f"unix:{folder}/grpc"

        text = "Time that a new gRPC request waits before the server handles it, measured by a probe"
        self._delay = Histogram("gig_grpc_queue_seconds", text, registry=registry, buckets=BUCKETS_S)

    async def run(self) -> None:
        """Probe until cancelled."""
        try:
            async with grpc.aio.insecure_channel(self.address) as channel:
                # No service has this method, so the server rejects it at once, without a token or any other work.
                probe: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/gig.probe/Probe")
                while True:
                    await asyncio.sleep(EVERY_S)
                    began_s = monotonic()
                    alarm = asyncio.get_running_loop().call_later(MAX_DELAY_S, self._limits.begin_shedding)
                    await probe(b"").code()
                    alarm.cancel()
                    self._delay.observe(monotonic() - began_s)
        finally:
            self._remove_folder()
