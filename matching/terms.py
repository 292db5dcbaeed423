"""Define the cost terms shared by the solver, the explanations and the notice to couriers.

``matching.edges.costs`` computes them.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple


class Term(NamedTuple):
    """The description of a cost term.

    Attributes:
        words: The human-readable name.
        note: When the term applies.
        sign: -1 for a bonus.
    """

    words: str
    note: str = ""
    sign: int = 1


_NOT_PARCELS = "It does not count for parcels on a tour."
# Keyed by the name used in offers and in ``Weights``, in the solver's column order.
COST_TERMS = {
    "pickup_time": Term("time to the pickup", _NOT_PARCELS),
    "lateness": Term("delay of the pickup", _NOT_PARCELS),
    "overdue": Term("arrival after a promised time", "It includes any fixed cost of late stops."),
    "detour": Term("detours", "It includes the cost of a slower vehicle. Detours do not count for parcels on a tour."),
    "waiting_at_pickup": Term("waiting at the pickup"),
    "deadhead": Term("extra driving", "It is the driving time beyond the fastest courier's direct trips of the jobs."),
    "courier_time": Term(
        "time lost for other jobs",
        "It counts in full if as many jobs wait as there are couriers. With half as many jobs, it counts a quarter.",
    ),
    "courier_waiting": Term("time without a job", sign=-1),
    "income_gap": Term(
        "earnings below the average",
        "It is the share by which the pay per hour of the shift is below the average. An hourly wage does not count.",
        sign=-1,
    ),
}


GROWTH_PERIOD_S = 600.0
# Beyond this lateness the weight stays constant, so that a job that is days late cannot overflow the costs.
MAX_GROWTH_S = 7200.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Weights:
    """Objective weights, each expressed as seconds of pickup time per second of its term.

    Three weights are in plain seconds instead: ``unmatched`` is the penalty per unmatched job, ``late`` is the penalty
    per late stop, and ``income_gap`` is the bonus for a courier who has earned nothing. ``overdue_growth`` is how much
    ``overdue`` rises for every GROWTH_PERIOD_S that a stop is late, up to MAX_GROWTH_S.
    """

    pickup_time: float
    lateness: float
    waiting_at_pickup: float
    courier_waiting: float
    job_age: float
    unmatched: float
    overdue: float = 0.0
    overdue_growth: float = 0.0
    late: float = 0.0
    detour: float = 0.0
    deadhead: float = 0.0
    courier_time: float = 0.0
    income_gap: float = 0.0

    @property
    def slower(self) -> float:
        """The ``detour`` weight for a slow trip: at least the pickup weight, since the client waits either way."""
        return max(self.detour, self.pickup_time)

    @property
    def max_overdue(self) -> float:
        """The ``overdue`` weight of a stop that is at least MAX_GROWTH_S late."""
        return self.overdue + self.overdue_growth * MAX_GROWTH_S / GROWTH_PERIOD_S

    def get_signed(self, term: str) -> float:
        """Return a term's signed weight, which is negative for a bonus."""
        return float(COST_TERMS[term].sign * getattr(self, term))

    def per_second(self) -> dict[str, float]:
        """Return the non-zero weights for the time-based terms, keyed by term name."""
        weights = {term: self.get_signed(term) for term in COST_TERMS if term != "income_gap"}
        return {term: weight for term, weight in weights.items() if weight}
