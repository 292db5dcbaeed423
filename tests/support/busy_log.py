"""The log of a busy market, which a process simulates once for all tests that need nothing special in it."""

from __future__ import annotations

from functools import cache

from dispatcher.core.messages import copied
from gig.v1 import events_pb2 as events_pb
from load_tests.research.simulation.busy_market import BusyMarket

COURIERS = 12


@cache
def _simulated() -> list[events_pb.Event]:
    return BusyMarket(COURIERS, jobs_an_hour=80, hours=1.5).run()


def busy_events() -> list[events_pb.Event]:
    """Return a copy of the log: several hundred events of all common kinds."""
    return [copied(event) for event in _simulated()]
