"""Generated rounds of jobs with several stops, for couriers without and with a plan.

The same seed gives the same round. No route has more than MAX_STOPS stops, so that a brute-force search can try all
orders.
"""

from dataclasses import replace
from itertools import accumulate
from typing import Any

import numpy as np

from geo.units import Floats, Ints
from matching.problem import (
    MISSING,
    Capabilities,
    Couriers,
    Exclusions,
    Insertion,
    JobStops,
    OpenJobs,
    Plans,
    Problem,
    Sharing,
    Solver,
)
from tests.support.rounds import crowded
from tests.support.rounds.crowded import CENTRE, TRAVEL

MAX_STOPS = 8
JOBS = 4
COURIERS = 10
# Degrees: a quarter of about three by three kilometres.
QUARTER = 0.01
CAR = 2
WEIGHTS = replace(crowded.WEIGHTS, courier_time=0.4, income_gap=30.0)
# A stop as a row of the columns of ``JobStops``, with the ride limit of its job.
Row = dict[str, Any]


def long_routes(seed: int) -> Problem:
    """Return a round of JOBS jobs and COURIERS couriers. In one of five rounds, nobody has a plan."""
    rng = np.random.default_rng(seed)
    accepted = int(rng.choice([0, 2, 3, 4, 6]))
    keep_promises = bool(rng.random() < 0.5)
    insertion = list(Insertion)[int(rng.integers(len(Insertion)))]
    jobs = [_job(rng, int(rng.integers(2, MAX_STOPS - accepted + 1))) for _ in range(JOBS)]

    return Problem(
        jobs=_jobs(rng, jobs),
        couriers=Couriers.build_unrestricted(
            *_places(rng, COURIERS),
            Capabilities.build_uniform(COURIERS, vehicles=CAR, persons=4, parcels=4),
            idle_s=rng.uniform(0, 1000, COURIERS),
            shift_left_s=np.where(rng.random(COURIERS) < 0.2, rng.uniform(0, 1800, COURIERS), np.inf),
            starts_in_s=np.where(rng.random(COURIERS) < 0.2, rng.uniform(0, 300, COURIERS), 0.0),
            income_gap=rng.uniform(0, 1, COURIERS),
            plans=_plans(rng, [_plan(rng, accepted) for _ in range(COURIERS)], keep_promises=keep_promises),
        ),
        exclusions=Exclusions.none(),
        travel=TRAVEL,
        weights=WEIGHTS,
        solver=Solver.MIN_COST_FLOW,
        candidates_per_job=COURIERS,
        max_reach_s=float(rng.choice([600.0, 3000.0])),
        at_s=0.0,
        sharing=Sharing(insertion=insertion, frozen_stops=int(rng.integers(0, 2))),
        keep_promises=keep_promises,
        budget_s=1000.0,
    )


def _places(rng: np.random.Generator, count: int) -> tuple[Floats, Floats]:
    return rng.normal(CENTRE[0], QUARTER, count), rng.normal(CENTRE[1], QUARTER, count)


def _job(rng: np.random.Generator, stops: int) -> list[Row]:
    """Return the stops of a job: people or parcels get in and out en route, and some stops have a window."""
    latitude, longitude = _places(rng, stops)
    # About when a courier without other work is at each stop.
    usual = rng.uniform(0, 900) + 400 * np.arange(stops)
    opens = usual + rng.uniform(-300, 300, stops)
    closes = usual + rng.uniform(300, 3000, stops)

    kind = int(rng.integers(2))
    inside = 0
    loads = []
    for place in range(stops):
        # At least one gets in at the pickup, and nobody is left at the end.
        after = int(rng.integers(place == 0, 4)) if place < stops - 1 else 0
        loads.append([after - inside if column == kind else 0 for column in range(4)])
        inside = after

    return [
        {
            "latitude": latitude[place],
            "longitude": longitude[place],
            "earliest_s": opens[place] if place == 0 or rng.random() < 0.3 else -np.inf,
            "latest_s": closes[0] if place == 0 and rng.random() < 0.5 else np.inf,
            "due_s": closes[place] if place and rng.random() < 0.4 else np.inf,
            "service_s": rng.uniform(0, 300) if rng.random() < 0.3 else np.nan,
            "load": loads[place],
            "ride_limit_s": rng.uniform(1.0, 3.0) * 500 * (stops - 1) if rng.random() < 0.5 else np.inf,
        }
        for place in range(stops)
    ]


def _column(rows: list[Row], name: str) -> Floats:
    return np.array([row[name] for row in rows], np.float64)


def _columns(rows: list[Row]) -> dict[str, Any]:
    """Return the columns that the stops of jobs and plans have in common."""
    names = ("latitude", "longitude", "earliest_s", "due_s", "service_s")
    return {name: _column(rows, name) for name in names} | {
        "load": np.array([row["load"] for row in rows], np.int64).reshape(-1, 4)
    }


def _jobs(rng: np.random.Generator, jobs: list[list[Row]]) -> OpenJobs:
    rows = [row for job in jobs for row in job]
    pickups = [job[0] for job in jobs]
    dropoffs = [job[-1] for job in jobs]
    largest = np.array([np.cumsum([row["load"] for row in job], axis=0).max(axis=0) for job in jobs])

    return OpenJobs.build_unrestricted(
        _column(pickups, "latitude"),
        _column(pickups, "longitude"),
        _column(dropoffs, "latitude"),
        _column(dropoffs, "longitude"),
        age_s=rng.uniform(0, 600, len(jobs)),
        ready_in_s=_column(pickups, "earliest_s"),
        needs=replace(Capabilities.build_uniform(len(jobs), vehicles=CAR), load=largest),
        due_in_s=_column(dropoffs, "due_s"),
        latest_pickup_s=_column(pickups, "latest_s"),
        ride_limit_s=_column(dropoffs, "ride_limit_s"),
        stops=JobStops(
            first_stop=np.array([0, *accumulate(len(job) for job in jobs)]),
            latest_s=_column(rows, "latest_s"),
            **_columns(rows),
        ),
    )


def _plan(rng: np.random.Generator, longest: int) -> list[Row]:
    """Return a plan with up to this many stops: jobs to pick up and jobs that are aboard, in a mixed order.

    ``previous`` and ``pickup``: the place of the same job's previous stop and, for a drop-off, of its pickup.
    """
    left = int(rng.integers(longest + 1))
    parts = []
    while left:
        count = int(rng.integers(1, left + 1))
        is_aboard = count == 1 or rng.random() < 0.3
        parts.append((_job(rng, count + is_aboard)[is_aboard:], is_aboard))
        left -= count

    owners = rng.permutation([number for number, (stops, _) in enumerate(parts) for _ in stops]).tolist()
    plan: list[Row] = []
    places: list[list[int]] = [[] for _ in parts]
    for place, owner in enumerate(owners):
        (stops, is_aboard) = parts[owner]
        before = places[owner]
        is_last = len(before) == len(stops) - 1
        plan.append(
            stops[len(before)]
            | {
                "previous": before[-1] if before else MISSING,
                "pickup": before[0] if is_last and not is_aboard else MISSING,
                "is_pickup": not before and not is_aboard,
                "ride_limit_s": stops[0]["ride_limit_s"] if is_last else np.inf,
            }
        )
        before.append(place)

    return plan


def _plans(rng: np.random.Generator, plans: list[list[Row]], *, keep_promises: bool) -> Plans:
    rows = [row for plan in plans for row in plan]
    first_stop = np.array([0, *accumulate(map(len, plans))])
    start = np.repeat(first_stop[:-1], np.diff(first_stop))
    columns = _columns(rows)
    latest = np.where(_column(rows, "is_pickup") == 1, _column(rows, "latest_s"), np.inf)

    def places(name: str) -> Ints:
        place = _column(rows, name).astype(np.int64)
        return np.where(place == MISSING, MISSING, place + start)

    aboard = np.zeros((len(plans), 4), np.int64)
    # The present load gets out at a later stop.
    np.add.at(aboard, np.repeat(np.arange(len(plans)), np.diff(first_stop)), -columns["load"])
    return Plans(
        first_stop=first_stop,
        latest_s=np.minimum(latest, columns["due_s"]) if keep_promises else latest,
        pickup_stop=places("pickup"),
        previous_stop=places("previous"),
        ride_limit_s=_column(rows, "ride_limit_s"),
        is_pickup=_column(rows, "is_pickup") == 1,
        ready_spread_s=np.zeros(len(_column(rows, "is_pickup"))),
        is_parcel=np.zeros(len(_column(rows, "is_pickup") == 1), bool),
        aboard=aboard,
        reorder=rng.random(len(plans)) < 0.5,
        **columns,
    )
