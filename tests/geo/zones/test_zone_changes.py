"""Operators read how new zones differ from those in force."""

import json

from geo.zones.geojson import zones_from_geojson
from geo.zones.zone_set import ZoneSet, describe_zone_changes


def zones(*features: tuple[str, float, dict[str, object]]) -> ZoneSet:
    """Return square zones at the equator, each with its name, side in degrees and properties."""
    return zones_from_geojson(
        json.dumps(
            {
                "type": "FeatureCollection",
                "features": [
                    {
                        "type": "Feature",
                        "properties": {"name": name, **properties},
                        "geometry": {
                            "type": "Polygon",
                            "coordinates": [[[0, 0], [side, 0], [side, side], [0, side], [0, 0]]],
                        },
                    }
                    for name, side, properties in features
                ],
            }
        )
    )


def test_equal_zones_have_no_changes() -> None:
    both = ("centre", 0.1, {"class": "centre"}), ("airport", 0.2, {"rule": "queue"})
    assert describe_zone_changes(zones(*both), zones(*reversed(both))) == []


def test_each_change_is_a_sentence() -> None:
    before = zones(("centre", 0.1, {}), ("harbour", 0.1, {"rule": "no_entry"}), ("old", 0.1, {}))
    after = zones(
        ("centre", 0.2, {"rule": "surge_override", "multiplier": 1.5, "class": "centre"}),
        ("harbour", 0.1, {"rule": "no_entry", "vehicles": ["car"]}),
        ("airport", 0.1, {"rule": "queue"}),
    )
    assert describe_zone_changes(before, after) == [
        "changes 'centre': rule service area becomes surge override, multiplier 1 becomes 1.5, class none becomes "
        "centre, shape: 124 km² becomes 495 km²",
        "changes 'harbour': other vehicles are barred",
        "adds 'airport', queue, 124 km²",
        "removes 'old', service area, 124 km²",
    ]


def test_zones_with_the_same_name_are_compared_in_their_order() -> None:
    assert describe_zone_changes(zones(("a", 0.1, {}), ("a", 0.2, {})), zones(("a", 0.1, {}))) == [
        "removes 'a', service area, 495 km²"
    ]
