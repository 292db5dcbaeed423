"""The two encodings of messages: protobuf's JSON format and its binary format."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from google.protobuf.json_format import MessageToJson
from google.protobuf.message import Message

from services.calls import errors
from services.edge.admit import InvalidRequest, Reader, read_binary
from services.edge.http import json_requests

# The largest number of characters that an error quotes from the message of a parser.
LONGEST_REASON = 200


@dataclass(frozen=True, slots=True)
class Encoding:
    """``read``: decodes a request. ``write``: converts a response of a class from the binary format."""

    read: Reader
    write: Callable[[type[Message], bytes], bytes]


def _read_json(message_class: type[Message], data: bytes) -> tuple[Message, bytes]:
    """Read a request in JSON. Raises InvalidRequest, which names every field of the wrong type."""
    message = message_class()
    try:
        faults = json_requests.parse(data.decode("utf-8-sig"), message)
    except (json_requests.NotJson, UnicodeDecodeError) as error:
        reason = str(error).encode("ascii", "backslashreplace").decode("ascii")[:LONGEST_REASON]
        text = f"the body is not JSON of {message.DESCRIPTOR.full_name}: {reason}"
        raise InvalidRequest(errors.invalid([], text)) from None
    if faults:
        raise InvalidRequest(errors.invalid(faults))
    return message, message.SerializeToString(deterministic=True)


def _write_json(message_class: type[Message], response: bytes) -> bytes:
    return MessageToJson(message_class.FromString(response), indent=None, ensure_ascii=False).encode()


def _write_binary(_message_class: type[Message], response: bytes) -> bytes:
    return response


_JSON, _BINARY = Encoding(_read_json, _write_json), Encoding(read_binary, _write_binary)
# By the content types of calls with one response, and of streams.
UNARY: Mapping[str, Encoding] = {"application/json": _JSON, "application/proto": _BINARY}
STREAMING: Mapping[str, Encoding] = {"application/connect+json": _JSON, "application/connect+proto": _BINARY}
