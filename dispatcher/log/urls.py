"""Translate the options of a libpq URL for asyncpg, which would send those that it does not know to the server."""

from typing import NamedTuple
from urllib.parse import unquote

import asyncpg

# Options that only tune a connection. asyncpg always uses UTF-8, and statement timeouts detect a dead connection.
IGNORED = frozenset(
    {
        "client_encoding",
        "fallback_application_name",
        "keepalives",
        "keepalives_count",
        "keepalives_idle",
        "keepalives_interval",
        "sslcompression",
        "tcp_user_timeout",
    }
)
# Options that asyncpg does not support, each with the values that are safe to ignore.
UNSUPPORTED = {
    "channel_binding": ("disable", "prefer"),
    "gssdelegation": ("0",),
    "gssencmode": ("disable", "prefer"),
    "hostaddr": (),
    "load_balance_hosts": ("disable",),
    "replication": (),
    "require_auth": (),
    "requirepeer": (),
    "sslcertmode": ("allow",),
    "sslcrldir": (),
    "sslsni": ("1",),
}


class DatabaseUrl(NamedTuple):
    """A URL that asyncpg accepts, and what was taken out of it.

    Attributes:
        limit_s: The connection timeout, or 0 if none is set.
        trusts_system: Whether to verify the server with the operating system's certificates.
    """

    url: str
    limit_s: int
    trusts_system: bool


def parse_url(url: str) -> DatabaseUrl:
    """Parse a libpq URL. Raises ClientConfigurationError, naming an option that cannot be honoured."""
    base, _, options = url.partition("?")
    kept = []
    limit_s = 0
    trusts_system = False
    for option in filter(None, options.split("&")):
        name, _, value = map(unquote, option.partition("="))
        if name == "connect_timeout":
            if not value.removeprefix("-").isdecimal():
                raise asyncpg.ClientConfigurationError("connect_timeout must be a whole number of seconds")
            limit_s = max(int(value), 0)
        elif (name, value) == ("sslrootcert", "system"):
            trusts_system = True
        elif name in UNSUPPORTED:
            if value not in UNSUPPORTED[name]:
                raise asyncpg.ClientConfigurationError(f"the option {name}={value} is not supported: remove it")
        elif name not in IGNORED:
            kept.append(option)
    return DatabaseUrl(f"{base}?{'&'.join(kept)}" if kept else base, limit_s, trusts_system)
