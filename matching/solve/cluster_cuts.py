"""Find violated cuts in a large round: for triples of jobs, and for whole clusters, such as the jobs of a restaurant.

Bundles of three can cover seven jobs in the relaxation, but at most two of them fit. Such cuts round down the sum of
the rows of a set of jobs, times a factor (Chvátal, "Edmonds polytopes and a hierarchy of combinatorial problems",
Discrete Mathematics 4, 1973). The sets come from the graph of jobs that share a fractional column.
"""

from __future__ import annotations

import numpy as np
from scipy.sparse import csr_array, vstack
from scipy.sparse.csgraph import connected_components

from geo.units import Floats, Ints
from matching.problem import MISSING
from matching.solve.cuts import LEAST_VIOLATION, SIXTHS, Cuts, rounded_down
from matching.work import MICRO, Work

# The factors to try, in sixths: a half, a third and two thirds.
FACTORS = np.array([3, 2, 4])
# Two jobs are in one cluster if their common columns have more than this share. Each number gives other clusters.
LINKS = (0.0, 0.12, 0.26, 0.34, 0.51)
# A triple is tried if the links of one job to the two others sum to more than this.
TRIPLE_LINKS = 0.66
# The jobs of a new cut are on average in fewer than this many other new cuts.
CUTS_PER_JOB = 2
# The work of a search: once, and for each fractional column.
SEARCH_WORK, COLUMN_WORK = 4_000 * MICRO, 8 * MICRO


def violated_cluster_cuts(members: Ints, share: Floats, jobs: int, work: Work) -> Cuts | None:
    """Return the cuts that are violated most, or None. The arguments are those of ``cuts.violated_cuts``."""
    fractional = np.flatnonzero((share > 1e-6) & (share < 1 - 1e-6))
    fractional = fractional[(members[fractional] != MISSING).sum(axis=1) > 1]
    if fractional.size < 2 or work.left_s < 2 * SEARCH_WORK:
        return None
    work.count(SEARCH_WORK + COLUMN_WORK * fractional.size)
    members, share = members[fractional], share[fractional]
    column, slot = np.nonzero(members != MISSING)
    takes = csr_array((np.ones(column.size), (members[column, slot], column)), shape=(jobs, share.size))
    links: csr_array = csr_array(takes.multiply(share)) @ takes.T
    links.setdiag(0)
    links.eliminate_zeros()
    sets = vstack([_triples(links), _clusters(links)], format="csr")
    common, size = sets @ takes, np.diff(sets.indptr)
    limit = FACTORS[:, None] * size // SIXTHS
    used = np.stack([rounded_down(common, np.full(size.size, factor)) @ share for factor in FACTORS])
    violation = (used - limit) / np.sqrt(np.maximum(limit, 1))
    chosen = _spread_out(sets, violation.max(axis=0))
    return Cuts(sets[chosen], FACTORS[violation.argmax(axis=0)[chosen]]) if chosen.size else None


def _triples(links: csr_array) -> csr_array:
    """Return each job with any two jobs that it has strong links to, as rows of shape (jobs,)."""
    job = np.repeat(np.arange(links.shape[0]), np.diff(links.indptr))
    later = links.indptr[job + 1] - np.arange(job.size) - 1
    first = np.repeat(np.arange(job.size), later)
    second = first + 1 + np.arange(first.size) - np.repeat(np.cumsum(later) - later, later)
    is_strong = links.data[first] + links.data[second] > TRIPLE_LINKS
    triples = np.column_stack([job[first], links.indices[first], links.indices[second]])[is_strong]
    starts = np.arange(0, triples.size + 1, 3)
    return csr_array((np.ones(triples.size), triples.ravel(), starts), shape=(len(triples), links.shape[0]))


def _clusters(links: csr_array) -> csr_array:
    """Return the connected sets of more than three jobs for each of LINKS, as rows of shape (jobs,)."""
    jobs, pairs = links.shape[0], links.tocoo()
    # One graph with a copy of the jobs for each of LINKS.
    copy, link = np.nonzero(pairs.data > np.array(LINKS)[:, None])
    ends, nodes = (copy * jobs + pairs.row[link], copy * jobs + pairs.col[link]), len(LINKS) * jobs
    _, cluster = connected_components(csr_array((np.ones(link.size), ends), shape=(nodes, nodes)), directed=False)
    sets = csr_array((np.ones(nodes), (cluster, np.arange(nodes) % jobs)))
    return sets[np.flatnonzero(np.diff(sets.indptr) > 3)]


def _spread_out(sets: csr_array, violation: Floats) -> Ints:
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
