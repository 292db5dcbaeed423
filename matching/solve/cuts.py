"""Find violated subset-row cuts: for any three jobs, at most one chosen column contains two or more of them.

Jepsen, Petersen, Spoorendonk, Pisinger, "Subset-Row Inequalities Applied to the Vehicle-Routing Problem with Time
Windows", Operations Research 56 (2008).
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations

import numpy as np
from scipy.sparse import csr_array

from geo.units import Floats, Ints
from matching.problem import MISSING, Bools
from matching.work import MICRO, Work

# The least violation that is worth a cut, and the most cuts that join the relaxation at a time.
LEAST_VIOLATION, CUTS_AT_A_TIME = 0.05, 60
# If fractional columns contain more jobs than this, only those with the greatest sum of shares get cuts.
JOBS_IN_CUTS = 80
# The factors of cuts are whole numbers of sixths.
SIXTHS = 6
# The work of a search: once, and for each triple of jobs.
SEARCH_WORK, TRIPLE_WORK = 1_000 * MICRO, 0.05 * MICRO


@dataclass(frozen=True, slots=True)
class Cuts:
    """K cuts. Each is the sum of the rows of a set of jobs, times a factor, with both sides rounded down.

    ``sets`` (K, jobs): 1 for the jobs of each cut. ``sixths`` (K,): the factors.
    """

    sets: csr_array
    sixths: Ints

    def rows(self, jobs_of_columns: csr_array) -> csr_array:
        """Return the left sides, shape (K, E). ``jobs_of_columns`` (jobs, E): 1 for the jobs of each column."""
        return rounded_down(self.sets @ jobs_of_columns, self.sixths)

    def limits(self) -> Ints:
        """Return the right sides, shape (K,)."""
        limits: Ints = np.diff(self.sets.indptr) * self.sixths // SIXTHS
        return limits


def rounded_down(counts: csr_array, sixths: Ints) -> csr_array:
    """Return each row of whole ``counts`` (K, E) times its factor, rounded down."""
    rows = counts.copy()
    rows.data = np.floor(rows.data * np.repeat(sixths, np.diff(rows.indptr)) / SIXTHS)
    rows.eliminate_zeros()
    return rows


def violated_cuts(members: Ints, share: Floats, jobs: int, work: Work) -> Cuts | None:
    """Return the cuts of triples of jobs that are violated most, or None.

    ``members`` (E, G): the jobs of each column. ``share`` (E,): the value of each column in the relaxation, 0 to 1.
    """
    fractional = np.flatnonzero((share > 1e-6) & (share < 1 - 1e-6) & ((members != MISSING).sum(axis=1) > 1))
    if fractional.size < 3:
        return None
    column, slot = np.nonzero(members[fractional] != MISSING)
    job = members[fractional][column, slot]
    weight = np.bincount(job, share[fractional][column], minlength=jobs)
    used = np.argsort(-weight, kind="stable")[: min(JOBS_IN_CUTS, int((weight > 0).sum()))]
    work.count(SEARCH_WORK + TRIPLE_WORK * used.size**3)
    place = np.full(jobs, MISSING)
    place[used] = np.arange(used.size)
    takes = np.zeros((fractional.size, used.size))
    known = place[job] != MISSING
    takes[column[known], place[job[known]]] = 1.0
    # Not a product by BLAS, whose last digit depends on the processor.
    pairs = np.asarray(csr_array(takes.T * share[fractional]) @ takes)
    of_two = pairs[:, :, None] + pairs[:, None, :] + pairs[None, :, :]
    # A column that takes all three jobs is in each of the three pairs, but counts once.
    value = of_two - 2 * _share_of_triples(np.append(place, MISSING)[members[fractional]], share[fractional], used.size)
    index = np.arange(used.size)
    ascending: Bools = (index[:, None, None] < index[None, :, None]) & (index[None, :, None] < index[None, None, :])
    violation = np.where(ascending, value - 1, 0.0)
    violated = np.flatnonzero(violation.ravel() > LEAST_VIOLATION)
    worst = violated[np.argsort(-violation.ravel()[violated], kind="stable")[:CUTS_AT_A_TIME]]
    if not worst.size:
        return None
    triples = used[np.stack(np.unravel_index(worst, violation.shape), axis=-1)]
    entries = np.ones(triples.size), (np.repeat(np.arange(worst.size), 3), triples.ravel())
    return Cuts(csr_array(entries, shape=(worst.size, jobs)), np.full(worst.size, SIXTHS // 2))


def _share_of_triples(members: Ints, share: Floats, jobs: int) -> Floats:
    """Return the sum of the shares of columns with all three jobs, shape (jobs, jobs, jobs), at ascending indices."""
    total = np.zeros((jobs, jobs, jobs))
    for slots in combinations(range(members.shape[1]), 3):
        three = np.sort(members[:, slots], axis=1)
        known = (three != MISSING).all(axis=1)
        np.add.at(total, tuple(three[known].T), share[known])
    return total
