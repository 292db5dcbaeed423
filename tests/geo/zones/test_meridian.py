"""A zone across the antimeridian must be split there, and a zone around the globe is read."""

from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from geo.zones.documents import ZoneError
from geo.zones.geojson import zones_from_geojson, zones_from_log
from tests.support.zones import collection, membership

WORLD = [[-180, -90], [180, -90], [180, 90], [-180, 90], [-180, -90]]


def zone(*rings: list[list[float]], **properties: str) -> dict[str, Any]:
    return {
        "type": "Feature",
        "properties": {"name": "zone", **properties},
        "geometry": {"type": "Polygon", "coordinates": list(rings)},
    }


def box(west: float, south: float, east: float, north: float, steps: int = 1) -> list[list[float]]:
    """Return a counterclockwise box with ``steps`` steps along each parallel and longitudes from -180 to 180."""
    along = np.linspace(west, east, steps + 1).tolist()
    ring = [[lng, south] for lng in along] + [[lng, north] for lng in along[::-1]]
    return [[lng if -180 <= lng <= 180 else lng - 360 * np.sign(lng), lat] for lng, lat in [*ring, ring[0]]]


@given(
    west=st.integers(-179, 178),
    width=st.integers(1, 29),
    south=st.integers(-89, 60),
    height=st.integers(1, 29),
    steps=st.integers(1, 4),
    clockwise=st.booleans(),
    hole=st.booleans(),
)
def test_a_box_contains_the_same_points_at_any_longitude(
    west: int, width: int, south: int, height: int, steps: int, clockwise: bool, hole: bool
) -> None:
    width = min(width, 180 - west)
    rings = [box(west, south, west + width, south + height, steps)]
    if hole:
        rings.append(box(west + width / 4, south + height / 4, west + width / 2, south + height / 2))
    if clockwise:
        rings = [ring[::-1] for ring in rings]
    zones = zones_from_geojson(collection(zone(*rings)))
    x = np.array([0.9, 0.3, 0.3, -0.1, 1.1])
    y = np.array([0.9, 0.3, 0.9, 0.5, 0.5])
    lng = west + x * width
    lat = np.clip(south + y * height, -90, 90)
    assert membership(zones, lat, lng).tolist() == [[True, not hole, True, False, False]]
    assert membership(zones_from_log(zones.document), lat, lng).tolist() == [[True, not hole, True, False, False]]


@pytest.mark.parametrize(
    "ring",
    [
        WORLD,
        WORLD[::-1],
        [[-180, -90], [0, -90], [180, -90], [180, 90], [0, 90], [-180, 90], [-180, -90]],
        [[-180, -90], [-60, -90], [60, -90], [180, -90], [180, 90], [-180, 90], [-180, -90]],
        box(-180, -90, 180, 90, steps=36),
    ],
)
@pytest.mark.parametrize("read", [zones_from_geojson, lambda text: zones_from_log(zones_from_geojson(text).document)])
def test_the_whole_world_is_a_zone(ring: list, read: Any) -> None:
    zones = read(collection(zone(ring)))
    points = np.array([[0, 0], [51, 7], [-41, 174], [64, -179.9], [10, 180], [10, -180], [90, 0], [-90, 33]], float).T
    assert membership(zones, *points).all()


def test_a_band_around_the_globe_contains_every_longitude() -> None:
    zones = zones_from_geojson(collection(zone(box(-180, -40, 180, 40))))
    assert [bool(zones.at(lat, lng)) for lat, lng in ((0, 170), (0, -180), (39, 0), (41, 0))] == [1, 1, 1, 0]


@pytest.mark.parametrize(
    "ring",
    [
        box(179, 0, 181, 2),
        box(179, 0, 181, 2)[::-1],
        box(170, 0, 190, 10, steps=2),
        box(-100, 0, 100, 10),
        box(-100, -50, 100, 50, steps=20),
        [[179, 0], [181, 0], [181, 2], [179, 2], [179, 0]],
        [[-181, 0], [-179, 0], [-179, 2], [-181, 2], [-181, 0]],
        [[170, 0], [-180, 0], [-180, 10], [170, 10], [170, 0]],
        [[170, 0], [180, 0], [-180, 0], [-170, 0], [-170, 10], [-180, 10], [180, 10], [170, 10], [170, 0]],
        [[-180, 60], [-60, 70], [60, 50], [180, 60], [-180, 60]],
    ],
)
def test_a_ring_that_may_cross_the_antimeridian_is_refused_with_the_advice_to_split_it(ring: list) -> None:
    with pytest.raises(ZoneError, match=r"feature 0 \(zone\): .*split the zone at 180 degrees"):
        zones_from_geojson(collection(zone(ring)))


def test_a_zone_that_is_split_at_the_antimeridian_contains_both_sides() -> None:
    parts = [[box(179, 0, 180, 2)], [box(-180, 0, -179, 2)], [box(-1, 0, 1, 2)]]
    feature = zone() | {"geometry": {"type": "MultiPolygon", "coordinates": parts}}
    for zones in (made := zones_from_geojson(collection(feature)), zones_from_log(made.document)):
        inside = [bool(zones.at(1.0, lng)) for lng in (-179.5, 179.5, -180.0, 180.0, 0.5, 5.0, 170.0)]
        assert inside == [True, True, True, True, True, False, False]
