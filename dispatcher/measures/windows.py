"""Measure a window of an event log, which may end before the window's jobs do.

A closed window counts each job that was placed in it in full (see ``Window``). The rest of the jobs that were under way
at its start is left out, and the rest of its own last jobs makes up for that. While any of its jobs is open, the log
is missing that second part, so an open window counts time, distance and money by the clock instead, as the dashboards
do: the running totals at its end minus those at its start.
"""

from collections import Counter
from copy import deepcopy
from dataclasses import dataclass, field, replace
from operator import sub

from dispatcher.core.times import event_time_us
from dispatcher.measures.measures import Measures
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.accruals import NET_FARE, NOTHING
from dispatcher.measures.records.couriers import NO_WORK, CourierRecord, TimeSpent
from dispatcher.measures.records.past import TimeChange
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.window import WHOLE_LOG
from gig.v1 import pb


class WindowMeasures:
    """The measures of a window, whether it turns out to be open or closed.

    That is not known until the log ends, so the running totals are kept alongside, up to the end of the window.

    Args:
        measures: The measures that count the window by job. They must be empty unless the window is the whole log.
    """

    def __init__(self, measures: Measures) -> None:
        self._by_job = measures
        self._window = measures.records.window
        self._running = Measures({"records": Records()}, window=WHOLE_LOG)
        self._at_start: RunningTotals | None = None
        # The running totals ignore late reports, which can concern time before the window and arrive after it.
        self._time_changes: list[TimeChange] = []

    @property
    def sequence(self) -> int:
        """The sequence number of the last event applied."""
        return self._by_job.sequence

    def apply(self, event: pb.Event) -> None:
        """Apply the next event from the log. Raise ValueError if its time is out of range."""
        self._by_job.apply(event)
        if event.HasField("lost_job_completed"):
            changes = self._by_job.records.past.time_changes
            self._time_changes += [item for item in changes if self._window.overlap_us(item.from_us, item.from_us + 1)]
            return

        now_us = event_time_us(event.time)
        if self._window == WHOLE_LOG or now_us > self._window.end_us:
            return

        if self._at_start is None and now_us >= self._window.start_us:
            self._at_start = self._read_totals(self._window.start_us)
        self._running.apply(event)

    def read(self) -> Reading:
        """Return a reading of the window as of the last event."""
        records = self._by_job.records
        self._by_job.advance_to(records.now_us)

        # Both rules count the same work if the window covers the whole log.
        covers_log = records.opened_us in self._window and records.now_us in self._window
        if self._at_start is None or covers_log or not _has_open_jobs(records):
            return Reading(self._by_job)

        at_end = self._read_totals(min(self._window.end_us, records.now_us))
        at_end.add_time(self._time_changes, records)
        return Reading(self._by_job.with_records(_count_by_clock(records, self._at_start, at_end)))

    def _read_totals(self, at_us: int) -> RunningTotals:
        if self._running.sequence:
            self._running.advance_to(at_us)
        return RunningTotals.from_records(self._running.records)


def _has_open_jobs(records: Records) -> bool:
    """Return whether any job that was placed in the window has yet to end."""
    return any(job.state != "quoted" and job_id not in records.outside_ids for job_id, job in records.jobs.items())


@dataclass(frozen=True, slots=True, kw_only=True)
class CourierTotals:
    """A courier's running totals.

    Attributes:
        earned: The earnings in minor units, with open accruals but without tips or money for earlier work.
        pay: The posted pay in minor units, keyed by pay line.
    """

    time: TimeSpent = field(default_factory=TimeSpent)
    metres: float = 0.0
    earned: int = 0
    pay: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunningTotals:
    """A copy of a market's totals since it opened.

    Attributes:
        money: The amounts that the metrics export, in minor units, keyed by pay line or NET_FARE.
        metres: The distance driven on jobs, indexed by phase.
    """

    couriers: dict[str, CourierTotals]
    money: Counter[str]
    metres: list[float]

    @classmethod
    def from_records(cls, records: Records) -> RunningTotals:
        couriers = {
            courier_id: CourierTotals(
                time=deepcopy(courier.time),
                metres=courier.metres,
                earned=courier.sum_earnings(NO_WORK) - courier.earlier_pay,
                pay=Counter(courier.pay),
            )
            for courier_id, courier in records.couriers.items()
        }
        money = _subtract(records.money.sum_with_accruals(), records.money.earlier)
        return cls(couriers=couriers, money=money, metres=records.work.metres.copy())

    def add_time(self, changes: list[TimeChange], records: Records) -> None:
        """Add what late reports have changed in the couriers' time."""
        ids = {courier.number: courier_id for courier_id, courier in records.couriers.items()}
        for change in changes:
            courier_id = ids[change.courier_number]
            totals = self.couriers.get(courier_id, CourierTotals())
            self.couriers[courier_id] = replace(totals, time=TimeSpent.add_up([totals.time, change.time]))


def _count_by_clock(records: Records, start: RunningTotals, end: RunningTotals) -> Records:
    """Return a window's records with their time, distance and money replaced by the growth of the running totals.

    The running totals leave out money for earlier work, such as corrections. It counts as it does in a closed window.
    """
    nothing = CourierTotals()
    couriers = {
        courier_id: _count_courier(
            courier, start.couriers.get(courier_id, nothing), end.couriers.get(courier_id, nothing)
        )
        for courier_id, courier in records.couriers.items()
    }

    pay = _subtract(end.money, start.money)
    pay.update(records.money.earlier)
    net_fares = pay.pop(NET_FARE, 0)

    return replace(
        records,
        couriers=couriers,
        money=replace(records.money, net_fares=net_fares, pay=pay, accrued=NOTHING._asdict()),
        work=replace(records.work, metres=list(map(sub, end.metres, start.metres))),
    )


def _count_courier(courier: CourierRecord, start: CourierTotals, end: CourierTotals) -> CourierRecord:
    return replace(
        courier,
        time=end.time.since(start.time),
        metres=end.metres - start.metres,
        pay=_subtract(end.pay, start.pay),
        earned=end.earned - start.earned + courier.earlier_pay,
        # The accruals are already in ``earned``.
        accrued_job_pay=0,
        guarantees={},
    )


def _subtract(totals: Counter[str], amounts: Counter[str]) -> Counter[str]:
    """Return the difference for each key. Unlike the ``-`` operator, this keeps negative results."""
    difference = totals.copy()
    difference.subtract(amounts)
    return difference
