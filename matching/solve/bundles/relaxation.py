"""The linear relaxation of the set partitioning problem, to which columns and cuts can be added."""

from __future__ import annotations

from dataclasses import dataclass

import highspy
import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.edges.graph import first_of_each
from matching.problem import Bools
from matching.solve.bundles.columns import Columns, Highs
from matching.solve.bundles.cuts import Cuts
from matching.solve.bundles.smoothing import WIDTHS, Smoothing
from matching.solve.single.min_cost_flow import SolverFailed

# The solver gets costs in seconds, so that its tolerances are far below one unit of the integer costs.
SCALE = 1e-3
# The solver starts with the columns that save most: this many of each courier, and of each job.
FIRST_COLUMNS_EACH = 8
# Further columns are given to the solver, the best first, if their reduced cost is below -MIN_GAIN.
COLUMNS_AT_A_TIME, MIN_GAIN = 2_000, 1.0
# The work of a solver run: a fixed part, and a part per column.
RUN_WORK, RUN_COLUMN_WORK = 800 * MICRO, 1.2 * MICRO
# The work of a simplex iteration: a fixed part, a part per row, and a part per column.
ITERATION_WORK, ROW_WORK, COLUMN_WORK = 25 * MICRO, 0.035 * MICRO, 0.004 * MICRO
# The work of building or slicing the matrix, and of pricing all columns: a fixed part, and parts per entry.
MATRIX_WORK, MATRIX_ENTRY_WORK, PRICING_ENTRY_WORK = 600 * MICRO, 0.015 * MICRO, 0.01 * MICRO
# In a large round: the share of the budget for estimating prices, and the number of initial columns for each job. The
# solver also gets columns whose reduced cost is below the third number times the mean price, because prices will move.
ESTIMATE_SHARE, FIRST_COLUMNS_PER_JOB, NEARLY_ATTRACTIVE = 0.25, 6, 0.004
# When it starts from an earlier price estimate, smoothing uses only these widths.
LAST_WIDTHS = WIDTHS[4:]
STOPPED = (highspy.HighsModelStatus.kIterationLimit, highspy.HighsModelStatus.kTimeLimit)
SUCCEEDED = (highspy.HighsModelStatus.kOptimal, *STOPPED)


@dataclass(frozen=True, slots=True)
class Relaxed:
    """A solution of the relaxation: the optimum, unless the search was cut short.

    - ``share`` (E,): the value of each column, from 0 to 1. ``is_feasible``: whether the shares meet all constraints.
    - ``saved``: an upper bound of the objective, which is the objective itself at the optimum.
    - ``job_price`` (jobs,), ``courier_price`` (couriers,): the dual prices.
    - ``reduced_cost`` (E,): the dual prices of each column's jobs, courier and cuts, less what the column saves.
    """

    share: Floats
    is_feasible: bool
    saved: float
    job_price: Floats
    courier_price: Floats
    reduced_cost: Floats


class Relaxation:
    """Maximises the savings of columns with values from 0 to 1, using each job and each courier at most once.

    Most columns never matter. So the solver holds only a subset, and gets more columns when their reduced cost turns
    negative (sifting). Every step is counted in ``budget``, and the solver stops when the budget is spent.

    If the round ``is_large``, the solver starts from estimated prices: it gets the reduced costs at these prices, and
    for each job and courier a slack column that costs the price. That is the same problem, but the first basis is
    already close to the dual optimum. ``price`` (jobs + couriers,): an earlier estimate to start from.
    """

    def __init__(
        self,
        columns: Columns,
        jobs: int,
        couriers: int,
        budget: DeterministicTime,
        *,
        is_large: bool = False,
        price: Floats | None = None,
    ) -> None:
        self.columns, self.budget, self.is_large = columns, budget, is_large and len(columns) > 0
        self._jobs, self._couriers = jobs, couriers
        self._cuts: list[Cuts] = []
        # The right side of each row: jobs, couriers, and all cuts so far.
        self.limits = np.ones(jobs + couriers)
        # The columns that the solver has, in the solver's order, after its slack columns.
        self._in_solver = np.zeros(0, np.int64)
        self._forbidden = np.zeros(0, np.int64)
        self._rows: scipy.sparse.csr_array | None = None
        # The optimum over all columns, or None after a change of the problem.
        self._optimum: Relaxed | None = None
        self._solver = Highs(presolve="off")
        self._estimate = np.zeros(0)
        self._add_rows(scipy.sparse.csr_array((jobs + couriers, 0)), self.limits, are_equations=self.is_large)
        if self.is_large:
            smoothing = Smoothing(columns, jobs, couriers, budget)
            if price is not None:
                smoothing.price = price
            smoothing.descend(WIDTHS if price is None else LAST_WIDTHS, budget.part(ESTIMATE_SHARE))
            self._estimate = smoothing.feasible_prices()
            self._add_variables(scipy.sparse.eye_array(jobs + couriers, format="csc"), self._estimate)
            reduced_cost = self.rows().T @ self._estimate - columns.saved
            self._add_to_solver(np.argsort(reduced_cost, kind="stable")[: FIRST_COLUMNS_PER_JOB * jobs])
        else:
            self._add_to_solver(_first_columns(columns))

    def solve(self, additions: float = np.inf) -> Relaxed:
        """Return the optimum over all columns, or the last solution when the budget is spent.

        ``additions``: the maximum number of times to add columns to the solver. Raises SolverFailed if it fails.
        """
        while self._optimum is None:
            share, dual, saved = self._run()
            reduced_cost = self._reduced_cost(dual)
            is_missing = np.ones(len(self.columns), bool)
            is_missing[self._in_solver] = is_missing[self._forbidden] = False
            if saved is not None and not (is_missing & (reduced_cost < -MIN_GAIN)).any():
                self._optimum = self._relaxed(share, dual, saved, reduced_cost, is_feasible=True)
            elif saved is None or additions < 1 or self.budget.is_spent:
                duals = [dual] if saved is not None else [dual, self._estimated_duals()]
                solutions = (self._unfinished(share, each, is_feasible=saved is not None) for each in duals)
                return min(solutions, key=lambda solution: solution.saved)
            else:
                self._add_to_solver(self._attractive(is_missing, reduced_cost, dual))
                additions -= 1
        return self._optimum

    def add_columns(self, more: Columns) -> None:
        """Add columns to the problem."""
        self.columns = Columns.concat([self.columns, more])
        self._rows = self._optimum = None

    def fix(self, columns: Ints) -> None:
        """Set the values of these columns to 1 until ``release``. The columns must already be in the solver."""
        self._set_bounds(np.isin(self._in_solver, columns), 1.0, 1.0)

    def forbid(self, columns: Ints) -> None:
        """Set the values of these columns to 0 until ``release``. Until then, objective bounds exclude them."""
        self._forbidden, self._optimum = np.concatenate([self._forbidden, columns]), None
        self._set_bounds(np.isin(self._in_solver, columns), 0.0, 0.0)

    def release(self) -> None:
        """Undo every ``fix`` and ``forbid``."""
        self._forbidden, self._optimum = self._forbidden[:0], None
        self._set_bounds(np.ones(self._in_solver.size, bool), 0.0, np.inf)

    def shares(self) -> Floats:
        """Return the shares of an optimum over the columns that the solver has, with the fixed columns."""
        return self._run()[0]

    def add_cuts(self, cuts: Cuts | None) -> bool:
        """Add cuts to the problem. Return whether there are any."""
        if cuts is None:
            return False
        rows = cuts.rows(self.rows()[: self._jobs])
        self._rows, self._optimum = scipy.sparse.vstack([self.rows(), rows], format="csr"), None
        self._cuts.append(cuts)
        self.limits = np.concatenate([self.limits, cuts.limits()])
        self._add_rows(rows[:, self._in_solver], cuts.limits().astype(np.float64))
        self.budget.count(2 * MATRIX_WORK + MATRIX_ENTRY_WORK * self.rows().nnz)
        return True

    def rows(self) -> scipy.sparse.csr_array:
        """Return the matrix of constraints, shape (rows, columns): jobs, couriers, and all cuts so far."""
        if self._rows is None:
            partition = self.columns.rows(self._jobs, self._couriers).tocsr()
            self._rows = scipy.sparse.vstack(
                [partition, *(cuts.rows(partition[: self._jobs]) for cuts in self._cuts)], format="csr"
            )
            self.budget.count(MATRIX_WORK + 4 * MATRIX_ENTRY_WORK * self._rows.nnz)
        return self._rows

    def _estimated_duals(self) -> Floats:
        return np.concatenate([self._estimate, np.zeros(self.limits.size - self._estimate.size)])

    def _reduced_cost(self, dual: Floats) -> Floats:
        self.budget.count(PRICING_ENTRY_WORK * self.rows().nnz)
        return self.rows().T @ dual - self.columns.saved

    def _attractive(self, is_missing: Bools, reduced_cost: Floats, dual: Floats) -> Ints:
        """Return the missing columns that the solver should get next."""
        below, count = -MIN_GAIN, COLUMNS_AT_A_TIME
        if self.is_large:
            below, count = NEARLY_ATTRACTIVE * float(dual[: self._jobs].mean()), self._jobs
        missing = np.flatnonzero(is_missing & (reduced_cost < below))
        return missing[np.argsort(reduced_cost[missing], kind="stable")[:count]]

    def _unfinished(self, share: Floats, dual: Floats, *, is_feasible: bool) -> Relaxed:
        """Return a solution with a Lagrangian bound: raise the price of each courier until no column is attractive."""
        dual = np.maximum(dual, 0.0)
        reduced_cost = self._reduced_cost(dual)
        rise = self.columns.best_of_couriers(-reduced_cost, self._couriers)
        dual[self._jobs : self._jobs + self._couriers] += rise
        reduced_cost += rise[self.columns.courier]
        return self._relaxed(share, dual, float((dual * self.limits).sum()), reduced_cost, is_feasible=is_feasible)

    def _relaxed(
        self, share: Floats, dual: Floats, saved: float, reduced_cost: Floats, *, is_feasible: bool
    ) -> Relaxed:
        job_price, courier_price = dual[: self._jobs], dual[self._jobs : self._jobs + self._couriers]
        return Relaxed(share, is_feasible, saved, job_price, courier_price, np.maximum(reduced_cost, 0.0))

    def _run(self) -> tuple[Floats, Floats, float | None]:
        """Return the shares of all columns, the duals of all rows, and the objective, or None if the budget ran out."""
        share, dual = np.zeros(len(self.columns)), np.zeros(self.limits.size)
        if not self._in_solver.size:  # the solver refuses a model without columns
            return share, dual, 0.0
        solver, slacks = self._solver, self._estimate.size
        if (status := self._run_simplex()) not in SUCCEEDED:
            # From an earlier basis, the simplex method can get stuck just before the optimum.
            solver.clearSolver()
            if (status := self._run_simplex()) not in SUCCEEDED:
                raise SolverFailed(f"HiGHS found no optimum of the linear relaxation: {status}")
        solution, info = solver.getSolution(), solver.getInfo()
        if solution.value_valid and solution.dual_valid:
            share[self._in_solver] = solution.col_value[slacks:]
            dual = np.array(solution.row_dual, np.float64) / -SCALE
        dual[:slacks] += self._estimate
        saved = float(self._estimate.sum()) - info.objective_function_value / SCALE
        return share, dual, None if status in STOPPED else saved

    def _run_simplex(self) -> highspy.HighsModelStatus:
        """Run the solver for at most the work that is left, and count its work."""
        solver = self._solver
        columns = solver.getNumCol()
        self.budget.count(RUN_WORK + RUN_COLUMN_WORK * columns)
        iteration_s = ITERATION_WORK + ROW_WORK * self.limits.size + COLUMN_WORK * columns
        solver.setOptionValue(
            "simplex_iteration_limit", int(min(self.budget.left_s / iteration_s + 1, highspy.kHighsIInf))
        )
        solver.setOptionValue("time_limit", solver.getRunTime() + self.budget.until_stop_s)
        solver.run()
        self.budget.count(max(solver.getInfo().simplex_iteration_count, 0) * iteration_s)
        return solver.getModelStatus()

    def _set_bounds(self, of_solver: Bools, lower: float, upper: float) -> None:
        place = (self._estimate.size + np.flatnonzero(of_solver)).astype(np.int32)
        self._solver.changeColsBounds(place.size, place, np.full(place.size, lower), np.full(place.size, upper))

    def _add_to_solver(self, columns: Ints) -> None:
        """Give columns to the solver."""
        new = self.rows()[:, columns].tocsc()
        self._add_variables(new, new.T @ self._estimated_duals() - self.columns.saved[columns])
        self._in_solver = np.concatenate([self._in_solver, columns])
        self.budget.count(MATRIX_WORK + MATRIX_ENTRY_WORK * self.rows().nnz)

    def _add_variables(self, new: scipy.sparse.csc_array, cost: Floats) -> None:
        """Give the solver new variables with their costs."""
        self._solver.addCols(
            cost.size,
            cost * SCALE,
            np.zeros(cost.size),
            np.full(cost.size, np.inf),
            new.nnz,
            new.indptr[:-1].astype(np.int32),
            new.indices.astype(np.int32),
            new.data,
        )

    def _add_rows(self, rows: scipy.sparse.csr_array, limits: Floats, *, are_equations: bool = False) -> None:
        """Add constraints to the solver. ``rows`` has the columns that the solver has, without its slack columns."""
        self._solver.addRows(
            limits.size,
            limits if are_equations else np.full(limits.size, -np.inf),
            limits,
            rows.nnz,
            rows.indptr[:-1].astype(np.int32),
            (self._estimate.size + rows.indices).astype(np.int32),
            rows.data.astype(np.float64),
        )


def _first_columns(columns: Columns) -> Ints:
    """Return the columns of each courier, and of each first job, that save most."""
    is_first = np.zeros(len(columns), bool)
    for group in (columns.courier, columns.jobs[:, 0]):
        is_first[first_of_each(FIRST_COLUMNS_EACH, group, -columns.saved)] = True
    return np.flatnonzero(is_first)
