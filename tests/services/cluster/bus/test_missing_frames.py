"""A missing frame is noticed at both ends of a stream, which then begins again instead of going on with a gap."""

import asyncio
from typing import Any

import pytest

from dispatcher.core.errors import NotServed
from gig.v1 import pb
from services.cluster.bus.edge_side import OutgoingConnection, OutgoingStream
from services.cluster.bus.worker_side import IncomingConnection
from tests.support.echo import App, Echo

ANSWER = pb.WORKER_FRAME_KIND_ANSWER


def ignore(*_arguments: Any, **_named: Any) -> None:
    """Do nothing."""


async def test_a_stream_of_answers_ends_at_a_gap() -> None:
    stream = OutgoingStream("paris", 1, ignore)
    for order in (1, 3):
        stream.receive(pb.WorkerFrame(number=1, kind=ANSWER, order=order, body=str(order).encode()))
    responses = stream.responses()
    assert await anext(responses) == b"1"
    with pytest.raises(NotServed):
        await anext(responses)


async def test_a_stream_of_answers_does_not_end_in_order_if_the_last_one_is_missing() -> None:
    stream = OutgoingStream("paris", 1, ignore)
    stream.receive(pb.WorkerFrame(number=1, kind=ANSWER, order=1, body=b"1"))
    stream.receive(pb.WorkerFrame(number=1, kind=pb.WORKER_FRAME_KIND_END, order=2))
    responses = stream.responses()
    assert await anext(responses) == b"1"
    with pytest.raises(NotServed):
        await anext(responses)


async def test_a_couriers_stream_begins_again_if_a_message_to_the_app_is_missing() -> None:
    app = App()
    connection = OutgoingConnection("paris", 1, ignore, app, ignore)
    body = pb.ConnectResponse(welcome=pb.Welcome()).SerializeToString()
    for order in (1, 3):
        connection.receive(pb.WorkerFrame(number=1, kind=ANSWER, order=order, body=body))
    assert isinstance(await app.received.get(), pb.ConnectResponse)
    assert isinstance(await app.received.get(), NotServed)


async def test_a_worker_asks_for_a_new_beginning_if_a_message_of_the_app_is_missing() -> None:
    sent: asyncio.Queue[pb.WorkerFrame] = asyncio.Queue()
    hello = pb.ConnectRequest(hello=pb.Hello(courier_id="bo")).SerializeToString()
    first = pb.EdgeFrame(
        number=7, kind=pb.EDGE_FRAME_KIND_CONNECT, method="CourierService/Connect", role="courier", body=hello
    )
    echo = Echo()

    def send(frame: pb.WorkerFrame, **_patience: bool) -> None:
        sent.put_nowait(frame)

    stream = IncomingConnection(echo, first, send)
    serving = asyncio.create_task(stream.run())
    offline = pb.ConnectRequest(number=2, go_offline=pb.GoOffline()).SerializeToString()
    stream.receive(pb.EdgeFrame(number=7, kind=pb.EDGE_FRAME_KIND_MESSAGE, order=2, body=offline))
    await serving
    kinds = [sent.get_nowait().kind for _ in range(sent.qsize())]
    assert kinds == [ANSWER, pb.WORKER_FRAME_KIND_MOVED]
    assert echo.connections[0].closed.is_set()
