"""Solve the set partitioning problem: a linear relaxation gives a bound and a first solution, then branch and bound."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

import highspy
import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.problem import Bools
from matching.solve.bundles.columns import Highs
from matching.solve.bundles.cuts import violated_cluster_cuts, violated_cuts
from matching.solve.bundles.dives import dive_by_bundles, dive_by_columns
from matching.solve.bundles.relaxation import SCALE, Relaxation, Relaxed

if TYPE_CHECKING:
    from highspy._core.cb import HighsCallbackInput, HighsCallbackOutput

# HiGHS calls the interrupt callback at fixed points of its search. The work of a step is a fixed part plus a part per
# matrix entry: before the first callback, between callbacks at the root, or between callbacks in the tree.
STEP_WORK = 2_000 * MICRO
PRESOLVE_ENTRY_WORK, ROOT_ENTRY_WORK, TREE_ENTRY_WORK = 20 * MICRO, 7 * MICRO, 2 * MICRO
# HiGHS cannot stop between callbacks. So it starts only if this much work is left: a fixed part, and a part per entry.
LEAST_WORK, LEAST_ENTRY_WORK = 30_000 * MICRO, 150 * MICRO
# These heuristics solve subproblems without calling back, which can take seconds in a large round.
WITHOUT_SUBPROBLEMS = {f"mip_heuristic_run_{name}": False for name in ("rins", "rens", "root_reduced_cost")}

# The maximum number of times that cuts are added before a dive, in a small round and in a large one.
CUT_ROUNDS, LARGE_CUT_ROUNDS = 4, 6
# No cuts are added if less than this share of the work is left.
DIVE_SHARE = 0.5
# The maximum number of dives in a large round. Each dive starts with the cuts of the earlier ones.
DIVES = 6
# The neighbourhood search fixes the columns with a share above FIXED. It chooses among this many others with the least
# reduced cost, for at most this share of the remaining work.
FIXED, NEIGHBOURS, NEIGHBOURHOOD_SHARE = 0.999, 400, 0.7


# --- Branch and bound, for a few thousand columns


class Constraints(NamedTuple):
    """The chosen columns of ``rows`` (R, E) may sum to at most ``limits`` (R,)."""

    rows: scipy.sparse.csr_array
    limits: Floats


def affordable(budget: DeterministicTime) -> float:
    """Return the number of entries of the largest matrix that the remaining budget can handle."""
    return (budget.left_s - LEAST_WORK) / LEAST_ENTRY_WORK


def _best_columns(
    constraints: Constraints, saved: Ints, start: Bools, limit: int, budget: DeterministicTime, *, is_large: bool
) -> tuple[Bools, int]:
    """Return the columns that save most together, as a mask of shape (E,), and an upper bound of the savings.

    ``saved`` (E,): the savings of each column. ``start`` (E,): a feasible choice; the result is never worse. ``limit``:
    a known upper bound. When ``budget`` is nearly spent, the search returns its best choice so far.
    """
    rows, options = constraints.rows, WITHOUT_SUBPROBLEMS if is_large else {}
    solver = Highs(time_limit=max(budget.until_stop_s, 0.01), mip_rel_gap=0.0, mip_abs_gap=0.5 * SCALE, **options)
    solver.passModel(_model(constraints, saved))
    solution = highspy.HighsSolution()
    solution.col_value = start.astype(np.float64).tolist()
    solver.setSolution(solution)

    def count_step(_kind: object, _text: str, state: HighsCallbackOutput, control: HighsCallbackInput, _: None) -> None:
        budget.count(STEP_WORK + rows.nnz * (TREE_ENTRY_WORK if state.mip_node_count else ROOT_ENTRY_WORK))
        control.user_interrupt = budget.left_s < STEP_WORK + rows.nnz * PRESOLVE_ENTRY_WORK

    budget.count(STEP_WORK + rows.nnz * PRESOLVE_ENTRY_WORK)
    solver.setCallback(count_step, None)
    solver.startCallback(highspy.cb.HighsCallbackType.kCallbackMipInterrupt)
    solver.run()
    chosen = np.array(solver.getSolution().col_value, np.float64) > 0.5
    bound = -solver.getInfo().mip_dual_bound / SCALE
    proven = min(limit, int(np.floor(bound + 0.5))) if np.isfinite(bound) else limit
    if (
        chosen.size != saved.size
        or (rows @ chosen > constraints.limits).any()
        or saved[chosen].sum() < saved[start].sum()
    ):
        return start, proven
    return chosen, proven


def _model(constraints: Constraints, saved: Ints) -> highspy.HighsLp:
    rows = constraints.rows
    columns = rows.tocsc()
    model = highspy.HighsLp()
    model.num_row_, model.num_col_ = rows.shape
    model.col_cost_ = (saved * -SCALE).tolist()
    model.col_lower_ = np.zeros(saved.size)
    model.col_upper_ = np.ones(saved.size)
    model.row_lower_ = np.full(rows.shape[0], -np.inf)
    model.row_upper_ = constraints.limits
    model.a_matrix_.format_ = highspy.MatrixFormat.kColwise
    model.a_matrix_.start_ = columns.indptr
    model.a_matrix_.index_ = columns.indices
    model.a_matrix_.value_ = columns.data
    model.integrality_ = [highspy.HighsVarType.kInteger] * saved.size
    return model


# --- The whole search


@dataclass(frozen=True, slots=True)
class Selection:
    """The ``chosen`` columns, as indices, and the dual ``price`` of each courier, shape (couriers,).

    ``saves``: an upper bound of the savings of every choice.
    """

    chosen: Ints
    saves: int
    price: Ints


def select(relaxation: Relaxation, couriers: int, start: Bools) -> Selection:
    """Return the best set of columns that uses no job and no courier twice.

    ``start`` (E,): a feasible set; the result is never worse. When the relaxation's budget is spent, the search returns
    its best set so far.

    The relaxation, with cuts, gives an upper bound and dual prices. A dive rounds it to a good set. A column whose
    reduced cost exceeds the gap between the bound and that set cannot be in a better set (reduced cost fixing;
    Nemhauser and Wolsey, "Integer and Combinatorial Optimization", 1988). Branch and bound chooses among the other
    columns: first in the neighbourhood of the relaxation, which narrows the gap, and then among all.
    """
    if not len(relaxation.columns):
        return Selection(np.zeros(0, np.int64), 0, np.zeros(couriers, np.int64))
    saved, at_first_s = relaxation.columns.saved, relaxation.budget.left_s
    first = relaxation.solve()
    dive = _dive_in_large_round if relaxation.is_large else _dive_in_small_round
    relaxed, dived = dive(relaxation, first, DIVE_SHARE * at_first_s)
    best = max((start, dived), key=lambda chosen: int(saved[chosen].sum()))
    best = _search_neighbourhood(relaxation, relaxed, best)
    best, limit = _search_all(relaxation, relaxed, best)
    return Selection(np.flatnonzero(best), limit, np.rint(first.courier_price).astype(np.int64))


def _dive_in_small_round(relaxation: Relaxation, relaxed: Relaxed, for_dive_s: float) -> tuple[Relaxed, Bools]:
    """Add cuts while more than ``for_dive_s`` of work is left. Return the last relaxation and a feasible set."""
    budget, members, jobs = relaxation.budget, relaxation.columns.jobs, relaxed.job_price.size
    for _ in range(CUT_ROUNDS):
        if budget.left_s <= for_dive_s or not relaxation.add_cuts(violated_cuts(members, relaxed.share, jobs, budget)):
            break
        relaxed = relaxation.solve()
    return relaxed, dive_by_columns(relaxation, relaxed)


def _dive_in_large_round(relaxation: Relaxation, relaxed: Relaxed, for_dive_s: float) -> tuple[Relaxed, Bools]:
    """Like ``_dive_in_small_round``, with cluster cuts and several dives. Return the relaxation of the best bound."""
    budget, columns, jobs = relaxation.budget, relaxation.columns, relaxed.job_price.size
    tightest, found = relaxed, []
    for _ in range(DIVES):
        before_s, steps = budget.done_s, 0
        while steps < LARGE_CUT_ROUNDS and budget.left_s > for_dive_s:
            if not relaxation.add_cuts(violated_cluster_cuts(columns.jobs, relaxed.share, jobs, budget)):
                break
            relaxed, steps = relaxation.solve(additions=1), steps + 1
            tightest = min(relaxed, tightest, key=lambda solution: solution.saved)
        rows = relaxation.limits.size
        found.append(dive_by_bundles(relaxation, relaxed, (budget.done_s - before_s) / max(steps, 1)))
        if budget.is_spent:
            break
        relaxed, for_dive_s = relaxation.solve(), DIVE_SHARE * budget.left_s
        tightest = min(relaxed, tightest, key=lambda solution: solution.saved)
        if relaxation.limits.size == rows:
            break
    return tightest, max(found, key=lambda chosen: int(columns.saved[chosen].sum()))


def _limit(relaxed: Relaxed) -> int:
    """Return the bound of a relaxation as an integer, with a margin for the tolerances of the solver."""
    return int(np.floor(relaxed.saved * (1 + 1e-9) + 1))


def _search_neighbourhood(relaxation: Relaxation, relaxed: Relaxed, best: Bools) -> Bools:
    """Return a better set, if there is one with the fixed columns and others of low reduced cost.

    Relaxation enforced neighbourhood search (Berthold, "RENS", Mathematical Programming Computation 6, 2014).
    """
    fixed = relaxed.share > FIXED
    saved, limit = relaxation.columns.saved, _limit(relaxed)
    gap = limit - int(saved[best].sum())
    if gap <= 1 or relaxation.budget.is_spent or not best[fixed].all():
        return best
    rows = relaxation.rows()
    used = rows @ fixed.astype(np.float64)
    is_full = used >= relaxation.limits
    free = np.flatnonzero((rows.T @ is_full.astype(np.float64) == 0) & (relaxed.reduced_cost <= gap + 1))
    neighbours = free[np.argsort(relaxed.reduced_cost[free], kind="stable")[:NEIGHBOURS]]
    undecided = np.union1d(neighbours, np.flatnonzero(best & ~fixed))
    constraints = Constraints(rows[:, undecided], np.where(is_full, relaxation.limits, relaxation.limits - used))
    budget = relaxation.budget.part(NEIGHBOURHOOD_SHARE)
    if constraints.rows.nnz > affordable(budget):
        return best
    rest = limit - int(saved[fixed].sum())
    chosen, _ = _best_columns(
        constraints, saved[undecided], best[undecided], rest, budget, is_large=relaxation.is_large
    )
    better = fixed.copy()
    better[undecided[chosen]] = True
    return better


def _search_all(relaxation: Relaxation, relaxed: Relaxed, best: Bools) -> tuple[Bools, int]:
    """Return the best set and an upper bound of the savings.

    If the budget is too small for all columns that can matter, search only the ones with the least reduced cost.
    """
    saved, limit, budget = relaxation.columns.saved, _limit(relaxed), relaxation.budget
    gap = limit - int(saved[best].sum())
    if gap <= 1 or budget.is_spent:
        return best, limit
    rows = relaxation.rows()
    others = np.flatnonzero((relaxed.reduced_cost <= gap + 1) & ~best)
    others = others[np.argsort(relaxed.reduced_cost[others], kind="stable")]
    entries = np.bincount(rows.indices, minlength=saved.size)
    count = int((entries[best].sum() + np.cumsum(entries[others]) <= affordable(budget)).sum())
    if count < min(others.size, best.sum()):
        return best, limit
    undecided = np.union1d(others[:count], np.flatnonzero(best))
    constraints = Constraints(rows[:, undecided], relaxation.limits)
    chosen, proven = _best_columns(
        constraints, saved[undecided], best[undecided], limit, budget, is_large=relaxation.is_large
    )
    if count < others.size:
        # A set with any other column saves at most the limit, less the reduced cost of that column.
        proven = max(proven, limit - int(relaxed.reduced_cost[others[count]]))
    better = np.zeros(saved.size, bool)
    better[undecided[chosen]] = True
    return better, proven
