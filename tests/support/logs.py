"""Logs for tests: that of a busy market, which a process simulates only once, and the check of a log."""

from collections.abc import Iterable
from functools import cache
from unittest import mock

from dispatcher.core.messages import copy_message
from dispatcher.log.pay_tables import check_pay_tables
from dispatcher.log.store import LogStore
from dispatcher.log.verification import LogChecker
from gig.v1 import pb
from load_tests.simulation import busy_market
from load_tests.simulation.busy_market import BusyMarket
from tests.sizes import FULL, Size


def log_of(market: BusyMarket, size: Size) -> list[pb.Event]:
    """Run a market and return its log. Rounds take most of the time, so a small run has fewer of them."""
    with mock.patch.object(busy_market, "ROUND_S", size(10.0, busy_market.ROUND_S)):
        return market.run()


@cache
def _simulated(size: Size) -> list[pb.Event]:
    return log_of(BusyMarket(couriers=12, jobs_an_hour=80, hours=1.5), size)


def busy_events(size: Size = FULL) -> list[pb.Event]:
    """Return a copy of the log: several hundred events of all common kinds."""
    return [copy_message(event) for event in _simulated(size)]


def violations(events: Iterable[pb.Event]) -> list[str]:
    """Return a sentence for each broken invariant of a log."""
    checker = LogChecker()
    return [sentence for event in events for sentence in checker.check(event)]


async def table_faults(store: LogStore) -> list[str]:
    """Return the sentences of `gig log check` about the tables from which people are paid."""
    async with check_pay_tables(store) as check:
        async for event in check.log.read():
            await check.add(event)
        await check.finish()
    return check.first_faults
