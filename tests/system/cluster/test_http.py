"""Apps without gRPC use a cluster through any edge, as they use one server."""

from __future__ import annotations

import json

import aiohttp
from google.protobuf.json_format import MessageToDict

from load_tests.load.processes.cluster import running_cluster
from tests.support.stream import place_request
from tests.system.server.test_connect_requests import STREAM, envelope, messages


async def test_an_app_places_and_watches_a_job_over_http() -> None:
    async with running_cluster() as cluster:
        await cluster.add_worker("worker-1", ["paris"])
        edge = await cluster.add_edge("edge-1")
        base, headers = f"http://127.0.0.1:{edge.http_port}", dict(cluster.wallet.client("anna"))
        async with aiohttp.ClientSession(base, headers=headers) as http:
            request = MessageToDict(place_request("anna", (1.0, 1.0)))
            async with http.post("/gig.v1.JobService/PlaceJob", json=request) as answer:
                job = (await answer.json())["job"]
            watch = envelope(json.dumps({"jobId": job["jobId"]}).encode())
            deadline = STREAM | {"Connect-Timeout-Ms": "500"}
            async with http.post("/gig.v1.JobService/WatchJob", data=watch, headers=deadline) as answer:
                first, *_, (flags, end) = messages(await answer.read())
            assert first == (0, {"job": job})
            assert (flags, end["error"]["code"]) == (2, "deadline_exceeded")
            async with http.post("/gig.v1.JobService/GetJob", json={"jobId": "none"}) as answer:
                assert (answer.status, (await answer.json())["code"]) == (404, "not_found")
