"""With real OSRM, the table and the simulated drivers know that a motorway can only be left at its end."""

import json
import logging
from pathlib import Path

import numpy as np
import pytest

from geo.travel.models import Profile, great_circle_m
from geo.travel.roads.files import INDEX, get_network_folder
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.cities.city import CityPoint
from load_tests.cities.routes import run_routers
from load_tests.load_generator.people.driving import Drive, RoadDriver
from services.local.roads import open_roads_to_serve
from tests.support.street_maps import BLOCK_M, StreetMap
from tests.system.programs.test_road_networks import gig, prepare

EAST = 90.0


def motorway_town() -> StreetMap:
    """Return two streets of 20 blocks, and an eastbound motorway beside the first, with ramps only at its ends."""
    streets = StreetMap()
    for row in (0, -2):
        streets.way(*((row, column) for column in range(21)))
    for column in range(0, 21, 2):
        streets.way((0, column), (-2, column))
    streets.way((0, 0), (0.3, 2), highway="motorway_link", oneway="yes")
    streets.way((0.3, 2), (0.3, 18), highway="motorway", oneway="yes")
    streets.way((0.3, 18), (0, 20), highway="motorway_link", oneway="yes")
    return streets


TOWN = motorway_town()
ON_MOTORWAY = TOWN.place(0.3, 10)
BELOW = TOWN.place(0, 11)


def prepare_town(folder: Path) -> Path:
    assert prepare(TOWN.write(folder / "town.osm"), "--profile", "car").exit_code == 0
    return folder / "town"


@pytest.fixture(scope="module")
def roads(tmp_path_factory) -> RoadTable:
    return RoadTable(prepare_town(tmp_path_factory.mktemp("roads")))


def find_marker(roads: RoadTable) -> tuple[float, float]:
    motion = np.array([EAST]), np.array([25.0])
    return tuple(roads.carriageways.snap(np.array([ON_MOTORWAY]), *motion, lambda _, near: near[..., 0] * np.nan)[0])


def test_a_car_on_the_motorway_reaches_the_street_below_by_way_of_the_exit(roads) -> None:
    assert roads.leg(*ON_MOTORWAY, *BELOW, 0.0)[0] < 2 * BLOCK_M
    assert roads.leg(*find_marker(roads), *BELOW, 0.0)[0] == pytest.approx((10 + 9) * BLOCK_M, abs=1.5 * BLOCK_M)


def test_a_leg_that_ends_on_the_motorway_does_not_count_the_way_round(roads) -> None:
    marker = find_marker(roads)
    start = TOWN.place(-2, 9)
    assert roads.leg(*start, *marker, 0.0)[0] == pytest.approx(
        1.3 * great_circle_m(*np.array([*start, *marker])), abs=2
    )


def test_a_network_without_carriageways_opens_with_a_warning(tmp_path, caplog) -> None:
    path = prepare_town(tmp_path)
    with caplog.at_level(logging.WARNING):
        assert open_roads_to_serve(path).carriageways is not None
        assert not caplog.records

        index = get_network_folder(path) / INDEX
        index.write_text(json.dumps(json.loads(index.read_bytes()) | {"format": 2}), "utf-8")
        assert open_roads_to_serve(path).carriageways is None
    assert ["prepare it again" in message for message in caplog.messages] == [True]


def test_a_simulated_driver_on_the_motorway_drives_on_to_its_exit(roads) -> None:
    with run_routers(roads.path) as routers:
        line = routers.find_line(TOWN.place(0, 0.1), TOWN.place(0, 20), Profile.CAR)
        half_s = line.duration_s / 2
        drive = Drive(CityPoint(0, 0, 0), CityPoint(0, 0, 0), 0, line.duration_s, line)
        assert (drive.position_at(half_s)[0], drive.heading_at(half_s)) == pytest.approx(
            (ON_MOTORWAY[0], EAST), abs=0.1
        )

        driver = RoadDriver(routers, pb.VEHICLE_TYPE_CAR, 1.0, np.random.default_rng(1))
        lines = [driver.find_line(drive, CityPoint(*BELOW, 0), half_s) for _ in range(40)]

    for onward in lines:
        assert onward.points[[0, -1]] == pytest.approx(np.array([drive.position_at(half_s), BELOW]), abs=2e-5)
        assert onward.points[:, 1].max() == pytest.approx(TOWN.place(0, 20)[1], abs=2e-5)
    assert len({round(onward.duration_s) for onward in lines}) > 1  # some stand in a jam


def test_the_benchmark_shows_what_carriageways_gain(roads) -> None:
    options = "--rounds", 1, "--jobs", 5, "--couriers", 20, "--trips", 40, "--json"
    outcome = gig("bench", "roads", "--prepared", roads.path, *options)
    result = json.loads(outcome.stdout)
    for name in ("mean_pickup_s", "worse_offers_percent"):
        assert result[name] < result[f"as_parked_{name}"]
