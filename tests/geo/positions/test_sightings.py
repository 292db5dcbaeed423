"""A person can be at a place only if there is time to travel there from the last sighting and on to the next."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from geo.positions.presence import Reach, Sightings, find_first_possible_us, remove_outliers

SECOND = 1_000_000
# Positions are x and y in metres, so that distances are easy to check.
REACH = Reach(10.0, 0.0, planar=True)
ROWS = st.lists(st.tuples(st.integers(0, 2_000), st.integers(-5_000, 5_000), st.integers(-5_000, 5_000)), max_size=12)


def seen(*rows: tuple[int, float, float]) -> Sightings:
    """Return sightings from rows of seconds, x and y."""
    ordered = sorted(rows)
    times, xs, ys = (np.array([row[place] for row in ordered], float) for place in range(3))
    return Sightings((times * SECOND).astype(np.int64), xs, ys)


def first_s(rows: Sightings, from_s: int, until_s: int, reach: Reach = REACH) -> float:
    return find_first_possible_us(rows, 0.0, 0.0, from_s * SECOND, until_s * SECOND, reach) / SECOND


def test_a_place_is_reached_after_the_way_from_the_last_sighting() -> None:
    assert first_s(seen((100, 1_000.0, 0.0)), 120, 900) == 200
    assert first_s(seen((100, 1_000.0, 0.0)), 350, 900) == 350
    assert first_s(seen((100, 1_000.0, 0.0)), 120, 150) == 150


def test_a_place_is_left_before_the_way_to_the_next_sighting() -> None:
    # At 500 s 2 km away: there before 300 s, or after 700 s.
    assert first_s(seen((500, 0.0, 2_000.0)), 250, 900) == 250
    assert first_s(seen((500, 0.0, 2_000.0)), 301, 900) == 700


def test_every_time_is_possible_without_sightings_and_within_their_error() -> None:
    assert first_s(Sightings.none(), 5, 900) == 5
    assert first_s(seen((100, 250.0, 0.0)), 100, 900, Reach(10.0, 300.0, planar=True)) == 100


def test_a_single_wrong_position_does_not_count() -> None:
    path = [(second, 100.0, 0.0) for second in range(0, 600, 60)]
    stray = seen(*path[:4], (215, 4_000.0, 4_000.0), *path[4:])
    assert remove_outliers(stray, REACH).times_us.tolist() == seen(*path).times_us.tolist()
    assert first_s(remove_outliers(stray, REACH), 215, 900) < first_s(stray, 215, 900)


@given(rows=ROWS, from_s=st.integers(0, 2_000), until_s=st.integers(0, 2_000))
def test_no_time_before_the_first_possible_one_is_possible(rows, from_s, until_s) -> None:
    found_s = first_s(seen(*rows), from_s, max(from_s, until_s))

    def possible(at_s: float) -> bool:
        return all(np.hypot(x, y) <= 10.0 * abs(at_s - second) + 1e-3 for second, x, y in rows)

    assert from_s <= found_s <= max(from_s, until_s)
    if found_s < max(from_s, until_s):
        assert possible(found_s)
    # No time in the excluded interval is possible, except its two ends.
    between = np.linspace(from_s, found_s, 50)[1:-1] + 1e-2
    assert not any(possible(at_s) for at_s in between if at_s < found_s - 1e-2)
