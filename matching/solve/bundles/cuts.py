"""Find violated cuts (valid inequalities): over triples of jobs in a small round, over clusters in a large one.

The cuts of triples are subset-row cuts: for any three jobs, at most one chosen column contains two or more of them.
See Jepsen, Petersen, Spoorendonk, Pisinger, "Subset-Row Inequalities Applied to the Vehicle-Routing Problem with Time
Windows", Operations Research 56 (2008).
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations

import numpy as np
import scipy

from geo.units import Floats, Ints
from matching.deterministic_time import MICRO, DeterministicTime
from matching.problem import MISSING, Bools

# --- Cuts of triples

# The smallest violation that is worth a cut, and the maximum number of cuts added to the relaxation at a time.
LEAST_VIOLATION, CUTS_AT_A_TIME = 0.05, 60
# If fractional columns contain more jobs than this, only the jobs with the greatest sum of shares get cuts.
JOBS_IN_CUTS = 80
# The factors of cuts are whole numbers of sixths.
SIXTHS = 6
# The work of a search: a fixed part, and a part per triple of jobs.
SEARCH_WORK, TRIPLE_WORK = 1_000 * MICRO, 0.05 * MICRO


@dataclass(frozen=True, slots=True)
class Cuts:
    """K cuts. Each is the sum of the rows of a set of jobs, times a factor, with both sides rounded down.

    ``sets`` (K, jobs): 1 for the jobs of each cut. ``sixths`` (K,): the factors.
    """

    sets: scipy.sparse.csr_array
    sixths: Ints

    def rows(self, jobs_of_columns: scipy.sparse.csr_array) -> scipy.sparse.csr_array:
        """Return the left sides, shape (K, E). ``jobs_of_columns`` (jobs, E): 1 for the jobs of each column."""
        return _rounded_down(self.sets @ jobs_of_columns, self.sixths)

    def limits(self) -> Ints:
        """Return the right sides, shape (K,)."""
        return np.diff(self.sets.indptr) * self.sixths // SIXTHS


def _rounded_down(counts: scipy.sparse.csr_array, sixths: Ints) -> scipy.sparse.csr_array:
    """Return each row of whole ``counts`` (K, E) times its factor, rounded down."""
    rows = counts.copy()
    rows.data = np.floor(rows.data * np.repeat(sixths, np.diff(rows.indptr)) / SIXTHS)
    rows.eliminate_zeros()
    return rows


def violated_cuts(members: Ints, share: Floats, jobs: int, budget: DeterministicTime) -> Cuts | None:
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
    budget.count(SEARCH_WORK + TRIPLE_WORK * used.size**3)
    place = np.full(jobs, MISSING)
    place[used] = np.arange(used.size)
    takes = np.zeros((fractional.size, used.size))
    known = place[job] != MISSING
    takes[column[known], place[job[known]]] = 1.0
    # Not a product by BLAS, whose last digit depends on the processor.
    pairs = np.asarray(scipy.sparse.csr_array(takes.T * share[fractional]) @ takes)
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
    return Cuts(scipy.sparse.csr_array(entries, shape=(worst.size, jobs)), np.full(worst.size, SIXTHS // 2))


def _share_of_triples(members: Ints, share: Floats, jobs: int) -> Floats:
    """Return the sum of the shares of columns with all three jobs, shape (jobs, jobs, jobs), at ascending indices."""
    total = np.zeros((jobs, jobs, jobs))
    for slots in combinations(range(members.shape[1]), 3):
        three = np.sort(members[:, slots], axis=1)
        known = (three != MISSING).all(axis=1)
        np.add.at(total, tuple(three[known].T), share[known])
    return total


# --- Cuts of clusters
#
# The relaxation can cover seven jobs with fractional bundles of three, but at most two whole bundles fit. A cluster cut
# sums the rows of a set of jobs, multiplies them by a factor and rounds down (Chvátal, "Edmonds polytopes and a
# hierarchy of combinatorial problems", Discrete Mathematics 4, 1973). The sets come from the graph of jobs that share a
# fractional column.

# The factors to try, in sixths: a half, a third and two thirds.
FACTORS = np.array([3, 2, 4])
# The link of two jobs is the total share of their common columns. Each threshold clusters the jobs with stronger links.
LINKS = (0.0, 0.12, 0.26, 0.34, 0.51)
# A triple is tried if the links of one job to the two others sum to more than this.
TRIPLE_LINKS = 0.66
# The jobs of a new cut are on average in fewer than this many other new cuts.
CUTS_PER_JOB = 2
# The work of a search: a fixed part, and a part per fractional column.
CLUSTER_SEARCH_WORK, COLUMN_WORK = 4_000 * MICRO, 8 * MICRO


def violated_cluster_cuts(members: Ints, share: Floats, jobs: int, budget: DeterministicTime) -> Cuts | None:
    """Return the cuts that are violated most, or None. The arguments are those of ``violated_cuts``."""
    fractional = np.flatnonzero((share > 1e-6) & (share < 1 - 1e-6))
    fractional = fractional[(members[fractional] != MISSING).sum(axis=1) > 1]
    if fractional.size < 2 or budget.left_s < 2 * CLUSTER_SEARCH_WORK:
        return None
    budget.count(CLUSTER_SEARCH_WORK + COLUMN_WORK * fractional.size)
    members, share = members[fractional], share[fractional]
    column, slot = np.nonzero(members != MISSING)
    takes = scipy.sparse.csr_array((np.ones(column.size), (members[column, slot], column)), shape=(jobs, share.size))
    links: scipy.sparse.csr_array = scipy.sparse.csr_array(takes.multiply(share)) @ takes.T
    links.setdiag(0)
    links.eliminate_zeros()
    sets = scipy.sparse.vstack([_triples(links), _clusters(links)], format="csr")
    common, size = sets @ takes, np.diff(sets.indptr)
    limit = FACTORS[:, None] * size // SIXTHS
    used = np.stack([_rounded_down(common, np.full(size.size, factor)) @ share for factor in FACTORS])
    violation = (used - limit) / np.sqrt(np.maximum(limit, 1))
    chosen = _spread_out(sets, violation.max(axis=0))
    return Cuts(sets[chosen], FACTORS[violation.argmax(axis=0)[chosen]]) if chosen.size else None


def _triples(links: scipy.sparse.csr_array) -> scipy.sparse.csr_array:
    """Return each job with any two jobs that it has strong links to, as rows of shape (jobs,)."""
    job = np.repeat(np.arange(links.shape[0]), np.diff(links.indptr))
    later = links.indptr[job + 1] - np.arange(job.size) - 1
    first = np.repeat(np.arange(job.size), later)
    second = first + 1 + np.arange(first.size) - np.repeat(np.cumsum(later) - later, later)
    is_strong = links.data[first] + links.data[second] > TRIPLE_LINKS
    triples = np.column_stack([job[first], links.indices[first], links.indices[second]])[is_strong]
    starts = np.arange(0, triples.size + 1, 3)
    return scipy.sparse.csr_array(
        (np.ones(triples.size), triples.ravel(), starts), shape=(len(triples), links.shape[0])
    )


def _clusters(links: scipy.sparse.csr_array) -> scipy.sparse.csr_array:
    """Return the connected sets of more than three jobs for each of LINKS, as rows of shape (jobs,)."""
    jobs, pairs = links.shape[0], links.tocoo()
    # One graph with a copy of the jobs for each of LINKS.
    copy, link = np.nonzero(pairs.data > np.array(LINKS)[:, None])
    ends, nodes = (copy * jobs + pairs.row[link], copy * jobs + pairs.col[link]), len(LINKS) * jobs
    _, cluster = scipy.sparse.csgraph.connected_components(
        scipy.sparse.csr_array((np.ones(link.size), ends), shape=(nodes, nodes)), directed=False
    )
    sets = scipy.sparse.csr_array((np.ones(nodes), (cluster, np.arange(nodes) % jobs)))
    return sets[np.flatnonzero(np.diff(sets.indptr) > 3)]


def _spread_out(sets: scipy.sparse.csr_array, violation: Floats) -> Ints:
    """Return the most violated sets, without repetitions and without many sets of the same jobs."""
    violated = np.flatnonzero(violation > LEAST_VIOLATION)
    cuts_of = [0] * sets.shape[1]
    chosen: dict[frozenset[int], int] = {}
    for row in violated[np.argsort(-violation[violated], kind="stable")].tolist():
        jobs = frozenset(sets.indices[sets.indptr[row] : sets.indptr[row + 1]].tolist())
        if jobs not in chosen and sum(cuts_of[job] for job in jobs) < CUTS_PER_JOB * len(jobs):
            chosen[jobs] = row
            for job in jobs:
                cuts_of[job] += 1
    return np.array(list(chosen.values()), np.int64)
