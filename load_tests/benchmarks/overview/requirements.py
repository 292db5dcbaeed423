"""Say why a benchmark cannot run on this machine. Each function returns None if it can."""

from __future__ import annotations

from collections.abc import Callable

from load_tests.benchmarks.overload import FloodMissing, find_flood
from services.runtime.embedded_postgres import Identity
from services.runtime.nats_programs import NatsError, find_nats_server
from services.runtime.postgres_programs import ProgramsMissing, find_programs


def for_server() -> str | None:
    """Check for PostgreSQL."""
    return _missing(lambda: find_programs(None, None, Identity.choose().popen))


def for_cluster() -> str | None:
    """Check for PostgreSQL and NATS."""
    return for_server() or _missing(find_nats_server)


def for_flood() -> str | None:
    """Check for PostgreSQL and h2load."""
    return _missing(find_flood) or for_server()


def _missing(find: Callable[[], object]) -> str | None:
    try:
        find()
    except (FloodMissing, NatsError, ProgramsMissing) as error:
        return str(error)
    return None
