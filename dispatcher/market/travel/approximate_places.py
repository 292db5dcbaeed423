"""Calculate the approximate stop locations that a courier sees before accepting a job."""

from math import atan2, cos, hypot, radians, tau

from dispatcher.market.state.market import MarketState
from geo.positions.cells import AREA_RESOLUTION, cell_at, cell_centre
from geo.travel.models import Planar, scalar_great_circle_m
from geo.units import Point
from gig.v1 import pb

# A stop can be about this far from its area's centre, so the direction to any closer centre would be misleading.
NEAR_M = 1500
DIRECTIONS = pb.Direction.values()[1:]


def fill_rough_place(place: pb.RoughPlace, state: MarketState, pickup: Point, stop: Point) -> None:
    """Fill in a stop's zone and area. Direction and distance refer to the area's centre, to hide the exact location."""
    if state.zones.zones:
        place.zone = state.zones.area_name(*stop) or ""

    if isinstance(state.travel, Planar):  # coordinates are in metres
        centre = round(stop[0], -3), round(stop[1], -3)
        east = centre[1] - pickup[1]
        metres = hypot(centre[0] - pickup[0], east)
    else:
        centre = cell_centre(cell_at(*stop, AREA_RESOLUTION))
        east = ((centre[1] - pickup[1] + 180) % 360 - 180) * cos(radians(pickup[0]))
        metres = scalar_great_circle_m(*pickup, *centre)

    place.centre.latitude, place.centre.longitude = centre
    if metres >= NEAR_M:
        turns = atan2(east, centre[0] - pickup[0]) / tau
        place.direction = DIRECTIONS[round(turns * len(DIRECTIONS))]
        place.distance_km = round(metres / 1000)
