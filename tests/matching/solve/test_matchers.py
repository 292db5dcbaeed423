"""A matcher may choose whatever the rules of a round allow, and nothing else."""

from dataclasses import replace

import numpy as np
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st
from scipy.optimize import linear_sum_assignment

from matching.problem import MISSING, Insertion, Problem, Solver
from matching.solve.matchers import ACCEPTED, MatchingProblem, Route, best_routes, to_assignment
from matching.solve.round import solve
from tests.matching.problems import SHARED, random_problem, under_way
from tests.sizes import costly
from tests.support.rounds.oracle import Oracle

SEEDS = st.integers(0, 10**6)
BUNDLES = replace(SHARED, jobs_per_courier=4)


def with_plans(seed: int, **changes: object) -> Problem:
    return under_way(random_problem(seed, 6, 8, **({"sharing": BUNDLES} | changes)), seed)


@pytest.mark.parametrize("solver", Solver)
@costly()
@given(SEEDS, st.booleans())
def test_the_built_in_matcher_gives_the_assignment_of_a_round_without_a_matcher(solver, seed, has_plans) -> None:
    problem = with_plans(seed, solver=solver) if has_plans else random_problem(seed, 9, 9, solver=solver)
    shown = MatchingProblem(problem)
    found = to_assignment(shown, best_routes(shown))
    expected = solve(problem)
    for name in ("courier", "edge", "cost", "held", "planned", "price", "digest"):
        assert np.array_equal(getattr(found, name), getattr(expected, name)), name


@costly()
@given(SEEDS, st.booleans())
def test_a_pair_is_accepted_exactly_if_it_is_eligible_even_beyond_the_nearest_couriers(seed, has_plans) -> None:
    problem = with_plans(seed) if has_plans else random_problem(seed, 6, 8)
    problem = replace(problem, candidates_per_job=1)
    shown = MatchingProblem(problem)
    oracle = Oracle(problem)
    for job, courier in np.ndindex(3, 8):
        if oracle.removed_by(job, courier) is not None:
            with pytest.raises(ValueError, match=f"courier {courier} cannot take job {job}: "):
                to_assignment(shown, [(job, courier)])
            continue
        found = to_assignment(shown, [(job, courier)])
        assert found.courier.tolist() == [courier if one == job else MISSING for one in range(6)]
        assert found.cost[job] / 1000 == pytest.approx(oracle.routes(job, courier)[0].cost, abs=0.01)
        assert (np.diff(found.candidates.job) >= 0).all()


@given(SEEDS)
def test_a_route_keeps_the_order_of_stops_that_the_matcher_chose(seed) -> None:
    problem = with_plans(seed)
    shown = MatchingProblem(problem)
    oracle = Oracle(problem)
    pairs = [(j, c) for j, c in np.argwhere(np.isfinite(shown.cost_s)).tolist() if len(oracle.routes(j, c)) > 1]
    assume(pairs)
    job, courier = pairs[0]
    costliest = oracle.routes(job, courier)[-1]
    accepted = problem.couriers.plans.lengths[courier]
    stops = [ACCEPTED if point < accepted else job for point in costliest.order]
    found = to_assignment(shown, [Route(courier, [job], stops)])
    assert found.candidates.routes.get_route(found.edge[job])[1] == pytest.approx(costliest.served)


@given(SEEDS)
def test_the_built_in_matcher_finds_the_least_total_of_other_costs(seed) -> None:
    shown = MatchingProblem(random_problem(seed, 8, 6))
    candidates = shown.candidates
    cost_s = np.random.default_rng(seed).integers(-50, 150, len(candidates))
    table = np.concatenate([np.full((8, 6), 1e9), np.full((8, 8), 100.0)], axis=1)
    table[candidates.job, candidates.courier] = cost_s
    chosen = to_assignment(shown, best_routes(shown, cost_s, np.full(8, 100))).edge
    assert sum(100 if edge == MISSING else cost_s[edge] for edge in chosen) == table[linear_sum_assignment(table)].sum()


@pytest.mark.parametrize(("bundle_s", "is_chosen"), [(-1.0, True), (1e4, False)])
def test_other_costs_decide_between_a_bundle_and_its_single_jobs(bundle_s, is_chosen) -> None:
    shown = MatchingProblem(random_problem(3, 30, 15, sharing=SHARED))
    is_single = shown.candidates.is_single()
    found = to_assignment(shown, best_routes(shown, np.where(is_single, 99.9, bundle_s), np.full(30, 100)))
    assert set(np.isin(np.flatnonzero(~is_single), found.edge)) == {is_chosen}
    assert is_single[found.edge[found.matched]].any()


def test_a_matcher_can_return_bundles_that_are_no_candidates() -> None:
    problem = random_problem(3, 30, 15, sharing=SHARED)
    shown = MatchingProblem(replace(problem, solver=Solver.GREEDY_NEAREST))
    expected = solve(problem)
    jobs = expected.candidates.members((expected.candidates.jobs != MISSING).sum(axis=1).tolist().index(2))
    found = to_assignment(shown, [(job, expected.courier[job]) for job in jobs])
    assert shown.candidates.all_single()
    assert found.candidates.members(found.edge[jobs[0]]) == jobs


@pytest.mark.parametrize("solver", Solver)
def test_a_matchers_pair_is_held_back_while_its_courier_is_on_another_job(solver) -> None:
    problem = random_problem(1, 6, 8, solver=solver)
    shown = MatchingProblem(replace(problem, couriers=replace(problem.couriers, free_later=np.ones(8, bool))))
    job = shown.candidates.job[0]
    courier = shown.candidates.courier[0]
    assert to_assignment(shown, [(job, courier)]).held[job]


NUMBERS = st.integers(-2, 9) | st.sampled_from([None, True, 1.0, float("nan"), "1", 10**30, (), [1, [2]]])
LISTS = st.lists(NUMBERS, max_size=4) | NUMBERS
ITEMS = LISTS | st.tuples(NUMBERS, NUMBERS) | st.builds(Route, NUMBERS, LISTS, LISTS, LISTS)
ANY = MatchingProblem(with_plans(5))


@given(st.lists(ITEMS, max_size=4) | NUMBERS | st.dictionaries(st.integers(-1, 7), NUMBERS, max_size=3))
def test_any_result_is_refused_with_a_reason_or_gives_each_courier_one_edge(result) -> None:
    try:
        found = to_assignment(ANY, result)
    except TypeError, ValueError:
        return
    for job in np.flatnonzero(found.matched):
        assert job in found.candidates.members(found.edge_of_courier[found.courier[job]])


@pytest.mark.parametrize(
    ("result", "reason"),
    [
        (None, "expected pairs .* got NoneType"),
        ([3], "expected a pair .* got 3"),
        ([(0, -1)], "there is no courier -1: the problem's couriers are the integers 0 to 7"),
        ([(0.0, 1)], "there is no job 0.0"),
        ([(0, 1), (0, 2)], "job 0 occurs more than once"),
        ([Route(1, [0]), Route(1, [2])], "courier 1 occurs more than once"),
        ([(0, 1), (2, 1)], "courier 1 cannot take job 0 and 2: matching.sharing.jobs_per_offer is 1"),
        ([Route(1, [0], [0])], r"must be a permutation of \[0, 0\]"),
    ],
)
def test_a_wrong_result_says_what_is_wrong(result, reason) -> None:
    with pytest.raises((TypeError, ValueError), match=reason):
        to_assignment(MatchingProblem(random_problem(1, 6, 8)), result)


def test_the_policy_limits_the_jobs_of_a_courier_and_the_places_of_new_stops() -> None:
    problem = with_plans(5)
    problem = replace(problem, sharing=replace(BUNDLES, jobs_per_courier=2, insertion=Insertion.APPEND))
    courier = int(np.flatnonzero(problem.couriers.plans.lengths == 1)[0])
    with pytest.raises(ValueError, match="jobs_per_courier is 2"):
        to_assignment(MatchingProblem(problem), [Route(courier, [0, 1])])
    with pytest.raises(ValueError, match="stops to be ACCEPTED"):
        to_assignment(MatchingProblem(problem), [Route(courier, [0], [0, 0, ACCEPTED])])


def test_a_matcher_cannot_change_the_arrays_that_check_its_result() -> None:
    for array in (ANY.jobs.needs.load, ANY.couriers.plans.latest_s, ANY.candidates.courier, ANY.cost_s):
        with pytest.raises(ValueError, match="read-only"):
            array[...] = 0
