"""`gig bench match`: time each stage of a one-job-per-courier round and compare other solvers on the same graph.

Times are medians in milliseconds. Costs are in milliseconds of pickup time.
"""

from collections.abc import Callable
from functools import partial
from time import perf_counter
from typing import Annotated, Any

import numpy as np
import typer
from ortools.graph.python import min_cost_flow
from scipy.optimize import linear_sum_assignment
from scipy.sparse import csr_array
from scipy.sparse.csgraph import min_weight_full_bipartite_matching

from geo.units import Ints
from load_tests.benchmarks.generated_rounds import generate_ride_round
from load_tests.benchmarks.harness import Benchmark, Peer, Result, print_progress
from matching.edges.costs import compute_unmatched_cost
from matching.solve.assignment import Assignment
from matching.solve.round import solve

SEED = 1
# Above this many pairs, the dense solver takes minutes and uses too much memory.
MAX_DENSE_PAIRS = 60_000_000
GROWTH_JOBS = (1_000, 2_000, 5_000, 10_000, 20_000)


def run(
    jobs: Annotated[int, typer.Option(min=1, max=200_000, help="Number of open jobs.")] = 5_000,
    couriers: Annotated[int, typer.Option(min=1, max=500_000, help="Number of available couriers.")] = 10_000,
    candidates_per_job: Annotated[int, typer.Option("--k", min=1, max=200, help="Candidates per job.")] = 20,
    repeat: Annotated[int, typer.Option(min=1, max=100, help="Number of runs; the result is the median.")] = 5,
    growth: Annotated[bool, typer.Option(help="Also measure rounds of 1,000 to 20,000 jobs.")] = True,
) -> Result:
    """Time each stage of a matching round and compare it with the SciPy and OR-Tools solvers.

    Exits with code 1 if the solution costs differ.
    """
    print_progress(f"Solving {jobs:,} jobs and {couriers:,} couriers")
    result, assignment = _measure_round(jobs, couriers, candidates_per_job, repeat)

    print_progress("Solving the same with SciPy and OR-Tools")
    edges = assignment.candidates.job, assignment.candidates.courier, assignment.candidates.cost
    unmatched = compute_unmatched_cost(generate_ride_round(SEED, jobs, couriers, candidates_per_job))
    peers: dict[str, float | None] = {}
    costs: dict[str, int] = {}
    for name, solver in PEERS.items():
        is_dense = solver is solve_scipy_dense
        if is_dense and jobs * couriers > MAX_DENSE_PAIRS:
            peers[f"{name}_ms"] = None
            continue
        work = partial(solver, *edges, unmatched, couriers)
        peers[f"{name}_ms"], costs[name] = _time_solver(work, 1 if is_dense else repeat)

    result["optimal_cost"] = costs["scipy_sparse"]
    result["peers"] = peers
    result["peer_costs"] = costs
    result["ratio_of_fastest_peer"] = round(result["total_ms"] / min(ms for ms in peers.values() if ms), 2)
    if growth:
        result["growth"] = _measure_growth(couriers / jobs, candidates_per_job, repeat)
    return result


def _measure_round(jobs: int, couriers: int, candidates_per_job: int, repeat: int) -> tuple[dict[str, Any], Assignment]:
    problem = generate_ride_round(SEED, jobs, couriers, candidates_per_job)
    solve(problem)  # warm-up

    runs = []
    for _ in range(repeat):
        began = perf_counter()
        assignment = solve(problem)
        runs.append((perf_counter() - began, assignment.stages_s))

    stages = {
        stage: _to_ms(float(np.median([stages_s[stage] for _, stages_s in runs])))
        for stage in ("nearest", "costs", "flow", "prices", "answer")
    }
    total = _to_ms(float(np.median([seconds for seconds, _ in runs])))

    result = {
        "jobs": jobs,
        "couriers": couriers,
        "candidates_per_job": candidates_per_job,
        "edges": len(assignment.candidates),
        "total_ms": total,
        "stages_ms": stages,
        "solver_ms": stages["flow"],
        "around_solver_ms": round(total - stages["flow"], 2),
        "matched": int(assignment.matched.sum()),
        "cost": assignment.total_cost,
    }
    return result, assignment


def _measure_growth(couriers_per_job: float, candidates_per_job: int, repeat: int) -> dict[str, Any]:
    """Time rounds of increasing size.

    The ``exponent`` in the result is the log-log slope of time against job count, so 1 means linear scaling.
    """
    rows = []
    for jobs in GROWTH_JOBS:
        print_progress(f"Solving {jobs:,} jobs")
        result, _ = _measure_round(jobs, round(jobs * couriers_per_job), candidates_per_job, repeat)
        rows.append(
            {
                "jobs": jobs,
                "total_ms": result["total_ms"],
                "around_solver_ms": result["around_solver_ms"],
                "us_per_job": round(result["total_ms"] / jobs * 1000, 2),
            }
        )

    def fit_exponent(column: str) -> float:
        slope, _ = np.polyfit(np.log(GROWTH_JOBS), np.log([row[column] for row in rows]), 1)
        return round(float(slope), 3)

    return {
        "rounds": rows,
        "exponent": fit_exponent("total_ms"),
        "exponent_around_solver": fit_exponent("around_solver_ms"),
    }


def solve_scipy_sparse(job: Ints, courier: Ints, cost: Ints, unmatched: Ints, couriers: int) -> int:
    """Return the optimal cost from SciPy's sparse solver. A dummy courier per job represents leaving it unmatched."""
    jobs = unmatched.size
    # Make all weights positive, because SciPy treats a zero weight as a missing edge.
    offset = 1 - min(int(cost.min(initial=0)), 0)
    rows = np.concatenate([job, np.arange(jobs)])
    columns = np.concatenate([courier, couriers + np.arange(jobs)])
    weights = csr_array((np.concatenate([cost, unmatched]) + offset, (rows, columns)), shape=(jobs, couriers + jobs))

    row, column = min_weight_full_bipartite_matching(weights)
    return int(weights[row, column].sum()) - offset * jobs


def solve_scipy_dense(job: Ints, courier: Ints, cost: Ints, unmatched: Ints, couriers: int) -> int:
    """Return the optimal cost from SciPy's dense solver. Non-candidates cost as much as leaving the job unmatched."""
    matrix = np.repeat(unmatched[:, None], max(couriers, unmatched.size), axis=1).astype(np.float64)
    matrix[job, courier] = np.minimum(cost, unmatched[job])
    row, column = linear_sum_assignment(matrix)
    return round(float(matrix[row, column].sum()))


def solve_ortools(job: Ints, courier: Ints, cost: Ints, unmatched: Ints, couriers: int) -> int:
    """Return the optimal cost from OR-Tools, solving the whole graph as a single minimum-cost flow problem."""
    # The nodes are the jobs, then the couriers, then the sink. An unmatched job flows straight to the sink.
    jobs = unmatched.size
    sink = unmatched.size + couriers

    flow = min_cost_flow.SimpleMinCostFlow()
    ones = np.ones(job.size, np.int64)
    flow.add_arcs_with_capacity_and_unit_cost(job, jobs + courier, ones, cost)
    courier_indices = np.arange(couriers)
    flow.add_arcs_with_capacity_and_unit_cost(
        jobs + courier_indices, np.full(couriers, sink), np.ones(couriers, np.int64), np.zeros(couriers, np.int64)
    )
    flow.add_arcs_with_capacity_and_unit_cost(np.arange(jobs), np.full(jobs, sink), np.ones(jobs, np.int64), unmatched)

    flow.set_nodes_supplies(np.arange(jobs), np.ones(jobs, np.int64))
    flow.set_node_supply(sink, -jobs)

    if flow.solve() != flow.OPTIMAL:
        raise RuntimeError("OR-Tools found no optimal solution")
    return int(flow.optimal_cost())


PEERS = {"scipy_sparse": solve_scipy_sparse, "scipy_dense": solve_scipy_dense, "ortools_raw": solve_ortools}


def _time_solver(work: Callable[[], int], repeat: int) -> tuple[float, int]:
    seconds = []
    for _ in range(repeat):
        began = perf_counter()
        cost = work()
        seconds.append(perf_counter() - began)
    return _to_ms(float(np.median(seconds))), cost


def _to_ms(seconds: float) -> float:
    return round(seconds * 1000, 2)


def _find_problems(result: Result) -> list[str]:
    if set(result["peer_costs"].values()) == {result["cost"]}:
        return []
    return ["the costs differ: the round's solution is not optimal"]


def _list_peers(result: Result) -> list[Peer]:
    names = {"ortools_raw_ms": "OR-Tools", "scipy_sparse_ms": "SciPy, sparse", "scipy_dense_ms": "SciPy, dense"}
    return [
        Peer(name, "ms: our whole round, its solver alone", result["total_ms"], result["peers"][key])
        for key, name in names.items()
        if result["peers"][key]
    ]


BENCHMARK = Benchmark(run=run, short="--repeat 3", problems=_find_problems, peers=_list_peers)
