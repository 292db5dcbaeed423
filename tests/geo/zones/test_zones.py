"""Zones accept and refuse jobs by their polygons and rules."""

import numpy as np
import pytest

from geo.zones.documents import ZoneError
from geo.zones.geojson import zones_from_geojson
from tests.support.zones import CITY, STATION, collection, membership, square


def test_a_market_without_zones_serves_the_world() -> None:
    assert zones_from_geojson("").find_refusal(51.0, 7.0, "pickup") is None


def test_outside_the_service_area_is_refused() -> None:
    zones = zones_from_geojson(collection(CITY))
    assert zones.find_refusal(5, 5, "pickup") is None
    assert zones.find_refusal(5, 11, "dropoff") == "lies outside the service area"


def test_a_no_pickup_zone_refuses_pickups_only_and_is_named() -> None:
    zones = zones_from_geojson(collection(CITY, STATION))
    assert "station" in zones.find_refusal(4.5, 4.5, "pickup")
    assert zones.find_refusal(4.5, 4.5, "dropoff") is None


def test_a_hole_is_outside() -> None:
    holed = square(0, 0, 10, name="ring")
    holed["geometry"]["coordinates"].append([[4, 4], [4, 6], [6, 6], [6, 4], [4, 4]])
    zones = zones_from_geojson(collection(holed))
    assert zones.find_refusal(5, 5, "pickup") is not None
    assert zones.area_name(1, 1) == "ring"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "not JSON"),
        ("[]", "FeatureCollection"),
        (collection({"type": "Point"}), "feature 0"),
        (collection(CITY, square(0, 0, 1, name="odd", rule="nowhere")), r"feature 1 \(odd\): the rule"),
        (collection({"type": "Feature", "geometry": {"type": "Point", "coordinates": [0, 0]}}), "must be a Polygon"),
        (
            collection(
                {
                    "type": "Feature",
                    "properties": {"name": "bow"},
                    "geometry": {"type": "Polygon", "coordinates": [[[0, 0], [1, 1], [1, 0], [0, 1], [0, 0]]]},
                }
            ),
            r"feature 0 \(bow\).*Self-intersection",
        ),
        (collection({"type": "Feature", "properties": None, "geometry": None}), "feature 0"),
    ],
)
def test_a_faulty_zone_is_refused_with_its_feature_and_fault(text: str, message: str) -> None:
    with pytest.raises(ZoneError, match=message):
        zones_from_geojson(text)


def test_many_points_together_are_in_the_same_zones_as_one_by_one() -> None:
    hole = {**square(0, 0, 10, name="ring"), "geometry": {"type": "Polygon", "coordinates": [
        square(0, 0, 10)["geometry"]["coordinates"][0], square(3, 3, 4)["geometry"]["coordinates"][0]]}}  # fmt: skip
    islands = {"type": "MultiPolygon", "coordinates": [
        square(20, 0, 2)["geometry"]["coordinates"], square(24, 0, 2)["geometry"]["coordinates"]]}  # fmt: skip
    zones = zones_from_geojson(collection(hole, {**square(0, 0, 1, name="islands"), "geometry": islands}, STATION))
    rng = np.random.default_rng(4)
    latitudes = rng.uniform(-1, 11, 100_000)
    longitudes = rng.uniform(-1, 27, 100_000)
    member = membership(zones, latitudes, longitudes)
    assert member.shape == (3, 100_000)
    for index in rng.integers(0, 100_000, 300).tolist():
        alone = [zone.name for zone in zones.at(latitudes[index], longitudes[index])]
        assert [zone.name for zone, inside in zip(zones.zones, member[:, index], strict=True) if inside] == alone


def test_queues_and_overrides_are_found_by_place() -> None:
    queue = square(0, 0, 2, name="airport", rule="queue")
    surge = square(1, 1, 2, name="match", rule="surge_override")
    surge["properties"]["multiplier"] = 1.8
    zones = zones_from_geojson(collection(queue, surge))
    assert zones.find_queue_indices(np.array([0.5, 2.5, 9.0]), np.array([0.5, 2.5, 9.0])).tolist() == [0, -1, -1]
    assert (zones.find_queue_index(0.5, 0.5), zones.find_queue_index(9.0, 9.0)) == (0, -1)
    assert (zones.surge_override(2.5, 2.5), zones.surge_override(0.5, 0.5)) == (1.8, None)
