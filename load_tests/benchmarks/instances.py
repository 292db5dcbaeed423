"""`gig bench instances`: compare our policies with published solver results on MDRP, Ele.me and Rappi instances.

- ``late_pct``: orders not delivered by the promised time (for MDRP, the target click-to-door time).
- ``courier_min_per_order``: driving and waiting time per delivered order, from departure to the last drop-off.
- ``round_ms_max``: wall-clock time of the slowest round. Under ``means``, this is the maximum across all days.
- ``peers``: the results in PEERS, by solver.
- ``over_as_many_as``: a policy's means over its N fastest orders, where N is the number each solver delivered.
- ``worse_than``: the columns in which a policy is more than 1 % worse than each solver, using ``over_as_many_as``.
- ``days_worse_than``: the number of days with at least one such column, by policy and solver.
- ``distance_closed_pct``: the share of the optimality gap closed, for days with a published optimum.
- ``violations``: the rules that a solution violates.
"""

import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import typer

from dispatcher import policy as policies
from dispatcher.core.formatting import pluralise
from gig.v1 import pb
from load_tests.benchmarks.harness import Benchmark, Cells, Result, print_progress
from load_tests.random_streams import draw_for_names
from load_tests.simulation.instances import meal_days
from load_tests.simulation.instances.mdrp import (
    Day,
    MdrpSimulation,
    apply_instance_rules,
    summarise,
    write_solution,
)
from load_tests.simulation.instances.mdrp_check import find_violations, read_solution
from load_tests.simulation.instances.mdrp_comparison import (
    OPTIMA,
    average_fastest,
    compute_gap_closed_pct,
    compute_order_times,
    find_worse_columns,
)
from load_tests.simulation.replay.day import require_requests
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.meal_days import ElemeFormat, RappiFormat
from load_tests.traces.mdrp import MAX_INSTANCE_NUMBER, Instance, read_instance, read_rows
from load_tests.traces.reading import Trace, read_trace
from services.runtime.process import rare_collections
from services.runtime.process_pool import ProcessPool

DEFAULT_POLICY = "delivery"
# An optional file next to the instances, with columns alg, inst, undeliv_pct, ctd_mean, rtp_mean and cost_per_order.
PEERS = "peers.csv"
# Maps each metric being compared to its column in PEERS.
COLUMNS = {
    "undelivered_pct": "undeliv_pct",
    "click_to_door_min": "ctd_mean",
    "ready_to_pickup_min": "rtp_mean",
    "pay_per_order": "cost_per_order",
}
# Metrics that are not available for the published solvers.
OWN_COLUMNS = ("late_pct", "courier_min_per_order", "round_ms_max")
# The files that identify a directory as an MDRP, Ele.me or Rappi instance.
MDRP_ORDERS = "orders.txt"
FORMAT_BY_MARKER_FILE = {trace_format.files[0]: trace_format.name for trace_format in (ElemeFormat(), RappiFormat())}

# The published results for one day, keyed by solver.
Peers = dict[str, dict[str, float]]


def _find_instances(path: Path) -> list[Path]:
    """Return ``path`` itself if it is an instance, otherwise the instances in its subdirectories."""
    names = (MDRP_ORDERS, *FORMAT_BY_MARKER_FILE)
    if any((path / name).is_file() for name in names):
        return [path]
    return sorted({file.parent for name in names for file in path.glob(f"*/{name}") if file.is_file()})


def run(
    folder: Annotated[
        Path,
        typer.Argument(
            exists=True,
            help="An MDRP, Ele.me or Rappi instance, or a directory of instances. Published results are read from "
            "peers.csv if it exists.",
        ),
    ],
    policy: Annotated[
        list[str] | None, typer.Option(help="Policy to run. Repeatable.", show_default=DEFAULT_POLICY)
    ] = None,
    sample: Annotated[
        int | None, typer.Option(min=1, help="Replay only this many days, chosen by --seed.", show_default="all")
    ] = None,
    seed: Annotated[int, typer.Option(min=0, max=2**31, help="Random seed for --sample.")] = 1,
    processes: Annotated[int, typer.Option(min=1, help="Number of replays to run in parallel.")] = 1,
) -> Result:
    """Replay real meal delivery days (MDRP, Ele.me, Rappi) under each benchmark's own rules.

    An independent validator checks every solution. Exits with code 1 if any is invalid.
    """
    names = list(dict.fromkeys(policy or [DEFAULT_POLICY]))
    instances = _find_instances(folder)
    if not instances:
        raise TraceError(
            f"{folder} has no instance: expected a folder with orders.txt (MDRP), order (Ele.me) or orders.csv (Rappi)"
        )

    peers_folder = folder.resolve().parent if instances == [folder] else folder
    peers = _read_peers(peers_folder / PEERS, names)
    if sample is not None:
        indices = draw_for_names([path.name for path in instances], seed).argsort()[:sample]
        instances = [instances[index] for index in sorted(indices.tolist())]

    # Replaying every day can take hours, so load everything first to fail fast on an invalid name or file.
    policy_by_name = {name: policies.load(name) for name in names}
    days = [_read_day(path) for path in instances]
    rows: list[dict[str, Any]] = [
        {"instance": name, "orders": orders, "policies": {}, "peers": peers.get(name, {})}
        for name, orders in map(_get_name_and_orders, days)
    ]

    replays = [(number, name) for number in range(len(days)) for name in names]
    tasks = [
        (days[number], policy_by_name[name].SerializeToString(), rows[number]["peers"]) for number, name in replays
    ]
    with ProcessPool(processes) as pool:
        map_tasks = map if processes == 1 else pool.map
        results = map_tasks(_replay, *zip(*tasks, strict=True))
        for number, name in replays:
            print_progress(f"Day {number + 1} of {len(days)}: {rows[number]['instance']} under {name}")
            rows[number]["policies"][name] = next(results)

    days_worse = {name: _count_worse_days([row["policies"][name]["worse_than"] for row in rows]) for name in names}
    return {"instances": rows, "means": _compute_means(rows, names), "days_worse_than": days_worse}


def _list_invalid_solutions(result: Result) -> list[str]:
    """Describe the first violation in each invalid solution."""
    return [
        f"invalid solution of {row['instance']} under {name}: {day['violations'][0]}"
        for row in result["instances"]
        for name, day in row["policies"].items()
        if day["violations"]
    ]


def _build_tables(result: Result) -> list[Cells]:
    """Build tables of daily and mean metrics for each policy and solver, followed by a summary of each comparison."""
    comparisons = [
        [f"{name} is more than 1 % worse than {solver} on {pluralise(count, 'day')}."]
        for name, by_solver in result["days_worse_than"].items()
        for solver, count in by_solver.items()
    ]

    headings = ["undeliv-\nered, %", "click-to-\ndoor, min", "ready-to-\npickup, min", "pay an\norder, $"]
    own_headings = ["late, %", "courier time\nan order, min", "slowest\nround, ms"]
    return [
        [["day", "policy or\nsolver", *headings], *_build_rows(result, tuple(COLUMNS))],
        [["day", "policy", *own_headings], *_build_rows(result, OWN_COLUMNS)],
        [["compared with other solvers"], *comparisons],
    ]


def _build_rows(result: Result, keys: Sequence[str]) -> Cells:
    """Build the daily and mean rows for each policy or solver that reports the metrics in ``keys``."""
    days = [(row["instance"], row["policies"] | row["peers"]) for row in result["instances"]]
    days.append(("mean", result["means"]))

    rows = []
    for day, results in days:
        for name, values in results.items():
            if keys[0] in values:
                cells = ["" if values[key] is None else f"{values[key]:.2f}" for key in keys]
                rows.append([day, name, *cells])
    return rows


def _read_day(path: Path) -> Instance | Trace:
    """Read an MDRP instance, or an Ele.me or Rappi day as a trace. Raises TraceError."""
    for file, format_name in FORMAT_BY_MARKER_FILE.items():
        if (path / file).is_file():
            trace = read_trace(path, format_name=format_name)
            require_requests(trace)
            return trace

    instance = read_instance(path)
    if not instance.orders:
        raise TraceError(f"{path / MDRP_ORDERS} has no orders")
    return instance


def _get_name_and_orders(day: Instance | Trace) -> tuple[str, int]:
    if isinstance(day, Instance):
        return day.name, len(day.orders)
    return day.metadata.name, day.requests.num_rows


def _replay(day: Instance | Trace, policy_bytes: bytes, peers: Peers) -> dict[str, Any]:
    """Replay a day and validate the solution. Return its metrics and the total elapsed time in seconds."""
    began = time.perf_counter()
    policy = pb.Policy.FromString(policy_bytes)

    with TemporaryDirectory() as folder, rare_collections():
        if isinstance(day, Instance):
            simulation = MdrpSimulation(day, apply_instance_rules(policy, day.parameters))
            result = _evaluate_mdrp_day(simulation.run(), peers, folder)
        else:
            replayed = meal_days.replay_judged(day, policy)
            result = _build_indicators(meal_days.summarise(replayed), meal_days.check_solution(replayed, Path(folder)))
            result |= {"over_as_many_as": {}, "worse_than": {}}

    return result | {"seconds": round(time.perf_counter() - began, 1)}


def _build_indicators(summary: dict[str, Any], broken_rules: list[str]) -> dict[str, Any]:
    """Return the metrics common to all instance formats."""
    return {
        "feasible": not broken_rules,
        "violations": broken_rules,
        "undelivered_pct": round(100 * summary["undelivered_share"], 2),
        "click_to_door_min": summary["click_to_door_mean_min"],
        "ready_to_pickup_min": summary["ready_to_pickup_mean_min"],
        "pay_per_order": summary["pay_per_order"],
        "late_pct": round(100 * summary["late_share"], 2),
        "courier_min_per_order": summary["courier_min_per_order"],
        "round_ms_max": summary["round_max_ms"],
    }


def _evaluate_mdrp_day(day: Day, peers: Peers, folder: str) -> dict[str, Any]:
    """Compute an MDRP day's metrics, and compare them with ``peers`` and with the optimum if one is known."""
    times = compute_order_times(day.deliveries)
    orders = len(day.instance.orders)
    delivered = {solver: round(orders * (1 - peer["undelivered_pct"] / 100)) for solver, peer in peers.items()}

    write_solution(day, Path(folder))
    result = _build_indicators(summarise(day), find_violations(day.instance, read_solution(Path(folder))))
    result["over_as_many_as"] = {solver: average_fastest(times, count) for solver, count in delivered.items()}

    result["worse_than"] = {}
    for solver, peer in peers.items():
        # Compare undelivered orders by count, because the percentages are rounded.
        ours = result | result["over_as_many_as"][solver] | {"undelivered_pct": orders - len(times)}
        theirs = peer | {"undelivered_pct": orders - delivered[solver]}
        result["worse_than"][solver] = find_worse_columns(ours, theirs)

    if day.instance.name in OPTIMA:
        result["distance_closed_pct"] = compute_gap_closed_pct(OPTIMA[day.instance.name], result)
    return result


def _count_worse_days(days: Sequence[dict[str, list[str]]]) -> dict[str, int]:
    """Count the days on which a policy did worse than each solver, given each day's ``worse_than`` entry."""
    solvers = sorted({solver for day in days for solver in day})
    return {solver: sum(1 for day in days if day.get(solver)) for solver in solvers}


def _read_peers(path: Path, policy_names: Sequence[str]) -> dict[str, Peers]:
    """Read the published results, keyed by instance and solver. Solver names must not clash with policy names."""
    if not path.exists():
        return {}

    results: dict[str, Peers] = {}
    for row in read_rows(path, ","):
        solver = row.text("alg")
        day = results.setdefault(row.text("inst"), {})
        if solver in policy_names:
            raise TraceError(f"{row.where}: alg {solver!r} is also the name of a policy: rename it")
        if solver in day:
            raise TraceError(f"{row.where}: alg {solver!r} appears twice for inst {row.text('inst')!r}")

        day[solver] = {
            key: row.number(column, 0, 100 if key == "undelivered_pct" else MAX_INSTANCE_NUMBER)
            for key, column in COLUMNS.items()
        }

    return results


def _compute_means(rows: Sequence[dict[str, Any]], names: Sequence[str]) -> dict[str, dict[str, float | None]]:
    """Average the metrics across instances, for our policies and for solvers with a result for every instance."""
    results_by_name = {name: [row["policies"][name] for row in rows] for name in names}
    for solver in {solver for row in rows for solver in row["peers"]}:
        if all(solver in row["peers"] for row in rows):
            results_by_name[solver] = [row["peers"][solver] for row in rows]

    means = {}
    for name, results in sorted(results_by_name.items()):
        keys = [key for key in (*COLUMNS, *OWN_COLUMNS) if key in results[0]]
        means[name] = {key: _mean([result[key] for result in results]) for key in keys}

    for name in names:
        means[name]["round_ms_max"] = max(result["round_ms_max"] or 0.0 for result in results_by_name[name])
    return means


def _mean(values: Sequence[Any]) -> float | None:
    """Return the mean, or None if a day has no value because nothing was delivered."""
    return None if None in values else round(sum(values) / len(values), 3)


BENCHMARK = Benchmark(run=run, short="DIR --policy mdrp-batch", tables=_build_tables, problems=_list_invalid_solutions)
