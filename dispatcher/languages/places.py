"""Format the approximate locations that couriers see in offers."""

from dispatcher.languages import ENGLISH, N_, Language
from gig.v1 import pb

_DIRECTIONS = {
    pb.DIRECTION_UNSPECIFIED: N_("near the pickup"),
    pb.DIRECTION_NORTH: N_("north of the pickup"),
    pb.DIRECTION_NORTH_EAST: N_("north-east of the pickup"),
    pb.DIRECTION_EAST: N_("east of the pickup"),
    pb.DIRECTION_SOUTH_EAST: N_("south-east of the pickup"),
    pb.DIRECTION_SOUTH: N_("south of the pickup"),
    pb.DIRECTION_SOUTH_WEST: N_("south-west of the pickup"),
    pb.DIRECTION_WEST: N_("west of the pickup"),
    pb.DIRECTION_NORTH_WEST: N_("north-west of the pickup"),
}


def format_rough_place(place: pb.RoughPlace, language: Language = ENGLISH) -> str:
    """Format an approximate location, with its zone if any: "Queens, south-east of the pickup"."""
    direction = language.gettext(_DIRECTIONS[place.direction])
    return f"{place.zone}, {direction}" if place.zone else direction
