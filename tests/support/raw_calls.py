"""Call methods by their descriptors, many at a time: each refusal includes a pause."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

import grpc
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message import Message

from dispatcher.core.messages import copy_message, iter_submessages
from load_tests.load_generator.people.tokens import Metadata
from services.runtime.overload import RETRY_DELAYS_S, cycle_overload_errors

# A call that takes this long hangs.
LIMIT_S = 60.0
# The details that grpc.aio reports if a connection is lost while it writes.
LOST_WHILE_WRITING = "Internal error from Core"
OVERLOADED = next(cycle_overload_errors())


@dataclass(frozen=True, slots=True)
class RawCall:
    method: MethodDescriptor
    data: bytes
    metadata: Metadata

    @classmethod
    def of(cls, method: MethodDescriptor, request: Message, metadata: Metadata) -> RawCall:
        return cls(method, request.SerializeToString(), metadata)


@dataclass(frozen=True, slots=True)
class Outcome:
    code: grpc.StatusCode
    text: str


def path(method: MethodDescriptor) -> str:
    return f"/{method.containing_service.full_name}/{method.name}"


async def outcome(channel: grpc.aio.Channel, call: RawCall) -> Outcome:
    """Return the status and the text of a call, or of a stream after its first message.

    If a server ends a stream while the client still writes, grpc.aio can report its own error instead of the server's
    status. The call is then repeated, as is one that the server sheds because the machine is busy.
    """
    async with asyncio.timeout(LIMIT_S):
        while (found := await _once(channel, call)).text in (LOST_WHILE_WRITING, str(OVERLOADED)):
            if found.text != LOST_WHILE_WRITING:
                await asyncio.sleep(min(RETRY_DELAYS_S))
    return found


async def _once(channel: grpc.aio.Channel, call: RawCall) -> Outcome:
    method = call.method
    kind = ("stream" if method.client_streaming else "unary", "stream" if method.server_streaming else "unary")
    argument = iter([call.data]) if method.client_streaming else call.data
    made = getattr(channel, "_".join(kind))(path(method))(argument, timeout=LIMIT_S, metadata=call.metadata)
    try:
        if method.server_streaming:
            await made.read()
            made.cancel()
        else:
            await made
    except grpc.aio.AioRpcError as error:
        return Outcome(error.code(), error.details() or "")
    return Outcome(grpc.StatusCode.OK, "")


async def outcomes(channel: grpc.aio.Channel, calls: Sequence[RawCall]) -> list[Outcome]:
    """Return the outcome of each call. One caller calls each method in turn; all other calls overlap."""
    turns = defaultdict(list)
    for number, call in enumerate(calls):
        turns[path(call.method), call.metadata].append(number)
    found: dict[int, Outcome] = {}

    async def in_turn(numbers: list[int]) -> None:
        for number in numbers:
            found[number] = await outcome(channel, calls[number])

    await asyncio.gather(*map(in_turn, turns.values()))
    return [found[number] for number in range(len(calls))]


# Field 999 as text, and as an empty group.
UNKNOWN_FIELDS = b"\xba\x3e\x06CANARY" + b"\xbb\x3e\xbc\x3e"


def padded(message: Message) -> bytes:
    """Return other bytes of the same message: with unknown fields at every depth, and with each single value twice."""
    padding = copy_message(message)
    found = [padding]
    for part in found:
        found += iter_submessages(part)
        part.MergeFromString(UNKNOWN_FIELDS)
    values = {
        field.name: value for field, value in message.ListFields() if not field.is_repeated and not field.message_type
    }
    return type(message)(**values).SerializeToString() + padding.SerializeToString()
