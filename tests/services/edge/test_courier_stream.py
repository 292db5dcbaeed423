"""The edge hands only valid messages of a courier's stream to the worker, and refuses the others by their numbers."""

import asyncio
from itertools import product
from typing import Any

import grpc
import pytest
from google.rpc import status_pb2
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import Exhausted, InvalidField, NotAllowed, TakenOver
from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.methods import METHOD_TABLE
from services.calls.worker import Outbox
from services.edge.admit import AdmissionControl
from services.edge.grpc.courier_stream import MAX_MESSAGE_NUMBER, MAX_OUTBOX, CourierStream, StreamOutbox
from services.edge.limits.limits import Limits, Quotas
from tests.support.raw_calls import padded
from tests.support.stream import go_online

BO = Caller("courier", "bo")
HELLO = pb.ConnectRequest(hello=pb.Hello(courier_id="bo"))


class App:
    """The app's side of the stream, in place of gRPC's context."""

    def __init__(self, *messages: bytes, reads: bool = True) -> None:
        self._messages = [*messages]
        self._reads = reads
        self.received: list[pb.ConnectResponse] = []

    async def read(self) -> Any:
        return self._messages.pop(0) if self._messages else grpc.aio.EOF

    async def write(self, data: bytes) -> None:
        if not self._reads:
            await asyncio.Event().wait()
        self.received.append(pb.ConnectResponse.FromString(data))

    def refusals(self) -> list[tuple[int, int]]:
        return [(one.refusal.number, one.refusal.status.code) for one in self.received if one.HasField("refusal")]


class Worker:
    """A worker and its connection in one. Records each message that the edge hands over.

    Args:
        welcomes: Messages that it sends first.
        ends: The error that ends the connection after them.
    """

    def __init__(self, welcomes: int = 1, ends: Exception | None = None) -> None:
        self.handled: list[tuple[int, bytes]] = []
        self.refused: list[int] = []
        self.closed = False
        self._welcomes = welcomes
        self._ends = ends
        self._outbox: Outbox

    def connect(self, _call: Call[pb.Hello], outbox: Outbox) -> Any:
        self._outbox = outbox
        return self

    async def welcome(self) -> None:
        for _ in range(self._welcomes):
            self._outbox.send(pb.ConnectResponse(welcome=pb.Welcome()))
        if isinstance(self._ends, TakenOver):
            self._outbox.end(self._ends)

    async def handle(self, message: pb.ConnectRequest) -> None:
        self.handled.append((message.number, message.SerializeToString()))

    def refuse(self, number: int, _status: status_pb2.Status) -> None:
        self.refused.append(number)

    def finish(self) -> None:
        self._outbox.end()

    def close(self) -> None:
        self.closed = True


async def run(app: App, worker: Any, limits: Limits | None = None, **quotas: int) -> None:
    limits = limits or Limits(Quotas(**quotas), CollectorRegistry())
    context: Any = app
    no_tokens: Any = None  # the caller is already authenticated
    admission = AdmissionControl(no_tokens, limits)
    await CourierStream(METHOD_TABLE["CourierService/Connect"], BO, worker, admission, context).run()


async def test_the_worker_gets_no_byte_of_a_message_that_the_contract_does_not_have() -> None:
    messages = [
        pb.ConnectRequest(number=1, go_online=go_online((1.0, 1.0))),
        pb.ConnectRequest(number=2, locations=pb.LocationBatch(latitudes=[1.0], longitudes=[1.0])),
        pb.ConnectRequest(number=3, go_offline=pb.GoOffline(reason="late")),
    ]
    worker = Worker()
    await run(App(*(padded(message) for message in (HELLO, *messages))), worker)
    assert worker.handled == [(message.number, message.SerializeToString()) for message in messages]


async def test_the_worker_gets_each_valid_message() -> None:
    online = pb.ConnectRequest(number=1, go_online=go_online((1.0, 1.0))).SerializeToString()
    batch = pb.ConnectRequest(number=2, locations=pb.LocationBatch(latitudes=[1.0], longitudes=[1.0]))
    app = App(HELLO.SerializeToString(), online, batch.SerializeToString())
    worker = Worker()
    await run(app, worker)
    assert worker.handled == [(1, online), (2, batch.SerializeToString())]
    assert worker.closed
    assert app.received[0].HasField("welcome")


async def test_a_message_that_breaks_the_contract_is_refused_in_its_place() -> None:
    answer = pb.ConnectRequest(number=1, answer=pb.OfferAnswer(offer_id="", answer=pb.ANSWER_ACCEPT))
    worker = Worker()
    await run(App(HELLO.SerializeToString(), answer.SerializeToString()), worker)
    assert (worker.handled, worker.refused) == ([], [1])


async def test_a_message_without_a_valid_number_never_reaches_the_worker() -> None:
    offline = pb.GoOffline()
    wrong = (
        b"\xff",
        pb.ConnectRequest(go_offline=offline).SerializeToString(),
        pb.ConnectRequest(number=MAX_MESSAGE_NUMBER + 1, go_offline=offline).SerializeToString(),
        pb.ConnectRequest(number=5, hello=HELLO.hello).SerializeToString(),
    )
    app = App(HELLO.SerializeToString(), *wrong)
    worker = Worker()
    await run(app, worker)
    assert (worker.handled, worker.refused) == ([], [])
    assert app.refusals() == [(0, 3), (0, 3), (MAX_MESSAGE_NUMBER + 1, 3), (5, 3)]
    assert app.received[-1].refusal.status.message.endswith("hello: must be sent only once")


async def test_a_backlog_of_positions_is_slowed_down_and_loses_nothing() -> None:
    def batch(number: int, count: int) -> bytes:
        locations = pb.LocationBatch(latitudes=[1.0] * count, longitudes=[1.0] * count)
        return pb.ConnectRequest(number=number, locations=locations).SerializeToString()

    worker = Worker()
    two_hours = [batch(number, 900) for number in range(1, 9)]
    report = pb.ConnectRequest(number=10, go_offline=pb.GoOffline()).SerializeToString()
    await run(App(HELLO.SerializeToString(), *two_hours, batch(9, 3), report), worker)
    assert [number for number, _ in worker.handled] == list(range(1, 11))
    assert worker.refused == []


@pytest.mark.parametrize(
    ("first", "error"),
    [
        (b"\xff", InvalidField),
        (pb.ConnectRequest(number=1, go_offline=pb.GoOffline()).SerializeToString(), InvalidField),
        (pb.ConnectRequest(hello=pb.Hello(courier_id="cy")).SerializeToString(), NotAllowed),
    ],
)
async def test_a_stream_begins_with_a_hello_of_its_own_courier(first: bytes, error: type[Exception]) -> None:
    with pytest.raises(error):
        await run(App(first), Worker())


@pytest.mark.usefixtures("rate_clock")
async def test_a_large_hello_costs_several_calls() -> None:
    limits = Limits(Quotas(), CollectorRegistry())
    large = pb.ConnectRequest(hello=HELLO.hello, number=1).SerializeToString() * 500_000
    for _ in range(2):
        await run(App(large), Worker(), limits)
    with pytest.raises(Exhausted):
        await run(App(large), Worker(), limits)


async def test_an_app_that_does_not_read_loses_the_stream_and_can_resume_it(monkeypatch) -> None:
    monkeypatch.setattr("services.edge.grpc.courier_stream.SLOW_READER_GRACE_S", 0.0)
    worker = Worker(welcomes=MAX_OUTBOX + 2)
    with pytest.raises(Exhausted, match="resume token"):
        await run(App(HELLO.SerializeToString(), reads=False), worker)
    assert worker.closed


async def test_a_connection_that_another_one_replaces_ends_with_the_reason() -> None:
    with pytest.raises(TakenOver):
        await run(App(HELLO.SerializeToString()), Worker(ends=TakenOver("another phone", 30.0)))


@pytest.mark.parametrize("together", [1, 2, 4])
async def test_an_app_gets_exactly_the_acknowledgements_that_it_waits_for(together: int) -> None:
    """``together``: how many batches one acknowledgement of the worker covers."""
    for skips in product([False, True], repeat=4):
        app = App()
        outbox = StreamOutbox(app.write)
        ended = asyncio.Event()
        outbox.interrupt = ended.set
        numbers = range(together, 5, together)
        outbox.send(pb.ConnectResponse(ack=pb.Ack(number=0)))  # tells the app its upload interval

        for number, skip in enumerate(skips, 1):
            outbox.note_request(pb.ConnectRequest(number=number, locations={}, skip_ack=skip))
            if number in numbers:
                outbox.send(pb.ConnectResponse(ack=pb.Ack(number=number)))
        outbox.end()
        await ended.wait()

        awaited = [number for number in numbers if not all(skips[number - together : number])]
        assert [response.ack.number for response in app.received] == [0, *awaited]


async def test_an_app_that_skips_acknowledgements_still_learns_each_upload_interval() -> None:
    app = App()
    outbox = StreamOutbox(app.write)
    ended = asyncio.Event()
    outbox.interrupt = ended.set

    for number, seconds in enumerate([0, 0, 30, 30, 0], 1):
        outbox.note_request(pb.ConnectRequest(number=number, locations={}, skip_ack=True))
        outbox.send(pb.ConnectResponse(ack=pb.Ack(number=number, upload_interval={"seconds": seconds})))
    outbox.end()
    await ended.wait()

    assert [response.ack.number for response in app.received] == [1, 3, 5]
