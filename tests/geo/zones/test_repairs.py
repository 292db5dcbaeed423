"""Small errors of geometries are repaired and reported, and no repair changes a zone."""

from __future__ import annotations

import json
import math

import numpy as np
import pytest
import shapely
from hypothesis import given, settings
from hypothesis import strategies as st

from geo.zones import repairs, rings
from geo.zones.documents import ZoneError
from geo.zones.geojson import zones_from_geojson, zones_of_log
from tests.support.zones import CHANGES, SQUARE, TRIFLES, collection, feature, spiked, square


@pytest.mark.parametrize("parts", TRIFLES.values(), ids=TRIFLES)
def test_small_errors_are_repaired_and_reported(parts: list) -> None:
    zones = zones_from_geojson(collection(square(0, 0, 1, name="sound"), feature(*parts)))
    (repair,) = zones.repairs
    assert repair.startswith("feature 1 (city): repaired: ")
    drawn = zones.zones[1].polygon
    assert drawn.is_valid
    assert drawn.area == pytest.approx(0.01, rel=1e-4)
    kept = zones_of_log(zones.document)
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


@settings(max_examples=60, deadline=None)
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


def star(points: int) -> list[list[float]]:
    """Return a ring in which nearly every segment crosses every other."""
    turn = np.arange(points + 1) % points * (points // 2) * 2 * math.pi / points
    return np.column_stack([7 + np.cos(turn), 50 + np.sin(turn)]).tolist()


def knot(points: int) -> list[list[float]]:
    """Return the square with a tiny star in its southern side."""
    tiny = [[7.05 + (x - 7) * 1e-6, 50 + (y - 50) * 1e-6] for x, y in star(points)]
    return [SQUARE[0], *tiny, *SQUARE[1:]]


def nested(rings: int) -> list[list[list[list[float]]]]:
    """Return the square and tiny squares beside it, each inside the next."""
    return [
        [SQUARE],
        *(
            [square(8 - size, 50 - size, 2 * size)["geometry"]["coordinates"][0]]
            for size in (np.arange(1, rings) * 1e-8).tolist()
        ),
    ]


# Without a limit, the repair of each takes from seconds to many minutes.
TANGLES = {
    "a star of 51 points": [[star(51)]],
    "a star of 301 points": [[star(301)]],
    "a star of 4,001 points": [[star(4_001)]],
    "a star beside a square": [[SQUARE], [star(301)]],
    "a knot in a side": [[knot(75)]],
    "a star as a hole": [[SQUARE, star(101)]],
    "nested shells": nested(1_000),
}


@pytest.mark.parametrize("parts", TANGLES.values(), ids=TANGLES)
def test_a_polygon_that_takes_too_long_to_repair_is_refused(parts: list, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repairs.shapely, "make_valid", None)
    with pytest.raises(ZoneError, match="too tangled"):
        zones_from_geojson(collection(feature(*parts)))


@pytest.mark.parametrize("parts", [1, 2])
def test_thousands_of_rings_within_each_other_are_refused(parts: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rings.shapely, "is_valid", None)
    squares = [square(8 - size, 50 - size, 2 * size)["geometry"]["coordinates"][0] for size in np.linspace(1, 2, 3_000)]
    polygons = [squares[::-1]] if parts == 1 else [[one] for one in squares]
    with pytest.raises(ZoneError, match="within each other"):
        zones_from_geojson(collection(feature(*polygons)))


def test_lines_drawn_back_and_forth_are_repaired() -> None:
    """Some published zones contain a ring that goes to and fro between few points, or a line drawn twice."""
    to_and_fro = [[8, 50], [8, 50.1]] * 200
    line = [[7.05 + 0.01 * math.sin(step), 50 - step * 1e-4] for step in range(1_000)]
    drawn = [SQUARE[0], *line, *line[::-1], *SQUARE[1:]]
    zones = zones_from_geojson(collection(feature([drawn], [to_and_fro])))
    assert len(zones.repairs) == 1


def test_repairs_of_a_document_share_one_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repairs, "MAX_POINTS", 20)
    spikes = [square(0, 0, 1) | {"geometry": {"type": "Polygon", "coordinates": [spiked(0.5, 0.01)]}}] * 4
    with pytest.raises(ZoneError) as refused:
        zones_from_geojson(json.dumps({"type": "FeatureCollection", "features": spikes}))
    assert refused.value.count == 2
