"""A day's log as intervals and rows, from which tests recompute the measures in the simplest way."""

import atexit
import sqlite3
from collections import defaultdict
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise

import h3

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.measures import CATALOGUE, Reading
from gig.v1 import pb
from tests.support.measures.open_work import find_open_top_ups, list_open_jobs

WAITING, EN_ROUTE, AT_PICKUP, ON_JOB = range(4)
ACCEPTED = pb.OFFER_OUTCOME_ACCEPTED
DECLINED = pb.OFFER_OUTCOME_DECLINED
Interval = tuple[int, int]


@dataclass
class Work:
    """A courier's shifts, phases of jobs as (from, until, phase, job), and open offers."""

    online: list[Interval] = field(default_factory=list)
    phases: list[tuple[int, int, int, str]] = field(default_factory=list)
    offers: list[Interval] = field(default_factory=list)

    def segments(self) -> list[tuple[int, int, int, str, bool]]:
        """Return (from, until, phase, job, whether an offer is open) for every stretch in which nothing changes."""
        edges = {edge for interval in (*self.online, *self.offers) for edge in interval}
        edges |= {edge for start, end, _, _ in self.phases for edge in (start, end)}
        found = []
        for start, end in pairwise(sorted(edges)):
            if not any(a <= start < b for a, b in self.online):
                continue
            held = [(phase, job) for a, b, phase, job in self.phases if a <= start < b]
            phase, job = max(held, key=lambda pair: pair[0], default=(WAITING, ""))
            found.append((start, end, phase, job, any(a <= start < b for a, b in self.offers)))
        return found


@dataclass
class Day:
    """A whole log. Shifts, phases and offers that are still open end with it."""

    log: list[pb.Event]
    work: dict[str, Work] = field(default_factory=lambda: defaultdict(Work))
    end_us: int = 0

    def __post_init__(self) -> None:
        self.end_us = timestamp_us(self.log[-1].time)
        online: dict[str, int] = {}
        offers: dict[str, tuple[str, int]] = {}
        # job -> courier, and when each phase began
        held: dict[str, tuple[str, list[tuple[int, int]]]] = {}

        for event in self.log:
            now = timestamp_us(event.time)
            kind = event.WhichOneof("body")
            body = getattr(event, kind)
            if kind == "courier_online":
                online[body.courier_id] = now
            elif kind == "courier_offline":
                self.work[body.courier_id].online.append((online.pop(body.courier_id), now))
            elif kind == "offer_made":
                offers[body.offer.offer_id] = (body.offer.courier_id, now)
            elif kind == "offer_answered":
                courier, since = offers.pop(body.offer_id)
                self.work[courier].offers.append((since, now))
                if body.outcome == ACCEPTED:
                    for job in body.job_ids:
                        held[job] = (courier, [(now, EN_ROUTE)])
            elif kind == "courier_arrived":
                held[body.job_id][1].append((now, AT_PICKUP))
            elif kind == "job_picked_up":
                held[body.job_id][1].append((now, ON_JOB))
            elif kind in ("job_completed", "job_cancelled", "job_failed", "job_released") and body.job_id in held:
                self._close(body.job_id, *held.pop(body.job_id), now)

        for courier, since in online.items():
            self.work[courier].online.append((since, self.end_us))
        for courier, since in offers.values():
            self.work[courier].offers.append((since, self.end_us))
        for job, (courier, phases) in held.items():
            self._close(job, courier, phases, self.end_us)

    def _close(self, job: str, courier: str, phases: list[tuple[int, int]], end_us: int) -> None:
        for (start, phase), (stop, _) in pairwise([*phases, (end_us, WAITING)]):
            self.work[courier].phases.append((start, stop, phase, job))

    @cached_property
    def postings(self) -> sqlite3.Connection:
        """Return a table of all postings: sequence, time, body, job, account, holder, line, amount."""
        database = sqlite3.connect(":memory:")
        atexit.register(database.close)
        database.execute("CREATE TABLE leg (sequence, at_us, body, job, account, holder, line, amount)")
        for event in self.log:
            kind = event.WhichOneof("body")
            body = getattr(event, kind)
            if hasattr(body, "postings"):
                for leg in body.postings.legs:
                    row = (
                        event.sequence,
                        timestamp_us(event.time),
                        kind,
                        getattr(body, "job_id", ""),
                        pb.Account.Name(leg.account).removeprefix("ACCOUNT_"),
                        leg.holder_id,
                        pb.PriceLineKind.Name(leg.line).removeprefix("PRICE_LINE_KIND_"),
                        leg.minor_units,
                    )
                    database.execute("INSERT INTO leg VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row)
        return database

    def bodies(self, kind: str) -> list[tuple[int, object]]:
        """Return the times and bodies of all events of a kind."""
        return [(timestamp_us(event.time), getattr(event, kind)) for event in self.log if event.HasField(kind)]

    def phases(self) -> dict[str, list[int]]:
        """Return the microseconds in each phase, by courier."""
        found = {}
        for courier, work in self.work.items():
            phases = [0, 0, 0, 0]
            for start, end, phase, _, _ in work.segments():
                phases[phase] += end - start
            found[courier] = phases
        return found

    def earnings(self, since_us: int = 0, until_us: int = 2**62) -> dict[str, int]:
        """Return the minor units that couriers earned without tips."""
        rows = self.postings.execute(
            "SELECT holder, sum(amount) FROM leg"
            " WHERE account = 'COURIER' AND line <> 'TIP' AND at_us >= ? AND at_us < ? GROUP BY holder",
            (since_us, until_us),
        )
        return defaultdict(int, rows.fetchall())

    @cached_property
    def accrued_earnings(self) -> dict[str, float]:
        """Return what couriers have earned in the whole log, whether it has been posted or not."""
        earned = self.earnings()
        for job in list_open_jobs(self.log, self.end_us):
            earned[job.courier_id] += job.pay
        for (courier_id, _), amount in find_open_top_ups(self.log).items():
            earned[courier_id] += amount
        return earned

    @cached_property
    def jobs(self) -> dict[str, pb.Job]:
        """Return the jobs as they were placed."""
        return {body.job.job_id: body.job for _, body in self.bodies("job_placed")}

    def completed(self) -> list[tuple[pb.Job, float, int, int]]:
        """Return (job, minutes on it, pay, pay without surge) of completed jobs, whose ``end_time`` is set."""
        picked_up = {body.job_id: at for at, body in self.bodies("job_picked_up")}
        found = []
        for at, body in self.bodies("job_completed"):
            job = copy_message(self.jobs[body.job_id])
            pay = sum(leg.minor_units for leg in body.postings.legs if leg.account == pb.ACCOUNT_COURIER)
            base = job.surge.base_pay_minor_units if job.HasField("surge") else job.pay.total.minor_units
            job.end_time.CopyFrom(timestamp(at))
            found.append((job, (at - picked_up[body.job_id]) / (60 * SECOND), pay, base))
        return found


def half(job: pb.Job, centre: float) -> str:
    """Return the zone class of a pickup, "north" or "south" of the latitude ``centre``, by the centre of its cell."""
    position = job.stops[0].place.position
    latitude, _ = h3.cell_to_latlng(h3.latlng_to_cell(position.latitude, position.longitude, 9))
    return "north" if latitude >= centre else "south"


def values(reading: Reading) -> dict[str, object]:
    return {measure.slug: measure.value(reading) for measure in CATALOGUE}
