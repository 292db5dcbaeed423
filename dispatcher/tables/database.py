"""Create the views and the role for analysts in a database."""

from __future__ import annotations

import hashlib
import re

from dispatcher.log.sql import Connection
from dispatcher.tables.views import statements

ROLE = "gig_analyst"
# Key of the lock while the views are created: any constant that all processes share.
LOCK = 7_164_190_002
# Parameters of a URL that name a user or prove who they are.
_CREDENTIALS = frozenset({"user", "password", "passfile", "sslcert", "sslkey", "sslpassword"})


def url_of_role(url: str) -> str:
    """Return the URL of the same database for the role of analysts, without the credentials of the URL's own user."""
    address, _, query = url.partition("?")
    address = re.sub(r"://([^/]*@)?", f"://{ROLE}@", address, count=1)
    kept = "&".join(parameter for parameter in query.split("&") if parameter.partition("=")[0] not in _CREDENTIALS)
    return f"{address}?{kept}" if kept else address


async def create_views(connection: Connection) -> None:
    """Create the schema gig_v1 and the role gig_analyst, or update them after an upgrade.

    Does nothing if they are up to date, so that it waits for no query of an analyst.
    """
    script = ";\n".join(statements())
    digest = hashlib.sha256(script.encode()).hexdigest()
    async with connection.transaction():
        await connection.execute("SELECT pg_advisory_xact_lock($1)", LOCK)
        if digest != await connection.fetchval("SELECT obj_description(to_regnamespace('gig_v1'), 'pg_namespace')"):
            await connection.execute(script)
            await connection.execute(f"COMMENT ON SCHEMA gig_v1 IS '{digest}'")
