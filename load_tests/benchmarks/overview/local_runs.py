"""The short runs of the benchmarks that need no server."""

from __future__ import annotations

from operator import itemgetter

from load_tests.benchmarks.overview.short_run import Peer, Result, ShortRun, Table

_MATCH = {
    "jobs × couriers": "{jobs:,} × {couriers:,}",
    "whole round, ms": "{total_ms:.0f}",
    "candidates, costs, flow, prices, answer": (
        "{stages_ms[nearest]:.0f}, {stages_ms[costs]:.0f}, {stages_ms[flow]:.0f}, {stages_ms[prices]:.0f}, "
        "{stages_ms[answer]:.0f}"
    ),
    "OR-Tools alone": "{peers[ortools_raw_ms]:,.0f}",
    "SciPy: sparse, dense": "{peers[scipy_sparse_ms]:,.0f}, {peers[scipy_dense_ms]:,.0f}",
    "exponent of the growth: whole round, around the solver": (
        "{growth[exponent]:.2f}, {growth[exponent_around_solver]:.2f}"
    ),
}
_GROWTH = {"jobs": "{jobs:,}", "whole round, ms": "{total_ms:,.0f}", "around the solver, ms": "{around_solver_ms:,.0f}"}
_STRANDED = {
    "jobs in all rounds": "{jobs:,}",
    "left without a candidate despite an eligible courier": "{feasible_left}",
}
_ROUTES = {"plans: all, feasible": "{plans:,}, {feasible:,}", "`disagreed`": "{disagreed}"}
_ROADS = {
    "network": "{name}",
    "vertices": "{vertices:,}",
    "table, s": "{table_processor_s:.1f}",
    "first leg to a place, ms": "{first_leg_ms:.1f}",
    "repeated leg, ms": "{repeated_leg_ms:.3f}",
}
_BUNDLE = {
    "orders × couriers": "{orders:,} × {couriers:,}",
    "work limit, ms": "{budget_ms:,}",
    "time, ms": "{total_ms:,.0f}",
    "relative cost": "{cost_ratio:.3f}",
    "cost against the reference": "{cost_vs_reference:.3f}",
    "gap": "{gap:.2%}",
}
_INSTANCES = {
    "policy or solver": "{name}",
    "undelivered": "{undelivered_pct:.2f} %",
    "click-to-door, min": "{click_to_door_min:.2f}",
    "ready-to-pickup, min": "{ready_to_pickup_min:.2f}",
    "pay an order": "${pay_per_order:.2f}",
}
_DECIDE = {"CPU time to decide and apply PlaceJob": "{place_us:.0f} µs"}
_SCORE = {
    "ratings added a second": "{ratings_per_s:,.0f}",
    "largest difference from a computation of all at once, stars": "{largest_difference:.0e}",
    "all scores at once, s": "{recomputing_all_s:.2f}",
    "a surge tick, ms (the first one)": "{surge_tick_ms:.1f} ({surge_first_tick_ms:.0f})",
    "a surge tick with the count of free couriers and waiting jobs, ms": "{surge_market_tick_ms:.1f}",
}
_MEASURES = {
    "events processed a second": "{events_per_s:,.0f}",
    "a scrape of {markets} markets, ms": "{scrape_ms:.0f}",
    "statistics over all couriers (Gini, floors, fragility, …) of one market, ms": "{figures_ms:.1f}",
}
_REPLAY = {
    "requests a second": "{requests_per_s:,.0f}",
    "served": "{service_rate:.1%}",
    "mean wait, s": "{mean_wait_s:.0f}",
    "peak memory, MiB": "{peak_mib:,}",
}
_TABLES = {"events": "{events:,}", "seconds": "{seconds:.1f}", "CPU seconds of each process": "{cpu_s[0]}, {cpu_s[1]}"}
_WORKER_DATA = {"archives a second": "{archives_per_s:,.1f}", "rows a second": "{rows_per_s:,.0f}"}


def _solver(name: str, key: str) -> Peer:
    return Peer(
        name, "ms: our whole round, its solver alone", lambda result: (result["total_ms"], result["peers"][key])
    )


def _means(result: Result) -> list[Result]:
    return [{"name": name, **means} for name, means in result["means"].items()]


_SOLVERS = (
    _solver("OR-Tools", "ortools_raw_ms"),
    _solver("SciPy, sparse", "scipy_sparse_ms"),
    _solver("SciPy, dense", "scipy_dense_ms"),
)
# MaaSSim is measured by load_tests/benchmarks/peers/maassim_day.py, on a day with the same options.
_MAASSIM = Peer("MaaSSim 0.9.5", "requests a second", lambda result: (result["requests_per_s"], 99), "2026-11-25")

LOCAL_RUNS = {
    "match": ShortRun(
        "--repeat 3", (Table(_MATCH), Table(_GROWTH, lambda result: result["growth"]["rounds"])), _SOLVERS
    ),
    "roads": ShortRun("--starts 200 --ends 2000", (Table(_ROADS, itemgetter("networks")),)),
    "bundle": ShortRun("--rounds 1", (Table(_BUNDLE, itemgetter("rounds")),)),
    "instances": ShortRun("--policy mdrp-batch", (Table(_INSTANCES, _means),), needs_instances=True),
    "replay": ShortRun("--requests 2000 --couriers 24 --all-day", (Table(_REPLAY),), (_MAASSIM,)),
}
