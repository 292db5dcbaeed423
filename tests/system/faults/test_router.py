"""A server with real OSRM: it prices by its routes, draws them, and loses no job when OSRM is killed or frozen."""

import asyncio
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path

import aiohttp
import psutil
import pytest

from geo.travel.models import Profile
from gig.client.courier import AsyncCourierClient
from gig.client.errors import CallError
from gig.client.operators import AsyncOperatorClient
from gig.client.rider import AsyncRiderClient
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.server import (
    UNLIMITED,
    ServerProcess,
    make_data_directory,
    make_scratch_directory,
)
from services.local import osrm
from tests.support.data import require_data
from tests.support.kit import spec
from tests.support.processes import metric_of, output_lines, until
from tests.support.signing import WALLET, plant, signed_channel
from tests.support.stream import CourierClient
from tests.support.street_maps import BLOCK_M, StreetMap
from tests.system.in_process import serving
from tests.system.programs.test_road_networks import prepare
from tests.system.recovery.test_backup_restore import done, server_on

ROUTER = pb.TRIP_SOURCE_ROUTER
TABLE = pb.TRIP_SOURCE_TABLE
CITY = StreetMap()
# 2 blocks apart by the footbridge, and 10 by car.
WEST = CITY.place(0, 1.5)
EAST = CITY.place(0, 3.5)
MILAN = (45.46, 9.19)


@pytest.fixture(scope="module")
def network(tmp_path_factory) -> Path:
    """Prepare a city with a river between the columns 2 and 3. Cars cross it in row 4, and others also in row 0."""
    for row in range(5):
        CITY.way((row, 0), (row, 1), (row, 2))
        CITY.way((row, 3), (row, 4))
    for column in range(5):
        CITY.way(*((row, column) for row in range(5)))
    CITY.way((4, 2), (4, 3), bridge="yes")
    CITY.way((0, 2), (0, 3), bridge="yes", highway="footway")
    outcome = prepare(CITY.write(tmp_path_factory.mktemp("roads") / "city.osm"), "--json")
    return Path(json.loads(outcome.stdout)["path"])


def rider(server: ServerProcess, name: str = "ann") -> AsyncRiderClient:
    return AsyncRiderClient(server.target, name, WALLET.token("client", name))


def routers_of(pid: int | None = None) -> list[psutil.Process]:
    return [child for child in psutil.Process(pid).children() if child.name() == "osrm-routed"]


async def test_vehicles_are_priced_offered_and_drawn_on_their_own_routes(postgres, network) -> None:
    async with serving(postgres, roads=network) as server, rider(server) as ann, rider(server, "eve") as eve:
        by_car = await ann.quote(spec(WEST, EAST))
        assert (by_car.trip_source, by_car.trip_distance_metres) == (ROUTER, pytest.approx(10 * BLOCK_M, abs=20))
        (leg,) = await ann.route(by_car)
        assert max(at.latitude for at in leg.positions) == pytest.approx(CITY.place(4, 2)[0])
        with pytest.raises(CallError, match="belongs to another user"):
            await eve.route(by_car)
        with pytest.raises(CallError, match=r"dropoff\.position.* from any street"):
            await ann.quote(spec(WEST, MILAN))

        cycled = {"kind": pb.JOB_KIND_DELIVERY, "vehicle_types": [pb.VEHICLE_TYPE_BICYCLE]}
        job = await ann.place(spec(WEST, EAST, **cycled))
        assert (job.trip_source, job.trip_distance_metres) == (ROUTER, pytest.approx(2 * BLOCK_M, abs=20))
        async with (
            signed_channel(server.target) as channel,
            AsyncCourierClient(server.target, "bo", WALLET.token("courier", "bo")) as app,
        ):
            bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
            await bo.online(CITY.place(0, 1), "BICYCLE")
            offer = await bo.offer()
            assert not (await app.route()).legs, "an offer shows no drop-off"
            await bo.accept(offer.offer_id)
            legs = (await app.route()).legs
            assert [leg.source for leg in legs] == [ROUTER, ROUTER]
            assert [at.latitude for leg in legs for at in leg.positions if abs(at.latitude - WEST[0]) > 1e-5] == []
            bo.cut()
        assert len(routers_of()) == len(Profile)
    await until(lambda: asyncio.to_thread(lambda: not routers_of()))


async def test_a_quote_equals_the_route_of_the_operators_own_osrm(postgres, tmp_path) -> None:
    programs = osrm.install_osrm()
    start = (42.5063, 1.5218)
    end = (42.5360, 1.5830)
    osrm.prepare_graph(programs, require_data("osm/andorra.osm.pbf"), tmp_path, Profile.CAR, way_count=10_000)
    with osrm.run_routed(programs, osrm.get_graph_path(tmp_path, Profile.CAR)) as url:
        async with aiohttp.request("GET", f"{url}/route/v1/car/{start[1]},{start[0]};{end[1]},{end[0]}") as response:
            (route,) = (await response.json())["routes"]
        async with serving(postgres, roads=url) as server, rider(server) as ann:
            quote = await ann.quote(spec(start, end))
            with pytest.raises(CallError, match=r"pickup\.position.* from any street"):
                await ann.quote(spec(MILAN, end))
    assert (quote.trip_source, quote.trip_distance_metres) == (ROUTER, round(route["distance"]))
    assert quote.trip_duration.seconds == pytest.approx(route["duration"], abs=1)


@asynccontextmanager
async def orders(server: ServerProcess) -> AsyncIterator[list[pb.Job]]:
    """Let several clients order new trips during the block, and yield their jobs so far. No order may fail."""
    placed: list[pb.Job] = []
    numbers = count()
    stop = asyncio.Event()

    async def order() -> None:
        while not stop.is_set():
            number = next(numbers)
            async with rider(server, f"client-{number}") as client:
                placed.append(await client.place(spec(CITY.place(0, 1 + number / 10_000), EAST)))
            await asyncio.sleep(0.1)

    async with asyncio.TaskGroup() as clients:
        for _ in range(4):
            clients.create_task(order())
        yield placed
        stop.set()


async def test_no_job_is_lost_while_osrm_is_killed_or_frozen_and_the_log_needs_no_roads(network) -> None:
    folder = make_data_directory()
    restored = make_scratch_directory()
    plant(folder)
    server = ServerProcess(*UNLIMITED, "--roads", str(network), data_dir=folder, output=folder / "server.log")
    await server.start()
    try:
        async with (
            orders(server) as placed,
            AsyncOperatorClient(server.target, "olu", WALLET.token("operator", "olu")) as olu,
        ):

            async def priced_by(source: pb.TripSource.ValueType) -> None:
                since = len(placed)
                await until(lambda: asyncio.sleep(0, any(job.trip_source == source for job in placed[since:])))

            await priced_by(ROUTER)
            for process in routers_of(server.pid):
                process.kill()
            await priced_by(TABLE)
            await until(lambda: metric_of(server, "gig_router_up", profile="car"))
            await priced_by(ROUTER)

            for process in (frozen := routers_of(server.pid)):
                process.suspend()
            await priced_by(TABLE)
            await until(lambda: metric_of(server, "gig_attention_items", kind="router_down"))
            for process in frozen:
                process.resume()
            await priced_by(ROUTER)
            marked = next(job for job in placed if job.trip_source == TABLE)
            assert any(["not from an actual route" in entry.sentence async for entry in olu.history_of_job(marked)])
        assert output_lines(server, "has exited: it was killed")
        assert output_lines(server, "did not respond within 1 s")
        assert output_lines(server, "(car) is back")
        await done("backup", str(restored / "backup"), "--data-dir", str(folder))
        psutil.Process(server.pid).kill()
        await until(lambda: asyncio.to_thread(lambda: not any(map(_is_alive, frozen))))

        shutil.move(network.parent, restored / "elsewhere")
        without_roads = server_on(restored / "copy", without_roads=True)
        copy = await done("restore", str(restored / "backup"), "--data-dir", str(restored / "copy"))
        assert copy["faults"] == 0
        async with without_roads:
            checked = await done("log", "check", "--data-dir", str(restored / "copy"))
            assert (checked["jobs"], checked["faults"]) == (len(placed), 0)
    finally:
        await server.stop()
        if (restored / "elsewhere").exists():
            shutil.move(restored / "elsewhere", network.parent)
        for each in (folder, restored):
            shutil.rmtree(each, ignore_errors=True)


def _is_alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
