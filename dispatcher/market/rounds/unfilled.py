"""Find matches from the solver that cannot be turned into offers, and identify the job or courier responsible."""

import numpy as np

from dispatcher.market.rounds.decide import choose_waves, get_chosen_edges, is_still_possible
from dispatcher.market.rounds.offers import fill_alternatives, fill_offer
from dispatcher.market.rounds.problem import Round
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.quarantine import QuarantinedItems
from gig.v1 import pb
from matching.solve.assignment import Assignment

# Maximum number of other pairs to try when isolating the cause of a failure.
MAX_PROBES = 5


def find_unfillable_edges(
    state: MarketState, round_: Round, assignment: Assignment, now_us: int
) -> dict[int, tuple[QuarantinedItems, Exception]]:
    """Map each chosen edge whose offer cannot be built to the items responsible and the exception raised.

    If all chosen edges succeed, check the other edges in their waves instead.
    """

    def find_failures(edges: list[int]) -> dict[int, tuple[QuarantinedItems, Exception]]:
        failures = {}
        for edge in edges:
            error = _try_offer(state, round_, assignment, edge, now_us)
            if error is not None:
                failures[edge] = _find_causes(state, round_, assignment, edge, now_us), error
        return failures

    edges = get_chosen_edges(assignment)
    failures = find_failures(edges)
    if failures:
        return failures

    possible_edges = [edge for edge in edges if is_still_possible(state, round_, assignment, edge)]
    waves = choose_waves(state, round_, assignment, possible_edges)
    return find_failures([edge for wave in waves.values() for edge in wave])


def _try_offer(state: MarketState, round_: Round, assignment: Assignment, edge: int, now_us: int) -> Exception | None:
    """Dry-run an edge's offer and return the exception it raises, or None."""
    try:
        if is_still_possible(state, round_, assignment, edge):
            offer = pb.Offer()
            fill_offer(offer, state, round_, assignment, edge, round_sequence=0, now_us=now_us)
            fill_alternatives(offer.reason, state, round_, assignment, [edge])
    except Exception as error:
        return error
    return None


def _find_causes(state: MarketState, round_: Round, assignment: Assignment, edge: int, now_us: int) -> QuarantinedItems:
    """Return the jobs and couriers that cause an edge to fail.

    Blame the jobs that also fail with other couriers, and the courier if they also fail with other jobs. If neither
    applies, blame all of the edge's jobs.
    """
    candidates = assignment.candidates
    members = candidates.members(edge)
    courier = int(candidates.courier[edge])
    with_members = (candidates.jobs[:, :, None] == np.array(members)).any(axis=(1, 2))
    other_couriers = candidates.courier != courier

    def any_succeeds(edges: np.ndarray) -> bool:
        probes = np.flatnonzero(edges)[:MAX_PROBES].tolist()
        return any(_try_offer(state, round_, assignment, probe, now_us) is None for probe in probes)

    bad_jobs = [job for job in members if not any_succeeds((candidates.jobs == job).any(axis=1) & other_couriers)]
    job_ids = frozenset(round_.job_ids[job] for job in (bad_jobs or members))
    if any_succeeds(~with_members & ~other_couriers):
        return QuarantinedItems(jobs=job_ids)

    couriers = frozenset({int(round_.numbers[courier])})
    if bad_jobs:
        return QuarantinedItems(jobs=job_ids, couriers=couriers)
    return QuarantinedItems(couriers=couriers)
