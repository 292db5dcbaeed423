"""Play a table of steps on a market with GPS checks, a scheduler and phones that behave like real ones.

Couriers drive in straight lines from one row to their next. A phone sends its position every minute unless it is
locked. Without a signal, or while the server is down, it keeps its positions and reports and sends them afterwards.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import cache, partial
from typing import NamedTuple

import numpy as np

from dispatcher import policy
from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.core.messages import copy_message
from dispatcher.core.times import MINUTE_US, timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from dispatcher.market.state.positions import Phones
from dispatcher.measures import Measures
from geo.positions.live_index import PositionUpdates
from geo.units import to_e7_array
from gig.v1 import pb
from services.ingest.trail import PositionTrail
from tests.dispatcher.market.engine.model_base import CONSTRAINTS
from tests.support.kit import START, LatLng, MarketHarness, intervention, north, place_at
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, to
from tests.support.measures.ledger import check_accruals
from tests.support.phones import with_sharing

# A job costs $4 and $2 a km, and pays $2 and $1 a km. Waiting at a stop costs 50 cents a minute and pays 30. A
# kilometre takes 2 min. There is no tax or surge, and the limits on silence are those of `gig init`.
POLICY = """
extends = "plain"
remove = ["surge"]
tax_basis_points = 0
travel.straight_line = { circuity = 1.0, speeds_mps = [8.3334] }
couriers = { position_limit = "1800s", silence_limit = "7200s" }
fares = [
    { kind = "JOB_KIND_RIDE", base = 400, per_km = 200, waiting_per_minute = 50 },
    { kind = "JOB_KIND_DELIVERY", base = 400, per_km = 200, waiting_per_minute = 50 },
]
pays = [
    { kind = "JOB_KIND_RIDE", base = 200, per_km = 100, waiting_per_minute = 30 },
    { kind = "JOB_KIND_DELIVERY", base = 200, per_km = 100, waiting_per_minute = 30 },
]
"""
OFFLINE = pb.Courier(state=pb.COURIER_STATE_OFFLINE)
# Midnight UTC on a Wednesday in the middle of a month.
MIDNIGHT = START + 6400 * 1_000_000


@cache
def build_policy(rules: str) -> pb.Policy:
    chosen = with_sharing(policy.apply_changes(policy.parse(POLICY, "money"), rules))
    chosen.reviews.second_opinion_basis_points = 0
    return chosen


def parse_minutes(text: str) -> int:
    hours, minutes = text.split(":")
    return int(hours) * 60 + int(minutes)


def parse_place(text: str) -> LatLng:
    return north(*(float(km) * 1000 for km in text.split("/")))


class Step(NamedTuple):
    minute: int
    who: str
    place: LatLng | None
    text: str

    @classmethod
    def parse(cls, time: str, who: str, km: str, text: str) -> Step:
        return cls(parse_minutes(time), who, parse_place(km) if km else None, text)


@dataclass
class Phone:
    """A courier's phone, and what the server knows of it. ``route`` has a row (time, latitude, longitude) per step."""

    route: np.ndarray
    is_locked: bool = False
    has_signal: bool = True
    keeps_fixes: bool = True
    unsent_fixes: list[PositionUpdate] = field(default_factory=list)
    unsent_reports: list[Callable[[], object]] = field(default_factory=list)
    fix: PositionUpdate | None = None
    heard_us: int = 0

    def locate(self, at_us: int) -> LatLng:
        times_us, latitudes, longitudes = self.route.T
        return float(np.interp(at_us, times_us, latitudes)), float(np.interp(at_us, times_us, longitudes))


class Day(MarketHarness, SimulatedPositions):
    """A market after the steps have been played. It is its own source of positions, contact times and clocks."""

    def __init__(self, rules: str, steps: Sequence[Step]) -> None:
        MarketHarness.__init__(self, copy_message(build_policy(rules)))
        SimulatedPositions.__init__(self, lambda: self.market, self._read_delta)
        self.phones = {who: Phone(route) for who, route in _plan_routes(steps).items()}
        self._positions = self
        self.job_ids: list[str] = []
        self.now = MIDNIGHT
        self._down_since_us = 0
        self._started_us = 0
        self._load()

        for step in steps:
            while self.now < MIDNIGHT + step.minute * MINUTE_US:
                self._pass_minute()
            self._play(step)

    def check(self) -> None:
        """Assert that the log passes every check, and that it gives the same market again."""
        assert check_ledger(self.log)[1] == violations(self.log) == []
        replayed = Market.replay(self.log)
        assert replayed.snapshot() == self.market.snapshot()
        check_accruals(self.log, replayed.state)

    def read_measures(self) -> Measures:
        measures = Measures()
        for event in self.log:
            measures.apply(event)
        measures.advance_to(self.now)
        return measures

    # --- What the server knows

    def seen(self, courier_id: str) -> PositionUpdate | None:
        return self.phones[courier_id].fix

    def clock_offset_us(self, _courier_id: str) -> int:
        return 0

    def last_heard_us(self, numbers, _now_us):
        return np.array([self.phones[who].heard_us for who in queries.courier_ids(self.market, numbers)], np.int64)

    def _read_positions_e7(self, numbers):
        points = []
        for who in queries.courier_ids(self.market, numbers):
            fix = self.seen(who)
            points.append((fix.latitude, fix.longitude) if fix else self._read_logged_point(who))
        return tuple(to_e7_array(np.reshape(points, (-1, 2)).T))

    def _read_logged_point(self, who: str) -> LatLng:
        position = self.market.courier_view(who).position
        return position.latitude, position.longitude

    def _read_delta(self, _now_us):
        numbers = queries.online_couriers(self.market)
        return queries.position_delta(self.market, numbers, *self._read_positions_e7(numbers))

    def _load(self) -> None:
        """Start a server, which knows only what is in the log."""
        self.market = Market.restore(self.market.snapshot())
        self._scheduler = Scheduler(self.market, self.now)
        self._trail = trail = PositionTrail()
        numbers = queries.numbers_by_id(self.market)
        self.market.enable_gps_checks(
            Phones(
                lambda who: trail.get_sightings(numbers[who]),
                self._read_positions_e7,
                self.seen,
                track=lambda who: trail.get_track(numbers[who]),
            )
        )
        for who, phone in self.phones.items():
            silent_us = queries.couriers(self.market).get(who, OFFLINE).silent_since.ToMicroseconds()
            phone.fix = None
            phone.heard_us = silent_us or self.now

    # --- Time and phones

    def _pass_minute(self) -> None:
        if not self._down_since_us:
            for events in self._scheduler.step(self, self.now):
                self.take(events)
            self.market.count_time_away(self.now)

        self.now += MINUTE_US
        for who in self.phones:
            self._send(who)

    def _send(self, who: str, report: Callable[[], object] | None = None) -> None:
        """Let a phone that is in use take a fix, and send all that it has if it can reach the server."""
        phone = self.phones[who]
        if report:
            phone.unsent_reports.append(report)
        elif phone.is_locked or queries.couriers(self.market).get(who, OFFLINE).state == OFFLINE.state:
            return

        phone.unsent_fixes.append(PositionUpdate(*phone.locate(self.now), self.now))
        if self._down_since_us or not phone.has_signal:
            if not phone.keeps_fixes:
                phone.unsent_fixes.clear()
            return

        phone.heard_us = self.now + (self.now == self._started_us)  # just after a restart
        phone.fix = phone.unsent_fixes[-1]
        rows = [
            (queries.courier_number(self.market, who), f.latitude, f.longitude, f.time_us // 1000)
            for f in phone.unsent_fixes
        ]
        self._trail.note(PositionUpdates(*map(np.array, zip(*rows, strict=True))))
        phone.unsent_fixes.clear()
        while phone.unsent_reports:
            phone.unsent_reports.pop(0)()

    def do(self, command: Command) -> list[pb.Event]:
        return super().do(replace(command, live=self))

    # --- Steps

    def _play(self, step: Step) -> None:
        for pattern, play in STEPS.items():
            if match := re.fullmatch(pattern, step.text):
                play(self, step.who, *match.groups())
                return
        raise ValueError(f"unknown step: {step.text}")

    def go_online(self, who: str, until: str | None) -> None:
        phone = self.phones[who]
        profile = pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR)
        online = pb.GoOnline(profile=profile, position=place_at(phone.locate(self.now)).position)
        if until:
            online.shift_end.FromMicroseconds(MIDNIGHT + parse_minutes(until) * MINUTE_US)
        self.do(Command(pb.GoOnlineRequest(courier_id=who, online=online)))
        self.set_phone(who, is_locked=False)

    def go_offline(self, who: str) -> None:
        request = pb.GoOfflineRequest(courier_id=who, offline=pb.GoOffline(occurred_time=timestamp(self.now)))
        self._send(who, partial(self.do, Command(request)))

    def set_phone(self, who: str, **changes: bool) -> None:
        vars(self.phones[who]).update(changes)
        self._send(who)

    def order(self, _who: str, kind: str, job_id: str, pickup: str, dropoff: str) -> None:
        self.job_ids.append(job_id)
        kind = "JOB_KIND_RIDE" if kind == "ride" else "JOB_KIND_DELIVERY"
        self.place(job_id, f"client-{job_id}", kind=kind, pickup=parse_place(pickup), dropoff=parse_place(dropoff))
        if queries.jobs(self.market).keys() - {job_id}:
            self.round()  # which logs where the busy couriers are

    def take_job(self, who: str, kind: str, job_id: str, pickup: str, dropoff: str) -> None:
        self.order(who, kind, job_id, pickup, dropoff)
        self.desk("assign_job", job_id, who)

    def report(self, who: str, verb: str, job_id: str, untimed: str | None) -> None:
        fields = {} if untimed else {"occurred_time": timestamp(self.now)}
        if REPORTS[verb] == "FAILED":
            fields["reason"] = "it cannot be done"
        self._send(who, partial(self.progress, REPORTS[verb], job_id, who, **fields))

    def desk(self, kind: str, job_id: str, courier_id: str = "", **fields: object) -> None:
        if courier_id:
            fields["assignment"] = to(courier_id, AGREED, accepted_violations=sorted(CONSTRAINTS))
        self.do(intervention(kind, job_id, **fields, **BY))

    def stop_server(self, _who: str, how: str) -> None:
        if how == "stops":
            self.take(self.market.decide_suspension(self.now))
        self._down_since_us = self.now

    def start_server(self, _who: str) -> None:
        self._load()
        self.take(self.market.decide_resumption(self.now, secret=b"", served_us=self._down_since_us))
        self._down_since_us = 0
        self._started_us = self.now
        for who in self.phones:
            self._send(who)

    def publish(self, _who: str, rules: str) -> None:
        chosen = policy.apply_changes(queries.policy(self.market), rules)
        self.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="desk")))


def _plan_routes(steps: Sequence[Step]) -> dict[str, np.ndarray]:
    routes: dict[str, list[tuple[float, ...]]] = {}
    for step in steps:
        if step.who not in ("client", "desk", "server"):
            route = routes.setdefault(step.who, [])
            route.append((MIDNIGHT + step.minute * MINUTE_US, *(step.place or route[-1][1:])))
    return {who: np.array(route) for who, route in routes.items()}


REPORTS = {
    "arrives for": "ARRIVED",
    "picks up": "PICKED_UP",
    "reaches the end of": "ARRIVED_AT_DROPOFF",
    "drops off": "COMPLETED",
    "gives up": "FAILED",
    "reports a no-show for": "NO_SHOW",
}
_ORDER = r"(ride|parcel) (\w) from km (\S+) to km (\S+)"
STEPS: dict[str, Callable[..., object]] = {
    # Couriers
    r"goes online(?: until (\S+))?": Day.go_online,
    r"goes offline": Day.go_offline,
    r"passes|sets off|waits": lambda _day, _who: None,
    r"locks the phone|closes the page": partial(Day.set_phone, is_locked=True),
    r"unlocks the phone": partial(Day.set_phone, is_locked=False),
    r"loses the signal": partial(Day.set_phone, has_signal=False),
    r"regains the signal": partial(Day.set_phone, has_signal=True),
    r"keeps no fixes": partial(Day.set_phone, keeps_fixes=False),
    rf"takes {_ORDER}": Day.take_job,
    rf"({'|'.join(REPORTS)}) (\w)(, without a time)?": Day.report,
    # Clients
    rf"orders {_ORDER}": Day.order,
    r"cancels (\w)": lambda day, _who, job_id: day.do(
        Command(pb.CancelJobRequest(job_id=job_id, client_id=f"client-{job_id}"))
    ),
    # The desk
    r"assigns (\w) to (\w+)": lambda day, _who, job_id, courier_id: day.desk("assign_job", job_id, courier_id),
    r"takes (\w) back": lambda day, _who, job_id: day.desk("unassign_job", job_id),
    r"corrects the fare of (\w) to (\S+)": lambda day, _who, job_id, fare: day.desk(
        "correct_fare", job_id, correction={"fare_minor_units": int(Decimal(fare) * 100)}
    ),
    r"accepts the report for (\w)": lambda day, _who, job_id: day.desk("accept_report", job_id),
    r"publishes `(.+)`": Day.publish,
    # The server
    r"(stops|crashes)": Day.stop_server,
    r"starts": Day.start_server,
}
