"""A courier's stream for tests."""

import asyncio
from contextlib import suppress
from typing import Any

import grpc

from gig.v1 import courier_service_pb2_grpc as rpc
from gig.v1 import pb
from load_tests.load_generator.people.tokens import Wallet
from tests.support.kit import spec
from tests.support.raw_calls import LOST_WHILE_WRITING
from tests.support.signing import WALLET

LIMIT_S = 20.0
KEEP_ALIVE_S = 15.0


class CourierClient:
    """Numbers its messages, records what it received, and can be cut and resumed."""

    def __init__(self, stub: rpc.CourierServiceStub, courier_id: str, wallet: Wallet = WALLET) -> None:
        self._wallet = wallet
        self._stub = stub
        self.courier_id = courier_id
        self.number = 0
        self.received = 0
        self.token = ""
        self.call: Any = None

    async def hello(self, **more: Any) -> pb.Welcome:
        hello = pb.Hello(courier_id=self.courier_id, resume_token=self.token, last_received=self.received, **more)
        while True:
            self.call = self._stub.Connect(metadata=self._wallet.courier(self.courier_id))
            try:
                await self.call.write(pb.ConnectRequest(hello=hello))
                break
            except grpc.aio.AioRpcError as error:
                # The server ended the stream during the write, and gRPC lost its status: connect again to learn it.
                if error.details() != LOST_WHILE_WRITING:
                    raise
        welcome = (await self.read()).welcome
        self.token = welcome.resume_token

        keeping_alive = asyncio.create_task(self._keep_alive())
        self.call.add_done_callback(lambda _call: keeping_alive.cancel())
        return welcome

    async def _keep_alive(self) -> None:
        """Stay in contact, so that the stream remains open however long the test takes."""
        request = pb.GetCourierRequest(courier_id=self.courier_id)
        await asyncio.sleep(KEEP_ALIVE_S)
        # A call with unread messages is not done even after its channel has closed.
        while not self._stub.Connect._channel.closed():
            with suppress(grpc.aio.BaseError):
                await self._stub.GetCourier(request, metadata=self._wallet.courier(self.courier_id))
            await asyncio.sleep(KEEP_ALIVE_S)

    async def send(self, **message: Any) -> int:
        self.number += 1
        await self.call.write(pb.ConnectRequest(number=self.number, **message))
        return self.number

    async def done(self, **message: Any) -> list[pb.ConnectResponse]:
        """Send a message. Return everything received up to its acknowledgement. A refusal fails the test."""
        number = await self.send(**message)
        seen = await self.until(lambda response: response.ack.number >= number)
        assert not any(response.refusal.number == number for response in seen), seen
        return seen

    async def refused(self, **message: Any) -> Any:
        """Send a message. Return the status of its refusal."""
        number = await self.send(**message)
        seen = await self.until(lambda response: response.refusal.number == number)
        return seen[-1].refusal.status

    async def read(self) -> pb.ConnectResponse:
        response = await asyncio.wait_for(self.call.read(), LIMIT_S)
        assert response is not grpc.aio.EOF, "the stream has ended"
        self.received = max(self.received, response.number)
        return response

    async def until(self, wanted: Any) -> list[pb.ConnectResponse]:
        async with asyncio.timeout(3 * LIMIT_S):  # heartbeats would keep the loop going
            seen = [await self.read()]
            while not wanted(seen[-1]):
                seen.append(await self.read())
        return seen

    async def offer(self) -> Any:
        return (await self.until(lambda response: response.HasField("offer")))[-1].offer

    async def job(self, state: str) -> pb.Job:
        wanted = pb.JobState.Value(f"JOB_STATE_{state}")
        return (await self.until(lambda response: response.HasField("job") and response.job.state == wanted))[-1].job

    async def online(self, at: tuple[float, float], vehicle: str = "CAR") -> None:
        await self.hello()
        await self.done(go_online=go_online(at, vehicle))

    async def accept(self, offer_id: str) -> None:
        await self.done(answer=pb.OfferAnswer(offer_id=offer_id, answer=pb.ANSWER_ACCEPT))

    async def report(self, job_id: str, step: str) -> None:
        await self.done(progress=pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}"))

    def cut(self) -> None:
        if self.call is not None:
            self.call.cancel()


def go_online(at: tuple[float, float], vehicle: str = "CAR", **more: Any) -> pb.GoOnline:
    return pb.GoOnline(
        profile=pb.CourierProfile(vehicle_type=f"VEHICLE_TYPE_{vehicle}"),
        position=pb.Position(latitude=at[0], longitude=at[1]),
        **more,
    )


def place_request(client_id: str, at: tuple[float, float], number: int = 1, **more: Any) -> Any:
    """Return a request for a short ride from ``at``."""
    wanted = spec(at, (at[0] + 0.01, at[1] + 0.01), **more)
    return pb.PlaceJobRequest(request_id=f"place-{number}", client_id=client_id, spec=wanted)
