"""One server with several markets: each call reaches its own, and all logs stay intact."""

import json
import logging
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import grpc
import numpy as np
import pytest

from gig.v1 import job_service_pb2_grpc as rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pb
from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.processes.server import ServerProcess
from office.pages.routes import ROLES
from services.calls.access import PAGES
from services.calls.caller import bearer
from tests.support.http_streams import first_code
from tests.support.stream import place_request
from tests.system.in_process import serving

CITIES = {"paris": (48.8566, 2.3522), "lyon": (45.764, 4.8357)}


def quote(request_id: str, latitude: float, longitude: float) -> pb.QuoteJobRequest:
    place = pb.Place(position=pb.Position(latitude=latitude, longitude=longitude))
    spec = pb.JobSpec(kind=pb.JOB_KIND_RIDE, pickup=place, dropoff=place)
    return pb.QuoteJobRequest(request_id=request_id, client_id="anna", spec=spec)


def markets_file(folder: Path) -> Path:
    """Write the settings of both markets, each with a service area around its centre."""
    for market_id, centre in CITIES.items():
        city = GeneratedCity(np.random.default_rng(0), centre)
        folder.joinpath(f"{market_id}.geojson").write_text(city.zones_geojson, "utf-8")
    file = folder / "markets.toml"
    file.write_text("".join(f'[{name}]\nzones = {json.dumps(str(folder / name))[:-1]}.geojson"\n' for name in CITIES))
    return file


async def zones_of(server: ServerProcess, market_id: str) -> str:
    async with grpc.aio.insecure_channel(server.target) as channel:
        stub = oversight_rpc.OversightServiceStub(channel)
        answer = await stub.GetZones(pb.GetZonesRequest(), metadata=Wallet(server.wallet.issuer, market_id).operator())
        return str(answer.geojson)


@pytest.fixture(scope="module")
async def several(postgres, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[ServerProcess]:
    file = markets_file(tmp_path_factory.mktemp("markets"))
    async with serving(postgres, markets=file, market=("paris", "lyon")) as server:
        yield server


async def test_calls_find_their_market_by_place_by_id_and_by_name(several: ServerProcess) -> None:
    async with (
        grpc.aio.insecure_channel(several.target) as channel,
        aiohttp.ClientSession(f"http://127.0.0.1:{several.http_port}") as http,
    ):
        jobs = rpc.JobServiceStub(channel)
        anna = several.wallet.client("anna")

        for market_id, centre in CITIES.items():
            quoted = (await jobs.QuoteJob(quote(f"q-{market_id}", *centre), metadata=anna)).quote
            assert quoted.quote_id.startswith(f"{market_id}-")
            place = pb.PlaceJobRequest(request_id=f"p-{market_id}", client_id="anna", quote_id=quoted.quote_id)
            job = (await jobs.PlaceJob(place, metadata=anna)).job
            assert (await jobs.GetJob(pb.GetJobRequest(job_id=job.job_id), metadata=anna)).job.job_id == job.job_id

            named = Wallet(several.wallet.issuer, market_id).client("anna")
            listed = await jobs.ListJobs(pb.ListJobsRequest(client_id="anna"), metadata=named)
            assert [one.job_id for one in listed.jobs] == [job.job_id]
            async with http.post(
                "/gig.v1.JobService/ListJobs", json={"clientId": "anna"}, headers=dict(named)
            ) as answer:
                assert [one["jobId"] for one in (await answer.json())["jobs"]] == [job.job_id]

        with pytest.raises(grpc.aio.AioRpcError, match="outside every market's service area; the nearest are lyon"):
            await jobs.QuoteJob(quote("q-nowhere", 45.0, 5.5), metadata=anna)
        with pytest.raises(grpc.aio.AioRpcError, match="specify one in the metadata"):
            await jobs.ListJobs(pb.ListJobsRequest(client_id="anna"), metadata=anna)


async def test_an_operator_of_one_market_sees_nothing_of_another(several: ServerProcess) -> None:
    streams = {"WatchOverview": {}, "WatchPublicOverview": {}, "ReplayOverview": {"time": "2100-01-01T00:00:00Z"}}
    async with aiohttp.ClientSession(f"http://127.0.0.1:{several.http_port}") as http:
        for markets, wanted, status in ((["paris"], "paris", 200), (["paris"], "lyon", 403), ([], "paris", 403)):
            headers = dict(bearer(several.wallet.issuer.token("operator", "olu", 600, markets), wanted))
            async with http.get("/live/map", headers=headers) as page:
                assert page.status == status
            for path in ("/gig.v1.OversightService/GetMarket", "/api/PageService/GetMapZones"):
                async with http.post(path, json={}, headers=headers) as called:
                    assert called.status == status
            for method, request in streams.items():
                code = await first_code(http, f"/api/PageService/{method}", request, headers)
                assert code == ("ok" if status == 200 else "permission_denied")


async def test_a_server_that_others_reach_shows_nothing_without_a_token(postgres) -> None:
    exposed = {"public_url": "https://gig.example.com", "metrics_address": "127.0.0.1:0", "market": ("a", "b")}
    async with serving(postgres, **exposed) as server, aiohttp.ClientSession() as http:

        async def status(path: str, *markets: str, port: int = server.http_port) -> int:
            headers = bearer(server.wallet.issuer.token("operator", "olu", 600, markets)) if markets else ()
            async with http.get(f"http://127.0.0.1:{port}/{path}", headers=dict(headers)) as page:
                return page.status

        pages = [path for path in (*PAGES, *ROLES) if "{" not in path and not path.startswith("session")]
        assert {path for path in pages if await status(path) != 401} == {"healthz", "readyz", "live/map", "track/job"}
        base = f"http://127.0.0.1:{server.http_port}"
        assert await first_code(http, f"{base}/api/PageService/WatchPublicOverview?market=a", {}) == "unauthenticated"
        for method in ("GetMapZones", "ExplainOffer"):
            async with http.post(f"{base}/api/PageService/{method}?market=a", json={}) as refused:
                assert refused.status == 401
        async with http.get(f"{base}/live/map?market=c") as unknown:
            assert (await unknown.json())["message"] == "there is no market 'c'"
        async with grpc.aio.insecure_channel(server.target) as channel:
            jobs = rpc.JobServiceStub(channel)
            in_b = bearer(server.wallet.issuer.token("client", "ann", 600, ["b"]))
            job = (await jobs.PlaceJob(place_request("ann", (1.0, 1.0)), metadata=in_b)).job
            link = (await jobs.GetTrackingLink(pb.GetTrackingLinkRequest(job_id=job.job_id), metadata=in_b)).link
        page, _, secret = link.partition("#")
        async with http.post(f"{base}/track/job", json={"secret": secret}) as tracked:
            assert (page, tracked.status) == ("https://gig.example.com/track?market=b", 200)
        for path in ("metrics", "sd"):
            assert (await status(path, "a"), await status(path, "a", "b")) == (403, 200)
            assert await status(path, port=server.ports["metrics"]) == 200


async def test_each_market_has_its_own_zones(several: ServerProcess) -> None:
    assert await zones_of(several, "paris") != await zones_of(several, "lyon")


async def test_the_server_stops_with_all_logs_intact_and_starts_again(several: ServerProcess, caplog) -> None:
    with caplog.at_level(logging.INFO):
        await several.stop()
        await several.start()
    assert "stopped; the logs of 2 markets have" in caplog.text
    assert "2 markets: paris, lyon; press Ctrl-C to stop" in caplog.text
