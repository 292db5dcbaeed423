"""The limit on open files, and the number of connections that it allows."""

from __future__ import annotations

import logging
import resource
from dataclasses import dataclass

log = logging.getLogger(__name__)

# The largest limit that the server sets, although the system may allow more.
ENOUGH = 1 << 20
# Files for other purposes than client connections: the database, child processes and exports.
RESERVED = 256
# A server that cannot hold this many gRPC connections warns about it.
FEW_CONNECTIONS = 2_000


def raise_limit() -> int:
    """Raise the soft limit on open files to the hard limit, and return it."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    target = ENOUGH if hard == resource.RLIM_INFINITY else min(hard, ENOUGH)
    if soft == resource.RLIM_INFINITY or soft >= target:
        return ENOUGH if soft == resource.RLIM_INFINITY else soft
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (target, hard))
    except (ValueError, OSError):
        log.warning("the limit on open files stays at %d: raise it (ulimit -n) to serve more connections", soft)
        return soft
    return target


@dataclass(frozen=True, slots=True)
class ConnectionLimits:
    """The largest numbers of HTTP and gRPC connections."""

    http: int
    grpc: int


def connection_limits(files: int, http: int, grpc: int) -> ConnectionLimits:
    """Return the limits from the settings, ``http`` and ``grpc``, reduced to fit the limit on open ``files``."""
    available = max(files - RESERVED, 2)
    http_limit = min(http, max(available // 4, 1))
    grpc_limit = min(grpc, available - http_limit)
    if grpc_limit < min(grpc, FEW_CONNECTIONS):
        log.warning(
            "%d open files allow %d connections for HTTP and %d for gRPC: raise the limit (ulimit -n) for more",
            files,
            http_limit,
            grpc_limit,
        )
    return ConnectionLimits(http_limit, grpc_limit)
