"""GeoJSON documents of zones."""

from __future__ import annotations

import json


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
