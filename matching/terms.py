"""Define the cost terms shared by the solver, the explanations and the notice to couriers.

``matching.edges.costs`` computes them.
"""

from dataclasses import dataclass
from typing import NamedTuple


class Term(NamedTuple):
    """The description of a cost term.

    Attributes:
        words: The human-readable name.
        rule: What the term does, for couriers. ``{seconds}`` is its cost per minute, or ``income_gap``'s full bonus.
        note: When the term applies.
        sign: -1 for a bonus.
    """

    words: str
    rule: str
    note: str = ""
    sign: int = 1


# Keyed by the name used in offers and in ``Weights``, in the solver's column order.
COST_TERMS = {
    "pickup_time": Term(
        "time to the pickup",
        "Closer couriers get priority. Each minute of travel time to the pickup adds {seconds} seconds to the time "
        "cost.",
        "For parcels on a multi-stop route, the time to the pickup isn't added to the time cost as a separate factor.",
    ),
    "lateness": Term(
        "pickup delay",
        "The system avoids keeping clients waiting. Each minute of pickup delay adds {seconds} seconds to the time "
        "cost.",
        "For parcels on a multi-stop route, pickup delays aren't added to the time cost as a separate factor.",
    ),
    "overdue": Term(
        "late arrival",
        "Couriers who can arrive on time get priority. A late arrival adds {seconds} seconds to the time cost for "
        "each minute past the promised time.",
        "The time cost of arriving late includes any fixed amount added for each late stop.",
    ),
    "detour": Term(
        "detours",
        "Direct routes are preferred. Each minute spent on detours adds {seconds} seconds to the time cost.",
        "Time lost by using a slower vehicle counts as a detour. For parcels on a multi-stop route, other detours "
        "aren't added to the time cost as a separate factor.",
    ),
    "waiting_at_pickup": Term(
        "waiting at the pickup",
        "The system avoids sending you too early. Each minute of waiting at the pickup adds {seconds} seconds to the "
        "time cost.",
    ),
    "deadhead": Term(
        "extra driving",
        "The system tries to keep driving to a minimum. Each minute of extra driving adds {seconds} seconds to the "
        "time cost.",
        "Extra driving is any driving time on top of what the fastest courier would need to go straight from "
        "pickup to drop-off.",
    ),
    "courier_time": Term(
        "time unavailable for other jobs",
        "The system tries to keep couriers free when it's busy. Time unavailable for other jobs adds up to {seconds} "
        "seconds to the time cost for each minute.",
        "When there are as many unassigned jobs as couriers, all the time that a job keeps you busy counts. With half "
        "as many jobs, only a quarter of it counts.",
    ),
    "courier_waiting": Term(
        "time without a job",
        "Couriers who have waited longer get some priority. Your time without a job takes {seconds} seconds off the "
        "time cost for each minute you've waited.",
        sign=-1,
    ),
    "income_gap": Term(
        "below-average earnings",
        "Couriers with below-average earnings per hour get some priority. This takes up to {seconds} seconds off the "
        "time cost.",
        "The further your pay per hour on this shift is below average, the more priority you get. Hourly "
        "wages don't count towards this.",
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
