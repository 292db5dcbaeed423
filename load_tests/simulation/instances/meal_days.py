"""Replay an Ele.me or Rappi instance, write its solution file and summarise the results.

Couriers accept every offer. The standard ``TraceReplay`` is used with the benchmark's rules; see
``load_tests.traces.source.Judge``.
"""

import csv
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter
from pathlib import Path
from statistics import fmean
from typing import Any

from dispatcher.core.times import MINUTE_US, SECOND
from dispatcher.market import Market, queries
from gig.v1 import pb
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.engine import EventSink
from load_tests.simulation.instances.log_summary import summarise_rounds
from load_tests.simulation.instances.meal_days_check import (
    COLUMNS,
    DROPOFF,
    PICKUP,
    STEPS,
    find_violations,
    read_steps,
)
from load_tests.simulation.replay.roster import VEHICLES
from load_tests.simulation.replay.scenario import Scenario, get_default_capacity, prepare_scenario
from load_tests.simulation.replay.trace_replay import Step, TraceReplay
from load_tests.traces.reading import Trace
from services.runtime.process import rare_collections
from services.runtime.progress import ProgressCallback, ignore_progress


@dataclass(frozen=True, slots=True)
class JudgedDay:
    """A replayed day.

    Attributes:
        steps: The pickups and drop-offs, ordered by courier and then by time.
        pay_minor: The total pay for all completed jobs.
        round_s: The wall-clock duration of each matching round, in seconds.
    """

    scenario: Scenario
    steps: list[Step]
    pay_minor: int
    round_s: list[float]


def replay_judged(
    trace: Trace,
    policy: pb.Policy,
    sink: EventSink = lambda _events: None,
    progress: ProgressCallback = ignore_progress,
) -> JudgedDay:
    """Replay a trace under the benchmark rules defined in its ``metadata.judge``.

    Args:
        trace: An Ele.me or Rappi day.
        policy: The policy, which is adapted to the judge's rules.
        sink: Receives every event.
        progress: Called with the fraction of simulated time that has elapsed.

    Raises:
        TraceError: The trace cannot be replayed.
        PolicyError: The policy is incompatible with the trace.
    """
    scenario = prepare_scenario(trace, policy, behaviours.load("fixed"), seed=1)
    market = Market.new()
    pays: list[int] = []

    def observe(events: list[pb.Event]) -> None:
        for event in events:
            if event.HasField("job_completed"):
                job = queries.job(market, event.job_completed.job_id)
                pays.append(job.money.pay_minor_units)
        sink(events)

    replay = TraceReplay(market, scenario, observe)
    with rare_collections():
        replay.run(progress)

    return JudgedDay(scenario, sorted(replay.steps, key=attrgetter("courier_id")), sum(pays), replay.round_s)


def check_solution(day: JudgedDay, folder: Path) -> list[str]:
    """Write the solution file to ``folder``, validate it, and return a message for each rule violation."""
    _write_steps(day, folder)
    policy = day.scenario.policy
    capacities = {name: get_default_capacity(policy, vehicle).parcels for name, vehicle in VEHICLES.items()}
    return find_violations(day.scenario.day.trace, read_steps(folder), capacities)


def _write_steps(day: JudgedDay, folder: Path) -> None:
    """Write the solution file, creating ``folder`` if necessary. Times are in seconds since the epoch."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / STEPS).open("w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(COLUMNS)
        for step in day.steps:
            times = (f"{time_us / SECOND:.6f}" for time_us in (step.assigned_us, step.departed_us, step.done_us))
            writer.writerow([step.courier_id, step.job_id, PICKUP if step.is_pickup else DROPOFF, *times])


def summarise(day: JudgedDay) -> dict[str, Any]:
    """Compute the benchmark's metrics, with times in minutes and pay in major units of the policy's currency.

    ``late_share`` is the share of all orders that were not delivered by their promised time.
    """
    requests = day.scenario.day.requests
    pickup_us = {step.job_id: step.done_us for step in day.steps if step.is_pickup}
    dropoff_us = {step.job_id: step.done_us for step in day.steps if not step.is_pickup}

    delivered = [(row, name) for row, name in enumerate(requests.ids) if name in dropoff_us]
    late = [name for row, name in delivered if 0 < requests.promise_us[row] < dropoff_us[name]]
    on_time = len(delivered) - len(late)

    return {
        "instance": day.scenario.day.trace.metadata.name,
        "policy": day.scenario.policy.name,
        "orders": len(requests),
        "delivered": len(delivered),
        "undelivered_share": round(1 - len(delivered) / len(requests), 6),
        "late_share": round(1 - on_time / len(requests), 6),
        "click_to_door_mean_min": _mean_minutes([dropoff_us[name] - requests.at_us[row] for row, name in delivered]),
        "ready_to_pickup_mean_min": _mean_minutes(
            [pickup_us[name] - max(requests.ready_us[row], requests.at_us[row]) for row, name in delivered]
        ),
        "courier_min_per_order": (
            round(_sum_working_us(day.steps) / MINUTE_US / len(delivered), 3) if delivered else None
        ),
        "pay_per_order": round(day.pay_minor / 100 / len(delivered), 4) if delivered else None,
        **summarise_rounds(day.round_s),
    }


def _sum_working_us(steps: Sequence[Step]) -> int:
    """Return the total time couriers spend driving and waiting, from setting off until they have no orders on board."""
    total = 0
    for _, route in groupby(steps, key=attrgetter("courier_id")):
        aboard = 0
        free_us = 0
        for step in route:
            start_us = free_us if aboard else step.departed_us
            total += step.done_us - start_us
            aboard += 1 if step.is_pickup else -1
            free_us = step.done_us

    return total


def _mean_minutes(spans_us: Sequence[int]) -> float | None:
    return round(fmean(spans_us) / MINUTE_US, 3) if spans_us else None
