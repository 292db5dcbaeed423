"""Send one test case as an authorised caller, and read the answer."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Any

import grpc
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from google.rpc import error_details_pb2, status_pb2
from grpc_status import rpc_status

from gig.v1 import courier_service_pb2 as courier_pb
from load_tests.benchmarks.poison.cases import Case, names_of
from load_tests.benchmarks.poison.preparing import Preparation
from load_tests.clients.live.wallet import Wallet
from load_tests.fuzz.known_state import PEOPLE, KnownState
from load_tests.fuzz.valid_requests import ValidRequests, delay_if_noticed
from services.calls.caller import COURIER, PERSON_ID
from services.calls.contract import path_of
from services.calls.methods import METHOD_TABLE

LIMIT_S = 20.0
COURIERS = PEOPLE[COURIER]


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer to a message. ``code``: gRPC status code. ``text``: the error message and all field violations."""

    code: str
    text: str = ""

    def names(self, case: Case) -> bool:
        """Return whether the answer names a field with a forbidden value."""
        return self.code == "INVALID_ARGUMENT" and any(name in self.text for name in names_of(case))


class Sender:
    """Sends the test cases of a run."""

    def __init__(
        self, channel: grpc.aio.Channel, wallet: Wallet, known: KnownState, valid: ValidRequests, preparing: Preparation
    ) -> None:
        self._channel, self._wallet, self._known, self._valid = channel, wallet, known, valid
        self._preparing = preparing
        self._streams = 0

    async def send(self, case: Case, now_ns: int) -> Answer:
        """Send a valid message with the changes of the case, and return the answer."""
        try:
            if case.kind:
                return await self._streamed(case, now_ns)
            return await self._called(case, now_ns)
        except grpc.aio.AioRpcError as error:
            status = _status(error)
            return Answer(error.code().name, f"{error.details()} {_violations(status)}")

    async def _called(self, case: Case, now_ns: int) -> Answer:
        path, method = path_of(case.method), case.method
        request = self._valid.request(method)
        await self._preparing.call(path, request.message, request.person_id)
        for change in case.changes:
            self._valid.complete(request.message, change.path)
            change.apply(request.message, now_ns)
        if "policy" in method.input_type.fields_by_name:
            delay_if_noticed(request.message, now_ns)
        rule, person_id = METHOD_TABLE[path].access, request.person_id
        if request.role in rule.own:
            # The caller is the person in the request, if the id is valid.
            named = str(getattr(request.message, rule.own[request.role]))
            person_id = named if PERSON_ID.fullmatch(named) else person_id
        name = f"/{method.containing_service.full_name}/{method.name}"
        call: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(name)
        metadata = self._wallet.of(request.role, person_id)
        data = await call(request.message.SerializeToString(), timeout=LIMIT_S, metadata=metadata)
        answer: Message = GetMessageClass(method.output_type).FromString(data)
        self._known.learn(path, person_id, answer)
        return Answer("OK")

    async def _streamed(self, case: Case, now_ns: int) -> Answer:
        """Send the message on a new stream, after a hello and going online; or as the hello itself."""
        self._streams += 1
        courier_id = COURIERS[self._streams % len(COURIERS)]
        method = case.method
        message = await self._message(case, courier_id, now_ns)
        named = message.hello.courier_id if case.kind == "hello" else courier_id
        caller = named if PERSON_ID.fullmatch(named) else courier_id
        name = f"/{method.containing_service.full_name}/{method.name}"
        connect: grpc.aio.StreamStreamMultiCallable[bytes, bytes] = self._channel.stream_stream(name)
        call = connect(timeout=LIMIT_S, metadata=self._wallet.courier(caller))
        try:
            if case.kind != "hello":
                for setting_up in self._setting_up(courier_id, case.kind):
                    await call.write(setting_up.SerializeToString())
            await call.write(message.SerializeToString())
            return await self._answer_to(call, message, courier_id)
        except asyncio.InvalidStateError:
            return Answer((await call.code()).name, await call.details() or "")
        finally:
            call.cancel()

    async def _message(self, case: Case, courier_id: str, now_ns: int) -> Any:
        message_class: Any = GetMessageClass(case.method.input_type)
        if case.kind == "hello":
            message = message_class(hello=courier_pb.Hello(courier_id=courier_id))
        else:
            message = self._valid.streamed(message_class, courier_id, case.kind)
            message.number = 2
            await self._preparing.streamed(case.kind, message, courier_id)
        for change in case.changes:
            self._valid.complete(message, change.path)
            change.apply(message, now_ns)
        return message

    def _setting_up(self, courier_id: str, kind: str) -> list[Any]:
        hello = courier_pb.ConnectRequest(hello=courier_pb.Hello(courier_id=courier_id))
        message: Any
        if kind in ("answer", "progress"):
            # The courier is online and has a job. This message changes nothing, but uses the number.
            message = courier_pb.ConnectRequest(number=1, set_destination=courier_pb.SetDestination())
        elif kind == "go_online":
            message = courier_pb.ConnectRequest(number=1, go_offline=courier_pb.GoOffline())
        else:
            message = self._valid.streamed(courier_pb.ConnectRequest, courier_id, "go_online")
            message.number = 1
        return [hello, message]

    async def _answer_to(self, call: Any, message: Any, courier_id: str) -> Answer:
        while (data := await asyncio.wait_for(call.read(), LIMIT_S)) is not grpc.aio.EOF:
            response = courier_pb.ConnectResponse.FromString(data)
            self._known.learn("CourierService/Connect", courier_id, response)
            match response.WhichOneof("message"):
                case "welcome" if message.HasField("hello"):
                    return Answer("OK")
                case "refusal" if response.refusal.number == message.number != 1:
                    status = response.refusal.status
                    return Answer(_name(status.code), f"{status.message} {_violations(status)}")
                case "ack" if response.ack.number >= max(message.number, 2):
                    return Answer("OK")
        return Answer((await call.code()).name, await call.details() or "")


def _status(fault: grpc.aio.AioRpcError) -> status_pb2.Status | None:
    try:
        status: status_pb2.Status | None = rpc_status.from_call(fault)
    except ValueError:
        return None
    return status


def _violations(status: status_pb2.Status | None) -> str:
    """Return the field violations of a status as text."""
    violations, bad = [], error_details_pb2.BadRequest()
    for detail in status.details if status is not None else ():
        if detail.Unpack(bad):
            violations += [f"{violation.field}: {violation.description}" for violation in bad.field_violations]
    return "; ".join(violations)


def _name(number: int) -> str:
    return next((code.name for code in grpc.StatusCode if code.value[0] == number), f"code {number}")
