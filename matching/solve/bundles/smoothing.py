"""Estimate the dual prices of a large relaxation, many times faster than the simplex method finds them.

A column gets a share that rises smoothly with its value at the present prices. The price of a job or a courier rises if
its shares sum to more than 1, and falls otherwise. This is a gradient method with momentum on a smoothed dual
(Nesterov, "Smooth minimization of non-smooth functions", Mathematical Programming 103, 2005). The smoothing narrows
level by level, and fewer and fewer columns have a share.

The shares are polynomials, because processors differ in the last digit of an exponential.
"""

from __future__ import annotations

import numpy as np
import scipy

from geo.units import Floats
from matching.deterministic_time import MICRO, DeterministicTime
from matching.solve.bundles.columns import Columns

# The width of the smoothing at each level, as a share of the typical saving of a job.
WIDTHS = tuple(1 / (14 * 2**level) for level in range(6))
# A share is (1 + value / width / POWER) ** POWER, which is close to exp(value / width).
POWER = 8
# Each level selects its columns SELECTIONS times, and takes STEPS gradient steps after each selection.
SELECTIONS, STEPS = 2, 25
# A selection keeps the columns whose reduced cost is below REACH widths plus MARGIN times the typical saving.
REACH, MARGIN = 8, 1 / 120
# Above COLUMNS_PER_JOB for each job, it keeps only the columns below SURE widths and an even sample of the others.
COLUMNS_PER_JOB, SURE = 30, 1.5
# A price falls by at most this many widths until the next selection, because other columns would then matter.
FALL = 4.0
# The longest step in widths, and the share of the last step that the next one repeats. Longer steps oscillate.
STEP, MOMENTUM = 0.5, 0.96
# The initial price of a job is this share of its greatest saving.
FIRST_PRICE = 0.85
# The work of a step and of a selection: a fixed part, and a part per matrix entry. START_WORK is per entry too.
STEP_WORK, ENTRY_WORK = 55 * MICRO, 0.007 * MICRO
SELECTION_WORK, SELECTION_ENTRY_WORK, START_WORK = 300 * MICRO, 0.007 * MICRO, 0.07 * MICRO


class Smoothing:
    """Improves ``price`` (jobs + couriers,). Needs at least one column. ``saved`` (E,) may change between descents."""

    def __init__(self, columns: Columns, jobs: int, couriers: int, budget: DeterministicTime) -> None:
        self._columns, self._jobs, self._couriers = columns, jobs, couriers
        self._matrix = columns.rows(jobs, couriers).T
        self.saved = columns.saved.astype(np.float64)
        of_job = self.saved / (np.diff(self._matrix.indptr) - 1)
        self._typical = max(float(np.median(of_job)), 1.0)
        # The last place is for MISSING.
        price = np.zeros(jobs + couriers + 1)
        for job in columns.jobs.T:
            np.maximum.at(price, job, FIRST_PRICE * of_job)
        self.price: Floats = price[:-1]
        budget.count(START_WORK * self._matrix.nnz)

    def reduced_cost(self) -> Floats:
        """Return the prices of each column's jobs and courier, less what it saves, shape (E,)."""
        return self._matrix @ self.price - self.saved

    def descend(self, widths: tuple[float, ...], budget: DeterministicTime) -> None:
        """Improve the prices at each of the widths. With little ``budget``, each level takes fewer steps."""
        levels = np.repeat(widths, SELECTIONS) * self._typical
        for done, width in enumerate(levels.tolist()):
            if budget.is_spent:
                return
            reduced_cost = self.reduced_cost()
            near = np.flatnonzero(reduced_cost < REACH * width + MARGIN * self._typical)
            stride = 1 + near.size // (COLUMNS_PER_JOB * self._jobs)
            if stride > 1:
                is_kept = reduced_cost[near] < SURE * width
                is_kept[::stride] = True
                near = near[is_kept]
            selected = self._matrix[near]
            budget.count(SELECTION_WORK + SELECTION_ENTRY_WORK * (self._matrix.nnz + 3 * selected.nnz))
            step_s = STEP_WORK + ENTRY_WORK * selected.nnz
            # Later levels have fewer columns, so this one may take more than its part of the work.
            steps = int(min(STEPS, budget.left_s * min(1.5 / (levels.size - done), 1) / step_s))
            budget.count(steps * step_s)
            self.price = _descend(selected, self.saved[near], self.price, width, steps)

    def feasible_prices(self) -> Floats:
        """Return the job prices, followed by the lowest courier prices at which no reduced cost is negative."""
        job_price = np.concatenate([self.price[: self._jobs], np.zeros(self._couriers)])
        courier_price = self._columns.best_of_couriers(self.saved - self._matrix @ job_price, self._couriers)
        return np.concatenate([self.price[: self._jobs], courier_price])


def _descend(matrix: scipy.sparse.csr_array, saved: Floats, price: Floats, width: float, steps: int) -> Floats:
    """Return the prices after some steps. ``matrix`` (E, jobs + couriers): the rows of each column."""
    by_row, scale = matrix.T, 1 / (POWER * width)
    unpriced, last_step = 1 + saved * scale, np.zeros_like(price)
    lowest = np.maximum(price - FALL * width, 0)
    for _ in range(steps):
        ahead = np.maximum(price + MOMENTUM * last_step, lowest)
        share = np.maximum(unpriced - matrix @ (ahead * scale), 0)
        for _ in range(POWER.bit_length() - 1):
            share *= share
        used = by_row @ share
        moved = np.maximum(ahead + STEP * width * (used - 1) / (used + 1), lowest)
        price, last_step = moved, moved - price
    return price
