"""Estimate the position of an unmapped house from the mapped houses on the same street."""

from collections.abc import Sequence
from typing import NamedTuple

from geo.travel.models import scalar_great_circle_m
from geo.units import Point

# Interpolate between two houses only if they are at most this far apart.
MAX_GAP_M = 500.0
# Otherwise, use a house whose number differs by at most this much, which is about 150 m on most streets.
MAX_DIFFERENCE = 16
# Numbers in the thousands count blocks or metres rather than houses, so they change faster over the same distance.
MAX_DIFFERENCE_OF_THOUSANDS = 100


class House(NamedTuple):
    """A house on a street. ``number`` is the leading digits of its house number."""

    number: int
    area: str
    point: Point


def estimate_house(number: int, houses: Sequence[House]) -> House | None:
    """Interpolate a house or return a close neighbour, preferring the same side of the street. None if none is near."""
    own_side = [house for house in houses if house.number % 2 == number % 2]
    max_difference = MAX_DIFFERENCE if number < 1000 else MAX_DIFFERENCE_OF_THOUSANDS

    for neighbours in (own_side, houses):
        below = max((house for house in neighbours if house.number <= number), default=None)
        above = min((house for house in neighbours if house.number >= number), default=None)
        if below and above and scalar_great_circle_m(*below.point, *above.point) <= MAX_GAP_M:
            share = (number - below.number) / max(above.number - below.number, 1)
            latitude, longitude = (a + share * (b - a) for a, b in zip(below.point, above.point, strict=True))
            return House(number, (above if share > 0.5 else below).area, (latitude, longitude))

    close_houses = [house for house in (*own_side, *houses) if abs(house.number - number) <= max_difference]
    return min(close_houses, key=lambda house: abs(house.number - number), default=None)
