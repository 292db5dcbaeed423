"""Operators see the market, and set its policy and zones."""

import asyncio
import json
import urllib.request
from collections.abc import AsyncIterator
from datetime import timedelta

import grpc
import pytest
from prometheus_client.parser import text_string_to_metric_families
from typer.testing import CliRunner

from dispatcher import policy
from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import oversight_service_pb2_grpc as rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from load_tests.load_generator.processes.server import ServerProcess
from services.cli.main import app
from tests.support.signing import signed_channel
from tests.support.stream import CourierClient, place_request
from tests.support.times import START
from tests.support.zones import CITY, collection, grid, square
from tests.system.in_process import NO_LIMITS, serving


async def test_the_market_view_adds_up(oversight, jobs, name, island) -> None:
    await jobs.PlaceJob(place_request(name, island))
    market = (await oversight.GetMarket(pb.GetMarketRequest())).market
    states = {entry.state: entry.count for entry in market.jobs}
    never_placed = sum(states.get(state, 0) for state in ("quoted", "quote_expired", "quote_cancelled"))
    assert sum(states.values()) - never_placed == market.jobs_placed > 0
    assert market.clock_speed == 30


def test_metrics_can_be_parsed_and_contain_no_ids(server, name) -> None:
    with urllib.request.urlopen(f"http://127.0.0.1:{server.http_port}/metrics") as answer:
        text = answer.read().decode()
    families = {family.name: family for family in text_string_to_metric_families(text)}
    assert {"gig_jobs", "gig_couriers", "gig_offers", "gig_grpc_calls", "gig_wait_for_pickup_seconds"} <= set(families)
    assert f"{name}-bo" not in text
    for path, body in (("healthz", b"alive\n"), ("readyz", b"ready\n")):
        with urllib.request.urlopen(f"http://127.0.0.1:{server.http_port}/{path}") as answer:
            assert answer.read() == body


@pytest.fixture(scope="module")
async def own(postgres) -> AsyncIterator[ServerProcess]:
    """Run a server whose policy and zones these tests can change. It observes its queues every five market seconds."""
    async with serving(postgres, clock_speed=5, **NO_LIMITS) as own:
        yield own


async def test_a_new_policy_and_new_zones_apply_from_the_next_decision(own: ServerProcess) -> None:
    async with signed_channel(own.target, own.wallet) as channel:
        oversight = rpc.OversightServiceStub(channel)
        jobs = job_rpc.JobServiceStub(channel)

        dearer = policy.load("plain")
        dearer.fares[0].minimum = 99_900
        ask = pb.SetPolicyRequest(request_id="p", operator_id="op", policy=dearer)
        assert (await oversight.SetPolicy(ask)).policy.version == 2
        assert (await jobs.PlaceJob(place_request("ann", (1.0, 1.0)))).job.fare.total.minor_units == 99_900

        draw = pb.SetZonesRequest(request_id="z", operator_id="op", geojson=collection(CITY))
        assert (await oversight.SetZones(draw)).zones == 1
        with pytest.raises(grpc.aio.AioRpcError, match="outside the service area"):
            await jobs.PlaceJob(place_request("ann", (-5.0, -5.0), 2))

        # A separate process reads a long document.
        long = collection(CITY, *grid(200, rule="queue"))
        with pytest.raises(
            grpc.aio.AioRpcError, match=r"geojson: feature 200 .*: the name .* must not contain the character U\+D800"
        ):
            await oversight.SetZones(
                pb.SetZonesRequest(request_id="y", operator_id="op", geojson=long.replace("z199", r"z\ud800"))
            )

        # As a text editor may save it.
        draw.request_id = "x"
        draw.geojson = f"\ufeff{long}"
        assert [(await oversight.SetZones(draw)).zones for _ in range(2)] == [201, 201]
        assert "z199" in (await oversight.GetZones(pb.GetZonesRequest())).geojson

        bows = [square(0, 0, 1, name=f"bow{number}") for number in range(25)]
        for bow in bows:
            bow["geometry"]["coordinates"] = [[[0, 0], [1, 1], [1, 0], [0, 1], [0, 0]]]
        with pytest.raises(grpc.aio.AioRpcError) as faulty:
            await oversight.SetZones(pb.SetZonesRequest(request_id="b", operator_id="op", geojson=collection(*bows)))
        assert faulty.value.code() is grpc.StatusCode.INVALID_ARGUMENT
        message = faulty.value.details()
        assert all(f"feature {number} (bow{number}): invalid: Self-inter" in message for number in range(20)), message
        assert "and 5 more errors" in message

        touching = square(0, 0, 1, name="touching")
        touching["geometry"]["coordinates"].append([[0.2, 0.2], [0.4, 0.4], [0.2, 0.2], [0.2, 0.2]])
        repairing = pb.SetZonesRequest(request_id="m", operator_id="op", geojson=collection(touching))
        repairing.based_on = (await oversight.GetZones(pb.GetZonesRequest())).version
        responses = [await oversight.SetZones(repairing) for _ in range(2)]
        assert responses[0] == responses[1]
        assert [repair.partition(":")[0] for repair in responses[0].repairs] == ["feature 0 (touching)"]
        (kept,) = json.loads((await oversight.GetZones(pb.GetZonesRequest())).geojson)["features"]
        assert len(kept["geometry"]["coordinates"]) == 1

        dearer.matching.candidates_per_job = 0
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await oversight.SetPolicy(pb.SetPolicyRequest(request_id="q", operator_id="op", policy=dearer))
        assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
        assert "candidates_per_job" in refused.value.details()


async def test_operators_check_zones_before_they_publish_them_and_return_to_earlier_ones(own: ServerProcess) -> None:
    async with signed_channel(own.target, own.wallet) as channel:
        oversight = rpc.OversightServiceStub(channel)
        first = collection(square(0, 0, 1, name="first"))
        second = collection(square(0, 0, 2, name="second"))
        set_first = pb.SetZonesRequest(request_id="v1", operator_id="op", geojson=first)
        set_first.based_on = (await oversight.GetZones(pb.GetZonesRequest())).version
        version = (await oversight.SetZones(set_first)).version

        draft = pb.SetZonesRequest(
            request_id="v2", operator_id="op", geojson=second, based_on=version, validate_only=True
        )
        checked = await oversight.SetZones(draft)
        assert [change.split(",")[0] for change in checked.changes] == ["adds 'second'", "removes 'first'"]
        assert (checked.version, checked.zones) == (version, 1)

        draft.validate_only = False
        published = await oversight.SetZones(draft)
        assert published.version > version

        draft.request_id = "v3"
        with pytest.raises(grpc.aio.AioRpcError, match="the zones have changed since you loaded them") as late:
            await oversight.SetZones(draft)
        assert late.value.code() is grpc.StatusCode.FAILED_PRECONDITION

        now = await oversight.GetZones(pb.GetZonesRequest())
        assert (now.version, json.loads(now.geojson)["features"][0]["properties"]["name"]) == (
            published.version,
            "second",
        )
        latest = await oversight.GetZones(pb.GetZonesRequest(version=now.version))
        assert latest.previous_version == version
        earlier = await oversight.GetZones(pb.GetZonesRequest(version=version))
        assert json.loads(earlier.geojson)["features"][0]["properties"]["name"] == "first"

        with pytest.raises(grpc.aio.AioRpcError) as unknown:
            await oversight.GetZones(pb.GetZonesRequest(version=1))
        assert unknown.value.code() is grpc.StatusCode.NOT_FOUND


async def test_queues_and_blocks_work_over_grpc(own: ServerProcess) -> None:
    async with signed_channel(own.target, own.wallet) as channel:
        oversight = rpc.OversightServiceStub(channel)
        jobs = job_rpc.JobServiceStub(channel)

        queueing = policy.load("plain")
        queueing.queues.no_shows = 2
        await oversight.SetPolicy(pb.SetPolicyRequest(request_id="queueing", operator_id="op", policy=queueing))
        airport = square(0, 0, 1, name="airport", rule="queue")
        await oversight.SetZones(
            pb.SetZonesRequest(request_id="airport", operator_id="op", geojson=collection(airport))
        )

        bo = CourierClient(courier_rpc.CourierServiceStub(channel), "bo", own.wallet)
        await bo.online((0.5, 0.5))
        place = pb.QueuePlace()
        while not place.zone:  # zones are observed every few seconds
            found = await courier_rpc.CourierServiceStub(channel).GetCourier(pb.GetCourierRequest(courier_id="bo"))
            place = found.courier.queue
        assert (place.zone, place.courier_id, [rank.ahead for rank in place.ranks]) == ("airport", "bo", [0])

        block = pb.SetBlockRequest(
            request_id="block", operator_id="op", client_id="ann", courier_id="bo", blocked=True, reason="asked for it"
        )
        await oversight.SetBlock(block)

        job = (await jobs.PlaceJob(place_request("ann", (0.5, 0.5), 3))).job
        waits = transparency_rpc.TransparencyServiceStub(channel)
        why = await waits.ExplainWait(pb.ExplainWaitRequest(job_id=job.job_id))
        assert [(count.gate, count.removed) for count in why.gates] == [(pb.ELIGIBILITY_FILTER_BLOCKED, 1)]
        bo.cut()


async def test_a_paused_zone_is_announced_before_an_order(own: ServerProcess) -> None:
    async with signed_channel(own.target, own.wallet) as channel:
        oversight = rpc.OversightServiceStub(channel)
        jobs = job_rpc.JobServiceStub(channel)
        draw = pb.SetZonesRequest(request_id="paused", operator_id="op", geojson=collection(CITY))
        await oversight.SetZones(draw)

        at = ("--target", own.target, "--data-dir", str(own.data_dir), "--operator", "op")
        zone = {"zone": "city", "reason": "flooded"}
        pause = json.dumps(zone | {"until_time": (START + timedelta(days=20)).isoformat()})
        paused = await asyncio.to_thread(
            CliRunner().invoke, app(), ["call", "OperationsService/PauseIntake", pause, *at]
        )
        assert paused.exit_code == 0, paused.output

        ask = pb.GetAvailabilityRequest(client_id="ann", pickup={"latitude": 1.0, "longitude": 1.0}, kind=1)
        assert (await jobs.GetAvailability(ask)).pause.reason == "flooded"
        assert [pause.zone for pause in (await oversight.GetZones(pb.GetZonesRequest())).pauses] == ["city"]
        with pytest.raises(grpc.aio.AioRpcError, match="Reason: flooded"):
            await jobs.PlaceJob(place_request("ann", (1.0, 1.0), 9))

        resumed = await asyncio.to_thread(
            CliRunner().invoke, app(), ["call", "OperationsService/ResumeIntake", json.dumps(zone), *at]
        )
        assert resumed.exit_code == 0, resumed.output
        assert not (await jobs.GetAvailability(ask)).HasField("pause")
