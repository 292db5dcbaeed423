"""Replay a trace against a server, with clients and couriers following the recorded request times and shifts.

Latency is measured from each request's scheduled time. This avoids coordinated omission, where a load generator waits
for a slow response and so samples mostly fast ones (Tene, "How NOT to measure latency", 2013).
"""

import asyncio
import time
import uuid
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import numpy as np

from dispatcher.core.formatting import pluralise
from dispatcher.core.times import DAY_US, SECOND
from dispatcher.market.state.travel_models import Vehicles
from geo.travel.models import TravelTime
from load_tests.cities.city import CityPoint, Leg
from load_tests.cities.routes import Routers
from load_tests.load_generator.people.audit import AckLog
from load_tests.load_generator.people.courier import Shift
from load_tests.load_generator.people.run_context import CourierTally, RunContext
from load_tests.load_generator.people.scenario import LoadScenario
from load_tests.load_generator.people.tokens import Wallet
from load_tests.simulation.behaviour import choices
from load_tests.simulation.behaviour.population import Population
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.baseline_prices import FARE, BaselinePrices, check_currency
from load_tests.simulation.replay.day import Day
from load_tests.simulation.replay.recorded_values import list_recorded_amounts
from load_tests.simulation.replay.scenario import adapt_policy, build_profile
from load_tests.traces.errors import TraceError
from services.runtime.progress import ProgressCallback, ignore_progress

# --- Latencies

# Histogram precision, in significant digits.
DIGITS = 3
PERCENTILES = (50.0, 90.0, 99.0, 99.9)
# A request that arrives too late for its job does not count as a failure.
TOO_LATE = "FAILED_PRECONDITION"
# Nor does an answer to an offer that no longer exists.
OFFER_GONE = ("Connect/answer", "NOT_FOUND")
# Server-side failures. Any other code is a rejection caused by the caller or the request's content.
SERVER_ERRORS = frozenset(
    {"UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL", "UNKNOWN", "DATA_LOSS", "RESOURCE_EXHAUSTED", "ABORTED"}
)


@dataclass(slots=True)
class MethodTally:
    """Statistics for one RPC method.

    Attributes:
        latency: Microseconds from each request's scheduled time to its response.
        late: Microseconds from each request's scheduled time until it was sent, which is the generator's own delay.
    """

    calls: int = 0
    errors: Counter[str] = field(default_factory=Counter)
    latency: Counter[int] = field(default_factory=Counter)
    late: Counter[int] = field(default_factory=Counter)


@dataclass(slots=True)
class Latencies:
    """Latency histograms for all methods. Times are in monotonic seconds (``time.monotonic``)."""

    methods: dict[str, MethodTally] = field(default_factory=dict)

    def record_response(self, method: str, due: float, sent: float) -> None:
        """Record a response that has just arrived."""
        tally = self._count_call(method)
        now = time.monotonic()
        tally.latency[_to_histogram_us(now - due)] += 1
        tally.late[_to_histogram_us(sent - due)] += 1

    def record_failure(self, method: str, code: str) -> None:
        """Record a request that failed with the given status code."""
        self._count_call(method).errors[code] += 1

    @property
    def calls(self) -> int:
        """The total number of requests."""
        return sum(tally.calls for tally in self.methods.values())

    @property
    def server_errors(self) -> int:
        """The number of requests that failed with a server error."""
        return sum(
            count for tally in self.methods.values() for code, count in tally.errors.items() if code in SERVER_ERRORS
        )

    @property
    def refused(self) -> int:
        """The number of requests rejected because of their caller or content."""
        return sum(
            count
            for method, tally in self.methods.items()
            for code, count in tally.errors.items()
            if code not in SERVER_ERRORS and code != TOO_LATE and (method, code) != OFFER_GONE
        )

    def summary(self) -> dict[str, dict[str, Any]]:
        """Return counts and latency percentiles (in milliseconds) for each method."""
        return {name: _summarise_method(tally) for name, tally in sorted(self.methods.items())}

    def get_generator_delay_ms(self) -> float:
        """Return the generator's p99 send delay across all methods."""
        return _find_percentile_ms(sum((tally.late for tally in self.methods.values()), Counter()), 99.0)

    def list_histograms(self) -> dict[str, list[tuple[int, int]]]:
        """Return each method's latencies as (microseconds, number of responses), which can be added up across runs."""
        return {name: sorted(tally.latency.items()) for name, tally in sorted(self.methods.items())}

    def _count_call(self, method: str) -> MethodTally:
        if method not in self.methods:
            self.methods[method] = MethodTally()

        tally = self.methods[method]
        tally.calls += 1
        return tally


def _summarise_method(tally: MethodTally) -> dict[str, Any]:
    summary: dict[str, Any] = {"calls": tally.calls, "errors": dict(tally.errors)}
    if tally.latency:
        for percentile in PERCENTILES:
            summary[f"p{percentile:g}_ms"] = _find_percentile_ms(tally.latency, percentile)
        summary["max_ms"] = max(tally.latency) / 1000
        summary["late_p99_ms"] = _find_percentile_ms(tally.late, 99.0)
    return summary


def _to_histogram_us(seconds: float) -> int:
    microseconds = max(round(seconds * 1e6), 1)
    return round(microseconds, DIGITS - len(str(microseconds)))


def _find_percentile_ms(histogram: Counter[int], percentile: float) -> float:
    if not histogram:
        return 0.0
    return float(np.percentile([*histogram], percentile, weights=[*histogram.values()], method="inverted_cdf")) / 1000


# --- A trace as a city


@dataclass(frozen=True, slots=True)
class TraceCity:
    """Adapts a trace's travel-time model to the ``Traffic`` protocol."""

    travel: TravelTime

    def nearest(self, latitude: float, longitude: float) -> CityPoint:
        """Wrap the coordinates in a ``CityPoint`` without snapping them."""
        return CityPoint(latitude, longitude, -1)

    def leg(self, start: CityPoint, end: CityPoint, at_s: float) -> Leg:
        """Return the distance and travel time according to the trace's travel model."""
        return Leg(*self.travel.leg(start.latitude, start.longitude, end.latitude, end.longitude, at_s))


# --- The run

REPORT_EVERY_S = 0.5
# The maximum age of a position in market seconds, which keeps it fresh enough for matching.
MAX_POSITION_AGE_S = 200.0
# How long live jobs are given to finish after the last request, in trace seconds.
TAIL_S = 1_200.0
# The allowance for a run without a time limit, whose results should include even the longest jobs, beyond their
# recorded durations.
LONG_TAIL_S = 7_200.0
# How many extra couriers go online per wall-clock second.
ARRIVALS_PER_S = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadPlan:
    """The parameters of a load test, including its trace, server and speed.

    Attributes:
        edges: The gRPC addresses to spread clients and couriers over. If empty, they all connect to ``target``.
        speed: Trace seconds per wall-clock second.
        position_every_s: Wall-clock seconds between a courier's location updates.
        limit_s: How long to place jobs, in wall-clock seconds from the first request, or None for the whole trace.
        extra_couriers: The number of couriers to add to those in the trace. They stay online until the end.
        is_rush_hour: Whether people behave like the users of real apps; see ``RunContext``.
        warm_up_s: The market seconds before a rush hour is measured.
        routers: The routers whose routes the couriers drive, or None for straight lines.
    """

    target: str
    edges: tuple[str, ...] = ()
    wallet: Wallet
    day: Day
    behaviour: Behaviour
    seed: int
    speed: float
    position_every_s: float
    limit_s: float | None = None
    extra_couriers: int = 0
    is_rush_hour: bool = False
    warm_up_s: float = 0.0
    routers: Routers | None = None

    @property
    def couriers(self) -> int:
        """The number of simulated courier apps."""
        return len(self.day.roster) + self.extra_couriers


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadResult:
    """A run's results. ``states`` counts the acknowledged jobs by state, plus ``lost`` and ``doubled``."""

    target: str
    market_id: str
    clock_speed: float
    latencies: Latencies
    acks: AckLog
    couriers: CourierTally
    max_online: int
    wall_s: float
    states: dict[str, int]
    # The server's resource usage, for rush-hour runs only.
    usage: dict[str, Any] | None = None
    # A sentence for each part of a replay that the server could not apply.
    not_applied: list[str] = field(default_factory=list)


def check_playable(behaviour: Behaviour) -> None:
    """Raise TraceError if the behaviour uses any settings that the simulated apps do not support."""
    couriers = behaviour.couriers
    if names := couriers.find_replay_only():
        advice = "use a different behaviour" if couriers.supply else "add +live to --behaviour to disable them"
        raise TraceError(f"behaviour {behaviour.name}: only replays support {', '.join(names)}: {advice}")


async def run_load(
    plan: LoadPlan,
    say: Callable[[str], None],
    report: ProgressCallback = ignore_progress,
    until: Callable[[LoadScenario, Latencies], Coroutine[Any, Any, None]] | None = None,
) -> LoadResult:
    """Replay the trace and wait for its jobs to finish.

    Args:
        plan: The load test's parameters.
        say: Called with status messages for the user during the run.
        report: Called with the progress twice per second.
        until: If given, the run stops as soon as this returns, without waiting for jobs to finish.

    Returns:
        The latencies, the acknowledgements and the final job states.

    Raises:
        CallError: The server is unreachable.
        TraceError: The behaviour's usual fares are not in the market's currency.
    """
    load = LoadScenario(plan.edges or plan.target, plan.wallet, plan.couriers)
    try:
        market = await load.connect()
        clock = load.clock
        if clock.speed != plan.speed:
            say(f"{describe_speeds(clock.speed, plan.speed)} To avoid this, use --speed {clock.speed:g}.")

        not_applied = [] if plan.is_rush_hour else list(_find_differences_from_replay(plan.day, load))
        for sentence in not_applied:
            say(sentence)
        requests = map(plan.day.build_request, range(len(plan.day.requests)))

        latencies = Latencies()
        run = prepare_run(plan, load, latencies)
        load.begin(
            run,
            [*build_shifts(plan.day, run), *_build_extra_shifts(plan, clock.speed)],
            requests if load.is_simulated else (replace(request, recorded=None) for request in requests),
            # Use a unique prefix, because the server remembers request IDs from earlier runs.
            reference_prefix=f"{uuid.uuid4().hex[:8]}-",
            position_every_s=min(plan.position_every_s, MAX_POSITION_AGE_S / clock.speed),
        )

        end = _play(plan, load, say) if until is None else until(load, latencies)
        await load.run_until(end, load.keep_time(), _report(load, plan.day, report))
        await load.stop_placing()

        wall_s = clock.seconds() / clock.speed
        states = await load.count_job_states()
        return LoadResult(
            target=plan.target,
            market_id=market.market_id,
            clock_speed=clock.speed,
            latencies=latencies,
            acks=run.acks,
            couriers=run.tally,
            max_online=load.max_online,
            wall_s=wall_s,
            states=states,
            not_applied=not_applied,
        )
    finally:
        await load.close()


def _find_differences_from_replay(day: Day, load: LoadScenario) -> Iterator[str]:
    """Yield a sentence for each reason why a connected server's fares and pay will differ from a replay's."""
    policy = load.policy
    advice = "Leave out --target for a server that does."
    if day.requests.recorded.count().sum_horizontal().item() and not load.is_simulated:
        yield (
            "This market is not simulated, so it does not accept the trace's recorded distances, durations, fares and"
            f" pay, and prices each trip by its own estimates. {advice}"
        )
    elif list_recorded_amounts(day.trace) and not policy.jobs.use_recorded_amounts:
        yield f"The policy {policy.name} prices trips by its tariffs, and ignores the recorded fares and pay."

    if adapt_policy(policy, day.trace.metadata, day.travel).travel != policy.travel:
        yield f"The server does not use the trace's travel model, so its estimates differ from a replay's. {advice}"
    if abs(load.clock.to_unix_us(0) - day.start_us) > DAY_US:
        yield f"The server's clock does not show the trace's time, which selects tariffs and a floor's rates. {advice}"


def describe_speeds(clock_speed: float, trace_speed: float) -> str:
    """Explain the effect of running the server and the trace at different speeds."""
    return (
        f"The server's clock runs at speed {clock_speed:g}, the trace at {trace_speed:g}. For the"
        f" market, couriers therefore drive {trace_speed / clock_speed:g} times as fast as it expects."
    )


def prepare_run(plan: LoadPlan, load: LoadScenario, latencies: Latencies) -> RunContext:
    """Build the run's shared state, and configure a connected scenario with the trace's vehicles."""
    day = plan.day
    behaviour = plan.behaviour
    check_currency(day.trace, behaviour, load.policy.currency_code)
    adapted = adapt_policy(load.policy, day.trace.metadata, day.travel)
    if adapted.currency_code != load.policy.currency_code:
        raise TraceError(f"the market is in {load.policy.currency_code}, but the trace is in {adapted.currency_code}")

    load.vehicles = Vehicles(adapted.travel, day.travel)
    get_usual_fare = None
    if behaviour.clients.demand:
        baseline = BaselinePrices(day, behaviour.usual, uses_recorded_amounts=load.policy.jobs.use_recorded_amounts)
        get_usual_fare = partial(baseline.amount, FARE)

    return RunContext(
        wallet=plan.wallet,
        clock=load.clock,
        city=TraceCity(day.travel),
        population=Population(behaviour, plan.seed, load.policy, pace=load.clock.speed / plan.speed),
        routers=plan.routers,
        start_us=day.start_us,
        get_usual_fare=get_usual_fare,
        timing=latencies,
        is_rush_hour=plan.is_rush_hour,
    )


async def _play(plan: LoadPlan, load: LoadScenario, say: Callable[[str], None]) -> None:
    """Wait for the jobs to be placed, then for them to finish. A time limit applies to each phase separately."""
    # Shifts can start long before the first request, and that time does not count towards the limit.
    lead_in_s = (plan.day.requests.at_us[0] - plan.day.start_us) / SECOND / plan.speed
    say(f"Couriers are going online. The first request is due after {lead_in_s:.1f} s.")
    await load.until_placed(plan.limit_s and lead_in_s + plan.limit_s)
    await load.until_responded()

    tail_s = min(TAIL_S / plan.speed, plan.limit_s) if plan.limit_s else _compute_long_tail_s(plan.day) / plan.speed
    say(f"Placed {pluralise(len(load.run.acks.placed), 'job')}. Waiting up to {tail_s:.4g} s for those in progress.")
    await load.until_quiet(load.clock.seconds() + tail_s * load.clock.speed)


def _compute_long_tail_s(day: Day) -> float:
    """Return the trace seconds after the last request within which every job should end."""
    requests = day.requests
    ends_us = np.maximum(requests.at_us, requests.ready_us) + requests.boarding_us + np.array(requests.trip_us)
    return LONG_TAIL_S + max(int(ends_us.max()) - requests.at_us[-1], 0) / SECOND


def build_shifts(day: Day, run: RunContext) -> list[Shift]:
    """Return the trace's shifts. Each has its own courier ID and app, because a courier's shifts may overlap."""
    roster = day.roster
    numbers = roster.number_couriers()
    tail_s = _compute_long_tail_s(day)
    silence = run.population.behaviour.couriers.silence
    seed = run.population.seed

    shifts = []
    for row, courier_id in enumerate(roster.courier_ids):
        number = numbers[courier_id]
        shift = Shift(
            courier_id=f"{courier_id}.{row}",
            home=CityPoint(roster.latitude[row], roster.longitude[row], row),
            number=number,
            profile=build_profile(day, run.population.policy, row),
            begins_s=run.to_market_s(roster.online_us[row]),
            leaves_s=run.to_market_s(roster.offline_us[row]),
            closes_s=run.to_market_s(roster.offline_us[row]) + tail_s * run.population.pace,
            closes_page=choices.closes_page(silence, seed, number, row),
            gap=choices.draw_gap(silence, seed, number, row, roster.online_us[row], roster.offline_us[row]),
        )
        shifts.append(shift)
    return shifts


def _build_extra_shifts(plan: LoadPlan, clock_speed: float) -> list[Shift]:
    """Return staggered shifts for the extra couriers, each starting at a random pickup from the trace."""
    requests = plan.day.requests
    rows = np.random.default_rng(plan.seed).integers(len(requests), size=plan.extra_couriers).tolist()

    shifts = []
    for number, row in enumerate(rows):
        latitude, longitude, _, _ = requests.places[row]
        home = CityPoint(latitude, longitude, row)
        begins_s = number / ARRIVALS_PER_S * clock_speed
        shifts.append(
            Shift(courier_id=f"extra-{number}", home=home, number=len(plan.day.roster) + number, begins_s=begins_s)
        )
    return shifts


async def _report(load: LoadScenario, day: Day, report: ProgressCallback) -> None:
    while True:
        share = min(load.clock.seconds() / max(load.run.to_market_s(day.requests.at_us[-1]), 1e-9), 1.0)
        report(share, f"{load.run.acks.requested:,} requests, {load.online:,} couriers online")
        await asyncio.sleep(REPORT_EVERY_S)
