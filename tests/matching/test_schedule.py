"""For a few stops all orders are tried. In longer plans, new stops are inserted at every place."""

from itertools import accumulate, pairwise, permutations

import numpy as np
from hypothesis import example, given
from hypothesis import strategies as st

from matching.problem import Insertion
from matching.schedule import MAX_ENUMERATED_STOPS, enumerate_orders


def test_orders_are_all_orders_for_small_sets_and_insertions_beyond() -> None:
    assert len(enumerate_orders(0, (2,), Insertion.INSERT, 0)) == 1
    assert len(enumerate_orders(0, (2, 2), Insertion.INSERT, 0)) == 6
    everything = [row for row in permutations(range(4)) if row.index(2) < row.index(3)]
    assert sorted(map(tuple, enumerate_orders(2, (2,), Insertion.REORDER, 0).tolist())) == sorted(everything)
    assert enumerate_orders(2, (2,), Insertion.APPEND, 0).tolist() == [[0, 1, 2, 3]]
    for row in enumerate_orders(7, (2,), Insertion.INSERT, 2).tolist():
        assert [point for point in row if point < 7] == list(range(7))
        assert row[:2] == [0, 1]
    assert len(enumerate_orders(7, (2,), Insertion.INSERT, 2)) == 6 * 7 // 2


@given(
    accepted=st.integers(0, 60) | st.integers(0, 3000),
    new_stops=st.lists(st.integers(1, 18), min_size=1, max_size=6).map(tuple),
    insertion=st.sampled_from(Insertion),
    frozen=st.integers(0, 20),
)
@example(accepted=39, new_stops=(2, 2, 2), insertion=Insertion.INSERT, frozen=1)
@example(accepted=0, new_stops=(8, 8, 8), insertion=Insertion.APPEND, frozen=0)
@example(accepted=3000, new_stops=(2, 2, 2), insertion=Insertion.APPEND, frozen=0)
@example(accepted=1000, new_stops=(2,) * 500, insertion=Insertion.REORDER, frozen=0)
def test_every_enumeration_is_within_the_limit_and_has_only_valid_orders(
    accepted, new_stops, insertion, frozen
) -> None:
    orders = enumerate_orders(accepted, new_stops, insertion, frozen)
    assert 0 < orders.size <= MAX_ENUMERATED_STOPS
    assert (np.sort(orders) == np.arange(accepted + sum(new_stops))).all()

    fixed = accepted if insertion is Insertion.APPEND else min(frozen, accepted)
    assert (orders[:, :fixed] == np.arange(fixed)).all()
    positions = orders.argsort()
    for start, end in pairwise(accumulate(new_stops, initial=accepted)):
        assert (np.diff(positions[:, start:end]) > 0).all()


def test_too_many_orders_fall_back_to_inserting_the_new_jobs_as_one_tour() -> None:
    orders = enumerate_orders(40, (2, 2, 2), Insertion.INSERT, 1).tolist()
    assert [0, 40, 42, 44, *range(1, 40), 41, 43, 45] in orders  # the new parcels are collected first
    assert [*range(40), 40, 42, 44, 41, 43, 45] in orders
    assert list(range(46)) in orders  # one by one, for a small vehicle
