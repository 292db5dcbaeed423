"""GeoJSON documents of zones."""

import json

import numpy as np

from geo.units import Bools, Floats
from geo.zones.zone_set import ZoneSet


def square(west: float, south: float, size: float, **properties: str) -> dict:
    ring = [[west, south], [west + size, south], [west + size, south + size], [west, south + size], [west, south]]
    return {"type": "Feature", "properties": properties, "geometry": {"type": "Polygon", "coordinates": [ring]}}


def collection(*features: dict) -> str:
    return json.dumps({"type": "FeatureCollection", "features": list(features)})


CITY = square(0, 0, 10, name="city")
STATION = square(4, 4, 1, name="station", rule="no_pickup")


def grid(count: int, side: int = 100, step: float = 0.01, **properties: str) -> list[dict]:
    """Return squares side by side that share no point."""
    return [
        square(step * (index % side), step * (index // side), step / 2, name=f"z{index}", **properties)
        for index in range(count)
    ]


SQUARE = square(7, 50, 0.1)["geometry"]["coordinates"][0]


def feature(*parts: list) -> dict:
    return CITY | {"geometry": {"type": "MultiPolygon", "coordinates": list(parts)}}


def spiked(at: float, length: float) -> list[list[float]]:
    """Return the square with a spike of no width on its southern side."""
    foot = [7 + 0.1 * at, 50.0]
    return [SQUARE[0], foot, [foot[0], 50.0 - length], foot, *SQUARE[1:]]


TRIFLES = {
    "a ring of two points": [[SQUARE], [[[8, 50], [8, 50.1]]]],
    "a hole of no area": [[SQUARE, [[7.02, 50.02], [7.03, 50.03], [7.02, 50.02], [7.02, 50.02]]]],
    "a part of no area": [[SQUARE], [[[8, 50], [8.1, 50.1], [8, 50], [8, 50]]]],
    "a spike": [[spiked(0.5, 0.01)]],
    "a loop of a centimetre": [
        [[*SQUARE[:1], [7.05, 50], [7.0500001, 49.9999999], [7.05, 49.9999999], [7.0500001, 50], *SQUARE[1:]]]
    ],
    "a hole beside the shell's border": [[SQUARE, [[7.1, 50.02], [7.1, 50.02001], [7.10001, 50.02], [7.1, 50.02]]]],
}
CHANGES = {
    "a bow": [[[[0, 0], [1, 1], [1, 0], [0, 1], [0, 0]]]],
    "a shell in a shell": [[SQUARE], [square(7.02, 50.02, 0.02)["geometry"]["coordinates"][0]]],
    "two shells that overlap": [[SQUARE], [square(7.05, 50.05, 0.1)["geometry"]["coordinates"][0]]],
    "the same shell twice": [[SQUARE], [SQUARE]],
    "a hole outside": [[SQUARE, square(8, 50, 0.05)["geometry"]["coordinates"][0]]],
}


def membership(zones: ZoneSet, latitudes: Floats, longitudes: Floats) -> Bools:
    """Return a mask of the points inside each zone, shape (zones, n). The names of the zones must differ."""
    return np.array([zones.inside(zone.name, latitudes, longitudes) for zone in zones.zones])
