"""Measure the event loop's lag and utilisation."""

import asyncio
from math import inf
from time import monotonic, thread_time

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from services.runtime.overload import MAX_WAIT_S, Overload, Queue

LATENCY_BUCKETS_S = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
# The interval between lag measurements, in wall-clock seconds.
LAG_EVERY_S = 0.05
WINDOW_S = 1.0
# A request needs about this many turns of the loop, and waits for the lag in each.
TURNS_PER_REQUEST = 4
# A lag is remembered for as long again, within these limits, because apps reconnect and resend after a long stall.
MIN_MEMORY_S = 2.0
MAX_MEMORY_S = 30.0


class LoopMonitor:
    """A monitor that exports the load on this process's event loop, and its overload level."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.overload = Overload()
        self._due_s = inf
        self._max_lag_s = 0.0
        self._forget_s = -inf

        text = "Event loop lag, measured as timer delay"
        self._lag = Histogram("gig_event_loop_lag_seconds", text, registry=registry, buckets=LATENCY_BUCKETS_S)
        text = "Time that the event loop spent working or waiting for a CPU. Its rate is the loop's utilisation"
        self._busy = Counter("gig_event_loop_busy_seconds", text, registry=registry)
        text = "How strongly uploads are throttled because of overload, from 0 to 1"
        Gauge("gig_backpressure", text, registry=registry).set_function(lambda: min(self.overload.level, 1))
        text = "Overload, from 0 to 4. Positions are shed above 0, reads above 1, quotes above 2 and orders above 3"
        Gauge("gig_overload_level", text, registry=registry).set_function(lambda: self.overload.level)

    @property
    def unread_s(self) -> float:
        """How long a message may have waited unread, even right after a stall, or 0 if that is not long."""
        wait_s = TURNS_PER_REQUEST * max(monotonic() - self._due_s, self._max_lag_s)
        return wait_s if wait_s > MAX_WAIT_S else 0.0

    def note_lag(self, lag_s: float, now_s: float) -> None:
        """Record how late a timer ran."""
        self._lag.observe(lag_s)
        self.overload.note_wait(Queue.EVENT_LOOP, TURNS_PER_REQUEST * lag_s)
        if lag_s >= self._max_lag_s or now_s >= self._forget_s:
            self._max_lag_s = lag_s
            self._forget_s = now_s + min(max(lag_s, MIN_MEMORY_S), MAX_MEMORY_S)

    async def run(self) -> None:
        """Measure lag and utilisation until cancelled."""
        try:
            while True:
                await self._measure_window()
        finally:
            self._due_s = inf

    async def _measure_window(self) -> None:
        began_s = monotonic()
        cpu_s = thread_time()
        total_lag_s = 0.0
        while monotonic() < began_s + WINDOW_S:
            self._due_s = monotonic() + LAG_EVERY_S
            await asyncio.sleep(LAG_EVERY_S)
            lag_s = max(monotonic() - self._due_s, 0.0)
            self.note_lag(lag_s, monotonic())
            total_lag_s += lag_s

        # CPU time alone would understate the load when other processes are competing for the CPU.
        self._busy.inc(max(thread_time() - cpu_s, total_lag_s))
