"""Widen the courier search at demand hotspots (crowds), such as a venue after a concert.

Jobs in the same place all have the same nearest couriers. A maximum bipartite matching shows how many jobs would be
left unmatched. If that number exceeds ``candidates_per_job``, the search considers more distant couriers for those
jobs. Otherwise they wait for the next round, when closer couriers may be available.
"""

import numpy as np
import scipy

from geo.units import Ints
from matching.deterministic_time import MICRO
from matching.edges.graph import Pairs, rank_in_group
from matching.edges.maximum_matching import find_greedy_matching, find_maximum_matching
from matching.edges.search import MAX_STEP, Search, widen
from matching.problem import MISSING, Bools, Problem

# Each widening step multiplies the number of couriers by this factor.
GROWTH = 2
# Maximum number of pairs checked per step, which limits memory use to about 200 MB.
MAX_PAIRS = 2_000_000
# When couriers are plentiful, a few greedy passes match nearly every job and are faster than max flow.
GREEDY_PASSES = 3
# Work charged per pair for the maximum matching.
MATCHING_WORK = 0.1 * MICRO


def add_crowd_candidates(search: Search, jobs: Ints, pairs: Pairs, queued: Pairs) -> Pairs:
    """Extend ``pairs`` with more distant couriers who can serve hotspot jobs in this round.

    Each available courier is assumed to take one job. Distant couriers are added only if they have no accepted stops,
    because they would otherwise have to pass the route filters too.

    Args:
        search: The search so far. Jobs that hit the work or memory limit are flagged in ``search.truncated``.
        jobs: The jobs, in priority order.
        pairs: The candidates for those jobs.
        queued: The candidates for jobs in queue zones, where the search is never widened.
    """
    if not _may_be_crowded(jobs, search.problem):
        return pairs

    crowds = Crowds(search, jobs, pairs, queued)
    while (unmatched := crowds.find_jobs_to_widen()).size:
        if search.budget.is_spent or not crowds.look_further(unmatched):
            search.truncated[crowds.find_truncated_jobs()] = True
            break

    return crowds.select_candidates()


def _may_be_crowded(jobs: Ints, problem: Problem) -> bool:
    """Return whether the number of jobs exceeds ``candidates_per_job``."""
    return jobs.size > problem.candidates_per_job


class Crowds:
    """A maximum matching between jobs and couriers, updated as the search adds pairs.

    Attributes:
        courier_of (jobs,): The courier matched to each job, or MISSING.
    """

    def __init__(self, search: Search, jobs: Ints, pairs: Pairs, queued: Pairs) -> None:
        job_count = len(search.problem.jobs)
        self._search = search
        self._jobs = jobs
        self._first_pairs = pairs
        self._queued_pairs = queued

        couriers = search.problem.couriers
        self._free_now = ~couriers.free_later
        self._idle = couriers.idle

        # Jobs whose search has been widened, and the pairs found for them.
        self._is_widened = np.zeros(job_count, bool)
        self._wide_pairs = Pairs.none()

        self.courier_of = find_greedy_matching(*self._pairs_with_free_couriers(), job_count, GREEDY_PASSES)
        # The unmatched jobs, and the matched jobs whose couriers could serve an unmatched job instead.
        self._is_competing = np.zeros(job_count, bool)
        self._match()

    def find_jobs_to_widen(self) -> Ints:
        """Return the unmatched jobs with the narrowest search so far, or an empty array if they can wait."""
        problem = self._search.problem
        all_are_busy = np.count_nonzero(self.courier_of != MISSING) == np.count_nonzero(self._free_now)
        if all_are_busy and problem.is_large and problem.sharing.jobs_per_offer > 1:
            # Only bundles can serve more jobs, so save the budget for them.
            return np.zeros(0, np.int64)

        unmatched = self._jobs[self.courier_of[self._jobs] == MISSING]
        searchable = unmatched[self._search.may_have_more(unmatched)]
        if not _may_be_crowded(searchable, problem):
            return np.zeros(0, np.int64)

        target = self._search.target[searchable]
        narrowest: Ints = searchable[target == target.min()]
        return narrowest

    def look_further(self, jobs: Ints) -> bool:
        """Widen the search for the given jobs. Return False on reaching the work or memory limit."""
        target = GROWTH * int(self._search.target[jobs[0]])
        if jobs.size * target > MAX_PAIRS:
            return False

        def look(batch: Ints, size: int) -> tuple[Ints, int]:
            self._search.extend(batch, size)
            return batch[:0], size  # The matching decides which jobs need another step.

        truncated = widen(jobs, target, look, self._search.budget, MAX_STEP)

        self._is_widened[jobs] = True
        wide = self._search.pairs(np.flatnonzero(self._is_widened))
        self._wide_pairs = wide.select(self._idle[wide.courier])
        self._match()
        return not truncated.size

    def find_truncated_jobs(self) -> Ints:
        """Return the unmatched jobs and those competing with them, unless their search was exhaustive."""
        competing = self._jobs[self._is_competing[self._jobs]]
        return competing[self._search.may_have_more(competing)]

    def select_candidates(self) -> Pairs:
        """Return the initial candidates, plus the more distant couriers used in the matching.

        Each job keeps its matched courier and the nearest alternatives from the wider search.
        """
        if not self._is_widened.any():
            return self._first_pairs

        courier_count = self._free_now.size
        first = self._first_pairs
        is_candidate = np.zeros(courier_count, bool)
        is_candidate[first.courier] = True
        is_candidate[self._queued_pairs.courier] = True
        is_matched = np.zeros(courier_count, bool)
        is_matched[self.courier_of[self.courier_of != MISSING]] = True

        # From the wider search, keep the matched pairs and any pair whose courier is matched but not yet a candidate.
        in_matching = self.courier_of[self._wide_pairs.job] == self._wide_pairs.courier
        has_new_courier = (is_matched & ~is_candidate)[self._wide_pairs.courier]
        extra = self._wide_pairs.select(has_new_courier | in_matching)

        is_duplicate = np.isin(extra.job * courier_count + extra.courier, first.job * courier_count + first.courier)
        extra = extra.select(~is_duplicate)

        is_near = rank_in_group(extra.job) < self._search.problem.candidates_per_job
        in_matching = self.courier_of[extra.job] == extra.courier
        return Pairs.concat([first, extra.select(is_near | in_matching)])

    def _match(self) -> None:
        """Grow the matching to maximum cardinality, first with unmatched couriers and then along augmenting paths."""
        job, courier = self._pairs_with_free_couriers()
        self._search.budget.count(MATCHING_WORK * job.size)
        self._rematch(job, courier, self.courier_of == MISSING)

        self._is_competing, is_maximum = self._follow_alternating_paths(job, courier)
        if not is_maximum:
            self._rematch(job, courier, self._is_competing)
            self._is_competing, _ = self._follow_alternating_paths(job, courier)

    def _pairs_with_free_couriers(self) -> tuple[Ints, Ints]:
        """Return the job and courier indices for all pairs whose courier is available now."""
        pairs = Pairs.concat([self._first_pairs, self._wide_pairs, self._queued_pairs])
        is_free = self._free_now[pairs.courier]
        return pairs.job[is_free], pairs.courier[is_free]

    def _rematch(self, job: Ints, courier: Ints, is_selected: Bools) -> None:
        """Rematch the selected jobs, using only couriers who are not matched to an unselected job."""
        is_free = np.ones(self._free_now.size, bool)
        is_free[self.courier_of[~is_selected & (self.courier_of != MISSING)]] = False

        rows = np.flatnonzero(is_selected[job] & is_free[courier])
        if rows.size:
            self.courier_of[is_selected] = find_maximum_matching(job[rows], courier[rows], is_selected.size)[
                is_selected
            ]

    def _follow_alternating_paths(self, job: Ints, courier: Ints) -> tuple[Bools, bool]:
        """Return the jobs on alternating paths from unmatched jobs, and whether the matching is maximum."""
        job_count = self.courier_of.size
        unmatched = np.flatnonzero(self.courier_of == MISSING)
        is_reached = np.zeros(job_count + 1, bool)
        if not unmatched.size:
            return is_reached[:job_count], True

        # Each pair defines an arc from its job to the job currently matched to its courier.
        job_by_courier = np.full(self._free_now.size, MISSING)
        matched_jobs = np.flatnonzero(self.courier_of != MISSING)
        job_by_courier[self.courier_of[matched_jobs]] = matched_jobs
        next_job = job_by_courier[courier]
        is_matched = next_job != MISSING

        # Connect a super-source to every unmatched job, so that a single search covers them all.
        root = job_count
        tails = np.r_[job[is_matched], np.full(unmatched.size, root)]
        heads = np.r_[next_job[is_matched], unmatched]
        graph = scipy.sparse.csr_array((np.ones(tails.size, np.int8), (tails, heads)), shape=(root + 1, root + 1))
        reached_nodes = scipy.sparse.csgraph.breadth_first_order(graph, root, return_predecessors=False)
        is_reached[reached_nodes] = True

        has_augmenting_path = (is_reached[job] & ~is_matched).any()
        return is_reached[:job_count], not has_augmenting_path
