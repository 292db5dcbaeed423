"""Play a trace against a server: clients place its requests at their times, and couriers work its shifts."""

from __future__ import annotations

import asyncio
import uuid
from dataclasses import dataclass

import numpy as np

from load_tests.clients.cities.city import CityPoint
from load_tests.clients.live.audit import AckLog
from load_tests.clients.live.run_context import DEFAULT_HABITS, EAGER_HABITS, CourierTally, Habits, RunContext
from load_tests.clients.live.scenario import LoadScenario, Shift
from load_tests.clients.live.wallet import Wallet
from load_tests.clients.load.latency import Latencies
from load_tests.clients.load.trace_city import TraceCity
from load_tests.progress import ProgressCallback, ignore_progress
from load_tests.simulation.behaviour import choices
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.day import Day

REPORT_EVERY_S = 0.5
# Positions may be at most this old in market seconds, so that matching uses them.
OLDEST_POSITION_S = 200.0
# Trace seconds in which live jobs may end after the last request.
TAIL_S = 1_200.0
# Extra couriers who go online in each wall-clock second.
ARRIVALS_PER_S = 100


@dataclass(frozen=True, slots=True)
class LoadPlan:
    """A load test: the trace, the server and the speed.

    ``speed``: trace seconds per wall-clock second. ``position_every_s``: wall-clock seconds between a courier's
    positions. ``limit_s``: wall-clock seconds after which no more jobs are placed; None for the whole trace.
    ``extra_couriers``: couriers besides those of the trace, who stay online until the end.
    """

    target: str
    wallet: Wallet
    day: Day
    behaviour: Behaviour
    seed: int
    speed: float
    position_every_s: float
    limit_s: float | None = None
    extra_couriers: int = 0


@dataclass(frozen=True, slots=True)
class LoadResult:
    """The measurements of a run. ``states``: acknowledged jobs by state, and those ``lost`` or ``doubled``."""

    target: str
    market_id: str
    clock_speed: float
    latencies: Latencies
    acks: AckLog
    couriers: CourierTally
    most_online: int
    wall_s: float
    states: dict[str, int]


async def run_load(plan: LoadPlan, report: ProgressCallback = ignore_progress) -> LoadResult:
    """Play the trace, and wait until its jobs end. Raises CallError if the server cannot be reached."""
    load = LoadScenario(plan.target, plan.wallet, len(plan.day.roster) + plan.extra_couriers)
    try:
        market = await load.connect()
        clock = load.clock
        # Market seconds for each second of the trace.
        pace = clock.speed / plan.speed
        patience = choices.patience_s(plan.behaviour.clients.patience, plan.seed, len(plan.day.requests))
        city, latencies = TraceCity(plan.day, pace, patience), Latencies()
        run = RunContext(plan.wallet, clock, city, _habits(plan.behaviour, pace), latencies)
        load.begin(
            run,
            [*_shifts(city, plan.seed, pace), *_extra_shifts(plan, clock.speed)],
            np.random.default_rng(plan.seed),
            # The server remembers the request ids of earlier runs.
            prefix=f"{uuid.uuid4().hex[:8]}-",
            position_every_s=min(plan.position_every_s, OLDEST_POSITION_S / clock.speed),
        )
        await load.run_until(load.until_placed(plan.limit_s), load.keep_time(), _report(load, city, report))
        await load.until_quiet(clock.seconds() + TAIL_S * pace)
        await load.stop_placing()
        wall_s = clock.seconds() / clock.speed
        states = await load.job_states()
        return LoadResult(
            plan.target,
            market.market_id,
            clock.speed,
            latencies,
            run.acks,
            run.tally,
            load.most_online,
            wall_s,
            states,
        )
    finally:
        await load.close()


def _shifts(city: TraceCity, seed: int, pace: float) -> list[Shift]:
    """Return the trace's shifts. A courier's second shift uses another app, since both may overlap for a moment."""
    roster = city.day.roster
    return [
        Shift(
            f"{roster.courier_ids[row]}.{row}",
            CityPoint(roster.latitude[row], roster.longitude[row], row),
            (seed, row),
            roster.vehicles[row],
            begins_s,
            leaves_s,
            leaves_s + TAIL_S * pace,
        )
        for row, begins_s, leaves_s in city.shifts()
    ]


def _extra_shifts(plan: LoadPlan, clock_speed: float) -> list[Shift]:
    """Return the shifts of the extra couriers, who begin one after the other at random pickups of the trace."""
    requests = plan.day.requests
    rows = np.random.default_rng(plan.seed).integers(len(requests), size=plan.extra_couriers).tolist()
    shifts = []
    for number, row in enumerate(rows):
        latitude, longitude, _, _ = requests.places[row]
        home, begins_s = CityPoint(latitude, longitude, row), number / ARRIVALS_PER_S * clock_speed
        shifts.append(Shift(f"extra-{number}", home, (plan.seed, row, number), begins_s=begins_s))
    return shifts


async def _report(load: LoadScenario, city: TraceCity, report: ProgressCallback) -> None:
    while True:
        share = min(load.clock.seconds() / max(city.length_s, 1e-9), 1.0)
        report(share, f"{load.run.acks.requested:,} requests, {load.online:,} couriers online")
        await asyncio.sleep(REPORT_EVERY_S)


def _habits(behaviour: Behaviour, pace: float) -> Habits:
    """Return couriers' habits at the pace of the trace. Couriers who always accept do so at once."""
    if behaviour.couriers.acceptance.model == "always":
        return EAGER_HABITS
    usual = DEFAULT_HABITS
    think, dwell = ((low * pace, high * pace) for low, high in (usual.think_s, usual.dwell_s))
    return Habits(usual.decline_share, usual.ignore_share, think, dwell, usual.follow_share)
