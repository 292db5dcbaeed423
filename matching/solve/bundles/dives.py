"""Round the relaxation to a feasible set.

A dive fixes or forbids columns and solves again, until all shares (column values) are integral. If the budget runs out,
``rounded`` finishes in one step.
"""

from __future__ import annotations

import numpy as np

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO
from matching.problem import MISSING, Bools
from matching.solve.bundles.columns import Columns
from matching.solve.bundles.cuts import violated_cluster_cuts
from matching.solve.bundles.relaxation import Relaxation, Relaxed
from matching.solve.single import min_cost_flow

# The dive by columns fixes all with a share above LIKELY at once. Shares above WHOLE count as 1.
LIKELY, WHOLE = 0.7, 1 - 1e-6
# A step of the dive by bundles decides at least this share of the fractional bundles.
LEAST_DECIDED = 0.04
# With little budget left, a step decides more bundles: this share, divided by the number of steps that still fit.
CATCH_UP = 0.5
# The work of a decision: a fixed part, and a part per column.
DECISION_WORK, COLUMN_WORK = 800 * MICRO, 0.1 * MICRO
# The work of the final rounding: a fixed part, and a part per column.
ROUNDING_WORK, ROUNDING_COLUMN_WORK = 2_000 * MICRO, 0.5 * MICRO


# --- Rounding at once


def rounded(columns: Columns, share: Floats, reduced_cost: Floats) -> Bools:
    """Return a feasible set, shape (E,): the bundles with the largest shares, and others for the remaining jobs.

    The remaining jobs get columns by least reduced cost or by greatest saving, whichever gives the better set. A
    min-cost flow assigns couriers to the bundles.
    """
    bundles, _ = _bundle_shares(columns.jobs, share)
    bundles = bundles[disjoint(bundles)]
    rest = np.flatnonzero(~overlaps(columns.jobs, bundles))
    rest = rest[np.argsort(reduced_cost[rest], kind="stable")]
    found = []
    for order in (rest, rest[np.argsort(-columns.saved[rest], kind="stable")]):
        others = np.sort(columns.jobs[order[disjoint(columns.jobs[order])]], axis=1)
        found.append(_filled_up(columns, _with_couriers(columns, np.concatenate([bundles, others]))))
    chosen = np.zeros(len(columns), bool)
    chosen[max(found, key=lambda some: int(columns.saved[some].sum()))] = True
    return chosen


def _bundle_shares(members: Ints, share: Floats) -> tuple[Ints, Floats]:
    """Return the sets of jobs that have a share, shape (n, G), each sorted, and their shares, the largest first."""
    used = np.flatnonzero(share > 1e-6)
    bundles, number = np.unique(np.sort(members[used], axis=1), axis=0, return_inverse=True)
    total = np.bincount(number.reshape(-1), share[used]).astype(np.float64)
    order = np.argsort(-total, kind="stable")
    return bundles[order], total[order]


def _columns_of_bundles(members: Ints, bundles: Ints) -> tuple[Ints, Ints]:
    """Return the columns with exactly the jobs of one of the disjoint, sorted ``bundles``, and that bundle's row."""
    row_of = np.full(int(members.max()) + 2, MISSING)
    row_of[bundles] = np.arange(len(bundles))[:, None]
    row_of[MISSING] = MISSING
    row = row_of[members[:, 0]]
    column = np.flatnonzero(row != MISSING)
    column = column[(np.sort(members[column], axis=1) == bundles[row[column]]).all(axis=1)]
    return column, row[column]


def _with_couriers(columns: Columns, bundles: Ints) -> Ints:
    """Return the best feasible set among the columns of disjoint bundles."""
    column, row = _columns_of_bundles(columns.jobs, bundles)
    nothing = np.zeros(len(bundles), np.int64)
    chosen = min_cost_flow.solve(row, columns.courier[column], -columns.saved[column], nothing)
    best: Ints = column[chosen[chosen != MISSING]]
    return best


def _filled_up(columns: Columns, chosen: Ints) -> Ints:
    """Return ``chosen``, extended greedily by saving with columns whose jobs and courier are still free."""
    members = np.column_stack([columns.jobs, int(columns.jobs.max()) + 1 + columns.courier])
    rest = np.flatnonzero(~overlaps(members, members[chosen]))
    rest = rest[np.argsort(-columns.saved[rest], kind="stable")]
    return np.concatenate([chosen, rest[disjoint(members[rest])]])


def disjoint(members: Ints) -> Ints:
    """Choose disjoint sets greedily, in order, and return their indices. ``members`` (n, G): padded with MISSING."""
    left, chosen = np.arange(len(members)), [np.zeros(0, np.int64)]
    while left.size:
        # A set that comes first for each of its members is chosen, whatever happens to the others.
        sets, first = members[left], np.full(int(members.max()) + 2, len(members))
        np.minimum.at(first, sets.ravel(), np.repeat(left, sets.shape[1]))
        comes_first = ((first[sets] == left[:, None]) | (sets == MISSING)).all(axis=1)
        chosen.append(left[comes_first])
        left = left[~overlaps(sets, sets[comes_first])]
    return np.sort(np.concatenate(chosen))


def overlaps(members: Ints, others: Ints) -> Bools:
    """Return which sets in ``members`` overlap any set in ``others``. ``others`` must be taken from ``members``."""
    is_taken = np.zeros(int(members.max()) + 2, bool)
    is_taken[others] = True
    is_taken[MISSING] = False
    overlap = np.zeros(len(members), bool)
    for member in members.T:
        overlap |= is_taken[member]
    return overlap


# --- Dives


def dive_by_columns(relaxation: Relaxation, relaxed: Relaxed) -> Bools:
    """Return a feasible set, shape (E,). Each step fixes the columns with large shares."""
    fixed = np.zeros(len(relaxation.columns), bool)
    saved = relaxation.columns.saved
    share = relaxed.share
    while not relaxation.budget.is_spent:
        undecided = np.flatnonzero((share > 1e-6) & ~fixed)
        if (share[undecided] > WHOLE).all():
            fixed[undecided] = True
            relaxation.release()
            return fixed
        likely = undecided[share[undecided] > LIKELY]
        if not likely.size:
            likely = undecided[np.lexsort((saved[undecided], share[undecided]))[-1:]]
        fixed[likely] = True
        relaxation.fix(likely)
        share = relaxation.shares()
    relaxation.release()
    return rounded(relaxation.columns, share, relaxed.reduced_cost)


def dive_by_bundles(relaxation: Relaxation, relaxed: Relaxed, step_s: float) -> Bools:
    """Return a feasible set, shape (E,). Each step decides which jobs go together, and adds cuts.

    The dive does not fix couriers: once the bundles are integral, an assignment problem remains, whose optimum is
    integral too. In a large round, this leaves far fewer jobs unmatched than fixing columns. ``step_s``: the expected
    work of a step.
    """
    columns, budget = relaxation.columns, relaxation.budget
    budget.reserve(ROUNDING_WORK + ROUNDING_COLUMN_WORK * len(columns))
    while left_s := budget.left_s:
        bundles, total = _bundle_shares(columns.jobs, relaxed.share)
        bundles = bundles[total < WHOLE]
        if not len(bundles):
            break
        before_s = budget.done_s
        share = max(LEAST_DECIDED, CATCH_UP * step_s / max(left_s, step_s))
        likely = bundles[: 1 + int(share * len(bundles))]
        relaxation.forbid(_ruled_out(columns.jobs, likely[disjoint(likely)], relaxed.share))
        budget.count(DECISION_WORK + COLUMN_WORK * len(columns))
        solved = relaxation.solve(additions=1)
        if solved.is_feasible and budget.left_s > step_s:
            relaxed = solved
            if relaxation.add_cuts(violated_cluster_cuts(columns.jobs, solved.share, solved.job_price.size, budget)):
                solved = relaxation.solve(additions=0)
        relaxed = solved if solved.is_feasible else relaxed
        step_s = (step_s + budget.done_s - before_s) / 2
    relaxation.release()
    return rounded(columns, relaxed.share, relaxed.reduced_cost)


def _ruled_out(members: Ints, bundles: Ints, share: Floats) -> Ints:
    """Return the columns that contain a job of the disjoint ``bundles``, but are not that bundle.

    If none of them has a share, forbidding them would change nothing. Then return the columns of the bundles instead.
    """
    own, _ = _columns_of_bundles(members, bundles)
    is_other = overlaps(members, bundles)
    is_other[own] = False
    return np.flatnonzero(is_other) if (share[is_other] > 1e-6).any() else own
