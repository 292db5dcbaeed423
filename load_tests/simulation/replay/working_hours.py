"""Labour supply: couriers go online and offline depending on what they earn and expect to earn.

The trace records who chose to work at the original pay level, so each shift counts as a period when that courier is
available. For each shift, the supply model also adds a reserve courier who works only if expected earnings exceed the
original level.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from itertools import accumulate
from typing import Protocol

import numpy as np

from dispatcher.core.money import get_minor_units_per_unit
from dispatcher.core.times import HOUR_US, MINUTE_US, SECOND, timestamp_us
from dispatcher.market import Market, queries
from dispatcher.policy.defaults import get_policy_time_zone
from dispatcher.pricing import floors
from dispatcher.pricing.choice import find_usual_rates
from dispatcher.pricing.prices import Surge, price_job
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT, compute_trip_price
from geo.units import Floats
from gig.v1 import pb
from load_tests.random_streams import RngStream, draw
from load_tests.simulation.behaviour.protocol import Choice, Work
from load_tests.simulation.behaviour.settings import Supply
from load_tests.simulation.engine import Action, Priority
from load_tests.simulation.replay.baseline_prices import PAY, BaselinePrices
from load_tests.simulation.replay.idle_time import SimulatedCourier
from load_tests.simulation.replay.recorded_values import build_recorded_trip
from load_tests.simulation.replay.scenario import Scenario

# These values are guesses.
DECIDE_EVERY_US = 15 * MINUTE_US
# Baseline demand is averaged over this period on either side of the current time.
DEMAND_HORIZON_US = HOUR_US
# Exponential decay: each new job or request multiplies the weight of the earlier ones by this factor.
MEMORY_DECAY = 0.99
# The prior for expected pay is the policy's tariff, weighted as this many observed jobs.
PRIOR_JOBS = 5
# The assumed time to the pickup for these prior jobs.
PRIOR_PICKUP_S = 300


class Outlook:
    """The couriers' view of the market: baseline demand over time, the share of clients who order, and pay per job.

    Amounts are in minor units.
    """

    def __init__(self, scenario: Scenario) -> None:
        policy = scenario.policy
        uses_recorded_amounts = policy.jobs.use_recorded_amounts
        baseline = BaselinePrices(scenario.day, scenario.behaviour.usual, uses_recorded_amounts=uses_recorded_amounts)
        requests = scenario.day.requests
        roster = scenario.day.roster
        self.baseline = baseline
        self._at_us = requests.at_us

        # A job's pay already includes any top-ups that are settled per job.
        later_floors = (floor for floor in policy.floors if floor.settled != floors.JOB)
        terms = floors.list_terms_between(
            later_floors, requests.at_us[0], requests.at_us[-1], get_policy_time_zone(policy)
        )
        self._floors = [term for term in terms if term.counts in (floors.ENGAGED, floors.TRIP)]
        # The highest hourly guarantee among the floors that count more than engaged time.
        self.online_floor = max((term.compute_due(HOUR_US, 0) for term in terms if term not in self._floors), default=0)

        self._begins_us = sorted(roster.online_us)
        self._ends_us = sorted(roster.offline_us)
        pays = [baseline.amount(PAY, row) for row in range(len(requests))]
        # Prefix sums of baseline pay, in request order.
        self._pay_until = list(accumulate(pays, initial=0.0))

        rates = find_usual_rates(policy)
        jobs = []
        for row, (kind, (metres, seconds)) in enumerate(zip(requests.kinds, baseline.trips, strict=True)):
            expected_pay = 0
            if kind in rates and uses_recorded_amounts:
                job = pb.Job(trip_distance_metres=round(metres), recorded=build_recorded_trip(requests.recorded, row))
                job.trip_duration.seconds = round(seconds)
                price_job(job, *rates[kind], policy, Surge(percent=NO_SURGE_PERCENT))
                expected_pay = job.pay.total.minor_units
            elif kind in rates:
                expected_pay = compute_trip_price(rates[kind][1], metres, seconds)
            jobs.append((pays[row], expected_pay, seconds + PRIOR_PICKUP_S, metres))
        baseline_pay, pay, engaged_s, metres = np.mean(jobs, axis=0)

        # Decayed sums over recent jobs: baseline pay, actual pay, engaged seconds and engaged-time top-ups.
        self._jobs = PRIOR_JOBS * np.array([baseline_pay, pay, engaged_s, self._compute_top_up(pay, engaged_s, metres)])
        # Per-courier totals of pay, engaged seconds and metres.
        self._work: dict[str, Floats] = {}
        # Decayed counts of recent requests: the total, and those that became orders.
        self._requests = np.full(2, float(PRIOR_JOBS))

    def add_request(self, is_ordered: bool) -> None:
        """Update the order rate with a client's decision."""
        self._requests = MEMORY_DECAY * self._requests + (1, int(is_ordered))

    def add_job(self, row: int, job: pb.Job) -> None:
        """Update the pay estimates with a completed job."""
        engaged_s = (timestamp_us(job.end_time) - timestamp_us(job.assign_time)) / SECOND
        pay = job.money.pay_minor_units
        before = self._work.get(job.courier_id, np.zeros(3))
        after = before + np.array([pay, engaged_s, job.trip_distance_metres])
        self._work[job.courier_id] = after

        top_up = self._compute_top_up(*after) - self._compute_top_up(*before)
        self._jobs = MEMORY_DECAY * self._jobs + (self.baseline.amount(PAY, row, job), pay, engaged_s, top_up)

    def _compute_top_up(self, pay: float, engaged_s: float, metres: float) -> float:
        shortfalls = [term.compute_due(round(engaged_s) * SECOND, round(metres)) - pay for term in self._floors]
        return max([0.0, *shortfalls])

    def estimate_hourly_pay(self, courier_count: int, now: int) -> tuple[float, float, float]:
        """Estimate a courier's earnings per hour online.

        The pay for orders around this time is split among the couriers, capped at what a fully engaged courier earns.

        Args:
            courier_count: The number of working couriers, including the one who is deciding.
            now: The market time in microseconds.

        Returns:
            The baseline pay with the recorded fleet, the expected pay with ``courier_count`` couriers, and the expected
            top-up from pay floors.
        """
        baseline_pay, pay, engaged_s, top_up = self._jobs.tolist()
        if not baseline_pay:
            return 0.0, 0.0, 0.0

        at_us = self._at_us
        middle = min(max(now, at_us[0]), at_us[-1])
        since = max(middle - DEMAND_HORIZON_US, at_us[0])
        until = min(middle + DEMAND_HORIZON_US, at_us[-1])
        total_pay = self._pay_until[bisect_right(at_us, until)] - self._pay_until[bisect_left(at_us, since)]
        total_pay *= HOUR_US / max(until - since, DECIDE_EVERY_US)

        recorded_couriers = max(bisect_right(self._begins_us, now) - bisect_right(self._ends_us, now), 1)
        max_hourly = baseline_pay / max(engaged_s, 1.0) * 3600
        request_count, order_count = self._requests.tolist()
        hourly_scale = min(total_pay * order_count / request_count / courier_count, max_hourly) / baseline_pay
        return min(total_pay / recorded_couriers, max_hourly), hourly_scale * pay, hourly_scale * max(top_up, 0.0)


class ShiftHost(Protocol):
    """The subset of the replay's interface that ``WorkingHours`` depends on."""

    market: Market
    scenario: Scenario
    probability: Callable[[Choice], float]

    def schedule(self, at_us: int, priority: Priority, action: Action) -> None:
        """Schedule ``action`` to run at ``at_us``."""
        ...

    def begin_shift(self, courier: SimulatedCourier, row: int, now: int) -> None:
        """Bring the courier online for the shift in the given roster row."""
        ...

    def end_shift(self, courier: SimulatedCourier, now: int) -> None:
        """If the courier's shift is over, take them offline once they have finished their current jobs."""
        ...


@dataclass(slots=True, kw_only=True)
class _Shift:
    """A courier's shift.

    Attributes:
        wage_rank: The quantile of the courier's reservation wage, from 0 to 1.
        earned: The pay so far, in minor units.
        foreseen: The pay that the outlook predicted for the ``hours`` so far, in minor units.
    """

    courier: SimulatedCourier
    row: int
    is_reserve: bool
    wage_rank: float
    hours: float = 0.0
    earned: float = 0.0
    foreseen: float = 0.0


class WorkingHours:
    """Starts and ends shifts according to each courier's decision whether to work."""

    def __init__(self, replay: ShiftHost, outlook: Outlook) -> None:
        self._replay = replay
        self._outlook = outlook
        self._roster = replay.scenario.day.roster
        self._model = replay.scenario.behaviour.couriers.supply
        self._unit = get_minor_units_per_unit(replay.scenario.policy.currency_code)
        self._working: dict[str, _Shift] = {}

    def begin(self, couriers: dict[str, SimulatedCourier]) -> None:
        """Schedule all shifts. If there is a supply model, also add reserve couriers to ``couriers``."""
        roster = self._roster
        shifts = []
        for is_reserve in (False, True):
            if is_reserve and not self._model:
                continue

            for row, name in enumerate(roster.courier_ids):
                courier_id = f"{name}-reserve" if is_reserve else name
                courier = couriers.setdefault(courier_id, SimulatedCourier(courier_id=courier_id, number=len(couriers)))
                wage_rank = draw(self._replay.scenario.seed, RngStream.WORK, row, is_reserve)
                shifts.append(_Shift(courier=courier, row=row, is_reserve=is_reserve, wage_rank=wage_rank))

        if self._model:
            # When couriers decide at the same time, those with the lowest reservation wages go first.
            shifts.sort(key=lambda shift: int(shift.is_reserve) + shift.wage_rank)

        for shift in shifts:
            self._replay.schedule(roster.online_us[shift.row], Priority.ONLINE, partial(self._decide, shift))
            self._replay.schedule(roster.offline_us[shift.row], Priority.OFFLINE, partial(self._end, shift))

    def add_job(self, row: int, job: pb.Job) -> None:
        """Update the outlook and the courier's shift earnings with a completed job."""
        self._outlook.add_job(row, job)
        if job.courier_id in self._working:
            self._working[job.courier_id].earned += job.money.pay_minor_units

    def _decide(self, shift: _Shift, now: int) -> None:
        replay = self._replay
        courier = shift.courier
        end_us = self._roster.offline_us[shift.row]
        if not courier.on_shift and now > self._roster.demand_ends_us.get(shift.row, end_us):
            self._end(shift, now)  # Nobody starts a sampled shift after the last request.
            return

        is_working = self._working.get(courier.courier_id) is shift
        courier_count = len(self._working)
        if courier.courier_id not in self._working:
            courier_count += 1

        baseline, predicted, top_up = self._outlook.estimate_hourly_pay(courier_count, now)
        expected = max(
            self._compute_earnings_ratio(shift, predicted) * (predicted + top_up), self._outlook.online_floor
        )
        choice = Work(
            courier=courier.number,
            is_working=is_working,
            is_reserve=shift.is_reserve,
            hours=shift.hours,
            earned=shift.earned / self._unit,
            expected_hourly=expected / self._unit,
            usual_hourly=baseline / self._unit,
            model=self._model,
            time_s=now / SECOND,
            completed_jobs=courier.completed_jobs,
            # The built-in model ignores utilisation, so avoid scanning the fleet for it.
            fleet_utilisation=self._compute_utilisation() if replay.scenario.plugins.behaviour else 0.0,
        )

        next_us = min(now + DECIDE_EVERY_US, end_us)
        if shift.wage_rank >= replay.probability(choice):
            if is_working:
                courier.shift_end_us = now
                self._end(shift, now)
        # A courier who has logged off finishes their current jobs before coming back.
        elif is_working or not courier.on_shift or now == self._roster.online_us[shift.row]:
            if not is_working:
                self._working[courier.courier_id] = shift
                replay.begin_shift(courier, shift.row, now)
            shift.hours += (next_us - now) / HOUR_US
            shift.foreseen += predicted * (next_us - now) / HOUR_US

        if next_us < end_us:
            replay.schedule(next_us, Priority.ONLINE, partial(self._decide, shift))

    def _compute_utilisation(self) -> float:
        market = self._replay.market
        return 1 - queries.free_couriers(market).size / max(queries.online_couriers(market).size, 1)

    def _compute_earnings_ratio(self, shift: _Shift, predicted: float) -> float:
        """Return the ratio of actual to predicted earnings for the shift, shrunk towards 1 by ``trust_hours``."""
        prior_pay = predicted * (self._model or Supply()).trust_hours
        if not prior_pay:
            return 1.0
        return (shift.earned + prior_pay) / (shift.foreseen + prior_pay)

    def _end(self, shift: _Shift, now: int) -> None:
        if self._working.get(shift.courier.courier_id) is shift:
            del self._working[shift.courier.courier_id]
        self._replay.end_shift(shift.courier, now)
