"""The input of a matching round."""

from __future__ import annotations

from dataclasses import dataclass, field

import numpy as np

from geo.travel import TravelTime
from geo.units import Ints
from matching.problem.couriers import Couriers
from matching.problem.job_stops import Rides
from matching.problem.jobs import OpenJobs
from matching.problem.pairs import Exclusions, OpenOffers
from matching.problem.rules import Commitment, Sharing, Solver, Weights
from matching.work import Work

# A round is large if it has this many jobs, or less than this much work for each job.
LARGE_JOBS, LARGE_WORK_PER_JOB_S = 200, 0.02


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """The input of a round. The same problem always gives the same assignment.

    - ``candidates_per_job``: how many couriers the round compares for each job. None of them is further away than
      ``max_reach_s`` of travel.
    - ``at_s``: the time of the round, seconds since the epoch, for travel times that depend on the hour.
    - ``keep_promises``: no route may arrive after ``OpenJobs.due_in_s``.
    - ``budget_s``: the work limit of the whole round; see ``matching.work``. Then the best choice so far counts.
      Whatever the limit is, the round finds the nearest couriers and matches single jobs.
    - ``stop_after_s``: the safety stop of a live round, in wall seconds. The result depends on the machine only if
      the machine is too slow to finish the work in that time.
    - ``truncated``: the jobs that the last round had no work left for, as indices. The search begins with them.
    """

    jobs: OpenJobs
    couriers: Couriers
    exclusions: Exclusions
    travel: TravelTime
    weights: Weights
    solver: Solver
    candidates_per_job: int
    max_reach_s: float
    at_s: float
    sharing: Sharing = field(default_factory=Sharing)
    commitment: Commitment = field(default_factory=Commitment)
    open_offers: OpenOffers | None = None
    keep_promises: bool = False
    budget_s: float = 1.0
    stop_after_s: float = np.inf
    truncated: Ints = field(default_factory=lambda: np.zeros(0, np.int64))

    @property
    def has_routes(self) -> bool:
        """Whether a courier may serve several jobs at a time, or one after the other."""
        sharing = self.sharing
        return sharing.jobs_per_offer > 1 or sharing.lookahead_loads > 1 or bool(len(self.couriers.plans))

    @property
    def is_large(self) -> bool:
        """Whether the round has too many jobs for its work limit to solve every relaxation exactly."""
        return len(self.jobs) >= min(LARGE_JOBS, self.budget_s / LARGE_WORK_PER_JOB_S)

    def start_work(self, done_s: float = 0.0, pace: float = 1.0) -> Work:
        """Return the work limit, with a safety stop that counts from now. The arguments are those of ``Work.start``."""
        return Work.start(self.budget_s, self.stop_after_s, done_s, pace)

    def rides(self) -> Rides:
        """Return the ride of each job from its pickup to its drop-off, for couriers without other jobs on the way."""
        return Rides.of(self.jobs.all_stops(), self.travel, self.at_s)
