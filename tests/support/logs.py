"""Logs for tests: that of a busy market, which a process simulates only once."""

from __future__ import annotations

from functools import cache

from dispatcher.core.messages import copied
from gig.v1.events_pb2 import Event
from load_tests.research.simulation.busy_market import BusyMarket


@cache
def _simulated() -> list[Event]:
    return BusyMarket(couriers=12, jobs_an_hour=80, hours=1.5).run()


def busy_events() -> list[Event]:
    """Return a copy of the log: several hundred events of all common kinds."""
    return [copied(event) for event in _simulated()]
