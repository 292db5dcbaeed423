"""The areas that a road network's routes avoid: reading them, storing them, and finding what they cut off."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

import numpy as np
import scipy
import shapely

from dispatcher.market.state.rounds import vehicle_mask
from dispatcher.market.travel.speeds import PROFILES
from geo.travel.models import Profile, great_circle_m
from geo.travel.roads.building import Street
from geo.travel.roads.files import RoadsError, get_network_folder
from geo.travel.roads.table import RoadTable
from geo.units import Bools, Floats, Ints, Point, position_keys
from geo.zones.documents import ZoneError, read_document
from geo.zones.geojson import check_no_times, zones_from_geojson
from geo.zones.zone_set import Rule, Zone

# The closed area of each profile, in degrees of longitude and latitude.
Closures = Mapping[Profile, shapely.Geometry]

FILE = "closed.json"
# Any closure cuts off a few dead ends. A part with this many metres of streets is worth a warning.
MIN_CUT_OFF_M = 2000.0
# A zone counts as closed if the closure covers it to within about 10 m.
TOLERANCE_DEGREES = 1e-4
# A zone closes a profile if it bars the profile's first vehicle. A ban on vans alone affects only stops.
_VEHICLE_MASKS = {profile: vehicle_mask([vehicle]) for vehicle, profile in reversed(PROFILES.items())}


def read_closures(file: Path, profiles: Iterable[Profile]) -> Closures:
    """Return the area that a zone file closes to each of these profiles, if any. Raises RoadsError."""
    try:
        zones = zones_from_geojson(read_document(file))
        check_no_times(zones)
    except (OSError, ZoneError) as error:
        raise RoadsError(f"--closed {file}: {error}") from error

    barred = {profile: [zone.polygon for zone in zones.zones if _closes(zone, profile)] for profile in profiles}
    if not any(barred.values()):
        raise RoadsError(
            f'--closed {file}: no zone closes a road. Give each closed area the property "rule": "no_entry", and either'
            ' no "vehicles" or ones that include a prepared profile (car, bicycle or foot)'
        )
    return {profile: shapely.union_all(polygons) for profile, polygons in barred.items() if polygons}


def _closes(zone: Zone, profile: Profile) -> bool:
    return zone.rule is Rule.NO_ENTRY and bool(zone.vehicles & _VEHICLE_MASKS[profile])


def save_closures(closures: Closures, folder: Path) -> None:
    """Record in a network's directory what it was prepared with."""
    areas = {profile.name: shapely.to_wkt(area, rounding_precision=-1) for profile, area in closures.items()}
    (folder / FILE).write_text(json.dumps(areas), "utf-8")


def has_closures(network: Path) -> bool:
    """Return whether a prepared network avoids any area."""
    return (get_network_folder(network) / FILE).exists()


def find_unclosed(zones: Iterable[Zone], table: RoadTable) -> list[Zone]:
    """Return the zones that bar one of a network's profiles, although its routes do not avoid them."""
    file = get_network_folder(table.path) / FILE
    stored = json.loads(file.read_bytes()) if file.exists() else {}
    closed = {
        profile: shapely.from_wkt(stored.get(profile.name, "POLYGON EMPTY")).buffer(TOLERANCE_DEGREES)
        for profile in table.profiles
    }
    return [
        zone
        for zone in zones
        if any(_closes(zone, profile) and not area.covers(zone.polygon) for profile, area in closed.items())
    ]


def describe_closure(streets: Sequence[Street], area: shapely.Geometry, profile: Profile) -> Iterator[str]:
    """Yield a warning for each part of an area that closes no street, and if it cuts some off from the rest."""
    name = profile.name.lower()
    segments = np.concatenate([np.stack([street.positions[:-1], street.positions[1:]], axis=1) for street in streets])
    parts = shapely.get_parts(area)
    lines = np.asarray(shapely.linestrings(np.flip(segments, axis=2)))
    hit_parts, hit_lines = shapely.STRtree(lines).query(parts, predicate="intersects")
    for part in np.delete(parts, hit_parts):
        place = f"{part.centroid.y:.4f}, {part.centroid.x:.4f}"
        yield f"{name}: the closed zone at {place} contains no street. GeoJSON positions are [longitude, latitude]"

    is_closed = np.isin(np.arange(lines.size), hit_lines)
    if is_closed.all():
        yield f"{name}: the closure covers the whole map, so routes have nowhere else to go"
        return

    metres, point = _find_cut_off(segments, is_closed)
    if metres < MIN_CUT_OFF_M:
        return
    yield (
        f"{name}: the closure cuts the map in two. Routes to {metres / 1000:.1f} km of streets around {point[0]:.4f},"
        f" {point[1]:.4f} cross it where it is narrowest. Leave a gap for each crossing, or use a larger extract"
    )


def _find_cut_off(segments: Floats, is_closed: Bools) -> tuple[float, Point]:
    """Return the length and middle of the largest part that only closed segments (n, 2, 2) join to the rest."""
    _, nodes = np.unique(position_keys(*segments.reshape(-1, 2).T), return_inverse=True)
    starts, ends = nodes.reshape(-1, 2).T

    def label_parts(is_used: Bools) -> Ints:
        edges = np.ones(is_used.sum()), (starts[is_used], ends[is_used])
        graph = scipy.sparse.coo_array(edges, shape=(nodes.max() + 1,) * 2)
        return np.asarray(scipy.sparse.csgraph.connected_components(graph, directed=False)[1][starts])

    before, after = label_parts(np.ones_like(is_closed)), label_parts(~is_closed)
    lengths_m = great_circle_m(*segments[:, 0].T, *segments[:, 1].T) * ~is_closed
    is_main = before == np.bincount(before, lengths_m).argmax()
    parts_m = np.bincount(after, lengths_m * is_main, minlength=2)
    second = parts_m.argsort()[-2]
    latitude, longitude = np.median(segments[(after == second) | (parts_m[second] == 0), 0], axis=0).tolist()
    return float(parts_m[second]), (latitude, longitude)
