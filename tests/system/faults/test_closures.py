"""A map with a closed bridge sends routes round it, and a market switches to that map with its jobs open."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import shapely

from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, CallError, Offer
from gig.v1 import pb
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.processes.cluster import running_cluster, track_heartbeats
from load_tests.load_generator.processes.server import UNLIMITED
from tests.support.kit import spec
from tests.support.signing import WALLET
from tests.support.street_maps import BLOCK_M, StreetMap
from tests.support.zones import collection
from tests.system.in_process import new_database, serving
from tests.system.programs.test_road_networks import prepare

# A river runs between the columns 2 and 3, with bridges in the rows 0 and 4.
CITY = StreetMap()
for line in range(6):
    CITY.way(*((row, line) for row in range(5)))
for row in range(5):
    CITY.way((row, 0), (row, 1), (row, 2))
    CITY.way((row, 3), (row, 4), (row, 5))
for row in (0, 4):
    CITY.way((row, 2), (row, 3), bridge="yes")
WEST, EAST = CITY.place(0, 1.5), CITY.place(0, 3.5)


def bridge(row: int, **properties: object) -> dict:
    (south, west), (north, east) = CITY.place(row - 0.2, 2.3), CITY.place(row + 0.2, 2.7)
    geometry = shapely.geometry.mapping(shapely.box(west, south, east, north))
    return {
        "type": "Feature",
        "properties": {"name": f"bridge {row}", "rule": "no_entry"} | properties,
        "geometry": geometry,
    }


def prepare_closed(folder: Path, *zones: dict):
    (folder / "closed.json").write_text(collection(*zones), "utf-8-sig")
    options = "--profile", "car", "--closed", folder / "closed.json", "--out", folder / "closed" / "city"
    return prepare(CITY.write(folder / "city.osm"), *options)


@pytest.fixture(scope="module")
def maps(tmp_path_factory) -> tuple[Path, Path]:
    """Return the open map, and one on which the southern bridge is closed."""
    folder = tmp_path_factory.mktemp("roads")
    outcome = prepare_closed(folder, bridge(0))
    assert (outcome.exit_code, "warning" in outcome.stderr) == (0, False), outcome.output
    assert prepare(folder / "city.osm", "--profile", "car").exit_code == 0
    return folder / "city", folder / "closed" / "city"


@pytest.mark.parametrize(
    ("zones", "exit_code", "message"),
    [
        ((bridge(0), bridge(4)), 0, "the closure cuts the map in two"),
        ((bridge(2),), 0, "contains no street"),
        ((bridge(0), bridge(2)), 0, "contains no street"),
        ((bridge(0, rule=None),), 1, "no zone closes a road"),
        ((bridge(0, vehicles=["van"]),), 1, "no zone closes a road"),
        ((bridge(0, until="15:00"),), 1, "'until' has no effect"),
    ],
)
def test_a_closure_that_does_not_do_what_it_seems_to_is_reported(tmp_path, zones, exit_code, message) -> None:
    outcome = prepare_closed(tmp_path, *zones)
    assert (min(outcome.exit_code, 1), message in " ".join(outcome.stderr.split())) == (exit_code, True), outcome.output


def test_a_closure_never_replaces_the_open_map(maps) -> None:
    folder = maps[0].parent
    outcome = prepare(folder / "city.osm", "--closed", folder / "closed.json", "--out", maps[0])
    assert (outcome.exit_code, "a new name" in " ".join(outcome.stderr.split())) == (2, True), outcome.output


@asynccontextmanager
async def connect(
    target: str, wallet: Wallet
) -> AsyncIterator[tuple[AsyncRiderClient, AsyncCourierClient, AsyncCourierClient]]:
    async with (
        AsyncRiderClient(target, "ann", wallet.token("client", "ann")) as ann,
        AsyncCourierClient(target, "bo", wallet.token("courier", "bo")) as bo,
        AsyncCourierClient(target, "cy", wallet.token("courier", "cy")) as cy,
    ):
        yield ann, bo, cy


async def begin_ride(target: str, wallet: Wallet) -> pb.Job:
    async with connect(target, wallet) as (ann, bo, cy):
        for courier, place in ((bo, WEST), (cy, CITY.place(3, 5))):
            await courier.go_online(place)
            await courier.flush()
        job = await ann.place(spec(WEST, EAST))
        await bo.accept(await anext(event async for event in bo.events() if isinstance(event, Offer)))
        await bo.pick_up(job)
        await bo.flush()
    assert job.trip_distance_metres == pytest.approx(2 * BLOCK_M, abs=20)
    return job


async def finish_ride(target: str, wallet: Wallet, job: pb.Job) -> None:
    """Assert that the ride goes round at its agreed fare, and that a new one pays for the way round."""
    async with connect(target, wallet) as (ann, bo, cy):
        while (leg := (await bo.route()).legs[0]).source != pb.TRIP_SOURCE_ROUTER:
            pass  # the router is still starting
        assert max(at.latitude for at in leg.positions) == pytest.approx(CITY.place(4, 2)[0])
        assert (await ann.quote(spec(WEST, EAST))).trip_distance_metres == pytest.approx(10 * BLOCK_M, abs=20)

        await bo.complete(job)
        await bo.flush()
        assert (await ann.job(job)).money.fare_minor_units == job.fare.total.minor_units
        assert "different road map" in (await cy.explain_no_offer(job)).rounds[0].sentence


async def test_a_server_restarts_on_the_closed_map_with_a_ride_under_way(postgres, maps) -> None:
    dsn = await new_database(postgres)
    async with serving(postgres, database_url=dsn, roads=maps[0], clock_start=None) as server:
        job = await begin_ride(server.target, WALLET)
    async with serving(postgres, database_url=dsn, roads=maps[1], clock_start=None) as server:
        await finish_ride(server.target, WALLET, job)


async def test_a_standby_on_the_closed_map_takes_over_a_ride_under_way(maps) -> None:
    async with running_cluster() as cluster, track_heartbeats(cluster.nats.urls()) as workers:
        leader = await cluster.add_worker("leader", ["paris"], "--roads", str(maps[0]))
        await cluster.add_edge("edge", *UNLIMITED)
        await cluster.add_worker("standby", ["paris"], "--roads", str(maps[1]))
        await cluster.until_redundant(workers, "paris")
        job = await begin_ride(cluster.target, cluster.wallet)

        await leader.stop()
        await finish_ride(cluster.target, cluster.wallet, job)


@pytest.mark.parametrize("validate_only", [False, True])
async def test_a_new_no_entry_zone_says_how_to_close_its_roads(postgres, maps, validate_only) -> None:
    async with (
        serving(postgres, roads=maps[1]) as server,
        AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu")) as operator,
    ):

        async def add(zone: dict) -> list[str]:
            request = pb.SetZonesRequest(geojson=collection(zone), validate_only=validate_only)
            return list((await operator.call(request)).warnings)

        assert await add(bridge(0)) == []
        (warning,) = await add(bridge(4))
        assert ("'bridge 4'" in warning, "--closed" in warning) == (True, True)
        with pytest.raises(CallError, match="'from' has no effect"):
            await add(bridge(4, **{"from": "09:00"}))
