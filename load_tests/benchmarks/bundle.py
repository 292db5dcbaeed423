"""`gig bench bundle`: how much bundles save compared with one order per courier, and the gap to the best solution."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from time import perf_counter, process_time
from typing import Any

import numpy as np
from rich import box
from rich.table import Column, Table

from load_tests.benchmarks.bundle_reference import reference_cost
from load_tests.simulation.rounds.typical import deliveries
from matching.solve.round import solve

# (open orders, budget of the whole round in seconds).
ROUNDS = ((50, 0.27), (200, 0.27), (200, 0.5), (200, 1.5), (1_000, 3.0))
_COLUMNS = {
    "orders ×\ncouriers": "{orders:,} × {couriers:,}",
    "budget,\nms": "{budget_ms:,}",
    "time, ms": "{total_ms:,.0f}, {total_ms_worst:,.0f}",
    "cost against\nthe reference": "{cost_vs_reference:.3f}, {cost_vs_reference_worst:.3f}",
    "gap": "{gap:.1%}, {gap_worst:.1%}",
    "gaps\nunder 1 %": "{rounds_under_1_percent} of {rounds}",
}


def bench_bundle(rounds: int, progress: Callable[[str], None], *, safety_stop: bool = True) -> dict[str, Any]:
    """Solve this many generated rounds of each size.

    The budget is the work limit. With ``safety_stop``, it also limits the time on the clock, as in a server.
    """
    solve(deliveries(0, 200, 100, 0.5))  # warm-up
    sizes = [_size(orders, budget_s, rounds, progress, safety_stop=safety_stop) for orders, budget_s in ROUNDS]
    return {"safety_stop": safety_stop, "rounds": sizes}


def bundle_table(result: dict[str, Any]) -> Table:
    """Return a row for each size of round."""
    caption = (
        "Each pair of numbers shows the median and the worst round. The gap is the proven limit on the distance to the"
        " optimum among the computed routes."
    )
    columns = [Column(heading, justify="right") for heading in _COLUMNS]
    table = Table(*columns, box=box.SIMPLE_HEAD, caption=caption, padding=(0, 1, 0, 0))
    for size in result["rounds"]:
        table.add_row(*(text.format_map(size) for text in _COLUMNS.values()))
    return table


def _size(
    orders: int, budget_s: float, rounds: int, progress: Callable[[str], None], *, safety_stop: bool
) -> dict[str, Any]:
    """Return medians and worst values over the rounds; costs in seconds of pickup time.

    ``gap``: (cost - proven bound) / cost. The bound holds for the bundles that were routed.
    ``cost_vs_reference``: over the ``reference_rounds`` that have a reference cost; see ``bundle_reference``.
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
