"""Logs for tests: that of a busy market, which a process simulates only once, and files of earlier versions."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from dispatcher.core.messages import copied
from dispatcher.log.files import _bodies, open_log
from gig.v1.events_pb2 import Event
from load_tests.research.simulation.busy_market import BusyMarket


@cache
def _simulated() -> list[Event]:
    return BusyMarket(couriers=12, jobs_an_hour=80, hours=1.5).run()


def busy_events() -> list[Event]:
    """Return a copy of the log: several hundred events of all common kinds."""
    return [copied(event) for event in _simulated()]


def as_written(path: Path) -> list[Event]:
    """Return the events of a file, without a conversion to the present form."""
    with open_log(path, "rb") as file:
        return [Event.FromString(body) for body in _bodies(file)]
