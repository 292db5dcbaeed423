"""A server with a prepared map finds addresses for commands and over HTTP, and logs no search."""

import asyncio
import json

import aiohttp
from typer.testing import CliRunner

from geo.travel.models import Profile
from load_tests.load_generator.processes.server import running_server
from office.server import OFFICE
from services.cli.main import app
from services.local.roads import prepare
from tests.support.addresses import write_villages
from tests.support.processes import exported_by


async def test_a_prepared_map_gives_its_market_addresses(tmp_path) -> None:
    await asyncio.to_thread(
        prepare, write_villages(tmp_path / "map.osm"), tmp_path / "map", [Profile.CAR], OFFICE.write_map_files
    )
    (markets := tmp_path / "markets.toml").write_text(f'[hills]\nroads = "{tmp_path / "map"}"\n[plain]\n', "utf-8")
    async with running_server("--markets", str(markets)) as server, aiohttp.ClientSession() as http:

        async def gig(*arguments: str, market: str = "hills") -> str:
            at = "--target", server.target, "--data-dir", str(server.data_dir), "--market", market
            return (await asyncio.to_thread(CliRunner().invoke, app(), [*arguments, *at])).output

        async def quote(pickup: str) -> dict:
            spec = {"kind": "JOB_KIND_RIDE", "pickup": {"address": pickup}, "dropoff": {"address": "Carrer Major 10"}}
            headers = {"Authorization": f"Bearer {server.wallet.token('client', 'ann')}", "gig-market": "hills"}
            url = f"http://127.0.0.1:{server.http_port}/gig.v1.JobService/QuoteJob"
            body = {"requestId": pickup[-1], "clientId": "ann", "spec": spec}
            async with http.post(url, json=body, headers=headers) as response:
                return await response.json()

        search = ("call", "JobService/SearchAddresses", '{"text": "hosptal v"}')
        (found,) = json.loads(await gig(*search))["addresses"]
        assert found["place"]["label"] == "Hospital Vell, Aldosa"
        near, far = (json.dumps({"position": {"latitude": north, "longitude": 1.501}}) for north in (42.5, -42.5))
        assert "Carrer Major 5, AD100 Aldosa" in await gig("call", "JobService/ReverseGeocode", near)
        assert await gig("call", "JobService/ReverseGeocode", far) == "{}\n"
        assert "cannot look up addresses" in await gig(*search, market="plain")
        assert "quote" in await quote("Carrer Major 7")
        candidates = (await quote("Carrer Major 5"))["details"][-1]
        assert (candidates["type"], candidates["debug"]["field"]) == ("gig.v1.AddressCandidates", "spec.pickup.address")
        logs = [path.read_text("utf-8") for path in server.data_dir.glob("*.log")]
        assert len(logs) == 2
        assert "hosptal" not in "".join([*logs, await exported_by(server)])
