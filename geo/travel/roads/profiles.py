"""Read the tags of OpenStreetMap for a means of travel: where it may go, in which direction and how fast.

The tags are described in the OpenStreetMap wiki, under Key:highway, Key:access, Key:oneway, Key:maxspeed, Key:barrier
and Relation:restriction.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

Tags = Mapping[str, str]

CLOSED = frozenset({"no", "private", "agricultural", "forestry", "emergency", "military", "psv", "bus", "use_sidepath"})
FORWARD, BACKWARD = frozenset({"yes", "true", "1"}), frozenset({"-1", "reverse"})
# Traffic moves at this share of a speed limit, because it slows down at junctions and in bends.
SHARE_OF_LIMIT = 0.8
SPEED_LIMIT = re.compile(r"(\d{1,3}(?:\.\d+)?) ?(mph|km/h)?")
KMH_PER_MPH = 1.609344
SLOWEST_KMH = 3.0
WALKING_KMH = 5.0


@dataclass(frozen=True, slots=True)
class Profile:
    """A means of travel.

    - ``modes``: its keys in access tags, the most specific first.
    - ``speeds_kmh``: its speed on each class of highway that it may use by default.
    - ``permitted_kmh``: its speed on other classes, if a tag permits it there; 0 if it never uses them.
    - ``barriers``: the kinds of barrier that stop it by default.
    - ``is_vehicle``: whether one-way streets and turn restrictions apply.
    - ``top_kmh``: its top speed. If this is above 0, speed limits determine its speed.
    """

    modes: tuple[str, ...]
    speeds_kmh: Mapping[str, float]
    barriers: frozenset[str]
    permitted_kmh: float = 0.0
    is_vehicle: bool = True
    top_kmh: float = 0.0

    def speeds(self, tags: Tags) -> tuple[float, float]:
        """Return km/h along a way and against it; 0 for a closed direction."""
        highway = tags.get("highway", "")
        usual = self.speeds_kmh.get(highway, 0.0)
        if not usual and highway not in UNBUILT and self.modes[0] in tags:
            usual = self.permitted_kmh
        if not usual or self._access(tags) in CLOSED or (self.is_vehicle and tags.get("area") == "yes"):
            return 0.0, 0.0
        forward, backward = self._directions(tags)
        return forward * self._speed(tags, "forward", usual), backward * self._speed(tags, "backward", usual)

    def is_stopped_by(self, tags: Tags) -> bool:
        """Return whether a node with the tag ``barrier`` cannot be passed."""
        access = self._access(tags)
        return access in CLOSED if access else tags.get("barrier") in self.barriers

    def restriction(self, tags: Tags) -> str:
        """Return the rule of a turn restriction, such as "no_left_turn"; empty if it does not apply."""
        excepted = {mode.strip() for mode in tags.get("except", "").split(";")}
        if not self.is_vehicle or excepted.intersection(self.modes):
            return ""
        rule = _first(tags, *(f"restriction:{mode}" for mode in self.modes), "restriction")
        return rule if rule.startswith(("no_", "only_")) and not rule.endswith("_on_red") else ""

    def _access(self, tags: Tags) -> str:
        return _first(tags, *self.modes, "access")

    def _directions(self, tags: Tags) -> tuple[bool, bool]:
        one_way = _first(tags, *(f"oneway:{mode}" for mode in self.modes))
        if self.is_vehicle and not one_way:
            is_implied = tags.get("junction") in ("roundabout", "circular") or tags.get("highway") == "motorway"
            one_way = tags.get("oneway", "yes" if is_implied else "no")
        if one_way == "reversible":  # its direction depends on the hour
            return False, False
        return one_way not in BACKWARD, one_way not in FORWARD

    def _speed(self, tags: Tags, direction: str, usual: float) -> float:
        limit = SPEED_LIMIT.fullmatch(_first(tags, f"maxspeed:{direction}", "maxspeed")) if self.top_kmh else None
        if limit is None or not float(limit[1]):
            return usual
        kmh = float(limit[1]) * (KMH_PER_MPH if limit[2] == "mph" else 1.0)
        return min(max(kmh * SHARE_OF_LIMIT, SLOWEST_KMH), self.top_kmh)


def _first(tags: Tags, *keys: str) -> str:
    """Return the value of the first key that the tags have; empty if they have none."""
    return next((tags[key] for key in keys if key in tags), "")


UNBUILT = frozenset({"construction", "proposed", "abandoned", "razed"})
_CAR_KMH = {
    "motorway": 95.0,
    "motorway_link": 50.0,
    "trunk": 75.0,
    "trunk_link": 40.0,
    "primary": 55.0,
    "primary_link": 30.0,
    "secondary": 50.0,
    "secondary_link": 30.0,
    "tertiary": 40.0,
    "tertiary_link": 25.0,
    "unclassified": 30.0,
    "residential": 25.0,
    "service": 15.0,
    "living_street": 10.0,
}
_STREETS = [highway for highway in _CAR_KMH if not highway.startswith(("motorway", "trunk"))]
_WALLS = frozenset({"wall", "fence"})
_POSTS = frozenset({"bollard", "block", "jersey_barrier", "chain", "cycle_barrier", "bus_trap", "planter"})
_FOOTWAYS = ("footway", "pedestrian", "path", "track", "steps")

PROFILES = {
    "car": Profile(
        ("motorcar", "motor_vehicle", "vehicle"), _CAR_KMH, _WALLS | _POSTS | {"stile", "turnstile"}, top_kmh=130.0
    ),
    "bicycle": Profile(
        ("bicycle", "vehicle"),
        # Cyclists push their bicycles on ways for pedestrians.
        dict.fromkeys([*_STREETS, "cycleway"], 15.0)
        | {"path": 12.0, "track": 12.0, "footway": WALKING_KMH, "pedestrian": WALKING_KMH},
        _WALLS | {"stile", "turnstile"},
        permitted_kmh=12.0,
    ),
    "foot": Profile(
        ("foot",),
        dict.fromkeys([*_STREETS, *_FOOTWAYS], WALKING_KMH),
        _WALLS,
        permitted_kmh=WALKING_KMH,
        is_vehicle=False,
    ),
}
