"""Open road networks, and prepare them from OpenStreetMap extracts."""

from __future__ import annotations

from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from geo.travel.models import TravelTime
from geo.travel.roads import Roads, RoadsError
from geo.travel.roads.building import Built, build
from geo.travel.roads.files import save
from geo.travel.roads.network import Streets
from geo.travel.roads.profiles import PROFILES
from services.runtime.settings import SettingsError

MISSING = "reading an OpenStreetMap extract needs the extra roads. Run: pip install 'gig-dispatch[roads]'"


def networks(path: Path | None) -> dict[str, TravelTime]:
    """Return the road network at a path without file endings, by its name. Raises SettingsError."""
    return {} if path is None else {path.name: open_roads(path)}


def open_roads(path: Path) -> Roads:
    """Return the road network at a path without file endings. Raises SettingsError."""
    try:
        return Roads(str(path))
    except RoadsError as error:
        raise SettingsError(f"roads: {error}") from error


def street_tiles_of(network: Path) -> Path:
    """Return the path of the map tiles with the streets of a road network."""
    return network.with_name(f"{network.name}.pmtiles")


def read_network(extract: Path, profile: str) -> tuple[Streets, Built]:
    """Return the streets and the network of an extract: .osm, .osm.gz, .osm.bz2 or .osm.pbf. Raises RoadsError."""
    if find_spec("osmium") is None or find_spec("mapbox_vector_tile") is None:
        raise RoadsError(MISSING)
    from services.local.osm_extract import read_streets

    if not extract.is_file():
        raise RoadsError(f"there is no file {extract}: give an OpenStreetMap extract such as city.osm.pbf")
    streets = read_streets(extract, PROFILES[profile])
    if not streets.ways:
        raise RoadsError(
            f"{extract}: has no streets for the profile {profile}; it needs ways with the tag highway,"
            " and their nodes with ids above 0"
        )
    built = build(streets)
    if not built.network.section.size:
        raise RoadsError(f"{extract}: has only one-way streets from which no route leads back; give a larger extract")
    return streets, built


def prepare(extract: Path, out: Path, profile: str, progress: Callable[[str], None]) -> Built:
    """Write the network ``out`` of an extract, and map tiles with its streets. Raises RoadsError."""
    progress(f"Reading {extract}")
    streets, built = read_network(extract, profile)
    from services.local.street_tiles import write_street_tiles

    progress("Drawing the map")
    try:
        out.parent.mkdir(parents=True, exist_ok=True)
        write_street_tiles(streets.ways, street_tiles_of(out))
        save(built.network, out)
    except (OSError, ValueError) as error:  # a path without a name gives ValueError
        raise RoadsError(f"--out {out}: cannot be written: {error}") from error
    return built
