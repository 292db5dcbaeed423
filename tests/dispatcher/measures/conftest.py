"""One busy market for all tests of measures, with a few hours of every kind of event."""

import json
from functools import cache

import pytest

from dispatcher.measures import Reading
from dispatcher.measures.report import compute_reading
from load_tests.simulation.busy_market import CENTRE, BusyMarket
from tests.dispatcher.measures.recomputed import Day
from tests.sizes import Size


def halves() -> str:
    """Return two zones with classes: "north" and "south" of the centre."""
    features = []
    for name, south, north in (("north", CENTRE[0], CENTRE[0] + 0.5), ("south", CENTRE[0] - 0.5, CENTRE[0])):
        west = CENTRE[1] - 0.5
        east = CENTRE[1] + 0.5
        ring = [[west, south], [east, south], [east, north], [west, north], [west, south]]
        geometry = {"type": "Polygon", "coordinates": [ring]}
        properties = {"name": name, "rule": "service_area", "class": name}
        features.append({"type": "Feature", "properties": properties, "geometry": geometry})
    return json.dumps({"type": "FeatureCollection", "features": features})


@cache
def _day(size: Size) -> Day:
    return Day(
        BusyMarket(couriers=size(40, 110), jobs_an_hour=size(400, 900), hours=size(1.2, 3.5), zones=halves()).run()
    )


@pytest.fixture(scope="package")
def day(size: Size) -> Day:
    return _day(size)


@pytest.fixture(scope="package")
def reading(day: Day) -> Reading:
    return compute_reading(day.log)
