"""`gig bench instances`: MDRP instances under our policies, next to the results of published solvers.

- ``peers``: the results in PEERS, by solver.
- ``over_as_many_as``: by solver, a policy's means over its fastest orders, as many as that solver delivered.
- ``worse_than``: by solver, the columns in which a policy is more than 1 % worse, using ``over_as_many_as``.
- ``days_worse_than``: by policy and solver, the number of days with such a column.
- ``distance_closed_pct``: how much of the gap to the optimum is closed; only for days with a published optimum.
- ``violations``: the rules that a solution breaks.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import typer

from dispatcher import policy as policies
from dispatcher.core.formatting import plural
from load_tests.benchmarks.harness import Benchmark, Cells, Result, progress
from load_tests.research.simulation.instances.mdrp import (
    Day,
    MdrpSimulation,
    summarise,
    with_instance_rules,
    write_solution,
)
from load_tests.research.simulation.instances.mdrp_check import read_solution, violations
from load_tests.research.simulation.instances.mdrp_comparison import (
    OPTIMA,
    distance_closed_pct,
    order_times,
    over_fastest,
    worse_columns,
)
from load_tests.research.traces.errors import TraceError
from load_tests.research.traces.mdrp import LARGEST, Instance, read_instance, read_rows

# An optional file next to the instances: columns alg, inst, undeliv_pct, ctd_mean, rtp_mean, cost_per_order.
PEERS = "peers.csv"
# The indicators that are compared, with their columns in PEERS.
COLUMNS = {
    "undelivered_pct": "undeliv_pct",
    "click_to_door_min": "ctd_mean",
    "ready_to_pickup_min": "rtp_mean",
    "pay_per_order": "cost_per_order",
}


def _folders(path: Path) -> list[Path]:
    """Return the instances at a path: the folder itself, or the folders in it."""
    return [path] if (path / "orders.txt").exists() else sorted(file.parent for file in path.glob("*/orders.txt"))


def run(
    folder: Annotated[
        Path,
        typer.Argument(
            exists=True, help="One MDRP instance or a folder of them, with published results in peers.csv if present."
        ),
    ],
    policy: Annotated[
        list[str] | None, typer.Option(help="Policy to run; repeatable.", show_default="mdrp-batch and mdrp")
    ] = None,
) -> Result:
    """Replay days of the Meal Delivery Routing Problem (MDRP), next to the results of published solvers.

    An invalid solution ends the command with exit code 1.
    """
    names, instances = policy or ["mdrp-batch", "mdrp"], _folders(folder)
    if not instances:
        raise TraceError(f"{folder} contains no MDRP instance (a folder with orders.txt and three more files)")
    peers = _peers((folder.resolve().parent if instances == [folder] else folder) / PEERS, names)
    # Replaying all days can take hours, so load everything first: a wrong name or file then fails at once.
    chosen, days = {name: policies.load(name) for name in names}, [_instance(path) for path in instances]
    rows = []
    for number, instance in enumerate(days, 1):
        row: dict[str, Any] = {"instance": instance.name, "orders": len(instance.orders), "policies": {}}
        for name, rules in chosen.items():
            progress(f"Day {number} of {len(instances)}: {instance.name} under {name}")
            began = time.perf_counter()
            day = MdrpSimulation(instance, with_instance_rules(rules, instance.parameters)).run()
            seconds = round(time.perf_counter() - began, 1)
            row["policies"][name] = {**_result(day, peers.get(instance.name, {})), "seconds": seconds}
        row["peers"] = peers.get(instance.name, {})
        rows.append(row)
    days_worse = {name: _days_worse([row["policies"][name]["worse_than"] for row in rows]) for name in names}
    return {"instances": rows, "means": _means(rows, names), "days_worse_than": days_worse}


def _invalid_solutions(result: Result) -> list[str]:
    """Return the first broken rule of each invalid solution."""
    return [
        f"invalid solution of {row['instance']} under {name}: {day['violations'][0]}"
        for row in result["instances"]
        for name, day in row["policies"].items()
        if day["violations"]
    ]


def _tables(result: Result) -> list[Cells]:
    """Return a row for each day and policy or solver with their means, and a sentence for each comparison."""
    days = [(row["instance"], row["policies"] | row["peers"]) for row in result["instances"]]
    rows = [
        [day, name, *("" if values[key] is None else f"{values[key]:.2f}" for key in COLUMNS)]
        for day, results in [*days, ("mean", result["means"])]
        for name, values in results.items()
    ]
    comparisons = [
        [f"{name} is more than 1 % worse than {solver} on {plural(count, 'day')}."]
        for name, by_solver in result["days_worse_than"].items()
        for solver, count in by_solver.items()
    ]
    headings = ["undeliv-\nered, %", "click-to-\ndoor, min", "ready-to-\npickup, min", "pay an\norder, $"]
    return [[["day", "policy or\nsolver", *headings], *rows], [["compared with other solvers"], *comparisons]]


def _instance(path: Path) -> Instance:
    instance = read_instance(path)
    if not instance.orders:
        raise TraceError(f"{path / 'orders.txt'}: has no orders")
    return instance


def _result(day: Day, peers: dict[str, dict[str, float]]) -> dict[str, Any]:
    """Return the indicators of a day, and their comparisons with the ``peers`` of this day and with its optimum."""
    summary, times, orders = summarise(day), order_times(day.deliveries), len(day.instance.orders)
    delivered = {solver: round(orders * (1 - peer["undelivered_pct"] / 100)) for solver, peer in peers.items()}
    with TemporaryDirectory() as folder:
        write_solution(day, Path(folder))
        broken = violations(day.instance, read_solution(Path(folder)))
    result: dict[str, Any] = {
        "feasible": not broken,
        "violations": broken,
        "undelivered_pct": round(100 * summary["undelivered_share"], 2),
        "click_to_door_min": summary["click_to_door_mean_min"],
        "ready_to_pickup_min": summary["ready_to_pickup_mean_min"],
        "pay_per_order": summary["pay_per_order"],
        "over_as_many_as": {solver: over_fastest(times, count) for solver, count in delivered.items()},
    }
    # Undelivered orders are compared by their number, because the shares are rounded.
    result["worse_than"] = {
        solver: worse_columns(
            result | result["over_as_many_as"][solver] | {"undelivered_pct": orders - len(times)},
            peer | {"undelivered_pct": orders - delivered[solver]},
        )
        for solver, peer in peers.items()
    }
    if day.instance.name in OPTIMA:
        result["distance_closed_pct"] = distance_closed_pct(OPTIMA[day.instance.name], result)
    return result


def _days_worse(days: Sequence[dict[str, list[str]]]) -> dict[str, int]:
    """Return the number of days with a worse column, by solver. ``days``: the ``worse_than`` of each day."""
    solvers = sorted({solver for day in days for solver in day})
    return {solver: sum(bool(day.get(solver)) for day in days) for solver in solvers}


def _peers(path: Path, ours: Sequence[str]) -> dict[str, dict[str, dict[str, float]]]:
    """Return the results of published solvers by instance and solver. ``ours``: the names of the policies."""
    if not path.exists():
        return {}
    results: dict[str, dict[str, dict[str, float]]] = {}
    for row in read_rows(path, ","):
        solver, day = row.text("alg"), results.setdefault(row.text("inst"), {})
        if solver in ours:
            raise TraceError(f"{row.where}: alg {solver!r} is also the name of a policy: rename it")
        if solver in day:
            raise TraceError(f"{row.where}: alg {solver!r} appears twice for inst {row.text('inst')!r}")
        day[solver] = {
            key: row.number(column, 0, 100 if key == "undelivered_pct" else LARGEST) for key, column in COLUMNS.items()
        }
    return results


def _means(rows: Sequence[dict[str, Any]], names: Sequence[str]) -> dict[str, dict[str, float | None]]:
    """Return means over the instances, for our policies and for solvers that have a result for every instance."""
    every = {name: [row["policies"][name] for row in rows] for name in names}
    for solver in {solver for row in rows for solver in row["peers"]}:
        if all(solver in row["peers"] for row in rows):
            every[solver] = [row["peers"][solver] for row in rows]
    return {
        name: {key: _mean([each[key] for each in results]) for key in COLUMNS}
        for name, results in sorted(every.items())
    }


def _mean(values: Sequence[Any]) -> float | None:
    """Return the mean, or None if a day has no value because nothing was delivered."""
    return None if None in values else round(sum(values) / len(values), 3)


BENCHMARK = Benchmark(run, short="DIR --policy mdrp-batch", tables=_tables, problems=_invalid_solutions)
