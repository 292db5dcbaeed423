"""Give each waiting job one main reason, from the counts that the last round has already made."""

from collections import Counter
from collections.abc import Container, Mapping

import numpy as np

from dispatcher.market.rounds.problem import Round, select_couriers
from dispatcher.market.state.market import MarketState
from matching.filters.registry import FILTERS, EligibilityFilter
from matching.problem import MISSING
from matching.solve.assignment import Assignment

OFFERED = "offered"
PLANNED = "planned"
OTHER_JOBS_FIRST = "other_jobs_first"
NO_FREE_COURIER = "no_free_courier"
NEXT_ROUND = "next_round"
# The other reasons are the eligibility filters, in the order in which they are applied.
_FILTER_NAMES = tuple(number.name.lower() for number in FILTERS)
_POSITION = EligibilityFilter.POSITION.name.lower()
WAIT_REASONS = (OFFERED, PLANNED, OTHER_JOBS_FIRST, NO_FREE_COURIER, NEXT_ROUND, *_FILTER_NAMES)


def find_wait_reasons(round_: Round, assignment: Assignment, stranded_ids: Container[str]) -> dict[str, str]:
    """Return the main reason for each job that a round has not offered, by job ID.

    For ``stranded_ids``, which have no eligible courier, it is the filter that removed the last courier. The filter
    that removed the most would almost always be the reach, even when every courier nearby has declined the job.
    """
    is_planned = assignment.held | (assignment.planned != MISSING)
    jobs = np.flatnonzero(is_planned | ~assignment.matched)
    has_removed = assignment.candidates.removed[jobs][:, list(FILTERS)] > 0
    last_filters = (has_removed * np.arange(len(FILTERS))).max(axis=1)

    reasons = {}
    for job, last_filter in zip(jobs.tolist(), last_filters.tolist(), strict=True):
        job_id = round_.job_ids[job]
        if is_planned[job]:
            reasons[job_id] = PLANNED
        else:
            reasons[job_id] = _FILTER_NAMES[last_filter] if job_id in stranded_ids else OTHER_JOBS_FIRST
    return reasons


def explain_missing_round(state: MarketState, now_us: int) -> str:
    """Return why waiting jobs had no round: either nobody is free, or nobody who is free has a usable position."""
    free_numbers, _ = select_couriers(state, now_us)
    return _POSITION if free_numbers.size else NO_FREE_COURIER


def count_wait_reasons(state: MarketState, reasons: Mapping[str, str]) -> Counter[str]:
    """Count the queued and offered jobs by reason. ``reasons`` comes from the last round, and is keyed by job ID."""
    counts = Counter(dict.fromkeys(WAIT_REASONS, 0))
    counts[OFFERED] = len(set(state.offered_jobs()))
    counts.update(reasons.get(job_id, NEXT_ROUND) for job_id in state.queue)
    return counts
