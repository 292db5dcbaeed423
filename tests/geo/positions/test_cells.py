"""Cached cells equal those of a new look-up."""

import h3.api.basic_int as h3
import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from geo.positions.cells import CellCache, cell_centre, cells_at, is_in_cell


@given(data=st.data())
def test_cached_cells_equal_new_look_ups_while_points_move(data: st.DataObject) -> None:
    cells = CellCache()
    places = np.random.default_rng(data.draw(st.integers(0, 1000))).uniform((40, 8), (40.2, 8.2), (40, 2))
    for _ in range(6):
        resolution = data.draw(st.sampled_from([8, 8, 8, 7]))
        numbers = np.array(data.draw(st.lists(st.integers(0, 39), unique=True, max_size=20)), np.int64)
        places[data.draw(st.integers(0, 39))] += 0.03
        latitude, longitude = places[numbers].reshape(-1, 2).T
        expected = cells_at(latitude, longitude, resolution)
        assert cells.get_cells(numbers, latitude, longitude, resolution).tolist() == expected.tolist()


@given(pentagon=st.integers(0, 11), neighbour=st.integers(0, 11), share=st.floats(0, 0.45), seed=st.integers(0, 1000))
def test_a_cell_contains_exactly_the_points_that_h3_maps_to_it(pentagon, neighbour, share, seed) -> None:
    """The cells lie between pentagons, which includes the edges of H3's icosahedron, where it is most distorted."""
    corners = np.radians([cell_centre(h3.get_pentagons(6)[index]) for index in (pentagon, neighbour)])
    vectors = [(np.cos(north) * np.cos(east), np.cos(north) * np.sin(east), np.sin(north)) for north, east in corners]
    x, y, z = np.array([1 - share, share]) @ vectors
    centre = np.degrees([np.arctan2(z, np.hypot(x, y)), np.arctan2(y, x)])
    cell = h3.latlng_to_cell(*centre, 6)

    latitudes, longitudes = (centre + np.random.default_rng(seed).uniform(-0.06, 0.06, (200, 2))).T
    assert (is_in_cell(latitudes, longitudes, cell) == (cells_at(latitudes, longitudes, 6) == cell)).all()
