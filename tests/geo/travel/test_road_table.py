"""A table of routes between cells gives the legs between any points, and its files open or say what is wrong."""

import pickle
import shutil
from math import inf

import numpy as np
import pytest

from geo.travel.models import PROFILE_MPS, Profile, great_circle_m
from geo.travel.roads.files import RoadsError, get_network_folder
from geo.travel.roads.table import RoadTable
from tests.support.street_maps import BLOCK_M, MPS, StreetMap

SIDE = 8
GRID = StreetMap().grid(SIDE)


@pytest.fixture(scope="module")
def roads(tmp_path_factory) -> RoadTable:
    return GRID.prepared(tmp_path_factory.mktemp("roads"), profiles=[Profile.FOOT, Profile.CAR])


def blocks(count: int, seed: int, beyond: float = 0.0) -> np.ndarray:
    return np.random.default_rng(seed).uniform(-beyond, SIDE - 1 + beyond, (2, count))


def legs(count: int, beyond: float = 0.0) -> tuple[np.ndarray, ...]:
    return (*GRID.place(*blocks(count, 1, beyond)), *GRID.place(*blocks(count, 2, beyond)))


@pytest.mark.parametrize("profile", [Profile.CAR, Profile.FOOT])
def test_legs_are_near_the_routers_and_take_their_time_at_the_models_speed(roads, profile) -> None:
    metres, seconds = roads.on(profile).legs(*legs(500), 0.0)
    assert np.median(abs(metres - abs(blocks(500, 1) - blocks(500, 2)).sum(axis=0) * BLOCK_M)) < 25
    assert seconds * PROFILE_MPS[Profile.CAR] / PROFILE_MPS[profile] == pytest.approx(metres / MPS[profile], rel=0.03)


def test_an_array_of_profiles_and_points_equals_its_single_legs(roads) -> None:
    from_lat, from_lng, to_lat, to_lng = legs(30, beyond=3)
    profile = np.arange(30) % 3
    table = np.stack(roads.on(profile[:, None]).legs(from_lat[:, None], from_lng[:, None], to_lat, to_lng, 0.0), -1)
    for row, column in np.ndindex(30, 30):
        single = roads.on(profile[row]).leg(from_lat[row], from_lng[row], to_lat[column], to_lng[column], 0.0)
        assert single == tuple(table[row, column])


@pytest.mark.parametrize("count", [0, 4])
def test_profiles_broadcast_with_a_single_leg(roads, count) -> None:
    assert roads.on(np.zeros(count, np.int64)).legs(*legs(1), 0.0)[1].shape == (count,)


def test_a_profile_that_is_not_prepared_uses_the_first_one(roads) -> None:
    assert roads.profiles == (Profile.CAR, Profile.FOOT)
    assert np.array_equal(roads.on(Profile.BICYCLE).legs(*legs(9), 0.0), roads.legs(*legs(9), 0.0))


def test_a_leg_shrinks_to_nothing_as_its_points_meet(roads) -> None:
    assert roads.leg(*GRID.place(1.7, 3), *GRID.place(1.7, 3), 0.0) == (0, 0)
    assert roads.leg(*GRID.place(1.7, 3), *GRID.place(1.72, 3), 0.0)[0] < 10


def test_no_leg_leaves_the_radius_of_its_time(roads) -> None:
    points = legs(500, beyond=50)
    view = roads.on(np.arange(500) % 3)
    apart = np.linalg.norm(view.embed(*points[:2]) - view.embed(*points[2:]), axis=1)
    assert all(apart <= [view.radius(seconds, 0.0) for seconds in view.legs(*points, 0.0)[1]])


def test_a_place_outside_the_map_is_as_far_as_it_lies(roads) -> None:
    inside = GRID.place(SIDE - 1, 3)
    outside = GRID.place(1_200, 3)
    straight_m = great_circle_m(*inside, *outside)
    assert roads.leg(*inside, *outside, 0.0) == pytest.approx((straight_m, straight_m / MPS[Profile.CAR]), rel=0.05)
    assert straight_m - BLOCK_M < roads.street_distance_m(*outside) <= straight_m


def test_the_distance_to_a_street_is_never_too_long(roads) -> None:
    places = blocks(500, 3)
    assert all(roads.street_distances_m(*GRID.place(*places)) <= abs(places - places.round()).min(axis=0) * BLOCK_M)


def test_a_cell_does_not_reach_across_a_river_even_if_the_map_has_a_distant_part(tmp_path) -> None:
    streets = StreetMap()
    for bank, inland in ((0, -4), (0.3, 4)):
        streets.way((0, bank), (12, bank))
        for row in range(13):
            streets.way((row, bank), (row, inland))
    streets.way((9_000, 9_000), (9_001, 9_000))
    roads = streets.prepared(tmp_path, river=0.15)
    for row in np.linspace(0, 12, 50):
        assert roads.leg(*streets.place(row, 0), *streets.place(row, 0.3), 0.0) == (inf, inf)
        assert max(streets.blocks(roads, (row, 0), (6, -4)), streets.blocks(roads, (row, 0.3), (6, 4))) < 11


# --- Files


def test_the_digest_changes_with_the_roads(tmp_path) -> None:
    digests = [StreetMap().grid(side).prepared(tmp_path, name).digest for name, side in (("a", 2), ("b", 2), ("c", 3))]
    assert digests[0] == digests[1] != digests[2]


def test_a_process_opens_a_network_once_for_all_rounds(tmp_path) -> None:
    view = StreetMap().grid(2).prepared(tmp_path, profiles=list(Profile)).on(Profile.FOOT)
    pickle.loads(pickled := pickle.dumps(view))
    shutil.rmtree(get_network_folder(view.path))
    assert len(pickled) < 1_000
    assert np.array_equal(pickle.loads(pickled).legs(*legs(9), 0.0), view.legs(*legs(9), 0.0))


@pytest.mark.parametrize("wrong", ["", "cty", "city.roads", "city.osm.pbf"])
def test_the_error_for_a_wrong_path_names_the_networks_nearby(tmp_path, wrong) -> None:
    StreetMap().grid(2).prepared(tmp_path)
    with pytest.raises(RoadsError, match=r"use an existing one \(.*/city\)"):
        RoadTable(tmp_path / wrong)


@pytest.mark.parametrize(
    ("file", "reason"),
    [
        ("other", "no prepared road network; create one with `gig travel roads"),
        ("city", "if it is an extract, run `gig travel roads .*city`"),
    ],
)
def test_the_error_says_how_to_get_a_missing_network(tmp_path, file, reason) -> None:
    (tmp_path / file).touch()
    with pytest.raises(RoadsError, match=reason):
        RoadTable(tmp_path / "city")


@pytest.mark.parametrize("name", ["network.json", "car.pace.npy"])
@pytest.mark.parametrize("kept", [0, 100, -30])
def test_a_damaged_network_is_refused(roads, tmp_path, name, kept) -> None:
    file = shutil.copytree(get_network_folder(roads.path), get_network_folder(tmp_path / "city")) / name
    file.write_bytes(file.read_bytes()[:kept])
    with pytest.raises(RoadsError, match="is damaged"):
        RoadTable(tmp_path / "city")
