"""Routes on a road network follow the rules of its streets, and its file says what is cut off."""

from __future__ import annotations

import gzip
import json
import pickle
from math import inf
from pathlib import Path

import mapbox_vector_tile
import numpy as np
import pytest
from typer.testing import CliRunner

from geo.travel.roads import Roads, RoadsError, routing
from geo.travel.roads.files import file_of
from geo.travel.roads.network import TIME_UNIT
from geo.travel.roads.profiles import PROFILES
from geo.travel.roads.routing import Searches
from services.cli.main import app
from services.edge.pages.base_map import TileFile
from services.local.roads import read_network, street_tiles_of
from tests.support.street_maps import BLOCK_M, StreetMap

OSM = Path(__file__).parents[4] / "shared/data/osm"
SIDE, ONE_WAY = 6, 3
CENTRE, SOUTH, NORTH, WEST, EAST = (1, 1), (0, 1), (2, 1), (1, 0), (1, 2)


def grid(first_row: str = "residential") -> StreetMap:
    """Return a grid of streets, one of them one-way to the north."""
    streets = StreetMap()
    for line in range(SIDE):
        highway = "residential" if line else first_row
        streets.way(*((line, column) for column in range(SIDE)), name=f"Row {line}", highway=highway)
        streets.way(*((row, line) for row in range(SIDE)), oneway="yes" if line == ONE_WAY else "no")
    return streets


GRID = grid()


@pytest.fixture(scope="module")
def roads(tmp_path_factory) -> Roads:
    return GRID.prepared(tmp_path_factory.mktemp("roads"))


def prepare(extract: Path, *options: str):
    return CliRunner().invoke(app(), ["travel", "roads", str(extract), "--out", str(extract.parent / "city"), *options])


def points(count: int, seed: int) -> tuple[np.ndarray, np.ndarray]:
    return GRID.place(*np.random.default_rng(seed).uniform(0, SIDE - 1, (2, count)))


# --- tags


@pytest.mark.parametrize(
    ("profile", "tags", "speeds"),
    [
        ("car", "highway=residential", (25, 25)),
        ("car", "highway=residential oneway=yes", (25, 0)),
        ("car", "highway=residential oneway=-1", (0, 25)),
        ("car", "highway=residential oneway=reversible", (0, 0)),
        ("car", "highway=residential junction=roundabout", (25, 0)),
        ("car", "highway=motorway", (95, 0)),
        ("car", "highway=motorway oneway=no", (95, 95)),
        ("car", "highway=primary maxspeed=50", (40, 40)),
        ("car", "highway=primary maxspeed=25mph", (32.19, 32.19)),
        ("car", "highway=primary maxspeed=50 maxspeed:backward=30", (40, 24)),
        ("car", "highway=primary maxspeed=signals", (55, 55)),
        ("car", "highway=primary maxspeed=0", (55, 55)),
        ("car", "highway=primary maxspeed=999", (130, 130)),
        ("car", "highway=service access=private", (0, 0)),
        ("car", "highway=service access=no motorcar=yes", (15, 15)),
        ("car", "highway=service access=yes motor_vehicle=no", (0, 0)),
        ("car", "highway=service access=destination", (15, 15)),
        ("car", "highway=footway", (0, 0)),
        ("bicycle", "highway=motorway", (0, 0)),
        ("bicycle", "highway=trunk bicycle=yes", (12, 12)),
        ("bicycle", "highway=construction bicycle=yes", (0, 0)),
        ("bicycle", "highway=primary maxspeed=70 oneway=yes", (15, 0)),
        ("bicycle", "highway=primary oneway=yes oneway:bicycle=no", (15, 15)),
        ("foot", "highway=primary oneway=yes vehicle=no", (5, 5)),
        ("foot", "highway=primary foot=no", (0, 0)),
    ],
)
def test_tags_decide_directions_and_speeds(profile, tags, speeds) -> None:
    assert PROFILES[profile].speeds(dict(tag.split("=") for tag in tags.split())) == pytest.approx(speeds, abs=0.01)


# --- routes


def test_a_route_does_not_go_against_a_one_way_street(roads) -> None:
    assert GRID.blocks(roads, (1, ONE_WAY), (3, ONE_WAY)) == 2
    assert GRID.blocks(roads, (3, ONE_WAY), (1, ONE_WAY)) == 4


def test_a_route_begins_and_ends_between_junctions(roads) -> None:
    assert GRID.blocks(roads, (1.05, 0.3), (0.95, 1.6)) == 1.3
    assert GRID.blocks(roads, (1.2, ONE_WAY), (1.7, ONE_WAY)) == 0.5
    assert GRID.blocks(roads, (1.7, ONE_WAY), (1.2, ONE_WAY)) == 3.5
    assert roads.leg(*GRID.place(1.7, ONE_WAY), *GRID.place(1.7, ONE_WAY), 0.0) == (0, 0)


def test_the_distance_is_that_of_the_fastest_route_not_of_the_shortest(tmp_path) -> None:
    streets = StreetMap()
    streets.way((0, 0), (0, 4), highway="living_street")
    streets.way((0, 0), (1, 0), (1, 4), (0, 4), highway="primary", maxspeed="45")
    leg = streets.prepared(tmp_path).leg(*streets.place(0, 0), *streets.place(0, 4), 0.0)
    assert leg == pytest.approx((6 * BLOCK_M, 6 * BLOCK_M / 10), rel=0.001)


def crossing() -> tuple[StreetMap, dict]:
    """Return four streets that meet at CENTRE, and their ways by their other ends."""
    streets = StreetMap()
    return streets, {end: streets.way(end, CENTRE) for end in (SOUTH, NORTH, WEST, EAST)}


@pytest.mark.parametrize(
    ("profile", "tags", "west", "north"),
    [
        ("car", {"restriction": "no_left_turn"}, 4, 2),
        ("car", {"restriction": "only_left_turn"}, 2, 4),
        ("car", {"restriction": "no_left_turn", "except": "psv;motorcar"}, 2, 2),
        ("car", {"restriction__hgv": "no_left_turn"}, 2, 2),
        ("bicycle", {"restriction": "no_left_turn"}, 4, 2),
        ("foot", {"restriction": "no_left_turn"}, 2, 2),
    ],
)
def test_a_route_takes_no_forbidden_turn(tmp_path, profile, tags, west, north) -> None:
    streets, ways = crossing()
    streets.restrict(ways[SOUTH], CENTRE, ways[WEST], **tags)
    roads = streets.prepared(tmp_path, profile)
    assert [streets.blocks(roads, SOUTH, end) for end in (WEST, NORTH)] == [west, north]
    assert streets.blocks(roads, (0.5, 1), (1, 0.5)) == west - 1
    assert streets.blocks(roads, WEST, SOUTH) == streets.blocks(roads, EAST, WEST) == 2
    assert {streets.blocks(roads, *leg) for end in ways for leg in ((CENTRE, end), (end, CENTRE))} == {1}


def test_a_forbidden_u_turn_leaves_the_street_open(tmp_path) -> None:
    streets = StreetMap()
    through = streets.way(SOUTH, CENTRE, NORTH)
    streets.way(CENTRE, EAST)
    streets.restrict(through, CENTRE, through, restriction="no_u_turn")
    assert streets.blocks(streets.prepared(tmp_path), SOUTH, NORTH) == 2


@pytest.mark.parametrize(("profile", "blocks"), [("car", 4), ("bicycle", 2)])
def test_a_bollard_stops_cars_but_not_bicycles(tmp_path, profile, blocks) -> None:
    streets = StreetMap()
    streets.way((0, 0), (0, 1), (0, 2), (1, 2), (1, 0), (0, 0))
    streets.tag((0, 1), barrier="bollard")
    roads = streets.prepared(tmp_path, profile)
    assert streets.blocks(roads, (0, 0), (0, 2)) == blocks
    assert streets.blocks(roads, (0, 0), (0, 0.9)) == 0.9


def test_a_way_that_the_border_cuts_keeps_its_parts(tmp_path) -> None:
    streets = StreetMap()
    streets.way((0, 0), (0, 1), (0, 2), (0, 3), (0, 4))
    _, built = read_network(streets.write(tmp_path / "cut.osm", without=(0, 2)), "car")
    assert built.network.metres == pytest.approx([BLOCK_M, BLOCK_M], rel=0.001)


def test_nodes_may_follow_their_ways_in_any_order(tmp_path) -> None:
    first, *items, last = GRID.write(tmp_path / "city.osm").read_text("utf-8").splitlines()
    (tmp_path / "overpass.osm").write_text("\n".join([first, *reversed(items), last]), "utf-8")
    usual, other = (read_network(tmp_path / name, "car")[1].network for name in ("city.osm", "overpass.osm"))
    assert other.metres.sum() == pytest.approx(usual.metres.sum())


# --- islands


def with_islands() -> StreetMap:
    streets = grid()
    streets.way((20, 0), (20, 3), name="Harbour Road")
    streets.way((0.3, 0.4), (0.3, 0.6), highway="service", name="Car park")
    streets.way((0, 0), (-1, 0), oneway="yes")
    streets.way((0, 5), (-1, 5))
    streets.restrict(1, 2, 3, restriction="no_u_turn")
    return streets


def test_only_a_true_island_has_no_route(tmp_path) -> None:
    streets = with_islands()
    roads = streets.prepared(tmp_path)
    assert roads.leg(*streets.place(0, 0), *streets.place(20, 1), 0.0) == (inf, inf)
    assert streets.blocks(roads, (20, 1), (20, 3)) == 2
    assert streets.blocks(roads, (0.3, 0.5), (0, 2)) == 1.5  # from the car park
    assert streets.blocks(roads, (-1, 0), (0, 2)) == 2  # from the one-way dead end
    assert streets.blocks(roads, (-1, 5), (0, 2)) == 4  # from the two-way dead end


def test_the_command_names_the_islands(tmp_path) -> None:
    extract = with_islands().write(tmp_path / "city.osm")
    text, found = prepare(extract).stdout, json.loads(prepare(extract, "--json").stdout)
    assert "Found 1 island without" in text
    assert "Harbour Road: 600 m at 40.03597, -74.00000" in text
    assert "Left out 1 turn restriction" in text
    islands = [(island["name"], island["metres"], island["is_fragment"]) for island in found["islands"]]
    assert islands == [("Harbour Road", 600, False), ("Car park", 40, True)]
    assert found["dead_end_metres"] == BLOCK_M


@pytest.mark.skipif(not OSM.is_dir(), reason="../shared/data/osm is missing: copy OpenStreetMap extracts to it")
@pytest.mark.parametrize("name", ["andorra.osm.pbf", "edge_based_subnetwork.osm.xml.gz"])
def test_every_street_of_a_real_extract_has_a_route_to_every_other(name) -> None:
    streets, built = read_network(OSM / name, "car")
    assert built.islands
    latitude, longitude = np.array([way.positions[-1] for way in streets.ways]).T
    router = routing.Router(built.network)
    assert np.isfinite(router.legs(latitude, longitude, latitude[:1], longitude[:1], 0.0)).all()
    assert np.isfinite(router.legs(latitude[:1], longitude[:1], latitude, longitude, 0.0)).all()


# --- arrays of legs


@pytest.mark.parametrize(("starts", "ends"), [(5, 7), (40, 1), (2, 30), (0, 3)])
def test_a_table_equals_its_single_legs(roads, starts, ends) -> None:
    start, end = points(starts, 5), points(ends, 6)
    table = np.stack(roads.legs(start[0][:, None], start[1][:, None], *end, 0.0), axis=-1)
    assert table.shape == (starts, ends, 2)
    single = Roads(roads.path)
    for row, column in np.ndindex(starts, ends):
        assert single.leg(start[0][row], start[1][row], end[0][column], end[1][column], 0.0) == (*table[row, column],)


def test_pairs_equal_the_cells_of_the_table(roads) -> None:
    start, end = points(60, 7), points(60, 8)
    table, _ = roads.legs(start[0][:, None], start[1][:, None], *end, 0.0)
    assert Roads(roads.path).legs(*start, *end, 0.0)[0].tolist() == np.diag(table).tolist()


@pytest.mark.parametrize("detours", [routing.DETOURS, (0.1, 0.4, 0.7)])
def test_the_short_searches_of_a_large_network_find_the_same_routes(roads, monkeypatch, detours) -> None:
    monkeypatch.setattr(routing, "LARGE_NETWORK", 0)
    monkeypatch.setattr(routing, "DETOURS", detours)
    legs = *points(300, 9), *points(300, 10), 0.0
    assert np.array_equal(Roads(roads.path).legs(*legs), roads.legs(*legs))


def test_a_search_is_repeated_only_for_a_higher_limit(tmp_path) -> None:
    searches = Searches(read_network(GRID.write(tmp_path / "city.osm"), "car")[1].network)
    near = searches.at_least(0, False, 60 * 100 * TIME_UNIT)
    assert searches.at_least(0, False, near.limit / 2) is near
    whole = searches.at_least(0, False, inf)
    assert 1 < np.isfinite(near.costs).sum() < np.isfinite(whole.costs).sum()
    assert searches.at_least(0, False, near.limit) is whole


def test_remembered_legs_equal_new_ones(roads, monkeypatch) -> None:
    legs, router = np.stack([*points(40, 11), *points(40, 12)]), Roads(roads.path)
    monkeypatch.setattr(routing, "KNOWN_LEGS", 25)
    found = [router.legs(*legs[:, :count], 0.0) for count in (20, 30, 40)]
    monkeypatch.setattr(routing, "FEW_LEGS", 0)
    for metres, seconds in found:
        assert np.array_equal((metres, seconds), router.legs(*legs[:, : metres.size], 0.0))


# --- files


def test_the_digest_changes_with_the_roads(roads, tmp_path) -> None:
    assert GRID.prepared(tmp_path, name="same").digest == roads.digest == pickle.loads(pickle.dumps(roads)).digest
    assert grid("tertiary").prepared(tmp_path).digest != roads.digest


def test_a_process_opens_a_network_once_for_all_rounds(roads) -> None:
    assert pickle.loads(pickle.dumps(roads)) is pickle.loads(pickle.dumps(roads))


def test_the_streets_of_a_network_are_map_tiles(roads) -> None:
    tiles = TileFile(street_tiles_of(Path(roads.path)))
    west, south, east, north = tiles.bounds
    assert (tiles.schema, tiles.zooms, tiles.compressed) == ("streets", (12, 14), True)
    assert west < -74 < east
    assert south < 40 < north
    x, y = (180 - 74) / 360 * (1 << 14), (1 - np.arcsinh(np.tan(np.radians(40))) / np.pi) / 2 * (1 << 14)
    content = gzip.decompress(tiles.tile(14, int(x), int(y)))
    tile = mapbox_vector_tile.decode(content, default_options={"y_coord_down": True})
    first = tile["speeds"]["features"][0]
    assert first["properties"] == {"name": "Row 0", "speed": 25}
    assert first["geometry"]["coordinates"][0] == [round(x % 1 * 4096), round(y % 1 * 4096)]


def test_main_streets_are_drawn_from_farther_away(tmp_path) -> None:
    grid("primary").prepared(tmp_path)
    assert TileFile(street_tiles_of(tmp_path / "city")).zooms == (9, 14)


def test_the_error_names_a_missing_network(tmp_path) -> None:
    with pytest.raises(RoadsError, match=r"no prepared road network.*gig travel roads"):
        Roads(str(tmp_path / "nowhere"))


def test_the_error_says_that_a_network_has_no_ending(roads) -> None:
    with pytest.raises(RoadsError, match="is a file; give the path that `gig travel roads` got as --out"):
        Roads(str(file_of(roads.path)))


def test_a_network_of_the_earlier_engine_must_be_prepared_again(tmp_path) -> None:
    (tmp_path / "city.osrm.mldgr").touch()
    with pytest.raises(RoadsError, match=r"an earlier version .* prepare it again with `gig travel roads"):
        Roads(str(tmp_path / "city"))


@pytest.mark.parametrize("kept", [0, 100, -30])
def test_a_damaged_network_is_refused(roads, tmp_path, kept) -> None:
    file_of(tmp_path / "city").write_bytes(file_of(roads.path).read_bytes()[:kept])
    with pytest.raises(RoadsError, match="is damaged"):
        Roads(str(tmp_path / "city"))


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


def test_an_extract_without_a_route_back_is_refused(tmp_path) -> None:
    streets = StreetMap()
    streets.way((0, 0), (0, 1), oneway="yes")
    assert "has only one-way streets" in prepare(streets.write(tmp_path / "city.osm")).stderr
