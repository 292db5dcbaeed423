"""`gig travel roads` prepares extracts with real OSRM, and its tables follow the rules of their streets."""

import bz2
import fcntl
import gzip
import json
import os
from math import inf
from pathlib import Path

import mapbox_vector_tile
import numpy as np
import pytest
from typer.testing import CliRunner

from geo.travel.models import Profile
from geo.travel.roads.files import RoadsError, get_network_folder
from geo.travel.roads.model import RouteQuery
from geo.travel.roads.table import RoadTable
from office.pages.base_map import TileFile
from services.cli.main import app
from services.local import osrm
from services.local.roads import get_street_tiles_path
from services.routing.client import RouterClient, new_session
from tests.support.data import require_data
from tests.support.street_maps import BLOCK_M, StreetMap


def gig(*arguments: object):
    return CliRunner().invoke(app(), [*map(str, arguments)])


def prepare(extract: Path, *options: object):
    return gig("travel", "roads", extract, *options)


def river_city() -> StreetMap:
    """Return a city with a river between the columns 2 and 3. Cars cross it in row 4, and others also in row 0."""
    streets = StreetMap()
    for row in range(5):
        streets.way((row, 0), (row, 1), (row, 2), name=f"Row {row}")
        streets.way((row, 3), (row, 4))
    for column in range(5):
        streets.way(*((row, column) for row in range(5)), oneway="yes" if column == 1 else "no")
    streets.way((4, 2), (4, 3), bridge="yes", highway="primary")
    streets.way((0, 2), (0, 3), bridge="yes", highway="footway")
    streets.way((0, 0), (0, -8), tunnel="yes")
    streets.way((0, -8), (1, -8))
    streets.way((4, 4), (4, 14), highway="", route="ferry", duration="00:20", motorcar="yes", foot="yes")
    streets.way((4, 14), (4, 16))
    streets.way((20, 0), (20, 3))  # an island
    streets.way((0.5, 0.4), (0.5, 0.6), highway="service")  # a car park that no street leads to
    streets.way((0, 4), (-1, 4), oneway="yes")
    return streets


CITY = river_city()


@pytest.fixture(scope="module")
def prepared(tmp_path_factory) -> dict:
    outcome = prepare(CITY.write(tmp_path_factory.mktemp("roads") / "city.osm"), "--json")
    assert outcome.exit_code == 0, outcome.output
    return json.loads(outcome.stdout)


@pytest.fixture(scope="module")
def roads(prepared) -> RoadTable:
    return RoadTable(Path(prepared["path"]))


@pytest.mark.parametrize(
    ("profile", "start", "end", "blocks"),
    [
        pytest.param(Profile.CAR, (0, 1.5), (0, 3.5), 10, id="cars go around the footbridge"),
        pytest.param(Profile.FOOT, (0, 1.5), (0, 3.5), 2, id="walkers take it"),
        pytest.param(Profile.BICYCLE, (0, 1.5), (0, 3.5), 2, id="cyclists push their bicycles across it"),
        pytest.param(Profile.CAR, (1.5, 1), (2.5, 1), 1, id="along a one-way street"),
        pytest.param(Profile.CAR, (2.5, 1), (1.5, 1), 5, id="against it"),
        pytest.param(Profile.FOOT, (2.5, 1), (1.5, 1), 1, id="against it on foot"),
        pytest.param(Profile.CAR, (0, 0.5), (0.5, -8), 9, id="through a tunnel"),
        pytest.param(Profile.CAR, (4, 3.5), (4, 15), 11.5, id="by ferry"),
        pytest.param(Profile.CAR, (20, 0.5), (20, 2.5), 2, id="on an island"),
        pytest.param(Profile.CAR, (0, 0), (20, 1), inf, id="to an island"),
    ],
)
def test_legs_follow_the_streets_of_their_profile(roads, profile, start, end, blocks) -> None:
    assert CITY.blocks(roads.on(profile), start, end) == pytest.approx(blocks, abs=0.5)


def test_a_ferry_takes_its_time(roads) -> None:
    assert roads.leg(*CITY.place(4, 3.5), *CITY.place(4, 15), 0.0)[1] == pytest.approx(1_250, abs=100)


@pytest.mark.parametrize("place", [(0.5, 0.5), (-1, 4)])
def test_places_in_a_closed_car_park_or_a_one_way_dead_end_use_the_streets_nearby(roads, place) -> None:
    assert max(CITY.blocks(roads, place, (2, 2)), CITY.blocks(roads, (2, 2), place)) < 12


def test_neither_the_table_nor_the_router_has_places_in_tunnels_or_on_ferries(roads) -> None:
    places = np.array([CITY.place(0, -3), CITY.place(4, 7)])
    assert roads.street_distances_m(*places.T) == pytest.approx([3 * BLOCK_M] * 2, abs=100)
    with osrm.run_routed(osrm.install_osrm(), osrm.get_graph_path(get_network_folder(roads.path), Profile.CAR)) as url:
        snapped = osrm.fetch_route_table(url, places, places).snapped
    assert snapped == pytest.approx(np.array([CITY.place(0, 0), CITY.place(4, 4)]), abs=1e-5)


@pytest.mark.parametrize(
    ("tags", "label", "blocks"),
    [
        ({"highway": "motorway"}, "", 1),
        ({"highway": "trunk", "motorroad": "yes"}, "", 1),
        ({"highway": "primary", "bridge": "viaduct"}, "", 1),
        ({"highway": "trunk"}, "", 7.3),
        ({"name": "Hintergasse"}, "Schulstr. 40, Altstadt", 1),
    ],
)
async def test_a_door_is_on_its_street_and_not_on_the_road_behind_it(tmp_path, tags, label, blocks) -> None:
    city = StreetMap()
    city.way((0, 0), (0, 5), (0, 10), name="Schulstraße")
    city.way((0, 0), (0.3, 0), (0.3, 10), (0, 10), **tags)
    assert prepare(city.write(tmp_path / "city.osm"), "--profile", "car").exit_code == 0
    query = RouteQuery(city.place(0, 3), city.place(0.25, 4), Profile.CAR, end_label=label)
    with osrm.run_routed(
        osrm.install_osrm(), osrm.get_graph_path(get_network_folder(tmp_path / "city"), Profile.CAR)
    ) as url:
        async with new_session() as session:
            assert (await RouterClient(session, url).route(query)).metres / BLOCK_M == pytest.approx(blocks, abs=0.1)
    if not label:
        assert city.blocks(RoadTable(tmp_path / "city"), (0, 3), (0.25, 4)) == pytest.approx(blocks, abs=0.5)


def test_the_command_names_the_network_its_profiles_and_its_islands(prepared) -> None:
    assert prepared["network"] == "city"
    assert [each["profile"] for each in prepared["profiles"]] == ["car", "bicycle", "foot"]
    assert [each["latitude"] for each in prepared["islands"]] == pytest.approx([CITY.place(20, 0)[0]] * 3, abs=1e-4)


def test_the_streets_of_a_network_are_map_tiles(roads) -> None:
    tiles = TileFile(get_street_tiles_path(roads.path))
    west, south, east, north = tiles.bounds
    assert (tiles.schema, tiles.zooms, tiles.compressed) == ("streets", (7, 14), True)
    assert west < -74 < east
    assert south < 40 < north
    x = (180 - 74) / 360 * (1 << 14)
    y = (1 - np.arcsinh(np.tan(np.radians(40))) / np.pi) / 2 * (1 << 14)
    content = gzip.decompress(tiles.read_tile(14, int(x), int(y)))
    first = mapbox_vector_tile.decode(content, default_options={"y_coord_down": True})["speeds"]["features"][0]
    assert first["properties"] == {"name": "Row 0", "speed": 25}
    assert first["geometry"]["coordinates"][0] == [round(x % 1 * 4096), round(y % 1 * 4096)]


# --- Extracts


def one_street(path: Path, length: float = 1, **tags: str) -> Path:
    streets = StreetMap()
    streets.way((0, 0), (0, length), **tags)
    return streets.write(path)


def test_nodes_may_follow_their_ways_in_any_order_and_lie_beyond_the_border(tmp_path) -> None:
    streets = StreetMap().grid(3)
    first, *items, last = streets.write(tmp_path / "usual.osm", without=(1, 1)).read_text("utf-8").splitlines()
    (tmp_path / "overpass.osm.bz2").write_bytes(bz2.compress("\n".join([first, *reversed(items), last]).encode()))
    outcome = prepare(tmp_path / "overpass.osm.bz2", "--profile", "car")
    assert outcome.stdout.endswith(f"gig serve --roads {tmp_path / 'overpass'}\n")
    assert streets.blocks(RoadTable(tmp_path / "overpass"), (1, 0), (1, 2)) == pytest.approx(4, abs=0.5)


def test_a_profile_without_streets_is_left_out(tmp_path) -> None:
    outcome = prepare(one_street(tmp_path / "park.osm", length=0.05, highway="footway"))
    assert "car: the extract has no streets for it" in outcome.stdout
    assert RoadTable(tmp_path / "park").profiles == (Profile.BICYCLE, Profile.FOOT)


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("bad.osm", "this is no map", "cannot be read as an OpenStreetMap extract"),
        ("bad.osm.pbf", "this is no map", "cannot be read as an OpenStreetMap extract"),
        ("bad.txt", "this is no map", "cannot be read as an OpenStreetMap extract"),
        ("bad.osm", '<osm version="0.6"><node id="1" lat="x" lon="0"/></osm>', "cannot be read"),
        ("empty.osm", '<osm version="0.6"/>', "has no streets for the profile car"),
    ],
)
def test_an_invalid_extract_is_refused_with_the_reason(tmp_path, name, content, reason) -> None:
    (tmp_path / name).write_text(content)
    outcome = prepare(tmp_path / name)
    assert outcome.exit_code == 1
    assert reason in outcome.stderr


@pytest.mark.parametrize(
    ("tags", "reason"), [({"oneway": "yes"}, "has only one-way streets"), ({"access": "no"}, "has no streets")]
)
def test_a_failed_preparation_keeps_the_network_and_blocks_no_further_try(tmp_path, tags, reason) -> None:
    extract = tmp_path / "city.osm"
    prepare(one_street(extract), "--profile", "car")
    files = set(tmp_path.iterdir())
    before = RoadTable(tmp_path / "city")
    assert reason in prepare(one_street(extract, **tags), "--profile", "car").stderr
    assert (set(tmp_path.iterdir()), RoadTable(tmp_path / "city").digest) == (files, before.digest)
    (tmp_path / "city.unfinished/work/new").mkdir(parents=True)  # as after a kill
    assert prepare(one_street(extract, length=2), "--profile", "car").exit_code == 0
    assert RoadTable(tmp_path / "city").digest != before.digest
    assert StreetMap().blocks(before, (0, 0), (0, 1)) == pytest.approx(1, abs=0.1)


def test_two_preparations_do_not_write_the_same_network(tmp_path) -> None:
    (tmp_path / "city.unfinished").mkdir()
    fcntl.flock(other := os.open(tmp_path / "city.unfinished", os.O_RDONLY), fcntl.LOCK_EX)
    outcome = prepare(one_street(tmp_path / "city.osm"))
    os.close(other)
    assert "another process is preparing this network" in outcome.stderr


def test_a_failed_installation_says_why_and_leaves_nothing(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(osrm, "INSTALLED", tmp_path / "installed")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    with pytest.raises(RoadsError, match=r"cannot install OSRM .* pip failed: .*osrm-bindings"):
        osrm.install_osrm()
    assert not list((tmp_path / "installed").iterdir())


# --- Accuracy


@pytest.mark.parametrize(
    ("extract", "options"),
    [
        pytest.param(None, [], id="generated"),
        pytest.param("osm/andorra.osm.pbf", [], id="andorra"),
        pytest.param("osm/edge_based_subnetwork.osm.xml.gz", ["--profile", "bicycle"], id="small"),
    ],
)
def test_rounds_by_the_table_choose_nearly_as_well_as_by_osrms_times(extract, options) -> None:
    files = [require_data(extract)] if extract else []
    outcome = gig("bench", "roads", *files, *options, "--jobs", 50, "--couriers", 250, "--rounds", 1, "--json")
    assert outcome.exit_code == 0, outcome.output
    result = json.loads(outcome.stdout)
    assert result["pickup_error_median_s"] <= 20
    assert 0 <= result["pickup_loss_s"] <= 20
