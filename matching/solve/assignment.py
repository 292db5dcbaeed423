"""The result of a round: which courier, if any, is assigned to each job, and the costs behind that decision."""

from dataclasses import dataclass, field

from geo.units import Ints
from matching.edges.graph import Candidates
from matching.problem import MISSING, Bools


@dataclass(frozen=True, slots=True)
class BookedPlan:
    """The booking plan after a round. Indices refer to ``Bookings.problem``.

    Attributes:
        runs: The itinerary for each courier with planned jobs, as in ``Bookings``.
        is_late (jobs,): Whether the job is late in the plan or does not fit into it.
        next_search_s: The time until the next search, or None if this round did not search.
    """

    runs: dict[int, list[int]]
    is_late: Bools
    next_search_s: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Assignment:
    """The solution to a problem. Booked jobs are indexed after the urgent ones.

    Attributes:
        courier (jobs,): The courier assigned to each job, or MISSING.
        edge (jobs,): The selected edge in ``candidates``, or MISSING. Jobs in a bundle share an edge.
        edge_of_courier (couriers,): The edge selected for each courier, or MISSING.
        cost (jobs,): The job's share of the edge cost, or the penalty for leaving it unmatched.
        held (jobs,): Whether the job is matched but its offer is deferred.
        planned (jobs,): The courier expected to serve the job after other work, or MISSING.
        price (couriers,): The dual price, which is how much a second, identical courier would save.
        digest: A hash of the candidates and their costs.
        fell_back: Whether the round used a simpler method because the solver failed or timed out.
        matcher: The name of the plugin that produced the solution, or empty for the policy's solver.
        plan: The booking plan, or None if there are no booked jobs.
        stages_s: The wall-clock time per stage. Ignored when comparing assignments.
    """

    courier: Ints
    edge: Ints
    edge_of_courier: Ints
    cost: Ints
    held: Bools
    planned: Ints
    price: Ints
    candidates: Candidates
    digest: int
    fell_back: bool = False
    matcher: str = ""
    plan: BookedPlan | None = None
    stages_s: dict[str, float] = field(default_factory=dict, compare=False)

    @property
    def matched(self) -> Bools:
        """Whether each job has a courier, shape (jobs,)."""
        has_edge: Bools = self.edge != MISSING
        return has_edge

    @property
    def total_cost(self) -> int:
        """The cost of all jobs, matched or not."""
        return int(self.cost.sum())

    def alternatives(self, job: int, count: int) -> Ints:
        """Return the edges for the job's ``count`` best alternative couriers, cheapest first."""
        candidates = self.candidates
        edge = self.edge[job]
        own_courier = candidates.courier[edge] if edge != MISSING else MISSING

        # Each job's edges are contiguous and sorted by cost.
        start, stop = candidates.job.searchsorted((job, job + 1)).tolist()
        is_other = candidates.courier[start:stop] != own_courier
        if candidates.jobs.shape[1] > 1:
            is_other &= candidates.is_single(start, stop)

        other_edges: Ints = is_other.nonzero()[0][:count] + start
        return other_edges
