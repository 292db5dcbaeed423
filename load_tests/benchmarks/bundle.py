"""`gig bench bundle`: how much bundles save compared with one order per courier, and the gap to the best solution.

The budget is the work limit. The lower bound of a round covers only the routes that the round has computed, so a small
gap alone proves little. The costs are therefore also compared with reference costs, found with a budget of 60 s.
"""

from __future__ import annotations

from dataclasses import replace
from time import perf_counter, process_time
from typing import Annotated, Any, NamedTuple

import numpy as np
import typer

from load_tests.benchmarks.generated_rounds import deliveries
from load_tests.benchmarks.harness import Benchmark, Cells, Result, progress
from matching.problem import Problem, Solver
from matching.solve.candidates import eligible_pairs
from matching.solve.round import solve

# (open orders, budget of the whole round in seconds).
ROUNDS = ((50, 0.27), (200, 0.27), (200, 0.5), (200, 1.5), (1_000, 3.0))
_COLUMNS = {
    "orders ×\ncouriers": "{orders:,} × {couriers:,}",
    "budget,\nms": "{budget_ms:,}",
    "time, ms:\nmedian, worst": "{total_ms:,.0f}, {total_ms_worst:,.0f}",
    "cost against\nthe reference": "{cost_vs_reference:.3f}, {cost_vs_reference_worst:.3f}",
    "gap to\nthe bound": "{gap:.1%}, {gap_worst:.1%}",
    "gaps\nunder 1 %": "{rounds_under_1_percent} of {rounds}",
}


class Reference(NamedTuple):
    """``cost``: in thousandths of a second. ``check``: the result of ``_check_sum`` for its round."""

    cost: int
    check: int


# By number of orders, for the seeds 1, 2, and so on: solve(deliveries(seed, orders, orders // 2, 60.0)).total_cost at
# commit f1cbbaae. The costs for 50 and 200 orders are proven optima among the routes computed; for 1,000 they are not.
REFERENCES: dict[int, tuple[Reference, ...]] = {
    50: (
        Reference(14_934_161, -15_694_778),
        Reference(18_278_118, -15_743_421),
        Reference(29_001_975, -15_814_593),
        Reference(18_522_469, -15_786_505),
        Reference(19_928_600, -15_748_337),
        Reference(23_415_216, -15_821_640),
        Reference(21_761_535, -15_703_965),
        Reference(42_240_614, -15_932_330),
        Reference(17_503_719, -15_765_457),
        Reference(16_539_703, -15_712_228),
    ),
    200: (
        Reference(53_954_384, -63_628_440),
        Reference(43_772_398, -63_691_924),
        Reference(69_961_608, -63_288_563),
        Reference(52_805_438, -63_428_985),
        Reference(54_469_992, -63_452_429),
        Reference(51_620_364, -63_304_096),
        Reference(48_447_795, -63_663_228),
        Reference(66_406_743, -63_310_302),
        Reference(51_238_121, -63_672_157),
        Reference(57_267_546, -63_582_554),
    ),
    1_000: (
        Reference(273_418_078, -321_027_846),
        Reference(232_024_604, -320_644_128),
        Reference(315_804_861, -320_215_318),
    ),
}


def run(
    rounds: Annotated[int, typer.Option(min=1, max=100, help="Rounds of each size, each with its own seed.")] = 10,
    safety_stop: Annotated[
        bool, typer.Option(help="Also stop by the clock, as a server does. Without it, the costs are repeatable.")
    ] = True,
) -> Result:
    """Measure rounds that bundle 50, 200 and 1,000 deliveries: time, gap to the bound, cost without bundles."""
    solve(deliveries(0, 200, 100, 0.5))  # warm-up
    sizes = [_size(orders, budget_s, rounds, safety_stop=safety_stop) for orders, budget_s in ROUNDS]
    return {"safety_stop": safety_stop, "rounds": sizes}


def _size(orders: int, budget_s: float, rounds: int, *, safety_stop: bool) -> dict[str, Any]:
    """Return medians and worst values over the rounds; costs in seconds of pickup time.

    ``gap``: (cost - proven bound) / cost. The bound holds for the bundles that were routed.
    ``cost_vs_reference``: covers only the rounds with a reference cost; ``reference_rounds`` is their number.
    """
    rows, ratios, cpu_ms = [], [], []
    for seed in range(1, rounds + 1):
        progress(f"{orders:,} orders: round {seed} of {rounds}")
        alone = solve(deliveries(seed, orders, orders // 2, budget_s, bundles=False))
        problem = deliveries(seed, orders, orders // 2, budget_s)
        if safety_stop:
            problem = replace(problem, stop_after_s=budget_s)
        began, cpu = perf_counter(), process_time()
        shared = solve(problem)
        took_ms = (perf_counter() - began) * 1000
        cpu_ms.append((process_time() - cpu) * 1000)
        if (reference := reference_cost(seed, orders)) is not None:
            ratios.append(shared.total_cost / reference)
        gap = (shared.total_cost - shared.bound) / shared.total_cost
        sizes = np.unique(shared.edge[shared.matched]).size
        rows.append(
            (took_ms, gap, shared.total_cost, alone.total_cost, shared.matched.sum(), alone.matched.sum(), sizes)
        )
    took, gaps, cost, cost_alone, matched, matched_alone, loads = np.array(rows, np.float64).T
    return {
        "orders": orders,
        "couriers": orders // 2,
        "budget_ms": round(budget_s * 1000),
        "total_ms": round(float(np.median(took)), 1),
        "total_ms_worst": round(float(took.max()), 1),
        "cpu_ms": round(float(np.median(cpu_ms)), 1),
        "cpu_ms_worst": round(max(cpu_ms), 1),
        "gap": round(float(np.median(gaps)), 5),
        "gap_worst": round(float(gaps.max()), 5),
        "rounds_under_1_percent": int((gaps < 0.01).sum()),
        "rounds": rounds,
        "cost_s": round(float(np.median(cost)) / 1000),
        "cost_1_to_1_s": round(float(np.median(cost_alone)) / 1000),
        "cost_ratio": round(float(np.median(cost / cost_alone)), 4),
        "cost_vs_reference": round(float(np.median(ratios)), 4),
        "cost_vs_reference_worst": round(max(ratios), 4),
        "reference_rounds": len(ratios),
        "matched": round(float(np.median(matched))),
        "matched_1_to_1": round(float(np.median(matched_alone))),
        "orders_per_load": round(float(matched.sum() / loads.sum()), 2),
    }


def reference_cost(seed: int, orders: int) -> int | None:
    """Return the reference cost of a round, or None if there is none.

    Raises RuntimeError if the generated round or its costs have changed, because the comparison would mean nothing.
    """
    references = REFERENCES.get(orders, ())
    if not 1 <= seed <= len(references):
        return None
    reference = references[seed - 1]
    if _check_sum(deliveries(seed, orders, orders // 2, 60.0)) != reference.check:
        raise RuntimeError(
            f"the round of {orders} orders with seed {seed} has changed: compute its reference cost again"
        )
    return reference.cost


def _check_sum(problem: Problem) -> int:
    """Return a number that changes with the places, times, weights and rules of sharing of a round."""
    # The greedy solver's candidates are the nearest couriers of single jobs, whatever the search for bundles does.
    singles = eligible_pairs(replace(problem, solver=Solver.GREEDY_NEAREST))
    jobs, sharing, weights = problem.jobs, problem.sharing, problem.weights
    others = (
        1e4 * (jobs.to_latitude + jobs.to_longitude).sum(),
        (weights.unmatched + weights.job_age * jobs.age_s + jobs.due_in_s).sum(),
        1e3 * (weights.detour + weights.overdue + sharing.jobs_per_offer),
        sharing.pickup_spread_s + sharing.ready_spread_s,
    )
    return int(singles.cost.sum()) // 1000 + round(float(sum(others)))


def _tables(result: Result) -> list[Cells]:
    return [[[*_COLUMNS], *([text.format_map(size) for text in _COLUMNS.values()] for size in result["rounds"])]]


BENCHMARK = Benchmark(run, short="--rounds 1", tables=_tables)
