"""The dispatch backend works without the office package and the libraries that only the office uses."""

import os
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest

from gig.client import AsyncCourierClient, AsyncRiderClient, CallError, JobState, Offer, ride
from gig.v1 import pb
from load_tests.load_generator.processes.server import ServerProcess, running_server
from services.calls.caller import bearer
from services.calls.methods import METHOD_TABLE
from services.worker.office_methods import OFFICE_METHODS
from tests.support.times import AT_START

HIDDEN = "office defusedxml geopy mapbox_vector_tile openpyxl pmtiles reportlab"
PICKUP = (40.7527, -73.9772)
DROPOFF = (40.7530, -73.9772)


@pytest.fixture(scope="module")
def hiding(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a PYTHONPATH that hides the packages from a Python process and its children."""
    folder = tmp_path_factory.mktemp("hiding")
    (folder / "sitecustomize.py").write_text(
        f"import sys\nsys.modules.update(dict.fromkeys({HIDDEN.split()}))\n", "utf-8"
    )
    return folder


@pytest.fixture(scope="module")
async def server(hiding: Path) -> AsyncIterator[ServerProcess]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONPATH", str(hiding))
        async with running_server(AT_START) as running:
            patch.undo()
            yield running


@pytest.fixture
async def http(server: ServerProcess) -> AsyncIterator[aiohttp.ClientSession]:
    headers = dict(bearer(server.wallet.token("operator", "olu")))
    async with aiohttp.ClientSession(f"http://127.0.0.1:{server.http_port}", headers=headers) as session:
        yield session


async def test_a_ride_is_completed_and_scraped(server: ServerProcess, http: aiohttp.ClientSession) -> None:
    async with (
        AsyncCourierClient(server.target, "bo", server.wallet.token("courier", "bo")) as bo,
        AsyncRiderClient(server.target, "ann", server.wallet.token("client", "ann")) as ann,
    ):
        await bo.go_online(PICKUP, "car")
        job = await ann.place(ride(PICKUP, DROPOFF))
        async for event in bo.events():
            if isinstance(event, Offer):
                await bo.accept(event)
                break

        for step in (bo.arrive, bo.pick_up, bo.complete):
            await step(job)
        updates = [update async for update in ann.watch(job)]
        assert updates[-1].state == JobState.JOB_STATE_COMPLETED

    async with http.get("/metrics") as response:
        assert "gig_courier_time_seconds" in await response.text()


async def test_the_offices_methods_and_pages_are_absent(http: aiohttp.ClientSession) -> None:
    requests = {
        "OperationsService/ListJobs": {},
        "PayService/GetMonth": {},
        # The market has a rule for this request, but the generic write handler must not run it.
        "OperationsService/ReverseEntry": {
            "requestId": "r",
            "operatorId": "olu",
            "reason": "typo",
            "personId": "bo",
            "sequence": 1,
        },
    }
    for path, request in requests.items():
        assert path in OFFICE_METHODS & METHOD_TABLE.keys()
        async with http.post(f"/api/{path}", json=request) as response:
            assert (await response.json())["code"] == "unimplemented", await response.text()

    async with http.get("/courier") as response:
        assert response.status == 404


async def test_a_place_needs_a_position(server: ServerProcess) -> None:
    async with AsyncRiderClient(server.target, "cy", server.wallet.token("client", "cy")) as cy:
        with pytest.raises(CallError, match=r"spec\.dropoff\.address: this market cannot look up addresses"):
            await cy.quote(ride(PICKUP, pb.Place(address="1 Main Street")))


def test_the_help_lists_only_the_backends_commands(hiding: Path) -> None:
    environment = os.environ | {"PYTHONPATH": str(hiding)}
    text = subprocess.check_output([sys.executable, "-m", "services", "--help"], env=environment, text=True)
    assert "\n  serve " in text
    assert "\n  month " not in text
