"""Markets for the tests of the reports."""

from collections.abc import Iterable
from datetime import datetime
from functools import cache
from typing import Any
from zoneinfo import ZoneInfo

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from gig.v1 import pb
from load_tests.simulation.busy_market import BusyMarket
from office.reports.evidence import Collector
from office.reports.report import Report, finish_report
from office.reports.request import ReportKind, Request
from tests.sizes import Size
from tests.support.kit import MarketHarness
from tests.support.logs import log_of

PARIS = ZoneInfo("Europe/Paris")


@cache
def busy_log(size: Size) -> list[pb.Event]:
    """Return a log with 24 couriers, contests and a change of policy. Do not change it."""
    return log_of(BusyMarket(couriers=24, jobs_an_hour=110, hours=1.5, seed=size(7, 6)), size)


def report(log: Iterable[pb.Event], kind: ReportKind = ReportKind.EVALUATION, **request: Any) -> Report:
    collector = Collector(Request(kind=kind, **request))
    for event in log:
        collector.apply(event)
    return finish_report(collector)


class Calendar(MarketHarness):
    """A market in Paris that opens on 14 November 2023, with times on the local clock."""

    def __init__(self) -> None:
        self.policy = policy.load("plain")
        self.policy.time_zone = PARIS.key
        super().__init__(self.policy)

    def at(self, time: str) -> None:
        self.now = int(datetime.fromisoformat(time).replace(tzinfo=PARIS).timestamp()) * SECOND

    def offline(self, courier_id: str) -> None:
        self.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))

    def shift(self, start: str, end: str, *courier_ids: str, jobs: int = 0) -> None:
        """Let couriers work until the end. First each one does some jobs alone."""
        self.at(start)
        for courier_id in courier_ids:
            self.online(courier_id)
            for _ in range(jobs):
                self.serve(f"job-{len(self.log)}", courier_id)
            self.offline(courier_id)
        for courier_id in courier_ids:
            self.online(courier_id)
        self.at(end)
        for courier_id in courier_ids:
            self.offline(courier_id)

    def employ(self, person_id: str, status: str) -> None:
        change = pb.SetProfileRequest(person_id=person_id, employment_status=f"EMPLOYMENT_STATUS_{status}")
        self.do(Command(change, caller_id="olu"))
