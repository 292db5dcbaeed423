"""Small errors of geometries are repaired and reported, and no repair changes a zone."""

import math

import pytest
import shapely
from hypothesis import given
from hypothesis import strategies as st

from geo.zones.documents import ZoneError
from geo.zones.geojson import zones_from_geojson, zones_from_log
from tests.support.zones import CHANGES, SQUARE, TRIFLES, collection, feature, square


@pytest.mark.parametrize("parts", TRIFLES.values(), ids=TRIFLES)
def test_small_errors_are_repaired_and_reported(parts: list) -> None:
    zones = zones_from_geojson(collection(square(0, 0, 1, name="sound"), feature(*parts)))
    (repair,) = zones.repairs
    assert repair.startswith("feature 1 (city): repaired: ")
    drawn = zones.zones[1].polygon
    assert drawn.is_valid
    assert drawn.area == pytest.approx(0.01, rel=1e-4)
    kept = zones_from_log(zones.document)
    assert kept.zones[1].polygon.equals(drawn)
    assert zones_from_geojson(zones.document).repairs == ()


@pytest.mark.parametrize("parts", CHANGES.values(), ids=CHANGES)
def test_a_repair_that_changes_the_area_is_refused(parts: list) -> None:
    with pytest.raises(ZoneError, match=r"feature 0 \(city\): invalid: .*a repair changes its area by"):
        zones_from_geojson(collection(feature(*parts)))


def test_a_hole_that_shares_an_edge_with_the_shell_is_repaired() -> None:
    hole = [[7, 50.04], [7, 50.06], [7.03, 50.06], [7.03, 50.04], [7, 50.04]]
    zones = zones_from_geojson(collection(feature([SQUARE, hole])))
    assert len(zones.repairs) == 1
    assert zones.zones[0].polygon.area == pytest.approx(0.01 - 0.0006, rel=1e-9)


def test_an_outer_ring_inside_another_is_refused_with_advice() -> None:
    with pytest.raises(ZoneError, match="make it a hole of that polygon, or leave it out"):
        zones_from_geojson(collection(feature(*CHANGES["a shell in a shell"])))


@given(corners=st.lists(st.tuples(st.integers(0, 6), st.integers(0, 6)), min_size=4, max_size=9))
def test_a_repair_changes_the_area_by_less_than_a_ten_thousandth(corners: list[tuple[int, int]]) -> None:
    """Any ring on a small grid is valid, repaired within the bound, or refused."""
    ring = [[7 + x / 10, 50 + y / 10] for x, y in [*corners, corners[0]]]
    drawn = shapely.polygons(ring)
    try:
        zones = zones_from_geojson(collection(feature([ring])))
    except ZoneError:
        assert not drawn.is_valid or drawn.area == 0
        return
    (zone,) = zones.zones
    assert zone.polygon.is_valid
    assert zone.polygon.area == pytest.approx(drawn.area, rel=1e-4)
    assert bool(zones.repairs) == (not drawn.is_valid)


def test_lines_drawn_back_and_forth_are_repaired() -> None:
    """Some published zones contain a ring that goes to and fro between few points, or a line drawn twice."""
    to_and_fro = [[8, 50], [8, 50.1]] * 200
    line = [[7.05 + 0.01 * math.sin(step), 50 - step * 1e-4] for step in range(1_000)]
    drawn = [SQUARE[0], *line, *line[::-1], *SQUARE[1:]]
    zones = zones_from_geojson(collection(feature([drawn], [to_and_fro])))
    assert len(zones.repairs) == 1
