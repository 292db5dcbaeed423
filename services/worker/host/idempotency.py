"""Find the idempotency key of a call, so that the market carries out each change once."""

from __future__ import annotations

import hashlib
from typing import Any

from google.protobuf.message import Message

from dispatcher.core.commands import Request
from dispatcher.core.messages import copied
from services.calls.call import Call

# Messages that may hold a reading of the device's clock, which differs each time the app sends the request.
_WITH_CLOCK = ("online", "go_online")


def identity_of(call: Call[Any]) -> Request:
    """Return the identity of a call: its caller, its method and its ``request_id``, with a digest of its content."""
    return _identity(call, (call.request.request_id,), call.request, call.body)


def identity_on_stream(call: Call[Any], session_id: str, number: int, message: Message, body: bytes) -> Request:
    """Return the identity of a message on a courier's stream: its session and its number. ``body``: its bytes."""
    return _identity(call, ("stream", session_id, str(number)), message, body)


def _identity(call: Call[Any], name: tuple[str, ...], content: Message, body: bytes) -> Request:
    return Request(call.caller.role, call.caller.person_id, call.method, name, digest(content, body))


def digest(content: Message, body: bytes) -> int:
    """Return a 64-bit hash of a request's bytes, without the reading of the device's clock.

    An app that repeats a request sends the same bytes. The contract has no map fields, whose order could change.
    """
    for name in _WITH_CLOCK:
        if name in content.DESCRIPTOR.fields_by_name and content.HasField(name):
            without_clock = copied(content)
            getattr(without_clock, name).ClearField("client_time")
            body = without_clock.SerializeToString(deterministic=True)
    return int.from_bytes(hashlib.blake2b(body, digest_size=8).digest(), "big")
