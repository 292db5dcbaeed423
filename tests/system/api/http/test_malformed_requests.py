"""The HTTP port answers every request of an anonymous caller without an error of the server."""

import asyncio
import socket
from http.client import HTTPResponse

from hypothesis import example, given
from hypothesis import strategies as st

from load_tests.load_generator.processes.server import ServerProcess

LIMIT_S = 20.0
PATHS = (
    "/",
    "/me",
    "/metrics",
    "/healthz",
    "/readyz",
    "/session",
    "/session/codes",
    "/session/preview",
    "/assets/plotly.min.js",
    "/assets/",
    "/api/PageService/WatchPublicOverview",
    "/live/catalogue",
    "/live/curves",
    "/api/PageService/GetMapZones",
    "/api/PageService/ExplainOffer",
    "/live/map",
    "/track/job",
    "/api/PayService/GetStatement",
    "/openapi.json",
    "/gig.v1.JobService/GetJob",
    "/gig.v1.JobService/WatchJob",
    "/gig.v1.CourierService/Connect",
)
HEADERS = (
    "Accept",
    "Accept-Encoding",
    "Authorization",
    "Connection",
    "Content-Encoding",
    "Content-Type",
    "Cookie",
    "Expect",
    "Host",
    "If-Match",
    "If-Modified-Since",
    "If-None-Match",
    "If-Range",
    "If-Unmodified-Since",
    "Access-Control-Request-Headers",
    "Access-Control-Request-Method",
    "Connect-Content-Encoding",
    "Connect-Protocol-Version",
    "Connect-Timeout-Ms",
    "gig-market",
    "traceparent",
    "Accept-Language",
    "Last-Event-ID",
    "Origin",
    "Range",
    "Upgrade",
    "X-Forwarded-For",
)
# Parts of valid values, in any order.
PARTS = (
    "application/openmetrics-text",
    "text/plain",
    "application/json",
    "version=",
    "escaping=",
    "charset=",
    "q=",
    "application/connect+json",
    "application/proto",
    "bytes=",
    "gzip",
    "br",
    "Bearer ",
    "Basic ",
    "gig-token=",
    "W/",
    "100-continue",
    "websocket",
    "close",
    "Upgrade",
    "Mon, 01 Jan 2024 00:00:00 GMT",
    "Mon, 99 Foo 0000 99:99:99 GMT",
    "1.0.0",
    "0",
    "-",
    "9" * 30,
    "1",
    "x",
    "é",
    ";",
    ",",
    "=",
    ".",
    '"',
    "*",
    " ",
    "%",
    "%00",
    "%ff",
    "%ED%A0%80",
    "..",
    "/",
    "?",
    "&",
    "#",
    ":",
    "[",
    "@",
)
# No line breaks, which end a header, and no spaces in a path, where the version would begin.
letters = st.characters(max_codepoint=255, exclude_characters="\r\n")
values = st.one_of(
    st.lists(st.sampled_from(PARTS), max_size=8).map("".join),
    st.text(letters, max_size=20),
)
paths = st.builds(lambda path, more: path + more.replace(" ", "+"), st.sampled_from(PATHS), values)
requests = st.tuples(
    st.sampled_from(("GET", "HEAD", "POST", "DELETE", "OPTIONS", "PUT")),
    st.one_of(st.sampled_from(PATHS), paths),
    st.dictionaries(st.sampled_from(HEADERS), values, max_size=3),
)


class Connection:
    """Sends requests over one connection, because the server limits the number of new ones."""

    def __init__(self, port: int) -> None:
        self._address = "127.0.0.1", port
        self._socket = socket.create_connection(self._address, LIMIT_S)

    def status_of(self, method: str, path: str, headers: dict[str, str]) -> int:
        """Send a request with an empty body, and return the status of its response."""
        named = {"Host": "localhost", "Content-Length": "0"} | headers
        lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in named.items()), "", ""]
        self._socket.sendall("\r\n".join(lines).encode("latin-1"))
        response = HTTPResponse(self._socket, method=method)
        response.begin()
        if response.will_close:
            self.close()
            self._socket = socket.create_connection(self._address, LIMIT_S)
        else:
            response.read()
        return response.status

    def close(self) -> None:
        self._socket.close()


async def test_no_path_and_no_header_causes_an_error_of_the_server(server: ServerProcess) -> None:
    connection = Connection(server.http_port)

    @example(("GET", "/", {"Expect": "\x80"}))
    @example(("GET", "/metrics", {"Accept": "application/openmetrics-text;version=x"}))
    @given(requests)
    def check(request: tuple[str, str, dict[str, str]]) -> None:
        assert connection.status_of(*request) != 500, request

    await asyncio.to_thread(check)
    connection.close()
