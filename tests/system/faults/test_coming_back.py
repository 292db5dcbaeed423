"""A phone reconnects after its connection was lost without a signal, and nothing is lost."""

from __future__ import annotations

import grpc

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_pb2
from gig.v1 import job_service_pb2 as job_pb
from gig.v1 import job_service_pb2_grpc as job_rpc
from load_tests.load.processes.partition import wire_to
from tests.support.signing import signed_channel
from tests.support.stream import CourierClient, place_request
from tests.system.faults.conftest import Vanished

HERE = (1.0, 1.0)


async def test_an_offer_lost_with_a_connection_is_sent_again_on_the_next_one(vanished: Vanished) -> None:
    server = vanished.server
    async with (
        wire_to(server.grpc_port) as wire,
        grpc.aio.insecure_channel(wire.target) as phone,
        signed_channel(server.target, server.wallet) as channel,
    ):
        jobs = job_rpc.JobServiceStub(channel)
        bo = CourierClient(courier_rpc.CourierServiceStub(phone), "bo", server.wallet)
        await bo.online(HERE)
        wire.cut = True
        # The offer is lost on the dead connection.
        placed = (await jobs.PlaceJob(place_request("ann", HERE))).job
        watch = jobs.WatchJob(job_pb.WatchJobRequest(job_id=placed.job_id), timeout=60)
        while (await watch.read()).job.state != job_pb2.JOB_STATE_OFFERED:
            pass
        # On another connection, the offer arrives and can be accepted.
        again = CourierClient(courier_rpc.CourierServiceStub(channel), "bo", server.wallet)
        again.token, again.number, again.received = bo.token, bo.number, bo.received
        await again.hello()
        await again.accept((await again.offer()).offer_id)
        assert (await watch.read()).job.state == job_pb2.JOB_STATE_ASSIGNED
        again.cut()
    vanished.promised.append({"kind": "placed", "client_id": "ann", "request_id": "place-1", "job_id": placed.job_id})
