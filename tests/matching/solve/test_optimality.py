"""The min-cost flow finds an optimal assignment, and dual prices that prove it."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st
from scipy.optimize import linear_sum_assignment

from geo.units import Ints
from load_tests.benchmarks.generated_rounds import generate_ride_round
from matching.problem import MISSING
from matching.solve import min_cost_flow
from matching.solve.round import prepare

Graph = tuple[Ints, Ints, Ints, Ints]


def total_cost(graph: Graph, edge_of: Ints) -> int:
    """Return the cost of a matching, after checking that it is one."""
    job, courier, cost, unmatched = graph
    matched = np.flatnonzero(edge_of != MISSING)
    chosen = edge_of[matched]
    assert job[chosen].tolist() == matched.tolist()
    assert np.unique(courier[chosen]).size == chosen.size
    return int(cost[chosen].sum() + unmatched[edge_of == MISSING].sum())


@given(
    seed=st.integers(0, 10**6),
    jobs=st.integers(1, 80),
    couriers=st.integers(1, 120),
    edges=st.integers(0, 600),
    spread=st.sampled_from([1, 3, 1_000, 10**12]),
)
def test_the_cost_equals_that_of_scipy(seed, jobs, couriers, edges, spread) -> None:
    """The graphs have ties, negative costs, repeated edges, and jobs that are better left unmatched."""
    rng = np.random.default_rng(seed)
    job = rng.integers(0, jobs, edges)
    courier = rng.integers(0, couriers, edges)
    cost = rng.integers(-spread, spread, edges)
    unmatched = rng.integers(0, 2 * spread, jobs)

    # Each job has an extra column of its own, for staying unmatched.
    matrix = np.full((jobs, couriers + jobs), np.inf)
    np.minimum.at(matrix, (job, courier), cost)
    matrix[np.arange(jobs), couriers + np.arange(jobs)] = unmatched

    graph = job, courier, cost, unmatched
    assert total_cost(graph, min_cost_flow.solve(*graph)) == matrix[linear_sum_assignment(matrix)].sum()


def test_a_large_round_gets_the_least_cost_and_prices_that_prove_it() -> None:
    prepared = prepare(generate_ride_round(1, 1_000, 1_500, 20))
    candidates = prepared.candidates
    choice = prepared.choice
    graph = candidates.job, candidates.courier, candidates.cost, prepared.choice.cost_without_edge

    least = prepared.choice.cost_without_edge.copy()
    np.minimum.at(least, candidates.job, candidates.cost + choice.price[candidates.courier])
    assert total_cost(graph, choice.edge_of) == least.sum() - choice.price.sum()
