"""Round the relaxation to a feasible set step by step: decide something, solve again, until all shares are whole."""

from __future__ import annotations

import numpy as np

from geo.units import Floats, Ints
from matching.problem import Bools
from matching.solve.cluster_cuts import violated_cluster_cuts
from matching.solve.relaxation import Relaxation, Relaxed
from matching.solve.rounding import bundle_shares, columns_of_bundles, disjoint, overlaps, rounded
from matching.work import MICRO

# The dive by columns fixes all with a share above LIKELY at once. Shares above WHOLE count as 1.
LIKELY, WHOLE = 0.7, 1 - 1e-6
# A step of the dive by bundles decides at least this share of the fractional bundles.
LEAST_DECIDED = 0.04
# It decides more of them if little work is left: this share, divided by the number of steps that the work allows.
CATCH_UP = 0.5
# The work of deciding: once, and for each column.
DECISION_WORK, COLUMN_WORK = 800 * MICRO, 0.1 * MICRO
# The same for the rounding at the end.
ROUNDING_WORK, ROUNDING_COLUMN_WORK = 2_000 * MICRO, 0.5 * MICRO


def dive_by_columns(relaxation: Relaxation, relaxed: Relaxed) -> Bools:
    """Return a feasible set, shape (E,). Each step fixes the columns with large shares."""
    fixed = np.zeros(len(relaxation.columns), bool)
    saved = relaxation.columns.saved
    share = relaxed.share
    while not relaxation.work.is_spent:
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

    The couriers stay open: when the bundles are whole, the rest is an assignment, whose optimum is whole too. In a
    large round, this leaves far fewer jobs unmatched than fixing columns. ``step_s``: the expected work of a step.
    """
    columns, work = relaxation.columns, relaxation.work
    work.reserve(ROUNDING_WORK + ROUNDING_COLUMN_WORK * len(columns))
    while left_s := work.left_s:
        bundles, total = bundle_shares(columns.jobs, relaxed.share)
        bundles = bundles[total < WHOLE]
        if not len(bundles):
            break
        before_s = work.done_s
        share = max(LEAST_DECIDED, CATCH_UP * step_s / max(left_s, step_s))
        likely = bundles[: 1 + int(share * len(bundles))]
        relaxation.forbid(_ruled_out(columns.jobs, likely[disjoint(likely)], relaxed.share))
        work.count(DECISION_WORK + COLUMN_WORK * len(columns))
        solved = relaxation.solve(additions=1)
        if solved.is_feasible and work.left_s > step_s:
            relaxed = solved
            if relaxation.add_cuts(violated_cluster_cuts(columns.jobs, solved.share, solved.job_price.size, work)):
                solved = relaxation.solve(additions=0)
        relaxed = solved if solved.is_feasible else relaxed
        step_s = (step_s + work.done_s - before_s) / 2
    relaxation.release()
    return rounded(columns, relaxed.share, relaxed.reduced_cost)


def _ruled_out(members: Ints, bundles: Ints, share: Floats) -> Ints:
    """Return the columns that contain a job of the disjoint ``bundles``, but are not that bundle.

    If none of them has a share, forbidding them would change nothing. Then return the columns of the bundles instead.
    """
    own, _ = columns_of_bundles(members, bundles)
    is_other = overlaps(members, bundles)
    is_other[own] = False
    return np.flatnonzero(is_other) if (share[is_other] > 1e-6).any() else own
