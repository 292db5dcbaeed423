"""A round can have any number of skills. Only couriers with all skills of a job get offers of it."""

from itertools import pairwise

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.market import Market, PositionDelta
from dispatcher.market.job_model.stops import get_open_stop_keys, to_plan_stop
from dispatcher.market.rounds.columns import encode_skills
from matching.filters.evaluation import CapableCouriers
from matching.filters.plan_check import check_plan
from matching.filters.registry import EligibilityFilter
from matching.solve.candidates import find_eligible_pairs
from matching.solve.round import solve
from tests.support.kit import HERE, MarketHarness
from tests.support.market.plans import checked_plan

NAMES = [f"skill_{number}" for number in range(400)]
SETS = st.lists(st.frozensets(st.sampled_from(NAMES), max_size=16), min_size=1, max_size=12)


def _masters(jobs: list[frozenset[str]], extra: list[frozenset[str]]) -> list[frozenset[str]]:
    """Return couriers who have exactly the skills of a job, couriers who lack one, and others."""
    return [*jobs, *(frozenset(sorted(skills)[1:]) for skills in jobs), *extra]


@given(SETS, SETS)
def test_bit_sets_agree_with_sets_of_names(jobs: list[frozenset[str]], extra: list[frozenset[str]]) -> None:
    couriers = _masters(jobs, extra)
    columns = encode_skills(jobs, couriers)
    held = set().union(*couriers)
    for job, wanted in enumerate(jobs):
        assert columns.unmet[job] == len(wanted - held)
        able = ((columns.needed[job] & ~columns.held) == 0).all(axis=1) & (columns.unmet[job] == 0)
        assert able.tolist() == [wanted <= has for has in couriers]
        lacking = np.bitwise_count(columns.needed[job] & ~columns.held).sum(axis=1) + columns.unmet[job]
        assert lacking.tolist() == [len(wanted - has) for has in couriers]


def _harness(jobs: list[frozenset[str]], couriers: list[frozenset[str]]) -> MarketHarness:
    harness = MarketHarness()
    for number, skills in enumerate(couriers):
        harness.online(f"courier-{number}", HERE, skills=sorted(skills))
    for number, skills in enumerate(jobs):
        harness.place(f"job-{number}", skills=sorted(skills))
    return harness


@given(SETS, SETS)
def test_a_round_offers_jobs_to_couriers_with_the_skills_and_counts_the_others(
    jobs: list[frozenset[str]], extra: list[frozenset[str]]
) -> None:
    couriers = _masters(jobs, extra)
    harness = _harness(jobs, couriers)
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    assert opened is not None
    problem = opened.problem
    candidates = find_eligible_pairs(problem)
    capable = CapableCouriers.find(problem, np.zeros_like(candidates.removed))
    is_capable = capable.has(np.arange(len(jobs)), np.arange(len(couriers))[:, None])
    for job, wanted in enumerate(jobs):
        allowed = [courier for courier, has in enumerate(couriers) if wanted <= has]
        asked = set(candidates.courier[candidates.job == job].tolist())
        assert asked <= set(allowed)
        assert len(asked) == min(len(allowed), problem.candidates_per_job)
        assert np.flatnonzero(is_capable[:, job]).tolist() == allowed
        assert candidates.removed[job, EligibilityFilter.SKILLS] == len(couriers) - len(allowed)
    for event in harness.take(harness.market.settle(opened, solve(problem), harness.now))[1:]:
        offer = event.offer_made.offer
        has = couriers[int(offer.courier_id.removeprefix("courier-"))]
        assert all(jobs[int(job.job_id.removeprefix("job-"))] <= has for job in offer.jobs)


def test_four_jobs_with_sixteen_skills_each_are_served_by_those_who_have_them() -> None:
    jobs = [frozenset(NAMES[start:end]) for start, end in pairwise(range(0, 65, 16))]
    harness = _harness(jobs, [*jobs, frozenset({"other"})])
    offers = [event.offer_made.offer for event in harness.round()[1:]]
    assert {(offer.jobs[0].job_id, offer.courier_id) for offer in offers} == {
        (f"job-{number}", f"courier-{number}") for number in range(4)
    }


def test_skills_that_no_courier_has_need_no_columns() -> None:
    jobs = [frozenset(f"unheard_of_{16 * job + number}" for number in range(16)) for job in range(500)]
    columns = encode_skills([*jobs, frozenset({"gold"})], [frozenset({"gold", "silver"})])
    assert columns.needed.shape == (501, 1)
    assert columns.unmet.tolist() == [16] * 500 + [0]


@pytest.mark.parametrize("lacking", [0, 1, 16])
def test_a_checked_plan_counts_the_skills_that_the_courier_lacks(lacking: int) -> None:
    harness = _harness([frozenset(NAMES[:16])], [frozenset(NAMES[lacking:16])])
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    assert opened is not None
    found = check_plan(opened.problem, 0, np.array([0]), np.array([0, 1])).violations
    assert [found_.amount for found_ in found if found_.constraint.name == "skills"] == ([lacking] if lacking else [])
    stops = [to_plan_stop(key) for key in get_open_stop_keys(harness.job("job-0"))]
    answer = checked_plan(harness, "courier-0", stops)
    assert sum(v.constraint == "skills" for v in answer.violations) == bool(lacking)


def test_a_folded_market_makes_the_same_offers() -> None:
    jobs = [frozenset(NAMES[start:end]) for start, end in pairwise(range(0, 65, 16))]
    harness = _harness(jobs, [*jobs, frozenset(NAMES[:80])])
    again = Market.replay(harness.log)
    rounds = [market.open_round(PositionDelta.none(), harness.now) for market in (harness.market, again)]
    digests = [solve(opened.problem).digest for opened in rounds if opened is not None]
    assert len(digests) == 2
    assert digests[0] == digests[1]
