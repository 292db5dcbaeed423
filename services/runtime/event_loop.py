"""Measure the event loop's lag and utilisation, and detect saturation."""

import asyncio
from collections.abc import Callable
from math import inf
from time import monotonic, thread_time

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

LATENCY_BUCKETS_S = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
# The interval between lag measurements, in wall-clock seconds.
LAG_EVERY_S = 0.05
# The loop is saturated if it is busy for more than this share of a window. New requests then start queueing in gRPC.
MAX_UTILISATION = 0.85
WINDOW_S = 1.0
# The pressure decays to 0 over this many wall-clock seconds, so that load returns gradually.
RECOVERY_S = 60.0


class LoopMonitor:
    """A monitor that exports the load on this process's event loop. ``clock`` returns monotonic seconds."""

    def __init__(self, registry: CollectorRegistry, clock: Callable[[], float] = monotonic) -> None:
        self._clock = clock
        self._saturated_s = -inf

        text = "Event loop lag, measured as timer delay"
        self._lag = Histogram("gig_event_loop_lag_seconds", text, registry=registry, buckets=LATENCY_BUCKETS_S)
        text = "Time that the event loop spent working or waiting for a CPU. Its rate is the loop's utilisation"
        self._busy = Counter("gig_event_loop_busy_seconds", text, registry=registry)
        text = "How strongly uploads are throttled because of overload, from 0 to 1"
        Gauge("gig_backpressure", text, registry=registry).set_function(lambda: self.pressure)

    @property
    def pressure(self) -> float:
        """Return 1 while the loop is saturated, then decay linearly to 0 over RECOVERY_S."""
        return max(1 - (self._clock() - self._saturated_s) / RECOVERY_S, 0.0)

    async def run(self) -> None:
        """Measure lag and utilisation until cancelled."""
        while True:
            began_s = monotonic()
            cpu_s = thread_time()
            total_lag_s = 0.0
            while monotonic() < began_s + WINDOW_S:
                due_s = monotonic() + LAG_EVERY_S
                await asyncio.sleep(LAG_EVERY_S)
                lag_s = max(monotonic() - due_s, 0.0)
                self._lag.observe(lag_s)
                total_lag_s += lag_s

            # CPU time alone would understate the load when other processes are competing for the CPU.
            self.record(max(thread_time() - cpu_s, total_lag_s), monotonic() - began_s)

    def record(self, busy_s: float, elapsed_s: float) -> None:
        """Record how long the loop was busy in the window that has just ended."""
        self._busy.inc(busy_s)
        if busy_s > MAX_UTILISATION * elapsed_s:
            self._saturated_s = self._clock()
