"""Choose the best of a few thousand columns exactly, by the branch and bound of HiGHS."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import highspy
import numpy as np
from scipy.sparse import csr_array

from geo.units import Floats, Ints
from matching.problem import Bools
from matching.solve.highs import Highs
from matching.solve.relaxation import SCALE
from matching.work import MICRO, Work

if TYPE_CHECKING:
    from highspy._core.cb import HighsCallbackInput, HighsCallbackOutput

# HiGHS asks whether to stop at fixed places of its search. The work before its first question, and between two of them
# at the root and in the tree: once, and for each entry of the matrix.
STEP_WORK = 2_000 * MICRO
PRESOLVE_ENTRY_WORK, ROOT_ENTRY_WORK, TREE_ENTRY_WORK = 20 * MICRO, 7 * MICRO, 2 * MICRO
# HiGHS cannot stop between its questions. So it starts only if this much work is left, once and for each entry.
LEAST_WORK, LEAST_ENTRY_WORK = 30_000 * MICRO, 150 * MICRO
# These heuristics solve smaller problems without asking, which can take seconds in a large round.
WITHOUT_SUBPROBLEMS = {f"mip_heuristic_run_{name}": False for name in ("rins", "rens", "root_reduced_cost")}


class Constraints(NamedTuple):
    """The chosen columns of ``rows`` (R, E) may sum to at most ``limits`` (R,)."""

    rows: csr_array
    limits: Floats


def affordable(work: Work) -> float:
    """Return the most entries of a matrix for which the work that is left suffices."""
    return (work.left_s - LEAST_WORK) / LEAST_ENTRY_WORK


def best_columns(
    constraints: Constraints, saved: Ints, start: Bools, limit: int, work: Work, *, is_large: bool
) -> tuple[Bools, int]:
    """Return the columns that save most together, as a mask of shape (E,), and an upper bound of the savings.

    ``saved`` (E,): the savings of each column. ``start`` (E,): a feasible choice; the result is never worse. ``limit``:
    a known upper bound. Before ``work`` is spent, the best choice so far counts.
    """
    rows, options = constraints.rows, WITHOUT_SUBPROBLEMS if is_large else {}
    solver = Highs(time_limit=max(work.until_stop_s, 0.01), mip_rel_gap=0.0, mip_abs_gap=0.5 * SCALE, **options)
    solver.passModel(_model(constraints, saved))
    solution = highspy.HighsSolution()
    solution.col_value = start.astype(np.float64).tolist()
    solver.setSolution(solution)

    def count_step(_kind: object, _text: str, state: HighsCallbackOutput, answer: HighsCallbackInput, _: None) -> None:
        work.count(STEP_WORK + rows.nnz * (TREE_ENTRY_WORK if state.mip_node_count else ROOT_ENTRY_WORK))
        answer.user_interrupt = work.left_s < STEP_WORK + rows.nnz * PRESOLVE_ENTRY_WORK

    work.count(STEP_WORK + rows.nnz * PRESOLVE_ENTRY_WORK)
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
