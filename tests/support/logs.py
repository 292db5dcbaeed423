"""Logs for tests: that of a busy market, which a process simulates only once, and the check of a log."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from dispatcher.core.messages import copied
from dispatcher.log.verification import LogChecker
from gig.v1.events_pb2 import Event
from load_tests.research.simulation.busy_market import BusyMarket


@cache
def _simulated() -> list[Event]:
    return BusyMarket(couriers=12, jobs_an_hour=80, hours=1.5).run()


def busy_events() -> list[Event]:
    """Return a copy of the log: several hundred events of all common kinds."""
    return [copied(event) for event in _simulated()]


def violations(events: Iterable[Event]) -> list[str]:
    """Return a sentence for each broken invariant of a log."""
    checker = LogChecker()
    return [sentence for event in events for sentence in checker.check(event)]
