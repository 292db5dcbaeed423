"""The search for failing items finds exactly these items, in a few attempts."""

import asyncio
import math
from collections.abc import Collection
from contextlib import closing
from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from services.worker.dispatch import quarantine
from services.worker.dispatch.quarantine import Search

ITEMS = list(range(64))


class Attempts:
    """An operation that fails if all items of one of the combinations are present."""

    def __init__(self, *combinations: frozenset, limit_s: float = math.inf) -> None:
        self.combinations = combinations
        self.limit_s = limit_s
        self.made: list[tuple] = []

    async def __call__(self, items: tuple) -> None:
        self.made.append(items)
        if any(combination <= set(items) for combination in self.combinations):
            raise OverflowError


def isolate(attempt: Attempts, *sides: list, suspects: Collection = ()) -> Search:
    """Search among one or two kinds of items. Each attempt takes a second of ``attempt.limit_s``."""
    with patch.object(quarantine, "monotonic", lambda: len(attempt.made)):
        search = Search(attempt, suspects, attempt.limit_s)
        run = search.run(*sides) if len(sides) == 1 else search.run_on_pairs(*sides)
        with closing(asyncio.new_event_loop()) as loop:
            loop.run_until_complete(run)
    return search


@given(st.sets(st.sampled_from(ITEMS), max_size=6), st.sets(st.sampled_from(ITEMS), max_size=6))
def test_exactly_the_failing_items_are_left_out(bad, suspects) -> None:
    attempt = Attempts(*(frozenset({item}) for item in bad))
    found = isolate(attempt, ITEMS, suspects=suspects)
    assert set(found.failed) == bad
    assert sorted(found.working) == sorted(set(ITEMS) - bad)
    assert not found.undecided
    assert len(attempt.made) <= 3 + 2 * (len(bad) + len(bad & suspects)) * math.ceil(math.log2(len(ITEMS)))


@given(st.lists(st.sets(st.sampled_from(ITEMS), min_size=2, max_size=3).map(frozenset), max_size=4))
def test_one_item_of_a_failing_combination_is_left_out(combinations) -> None:
    attempt = Attempts(*combinations)
    found = isolate(attempt, ITEMS)
    assert len(found.failed) <= len(combinations)
    assert not any(combination <= set(found.working) for combination in combinations)
    # No item was left out without need.
    for item in found.failed:
        assert any(combination <= {*found.working, item} for combination in combinations)


def test_an_item_that_fails_again_takes_two_attempts() -> None:
    attempt = Attempts(frozenset({7}))
    assert set(isolate(attempt, ITEMS, suspects=[7]).failed) == {7}
    assert len(attempt.made) == 2


def test_a_search_without_time_left_leaves_the_rest_undecided() -> None:
    attempt = Attempts(frozenset({5}), frozenset({60}), limit_s=6)
    found = isolate(attempt, ITEMS)
    assert len(attempt.made) == 6
    assert sorted([*found.working, *found.failed, *found.undecided]) == ITEMS
    assert found.undecided


@given(
    st.integers(1, 12),
    st.integers(1, 12),
    st.sets(st.integers(0, 11), max_size=3),
    st.sets(st.integers(0, 11), max_size=3),
)
def test_a_job_that_fails_with_all_couriers_is_left_out_alone(jobs, couriers, bad_jobs, bad_couriers):
    """The operation fails only for a pair, like the computation of a travel time."""
    ones = [("job", number) for number in range(jobs)]
    others = [("courier", number) for number in range(couriers)]
    bad = {("job", number) for number in bad_jobs} | {("courier", number) for number in bad_couriers}
    pairs = [frozenset({one, other}) for one in ones for other in others if one in bad or other in bad]
    found = isolate(Attempts(*pairs), ones, others)
    if set(ones) - bad and set(others) - bad:
        assert set(found.failed) == bad & {*ones, *others}
    assert not any(pair <= set(found.working) for pair in pairs)
