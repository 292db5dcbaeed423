"""Replayed mornings on which hourly earnings are hard to chart, and their true earnings in hindsight."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

import numpy as np

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import HOUR_US, MINUTE_US
from dispatcher.market import Market, queries
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.engine import Priority
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.traces.reading import read_trace
from tests.support.policies import steady_policy

START = datetime(2026, 5, 4, 10, tzinfo=UTC)
START_US = int(START.timestamp()) * 10**6
COURIERS = 80
SHIFT_MINUTES = 150
NOT_EARNED = (pb.PRICE_LINE_KIND_TIP, pb.PRICE_LINE_KIND_EXPENSE)
PERIOD_FLOOR = {
    "floors": [{"counts": "COUNTED_WORK_ONLINE", "settled": "SETTLED_BY_PAY_PERIOD", "rates": [{"per_hour": 3000}]}],
    "pay_period": {"length": "86400s"},
}


@dataclass(frozen=True, kw_only=True)
class Morning:
    """A morning of rides, and the ``minutes`` in which the chart's mean error must stay below ``max_error``."""

    minutes: range
    max_error: float
    rush_end_minute: int = SHIFT_MINUTES - 10
    cut_minute: int = 0
    changes: dict = field(default_factory=dict)

    def replay(self, folder: Path, seed: int = 1) -> list[pb.Event]:
        rng = np.random.default_rng(seed)

        def at(minute: float) -> str:
            return (START + timedelta(minutes=float(minute))).isoformat()

        def place() -> str:
            return "{:.5f},{:.5f}".format(*rng.normal((50.1, 8.68), (0.018, 0.028)))

        minutes = *np.arange(0.1, self.rush_end_minute, 0.35), *np.arange(self.rush_end_minute, SHIFT_MINUTES - 10, 1.2)
        rides = [f"{at(minute)},{place()},{place()}" for minute in minutes]
        shifts = [f"c{number},{at(0)},{at(SHIFT_MINUTES)},{place()}" for number in range(COURIERS)]
        head = "request_time,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"
        (folder / "day.csv").write_text("\n".join([head, *rides]), "utf-8")
        head = "courier_id,online_time,offline_time,latitude,longitude"
        (folder / "day.shifts.csv").write_text("\n".join([head, *shifts]), "utf-8")

        chosen = policy.apply_changes(steady_policy(), self.changes)
        scenario = prepare_scenario(read_trace(folder / "day.csv"), chosen, settings.load("fixed"), seed)
        log = []
        replay = TraceReplay(Market.new(), scenario, log.extend)

        def cut_pay(now_us: int) -> None:
            changed = copy_message(queries.policy(replay.market))
            for tariff in changed.pays:
                for rate in ("base", "per_km", "per_minute", "minimum"):
                    setattr(tariff, rate, round(0.75 * getattr(tariff, rate)))
            replay.decide(Command(pb.SetPolicyRequest(policy=changed, operator_id="olu")), now_us)

        if self.cut_minute:
            replay.schedule(START_US + self.cut_minute * MINUTE_US, Priority.REVIEW, cut_pay)
        replay.run()
        return log


SCENARIOS = {
    "steady market": Morning(minutes=range(60, 120), max_error=0.02),
    "around a pay cut": Morning(minutes=range(60, 120), max_error=0.02, cut_minute=70),
    "start-up": Morning(minutes=range(5, 35), max_error=0.03),
    "end of a rush": Morning(minutes=range(60, 100), max_error=0.03, rush_end_minute=60),
    "with a pay-period floor": Morning(minutes=range(30, 120), max_error=0.1, changes=PERIOD_FLOOR),
}


class TrueEarnings:
    """Each job's final pay, spread from its acceptance to its end, and each top-up, spread over the courier's shift."""

    def __init__(self, log: Sequence[pb.Event]) -> None:
        self._shifts = {}
        self._payments = []
        accepted_us = {}
        for event in log:
            now_us = event.time.ToMicroseconds()
            kind = event.WhichOneof("body")
            body = getattr(event, kind)
            legs = getattr(body, "postings", pb.Postings()).legs
            pay = sum(
                leg.minor_units for leg in legs if leg.account == pb.ACCOUNT_COURIER and leg.line not in NOT_EARNED
            )
            if kind in ("courier_online", "courier_offline"):
                self._shifts.setdefault(body.courier_id, []).append(now_us)
            elif kind == "offer_answered" and body.outcome == pb.OFFER_OUTCOME_ACCEPTED:
                accepted_us |= dict.fromkeys(body.job_ids, now_us)

            if pay and kind.startswith("job_"):
                self._payments.append((accepted_us[body.job_id], now_us, pay))
            elif pay:
                self._payments.append((*self._shifts[body.courier_id], pay))

    def compute_hourly(self, start_us: int, end_us: int) -> float:
        """Return the earnings per online hour between two times, in minor units."""

        def overlap_us(from_us: int, until_us: int) -> int:
            return max(min(until_us, end_us) - max(from_us, start_us), 0)

        pay = sum(
            pay * overlap_us(from_us, until_us) / (until_us - from_us) for from_us, until_us, pay in self._payments
        )
        return pay * HOUR_US / sum(overlap_us(*shift) for shift in self._shifts.values())
