"""The status of an endpoint counts whatever follows it, and the endpoint gets its URL as it was written."""

from __future__ import annotations

import asyncio

import pytest

from services.feed.webhooks import sending
from services.feed.webhooks.sending import EndpointResponse, Sender
from services.feed.webhooks.subscriptions import Subscription

EMPTY = b"Content-Length: 0\r\n\r\n"
AFTER_THE_STATUS = {
    "nothing": b"",
    "an empty body": EMPTY,
    "a huge header": b"Link: " + b"a" * 1_000_000 + b"\r\n" + EMPTY,
    "many headers": b"A: b\r\n" * 5000 + EMPTY,
    "a malformed header": b"no colon \x00\r\n" + EMPTY,
    "two lengths": b"Content-Length: 1\r\n" + EMPTY,
    "an endless body": b"Transfer-Encoding: chunked\r\n\r\n",
    "a damaged chunk": b"Transfer-Encoding: chunked\r\n\r\nxyz\r\n",
    "a short body": b"Content-Length: 10\r\n\r\nab",
    "a wrong encoding": b"Content-Encoding: gzip\r\nContent-Length: 2\r\n\r\nab",
}
HINTS = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: " + b"a" * 9000 + b"\r\n\r\n"


async def exchange(response: bytes, target: str = "/", *, closes: bool = True) -> tuple[EndpointResponse, str]:
    """Return what the sender makes of a response, and the path and query that the endpoint got."""
    targets = []

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        targets.append((await reader.readuntil(b"{}")).split()[1].decode())
        writer.write(response)
        if closes:
            writer.write_eof()
        writers.append(writer)

    writers: list[asyncio.StreamWriter] = []
    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}{target}"
    async with Sender(allow_private=True, limit_s=600) as sender:
        found = await sender.send(Subscription("id", url, "whsec_c2VjcmV0"), "1", b"{}")
    writers[0].transport.abort()
    server.close()
    return found, targets[0]


@pytest.mark.parametrize("rest", AFTER_THE_STATUS)
async def test_a_status_counts_whatever_follows_it(rest: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sending, "HEADERS_WITHIN_S", 0.0)
    for before, status, closes in ((b"", 200, False), (HINTS, 202, True), (b"", 500, True)):
        response, _ = await exchange(before + b"HTTP/1.1 %d OK\r\n" % status + AFTER_THE_STATUS[rest], closes=closes)
        assert response.status == status


@pytest.mark.parametrize("response", [b"", HINTS, b"HTTP/1.1 2000 OK\r\n\r\n", b"a HTTP/1.1 200 OK\r\n\r\n"], ids=len)
async def test_a_response_without_a_status_is_a_failure(response: bytes) -> None:
    assert (await exchange(response))[0].status == 0


async def test_a_redirect_is_not_followed() -> None:
    assert (await exchange(b"HTTP/1.1 307 Moved\r\nLocation: /other\r\n" + EMPTY))[0].status == 307


@pytest.mark.parametrize(
    ("written", "sent"),
    [
        *((one, one) for one in ("/in?scope=%2Frun&sig=a%2fb%3D", "/a/../b/./%7E//c", "/?", "/%zz?a[]={1}|+&&=")),
        ("?a=1#part", "/?a=1"),
        ("", "/"),
        ("/é b", "/%C3%A9%20b"),
    ],
)
async def test_path_and_query_go_out_as_written(written: str, sent: str) -> None:
    assert (await exchange(b"HTTP/1.1 204 OK\r\n\r\n", written))[1] == sent
