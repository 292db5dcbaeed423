"""Health monitoring for routing servers.

A failing server is taken out of use and probed until it recovers, and both transitions are logged. The server can be
external, or an osrm-routed child process that is started and restarted automatically.
"""

import asyncio
import logging
import subprocess
from collections.abc import Awaitable, Callable
from functools import cache
from math import inf
from pathlib import Path
from tempfile import TemporaryFile
from time import monotonic

from prometheus_client import Histogram

from geo.travel.roads.files import RoadsError
from services.local import osrm
from services.local.ports import HOST, free_port
from services.routing.client import RouterClient, RouterError
from services.runtime.logs import redact_error
from services.runtime.tasks import wait_for

log = logging.getLogger(__name__)


# --- Health checks

# The maximum number of concurrent requests per server, excluding probes.
MAX_CONNECTIONS = 16
# A server is marked down after this many consecutive failed requests.
MAX_FAILURES = 3
# The probe interval while a server is down, in wall-clock seconds.
PROBE_DOWN_S = 2.0
# The probe interval while a server is up.
PROBE_UP_S = 10.0


class WatchedServer:
    """A routing server and its health status.

    Args:
        name: The server's name in operator-facing messages. It must not include a password.
        client: The client for sending requests.
        seconds: The histogram for request latency.

    Attributes:
        is_up: Whether requests are being sent to the server.
        problem: Why the server is down, such as "cannot be reached". Empty while it is up, and before the first probe.
        down_since_s: When the server went down, in monotonic seconds.
        checked: Set once the server's status is known.
    """

    def __init__(self, name: str, client: RouterClient, seconds: Histogram) -> None:
        self.name = name
        self.client = client
        self._request_seconds = seconds

        self.is_up = False
        self.problem = ""
        self.down_since_s = monotonic()
        self.checked = asyncio.Event()

        self._failures = 0
        self._failed = asyncio.Event()
        self._connections = asyncio.Semaphore(MAX_CONNECTIONS)

    async def ask[T](self, request: Callable[[RouterClient], Awaitable[T]], until_s: float = inf) -> T | None:
        """Return a request's result, or None if it fails or cannot start by the monotonic time ``until_s``.

        Waiting too long for a free connection does not count as a server failure.
        """
        try:
            async with self._connections:
                if not self.is_up or monotonic() > until_s:
                    return None
                with self._request_seconds.time():
                    result = await request(self.client)
        except RouterError as error:
            self._failures += 1
            self._failed.set()
            if self._failures >= MAX_FAILURES:
                self._mark_down(str(error))
            return None

        self._failures = 0
        return result

    async def run(self) -> None:
        """Probe the server periodically, and immediately after a failed request, until cancelled."""
        while True:
            self._failed.clear()
            try:
                await self.client.probe()
            except RouterError as error:
                self._mark_down(str(error))
            else:
                self._mark_up()
                await wait_for(self._failed, PROBE_UP_S)

            if not self.is_up:
                await asyncio.sleep(PROBE_DOWN_S)

    def _mark_up(self) -> None:
        if self.problem:
            log.info("the router %s is back after %.0f s", self.name, monotonic() - self.down_since_s)
        elif not self.is_up:
            log.info("the router %s is ready (%s)", self.name, self.client.kind)

        if not self.is_up:
            self._failures = 0
        self.is_up = True
        self.problem = ""
        self.checked.set()

    def _mark_down(self, problem: str) -> None:
        if not self.problem:
            self.down_since_s = monotonic()
            log.warning("the router %s %s; until it is back, prices are marked as estimates", self.name, problem)
        self.is_up = False
        self.problem = problem
        self.checked.set()


# --- Embedded osrm-routed

# The initial delay before restarting osrm-routed, in wall-clock seconds.
FIRST_PAUSE_S = 0.5
# The delay doubles up to this limit, and resets after a run that lasts longer than the limit.
MAX_PAUSE_S = 30.0
# osrm-routed is killed and restarted if it is unresponsive for this many wall-clock seconds.
MAX_UNRESPONSIVE_S = 30.0
CHECK_EVERY_S = 0.1


class OwnServer(WatchedServer):
    """An osrm-routed child process for one profile. ``graph`` is the base path of the profile's files."""

    def __init__(self, name: str, client: RouterClient, seconds: Histogram, graph: Path) -> None:
        super().__init__(name, client, seconds)
        self._graph = graph

    async def run(self) -> None:
        """Keep osrm-routed running until cancelled, then kill it. It is also killed if this thread exits."""
        pause_s = FIRST_PAUSE_S
        while True:
            began_s = monotonic()
            try:
                programs = osrm.find_osrm() or await _install_osrm_once()
                reason = await self._run_once(programs)
                problem = f"has exited: {reason}"
            except RoadsError as error:
                problem = f"cannot start: {error}"
            except (OSError, subprocess.SubprocessError) as error:
                problem = f"cannot start: {redact_error(error)}"

            if self.problem and self.problem != problem:
                log.warning("the router %s %s", self.name, problem)
            self._mark_down(problem)

            if monotonic() - began_s > MAX_PAUSE_S:
                pause_s = FIRST_PAUSE_S
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, MAX_PAUSE_S)

    async def _run_once(self, programs: osrm.Osrm) -> str:
        """Run and probe osrm-routed until it exits or hangs, and return the reason."""
        port = free_port()
        self.client.url = f"http://{HOST}:{port}"

        with TemporaryFile() as output, osrm.start_routed(programs, self._graph, port, output) as process:
            probes: asyncio.Task[None] | None = None
            responded_s = monotonic()
            try:
                while process.poll() is None:
                    # Startup time does not count, because a large network takes a long time to load.
                    if probes is None or self.is_up:
                        responded_s = monotonic()
                    if probes is None and osrm.is_listening(port):
                        probes = asyncio.create_task(super().run())
                    if monotonic() > responded_s + MAX_UNRESPONSIVE_S:
                        return f"it did not respond for {MAX_UNRESPONSIVE_S:g} s"
                    await asyncio.sleep(CHECK_EVERY_S)
            finally:
                process.kill()
                if probes is not None:
                    probes.cancel()

            output.seek(0)
            return osrm.describe_failure(process.returncode, output.read())


@cache
def _install_osrm_once() -> asyncio.Future[osrm.Osrm]:
    """Install OSRM at most once per process. Awaiting the result raises RoadsError if the installation failed."""
    log.info("installing OSRM %s", osrm.VERSION)
    return asyncio.ensure_future(asyncio.to_thread(osrm.install_osrm))
