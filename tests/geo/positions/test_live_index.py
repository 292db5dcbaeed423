"""The live index has the newest position of each courier."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from geo.positions.live_index import LiveIndex, PositionUpdates, has_impossible_position
from geo.units import to_e7

# Within one city, so that no position counts as a jump.
POSITION_UPDATE = st.tuples(st.integers(1, 8), st.floats(40.7, 40.71), st.floats(-74.0, -73.99), st.integers(0, 1000))


def columns(rows: list[tuple[int, float, float, int]]) -> PositionUpdates:
    numbers, lats, lngs, times = zip(*rows, strict=True)
    return PositionUpdates(np.array(numbers), np.array(lats, float), np.array(lngs, float), np.array(times))


@given(st.lists(st.lists(POSITION_UPDATE, min_size=1, max_size=20), max_size=5))
def test_the_index_has_the_newest_position_of_each_courier(batches) -> None:
    index = LiveIndex()
    newest = {}
    for batch in batches:
        index.update(columns(batch))
        for number, lat, lng, time in sorted(batch, key=lambda update: update[3]):
            if time >= newest.get(number, (-1,))[0]:
                newest[number] = (time, to_e7(lat), to_e7(lng))
    for number, (time, lat, lng) in newest.items():
        found = index.positions_e7(np.array([number]))
        assert (int(found[0][0]), int(found[1][0])) == (lat, lng)
        assert index.last_ms(number) == time
    assert not index.has_position(np.array([9])).any()


def test_the_index_grows_with_the_numbers() -> None:
    index = LiveIndex()
    index.set_position(100_000, 5, 6, 7)
    assert index.positions_e7(np.array([100_000]))[1][0] == 6


def test_positions_out_of_range_and_nan_are_impossible() -> None:
    rows = [(1, 0.0, 0.0, 0), (1, float("nan"), 0.0, 0), (1, 91.0, 0.0, 0), (1, 0.0, 181.0, 0), (1, 90.0, -180.0, 0)]
    assert has_impossible_position(columns(rows)).tolist() == [False, True, True, True, False]


HERE = (40.70, -74.00)
FAR = (41.70, -74.00)


def moved(index: LiveIndex, *steps: tuple[tuple[float, float], int]) -> list[tuple[int, int]]:
    """Return (stale, jumps) of each position update of one courier."""
    found = [index.update(columns([(1, *position, time_ms)])) for position, time_ms in steps]
    return [(flagged.stale.size, flagged.jumps.size) for flagged in found]


def latitude(index: LiveIndex) -> float:
    return float(index.positions_e7(np.array([1]))[0][0]) / 1e7


def test_a_single_wrong_position_moves_nobody() -> None:
    index = LiveIndex()
    assert moved(index, (HERE, 0), (FAR, 1000), (HERE, 2000)) == [(0, 0), (0, 1), (0, 0)]
    assert latitude(index) == HERE[0]


def test_a_jump_counts_if_the_next_position_confirms_it() -> None:
    index = LiveIndex()
    assert moved(index, (HERE, 0), (FAR, 1000), (FAR, 2000)) == [(0, 0), (0, 1), (0, 0)]
    assert latitude(index) == FAR[0]


def test_a_long_trip_with_enough_time_is_not_a_jump() -> None:
    index = LiveIndex()
    assert moved(index, (HERE, 0), (FAR, 3_600_000)) == [(0, 0), (0, 0)]


def test_late_updates_count_as_stale_and_change_nothing() -> None:
    index = LiveIndex()
    assert moved(index, (HERE, 5000), ((40.701, -74.0), 4000)) == [(0, 0), (1, 0)]
    assert latitude(index) == HERE[0]
