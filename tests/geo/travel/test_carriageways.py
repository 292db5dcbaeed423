"""A moving car's fix lands on its own carriageway, and on no other, within a bounded table."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from geo.positions.headings import Headings
from geo.positions.live_index import PositionUpdates
from geo.travel.roads.carriageways import STREET, Carriageways, place_markers
from tests.support.kit import north

EAST = 90.0
WEST = 270.0


def way(north_m: float, *easts_m: float) -> np.ndarray:
    return np.array([north(north_m, east_m) for east_m in easts_m])


def number_eastbound(_middles: np.ndarray, headings: np.ndarray) -> np.ndarray:
    return np.where(headings < 180, np.arange(headings.size), STREET)


# A motorway runs east, 25 m from a two-way street.
ROADS = Carriageways(place_markers([way(25, 0, 2000)], [way(0, 0, 2000)], number_eastbound))


@pytest.mark.parametrize(
    ("north_m", "heading", "speed_mps", "is_moved"),
    [
        pytest.param(28, EAST, 25, True, id="on the motorway"),
        pytest.param(10, EAST, 25, True, id="fast, with a fix nearer to the street"),
        pytest.param(15, EAST, 6, False, id="slow, with a fix nearer to the motorway"),
        pytest.param(20, WEST, 25, False, id="against its direction"),
        pytest.param(25, np.nan, np.nan, False, id="parked below it"),
        pytest.param(90, EAST, 25, False, id="far from it"),
    ],
)
def test_only_a_car_that_drives_along_a_motorway_is_moved_onto_it(north_m, heading, speed_mps, is_moved) -> None:
    fix = np.array([north(north_m, 1000)])
    (moved,) = ROADS.snap(fix, np.array([heading]), np.array([speed_mps]), lambda _, near: near[..., 0] * np.nan)

    assert ROADS.find_heading(*moved) == (pytest.approx(EAST, abs=1) if is_moved else None)
    assert (ROADS.find_row(*moved) != STREET) == is_moved
    assert ROADS.find_rows(moved[:1], moved[1:]).tolist() == [ROADS.find_row(*moved)]


@given(lengths_m=st.lists(st.integers(20, 3000), min_size=1, max_size=12), limit=st.integers(6, 40))
def test_any_network_stays_within_the_limit_on_stretches(lengths_m, limit) -> None:
    asked = []

    def find_rows(middles: np.ndarray, headings: np.ndarray) -> np.ndarray:
        asked.append(len(middles))
        return number_eastbound(middles, headings)

    ways = [way(200 * index, 0, length_m) for index, length_m in enumerate(lengths_m)]
    markers = place_markers(ways, [way(-200, 0, 100)], find_rows, limit)
    assert 2 <= sum(asked) <= limit
    assert (markers.rows != STREET).any()


@pytest.mark.parametrize(
    ("easts_m", "every_s", "expected"),
    [((0, 100), 5, (EAST, 20)), ((0, 20, 40, 60), 5, (EAST, 4)), ((0, 100, 110, 95, 105), 30, (np.nan, np.nan))],
    ids=["fast", "crawling", "stopped"],
)
def test_a_heading_needs_recent_movement_beyond_the_gps_error(easts_m, every_s, expected) -> None:
    headings = Headings()
    for index, east_m in enumerate(easts_m):
        row = (1, *north(0, east_m), 1000 * every_s * index)
        headings.observe(PositionUpdates(*(np.array([value]) for value in row)), np.array([1]))
    assert np.ravel(headings.get(np.array([1]))) == pytest.approx(expected, abs=0.2, nan_ok=True)
