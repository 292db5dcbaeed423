"""An operator serves their own matcher. Decisions name it, and the market goes on if it fails."""

import os
import shutil
from collections.abc import AsyncIterator

import grpc
import pytest

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pb
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from load_tests.load_generator.processes.server import UNLIMITED, ServerFailed, ServerProcess, make_data_directory
from tests.support.matchers import FARTHEST
from tests.support.processes import metric_of
from tests.support.signing import caller, plant, signed_channel
from tests.support.steps import listed, refused
from tests.support.stream import CourierClient, place_request

FAILING = """
import os, threading

def raising(problem):
    raise KeyError("personal" + " data")

def wrong(problem):
    return [(0, 99)]

def endless(problem):
    threading.Event().wait()

def crashing(problem):
    os._exit(1)
"""
MATCHERS = "mine:farthest,mine:raising,mine:wrong,mine:endless,mine:crashing"


@pytest.fixture(scope="module")
async def server() -> AsyncIterator[ServerProcess]:
    folder = make_data_directory()
    plant(folder)
    (folder / "mine.py").write_text(FARTHEST + FAILING, "utf-8")
    running = ServerProcess(*UNLIMITED, "--matchers", MATCHERS, data_dir=folder, output=folder / "server.log")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONPATH", str(folder), prepend=os.pathsep)
        await running.start()
    yield running
    await running.stop()
    shutil.rmtree(folder)


@pytest.fixture
async def channel(server: ServerProcess) -> AsyncIterator[grpc.aio.Channel]:
    async with signed_channel(server.target) as opened:
        yield opened


async def publish(channel: grpc.aio.Channel, matcher: str, limit_s: int = 60) -> None:
    oversight = oversight_rpc.OversightServiceStub(channel)
    policy = (await oversight.GetPolicy(pb.GetPolicyRequest())).policy
    policy.matching.matcher = matcher
    policy.matching.solve_limit.seconds = limit_s
    policy.offers.time_to_answer.seconds = 150
    await oversight.SetPolicy(pb.SetPolicyRequest(request_id=matcher, operator_id="olu", policy=policy))


async def offered(channel: grpc.aio.Channel, latitude: int, to: str):
    """Place a job beside two couriers. Return its id, and the offer that the courier ``to`` gets and accepts."""
    stub = courier_rpc.CourierServiceStub(channel)
    couriers = {name: CourierClient(stub, f"{name}-{latitude}") for name in ("near", "far")}
    await couriers["near"].online((latitude, 1.0))
    await couriers["far"].online((latitude + 0.01, 1.0))
    job = (await job_rpc.JobServiceStub(channel).PlaceJob(place_request(f"ann-{latitude}", (latitude, 1.0)))).job
    offer = await couriers[to].offer()
    await couriers[to].accept(offer.offer_id)
    for courier in couriers.values():
        courier.cut()
    return job.job_id, offer


async def test_the_matcher_of_the_policy_chooses_and_every_explanation_names_it(channel) -> None:
    await publish(channel, "mine:farthest")
    job_id, offer = await offered(channel, 10, to="far")
    assert offer.reason.matcher == "mine:farthest"
    transparency = transparency_rpc.TransparencyServiceStub(channel)
    for courier_id in ("far-10", "near-10"):
        (decision,) = (one for one in await listed(transparency, courier_id) if one.kind == pb.DECISION_KIND_OFFER)
        assert "The operator's custom algorithm (mine:farthest) chose" in decision.sentence
    request = pb.ExplainNoOfferRequest(courier_id="near-10", job_id=job_id)
    why = await transparency.ExplainNoOffer(request, metadata=caller("courier", "near-10"), timeout=60)
    (lost,) = (one for one in why.rounds if one.round_sequence == offer.round_sequence)
    assert lost.verified
    assert lost.sentence == "The operator's custom algorithm (mine:farthest) chose another courier."


@pytest.mark.parametrize(
    ("latitude", "matcher", "logged"),
    [
        (20, "mine:raising", "failed for the round at"),
        (22, "mine:wrong", "returned an invalid result for the round at"),
        (24, "mine:crashing", "crashed while solving the round at"),
        (26, "mine:endless", "took over 1 s for the round at"),
    ],
)
async def test_the_greedy_baseline_decides_for_a_failing_matcher(server, channel, latitude, matcher, logged) -> None:
    await publish(channel, matcher, 1 if matcher == "mine:endless" else 60)
    before = await metric_of(server, "gig_solver_fallbacks_total")
    _, offer = await offered(channel, latitude, to="near")
    assert offer.reason.matcher == ""
    assert await metric_of(server, "gig_solver_fallbacks_total") > before
    log = (server.data_dir / "server.log").read_text("utf-8")
    assert f"the matcher {matcher} {logged}" in log
    assert "personal data" not in log


async def test_a_policy_cannot_name_a_matcher_that_the_server_does_not_list(channel) -> None:
    assert "matching.matcher" in await refused(publish(channel, "os:abort"), grpc.StatusCode.INVALID_ARGUMENT)


async def test_a_server_does_not_start_with_a_matcher_that_it_cannot_import() -> None:
    folder = make_data_directory()
    with pytest.raises(ServerFailed, match="the matcher lacking:match: module lacking is not installed"):
        await ServerProcess("--matchers", "lacking:match", data_dir=folder, output=folder / "server.log").start()
    assert "Traceback" not in (folder / "server.log").read_text("utf-8")
    shutil.rmtree(folder)
