"""Call methods that stream their responses, over HTTP and in JSON as the pages do."""

import json
import struct
from collections.abc import Mapping
from typing import Any

import aiohttp

CONTENT_TYPE = "application/connect+json"
HEAD = struct.Struct(">BI")


def enveloped(message: Mapping[str, Any]) -> bytes:
    text = json.dumps(message).encode()
    return HEAD.pack(0, len(text)) + text


async def open_stream(
    http: aiohttp.ClientSession, url: str, request: Mapping[str, Any], headers: Mapping[str, str] | None = None
) -> aiohttp.ClientResponse:
    return await http.post(url, data=enveloped(request), headers={"Content-Type": CONTENT_TYPE, **(headers or {})})


async def next_message(stream: aiohttp.ClientResponse) -> dict[str, Any]:
    """Return the next response, or the last message with the error of the stream."""
    _flags, length = HEAD.unpack(await stream.content.readexactly(HEAD.size))
    return dict(json.loads(await stream.content.readexactly(length)))


async def error_code(stream: aiohttp.ClientResponse) -> str:
    """Read a stream until it fails, and return the code of its error."""
    while "error" not in (message := await next_message(stream)):
        pass
    return str(message["error"]["code"])


async def first_code(
    http: aiohttp.ClientSession, url: str, request: Mapping[str, Any], headers: Mapping[str, str] | None = None
) -> str:
    """Return "ok" if a stream begins with a response, and otherwise the code of its error."""
    async with await open_stream(http, url, request, headers) as stream:
        message = await next_message(stream)
    return str(message["error"]["code"]) if "error" in message else "ok"
