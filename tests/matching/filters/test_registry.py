"""Each eligibility filter counts the couriers whom it removes, in rounds with and without shared couriers."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

import numpy as np
import pytest

from matching.filters.checks import CapabilityFilter, PairFilter, PickupFilter, RouteFilter
from matching.filters.registry import FILTERS, EligibilityFilter
from matching.loads import build_amounts
from matching.problem import Exclusions, Insertion, Problem, RecentRides, Sharing
from matching.solve.candidates import find_eligible_pairs
from tests.matching.candidates import removed_couriers
from tests.matching.pair import (
    BICYCLE,
    CAR,
    FAR,
    LATITUDE,
    LONGITUDE,
    NEAR,
    NORTH,
    OTHERS,
    PATHS,
    first_is,
    pair,
    rider_aboard,
    with_couriers,
    with_jobs,
)


def another_vehicle(problem: Problem) -> Problem:
    return with_jobs(problem, needs=replace(problem.jobs.needs, vehicles=np.array([BICYCLE])))


def barred_by_a_zone(problem: Problem) -> Problem:
    return with_jobs(problem, barred=np.array([CAR]))


def too_many_persons(problem: Problem) -> Problem:
    return with_jobs(problem, needs=replace(problem.jobs.needs, load=np.array([build_amounts(persons=9)])))


def skill_missing(problem: Problem) -> Problem:
    return with_jobs(problem, needs=replace(problem.jobs.needs, skills=np.ones((1, 1), np.int64)))


def out_of_reach(problem: Problem) -> Problem:
    plans = replace(problem.couriers.plans, latitude=problem.couriers.plans.latitude + FAR)
    return with_couriers(first_is(problem, "latitude", LATITUDE + FAR), plans=plans)


def excluded_by(number: EligibilityFilter) -> Callable[[Problem], Problem]:
    first = np.zeros(1, np.int64)
    return lambda problem: replace(problem, exclusions=Exclusions(first, first, np.array([number])))


def heads_elsewhere(problem: Problem) -> Problem:
    return first_is(first_is(problem, "destination_latitude", LATITUDE - NORTH), "destination_longitude", LONGITUDE)


def shift_ends(problem: Problem) -> Problem:
    return first_is(problem, "shift_left_s", 1.0)


def reserved_job_begins(problem: Problem) -> Problem:
    here = first_is(first_is(problem, "reserved_latitude", LATITUDE), "reserved_longitude", LONGITUDE)
    return first_is(here, "reserved_in_s", 60.0)


def pickup_promised(problem: Problem) -> Problem:
    return with_jobs(problem, latest_pickup_s=np.ones(1))


def arrival_window_is_hard(problem: Problem) -> Problem:
    return with_jobs(problem, stops=replace(problem.jobs.ends(), latest_s=np.array([np.inf, 60.0])))


# A change that makes each filter remove the courier. Add a row for each new filter.
REMOVES = [
    (another_vehicle, EligibilityFilter.VEHICLE),
    (barred_by_a_zone, EligibilityFilter.ZONE),
    (too_many_persons, EligibilityFilter.CAPACITY),
    (skill_missing, EligibilityFilter.SKILLS),
    (out_of_reach, EligibilityFilter.REACH),
    (excluded_by(EligibilityFilter.BLOCKED), EligibilityFilter.BLOCKED),
    (excluded_by(EligibilityFilter.DECLINED), EligibilityFilter.DECLINED),
    (heads_elsewhere, EligibilityFilter.DESTINATION),
    (shift_ends, EligibilityFilter.SHIFT_END),
    (reserved_job_begins, EligibilityFilter.RESERVED),
    (pickup_promised, EligibilityFilter.PROMISE),
    (arrival_window_is_hard, EligibilityFilter.PROMISE),
]


def removed_from(problem: Problem) -> Counter[EligibilityFilter]:
    return removed_couriers(find_eligible_pairs(problem))


@pytest.mark.parametrize("path", PATHS)
def test_a_courier_who_passes_every_filter_is_a_candidate(path) -> None:
    assert removed_from(pair(path)) == {EligibilityFilter.REACH: OTHERS}


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize(("change", "number"), REMOVES)
def test_the_filter_that_removes_the_courier_is_counted(path, change, number) -> None:
    problem = change(pair(path))
    if issubclass(FILTERS[number], CapabilityFilter) or number is EligibilityFilter.REACH:
        assert removed_from(problem) == {number: 1 + OTHERS}
    else:
        assert removed_from(problem) == {EligibilityFilter.REACH: OTHERS, number: 1}
    assert not len(find_eligible_pairs(problem))


@pytest.mark.parametrize("path", PATHS)
def test_only_an_idle_courier_waits_for_a_nearer_ride(path) -> None:
    problem = pair(path)
    latitude, longitude = (column[:1].repeat(900) for column in (problem.couriers.latitude, problem.couriers.longitude))
    recent = RecentRides(latitude=latitude, longitude=longitude, window_s=900, applies_to=np.ones(1, bool))
    removed = removed_from(replace(problem, recent_rides=recent))
    assert removed[EligibilityFilter.PICKUP_LIMIT] == problem.couriers.idle[0]


def test_every_filter_with_a_check_is_tested() -> None:
    checked = {
        number
        for number, kind in FILTERS.items()
        if issubclass(kind, CapabilityFilter | PairFilter | PickupFilter | RouteFilter)
    }
    assert {number for _, number in REMOVES} | {EligibilityFilter.PICKUP_LIMIT} == checked


def test_every_filter_has_its_own_sentences() -> None:
    for sentences in zip(*((kind.why_job_waits, kind.why_no_offer) for kind in FILTERS.values()), strict=True):
        assert all(sentences)
        assert len(set(sentences)) == len(FILTERS) == len(EligibilityFilter)


@pytest.mark.parametrize("path", PATHS)
def test_couriers_behind_others_in_the_queue_count_for_the_queue(path) -> None:
    problem = pair(path)
    zones = np.zeros(1 + OTHERS, np.int64)
    ranks = np.zeros(1 + OTHERS, np.int64)
    ranks[0] = 9
    latitude = problem.couriers.latitude.copy()
    latitude[-1] = LATITUDE
    problem = with_couriers(problem, queue_zone=zones, queue_rank=ranks, latitude=latitude)
    queued = with_jobs(problem, queue_zone=np.zeros(1, np.int64))
    candidates = find_eligible_pairs(queued)
    # Of the couriers before the one in question, only the last is in reach.
    assert candidates.courier.tolist() == [OTHERS]
    assert removed_from(queued) == {EligibilityFilter.QUEUE: 1, EligibilityFilter.REACH: OTHERS - 1}


@pytest.mark.parametrize("path", PATHS)
def test_couriers_beyond_the_nearest_candidates_count_for_the_nearest_filter(path) -> None:
    problem = replace(pair(path), candidates_per_job=1)
    latitude = problem.couriers.latitude.copy()
    latitude[-1] = LATITUDE
    found = removed_from(with_couriers(problem, latitude=latitude))
    assert found[EligibilityFilter.NEAREST] + found.get(EligibilityFilter.REACH, 0) == OTHERS


@pytest.mark.parametrize("path", PATHS)
def test_couriers_who_are_not_checked_in_time_count_as_truncated(path) -> None:
    problem = replace(pair(path), candidates_per_job=1, budget_s=0.0)
    latitude = np.full(1 + OTHERS, LATITUDE)
    latitude[0] += NEAR
    ended = np.full(1 + OTHERS, -1.0)
    ended[0] = np.inf
    found = removed_from(with_couriers(problem, latitude=latitude, shift_left_s=ended))
    assert found.keys() == {EligibilityFilter.SHIFT_END, EligibilityFilter.TRUNCATED}
    assert found[EligibilityFilter.SHIFT_END] + found[EligibilityFilter.TRUNCATED] == 1 + OTHERS


def test_a_full_vehicle_counts_for_its_capacity_and_not_for_its_arrival() -> None:
    plans = rider_aboard(1 + OTHERS, 0, riders=3, to=LATITUDE + FAR)
    problem = replace(with_couriers(pair("under way"), plans=plans), sharing=Sharing(insertion=Insertion.INSERT))
    assert removed_from(problem) == {EligibilityFilter.REACH: OTHERS, EligibilityFilter.CAPACITY: 1}
