"""Phones vanish and come back, and messages arrive twice, late or in another order. Nothing is lost or doubled."""

import asyncio

import grpc
import pytest

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import pb
from load_tests.load_generator.processes.partition import wire_to
from services.cli.stored_log import verify_stored
from services.edge.grpc import server as grpc_server
from tests.support.patience import patient_policy
from tests.support.processes import metric_of
from tests.support.signing import signed_channel
from tests.support.stream import CourierClient, go_online, place_request
from tests.system.in_process import serving

HERE = (1.0, 1.0)


async def test_the_stream_of_a_vanished_phone_ends_within_half_a_minute(
    postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    options = dict(grpc_server.OPTIONS)
    assert options["grpc.keepalive_time_ms"] + options["grpc.http2.ping_timeout_ms"] <= 30_000
    # The test waits a fifth of this time.
    for name in ("grpc.keepalive_time_ms", "grpc.keepalive_timeout_ms", "grpc.http2.ping_timeout_ms"):
        options[name] //= 5
    monkeypatch.setattr(grpc_server, "OPTIONS", tuple(options.items()))
    async with (
        serving(postgres) as server,
        wire_to(server.grpc_port) as wire,
        grpc.aio.insecure_channel(wire.target) as phone,
        signed_channel(server.target) as channel,
    ):
        await CourierClient(courier_rpc.CourierServiceStub(phone), "cleo").online(HERE)
        wire.cut = True
        await wire.ended_by_server.wait()
        again = CourierClient(courier_rpc.CourierServiceStub(channel), "cleo")
        await again.hello()
        # An open stream would be taken over.
        assert await metric_of(server, "gig_courier_takeovers_total", result="taken_over") == 0
        again.cut()


async def test_an_offer_lost_with_a_connection_is_sent_again_on_the_next_one(postgres, tmp_path) -> None:
    async with (
        serving(postgres, policy=patient_policy(tmp_path, "plain")) as server,
        wire_to(server.grpc_port) as wire,
        grpc.aio.insecure_channel(wire.target) as phone,
        signed_channel(server.target) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)
        bo = CourierClient(courier_rpc.CourierServiceStub(phone), "bo")
        await bo.online(HERE)

        wire.cut = True
        # The offer is lost on the dead connection.
        placed = (await jobs.PlaceJob(place_request("ann", HERE))).job
        watch = jobs.WatchJob(pb.WatchJobRequest(job_id=placed.job_id), timeout=60)
        while (await watch.read()).job.state != pb.JOB_STATE_OFFERED:
            pass

        # On another connection, the offer arrives and can be accepted.
        again = CourierClient(courier_rpc.CourierServiceStub(channel), "bo")
        again.token = bo.token
        again.number = bo.number
        again.received = bo.received
        await again.hello()
        await again.accept((await again.offer()).offer_id)
        assert (await watch.read()).job.state == pb.JOB_STATE_ASSIGNED
        again.cut()

    promised = [{"kind": "placed", "client_id": "ann", "request_id": "place-1", "job_id": placed.job_id}]
    assert (await verify_stored(server.settings, promised)).first_violations == []


async def test_repeated_late_and_reordered_messages_take_effect_once(postgres, tmp_path) -> None:
    async with (
        serving(postgres, policy=patient_policy(tmp_path, "plain")) as server,
        signed_channel(server.target) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)
        couriers = courier_rpc.CourierServiceStub(channel)
        bo = CourierClient(couriers, "bo")
        await bo.hello()

        online = pb.ConnectRequest(number=1, go_online=go_online(HERE))
        for _ in range(3):
            await bo.call.write(online)
        await bo.until(lambda response: response.ack.number >= 1)

        answers = await asyncio.gather(*(jobs.PlaceJob(place_request("ann", HERE)) for _ in range(20)))
        (job_id,) = {answer.job.job_id for answer in answers}
        offer = await bo.offer()

        accept = pb.ConnectRequest(number=2, answer=pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_ACCEPT))
        decline = pb.ConnectRequest(number=2, answer=pb.OfferAnswer(offer_id=offer.offer_id, answer=pb.ANSWER_DECLINE))
        # The first message with a number counts, and later ones with other contents do not.
        for message in (accept, accept, decline):
            await bo.call.write(message)
        await bo.until(lambda response: response.ack.number >= 2)

        steps = [
            pb.ConnectRequest(number=number, progress=pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}"))
            for number, step in ((3, "ARRIVED"), (4, "PICKED_UP"), (5, "COMPLETED"))
        ]
        # The drop-off arrives first and is refused. The steps before it arrive late and take effect once.
        await bo.call.write(steps[2])
        refused = await bo.until(lambda response: response.refusal.number == 5)
        assert refused[-1].refusal.status.code == grpc.StatusCode.FAILED_PRECONDITION.value[0]
        for step in (steps[0], steps[0], steps[1], steps[0]):
            await bo.call.write(step)
        await bo.job("PICKED_UP")

        # The refused step takes effect with a new number, also on a new stream.
        bo.cut()
        await bo.hello()
        bo.number = 5
        await bo.report(job_id, "COMPLETED")

        # Location batches out of order: older positions do not replace newer ones.
        for start_s in (100, 50, 100):
            batch = pb.LocationBatch(latitudes=[1.0, 1.001], longitudes=[1.0, 1.0], offsets_ms=[0, 1000])
            batch.start_time.FromSeconds(offer.make_time.seconds - 200 + start_s)
            await bo.done(locations=batch)

        # A cancellation after the end is refused, also when it is repeated.
        cancel = pb.CancelJobRequest(request_id="late", client_id="ann", job_id=job_id)
        for _ in range(2):
            late = jobs.CancelJob(cancel)
            assert await late.code() is grpc.StatusCode.FAILED_PRECONDITION

        bo.cut()
        await server.stop()
        promised = [
            {"kind": "placed", "client_id": "ann", "request_id": "place-1", "job_id": job_id},
            {"kind": "answered", "courier_id": "bo", "offer_id": offer.offer_id, "accepted": True},
            {"kind": "progress", "courier_id": "bo", "job_id": job_id, "step": "PROGRESS_STEP_COMPLETED"},
        ]
        assert (await verify_stored(server.settings, promised)).first_violations == []
