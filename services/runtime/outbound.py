"""Make HTTP requests to user-supplied URLs, such as webhooks, with protection against request forgery (SSRF).

Requests cannot reach private networks, and a slow or misbehaving endpoint cannot tie up the server.
"""

import asyncio
import ipaddress
import re
import socket
import time
from email.utils import parsedate_to_datetime
from typing import Any

import aiohttp
from aiohttp.connector import Connection

# --- Addresses

# The NAT64 prefix, whose addresses embed an IPv4 address in their last 32 bits (RFC 6052).
TRANSLATED = ipaddress.IPv6Network("64:ff9b::/96")
# The only IPv6 addresses that are assigned to hosts on the internet (RFC 4291).
GLOBAL_UNICAST = ipaddress.IPv6Network("2000::/3")
# Special-purpose ranges that some Python versions treat as global, such as those for Teredo, 6to4 and documentation.
SPECIAL = tuple(map(ipaddress.ip_network, ("192.0.0.0/24", "192.88.99.0/24", "2001::/23", "2002::/16", "3fff::/20")))


class PrivateAddress(OSError):
    """A host resolves to an address in a private network."""


def is_public(address: str) -> bool:
    """Return whether a string is a global unicast address in standard notation, or the NAT64 form of one."""
    try:
        ip = ipaddress.ip_address(address)
    except ValueError:  # reject forms such as 2130706433 and 0177.1, which the OS also accepts as addresses
        return False

    if isinstance(ip, ipaddress.IPv6Address):
        if ip in TRANSLATED:
            ip = ipaddress.IPv4Address(ip.packed[-4:])
        elif ip.scope_id or ip not in GLOBAL_UNICAST:
            return False

    return ip.is_global and not ip.is_multicast and not any(ip in network for network in SPECIAL)


async def find_private_address(host: str) -> str:
    """Return a private address that a host resolves to, or an empty string if there is none or the lookup fails."""
    try:
        address_infos = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return ""

    addresses = (str(target[0]) for *_, target in address_infos)
    return next((address for address in addresses if not is_public(address)), "")


def _open_public_socket(address: tuple[Any, ...]) -> socket.socket:
    """Open a socket for a resolved address in ``getaddrinfo`` format. Raises PrivateAddress if it is not public.

    Checking after resolution prevents DNS rebinding, in which a name later resolves to a different address.
    """
    family, kind, protocol, _, target = address
    if not is_public(target[0]):
        raise PrivateAddress(f"{target[0]} is in a private network")
    return socket.socket(family, kind, protocol)


# --- Responses

# The connection is aborted if a response exceeds this many bytes or chunks. Each chunk costs CPU time.
MAX_RESPONSE_BYTES = 256 << 10
MAX_RESPONSE_PIECES = 64
# How many bytes to search for the status line.
MAX_STATUS_BYTES = 16 << 10
# The timeout for the headers to arrive after the status line, in seconds.
HEADERS_WITHIN_S = 1.0
# Any informational responses (1xx), then the status.
_STATUS = re.compile(rb"\A(?:\s*+HTTP/1\.\d 1\d\d.*?\n\r?\n)*+\s*+HTTP/1\.\d ([2-5]\d\d)\s", re.DOTALL)


class OnlyStatus(Exception):
    """A response has a valid status line, but the rest is malformed, too long or too slow to arrive."""

    def __init__(self, status: int) -> None:
        self.status = status


class _Response(aiohttp.ClientResponse):
    """A size-limited response that keeps the status even if the rest is unreadable. aiohttp has no option for this."""

    async def start(self, connection: Connection) -> aiohttp.ClientResponse:
        """Read the status and the headers. Raises OnlyStatus."""
        protocol: Any = connection.protocol
        head = bytearray()
        status = 0
        size = 0
        pieces = 0
        is_waiting = True

        def receive(data: bytes) -> None:
            nonlocal status, size, pieces
            if is_waiting and not status:
                head.extend(data[: MAX_STATUS_BYTES - len(head)])
                if match := _STATUS.search(head):
                    status = int(match[1])
                    limit.reschedule(asyncio.get_running_loop().time() + HEADERS_WITHIN_S)

            size += len(data)
            pieces += 1
            if size > MAX_RESPONSE_BYTES or pieces > MAX_RESPONSE_PIECES:
                protocol.abort()
            else:
                type(protocol).data_received(protocol, data)

        # Leave the hook installed until the next request, because an endpoint can also send data on an idle connection.
        protocol.data_received = receive
        try:
            async with asyncio.timeout(None) as limit:
                return await super().start(connection)
        except (aiohttp.ClientError, OSError) as error:
            if status:
                raise OnlyStatus(status) from error
            raise
        finally:
            is_waiting = False


def open_guarded_session(*, allow_private: bool, **options: Any) -> aiohttp.ClientSession:
    """Create a session that does not store cookies, and never makes one request wait for another's connection.

    Requests may raise OnlyStatus. Callers must not read the response body.

    Args:
        allow_private: If false, a request to a private network raises ClientConnectorError, whose ``os_error`` is
            PrivateAddress.
        **options: Additional session arguments, such as ``timeout``.
    """
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(limit=0, socket_factory=None if allow_private else _open_public_socket),
        auto_decompress=False,
        cookie_jar=aiohttp.DummyCookieJar(),
        headers={"User-Agent": "gig-dispatch"},
        response_class=_Response,
        max_line_size=MAX_RESPONSE_BYTES,
        max_field_size=MAX_RESPONSE_BYTES,
        **options,
    )


def parse_retry_after(retry_after: str) -> float:
    """Parse a Retry-After header (a number or a date) into a delay in seconds. Return 0 if it is invalid."""
    if retry_after.isdecimal():
        return float(retry_after[:9])

    try:
        return max(parsedate_to_datetime(retry_after).timestamp() - time.time(), 0.0)
    except ValueError, OverflowError:
        return 0.0
