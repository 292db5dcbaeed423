"""The columns of the set partitioning problem, each a set of jobs for a courier, and the HiGHS solver."""

from __future__ import annotations

from dataclasses import dataclass

import highspy
import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.edges.routes import pad_jobs
from matching.problem import MISSING, Columnar


@dataclass(frozen=True, slots=True)
class Columns(Columnar):
    """E columns of the set partitioning problem. Each column assigns a set of jobs to a courier.

    - ``jobs`` (E, G): padded with MISSING. ``courier`` (E,).
    - ``edge`` (E,): the candidate that is offered if the column is chosen.
    - ``saved`` (E,): how much less the column costs than leaving its jobs unmatched.
    """

    jobs: Ints
    courier: Ints
    edge: Ints
    saved: Ints

    def __len__(self) -> int:
        return int(self.courier.size)

    def best_of_couriers(self, value: Floats, couriers: int) -> Floats:
        """Return the greatest ``value`` (E,) among the columns of each courier, at least 0, shape (couriers,)."""
        best = np.zeros(couriers)
        np.maximum.at(best, self.courier, value)
        return best

    def rows(self, jobs: int, couriers: int) -> scipy.sparse.csc_array:
        """Return the incidence matrix, shape (jobs + couriers, E): 1 for each job and the courier of each column."""
        row = np.column_stack([self.jobs, jobs + self.courier])
        has_row = row != MISSING
        starts = np.concatenate([[0], np.cumsum(has_row.sum(axis=1))])
        return scipy.sparse.csc_array((np.ones(starts[-1]), row[has_row], starts), shape=(jobs + couriers, len(self)))


def columns_of(jobs: Ints, courier: Ints, cost: Ints, unmatched: Ints, width: int) -> Columns:
    """Return a column, padded to ``width`` jobs, for each edge that costs less than leaving its jobs unmatched.

    ``jobs`` (E, m), ``courier``, ``cost`` (E,): the edges. ``unmatched`` (jobs,): the cost of each unmatched job.
    """
    saved = np.where(jobs != MISSING, unmatched[jobs], 0).sum(axis=1) - cost
    edge = np.flatnonzero(saved > 0)
    return Columns(pad_jobs(jobs[edge], width), courier[edge], edge, saved[edge])


class Highs(highspy.Highs):
    """A solver with one thread, a fixed seed and no output. ``options`` are other HiGHS options by name."""

    def __init__(self, **options: bool | float | str) -> None:
        # Skip highspy's own constructor: it registers callbacks, at which the solver prints its name. Standard output
        # is for the results of commands.
        super(highspy.Highs, self).__init__()
        for name, value in {"output_flag": False, "threads": 1, "random_seed": 1, **options}.items():
            self.setOptionValue(name, value)
