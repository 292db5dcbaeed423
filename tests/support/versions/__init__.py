"""Data that released versions have written, in a folder for each version. Never record it again.

Each server ran in the year 2100, so a server continues from the last event whatever today's date is.

- database.sql.gz and files.zip: a data directory, as the output of pg_dump and its other files.
- expected.json and receipt.json: what that server reported, and Bo's receipt.
- backup.zip: the folder that the same version's `gig backup` wrote from that data directory.

In 0.3.0, Bo has done two jobs, and Wes one by the hour. Cy has a job in progress, Rae has reserved one, and one is
queued. converted.sql.gz, converted.json and accounts.log.gz are a database and a log that 0.3.0 converted from an
earlier form.

In 0.4.0, the snapshot contains a corrected job of Bo, Ann's hidden rating of Bo with a comment, a held toll of Di,
Cy's open ride, and idempotency keys. Bo's hidden rating of Ann and a tip follow the snapshot.
"""

from __future__ import annotations

import gzip
from pathlib import Path

import asyncpg

V0_3_0 = Path(__file__).with_name("0.3.0")
V0_4_0 = Path(__file__).with_name("0.4.0")


async def load_dump(connection: asyncpg.Connection, path: Path) -> None:
    """Fill an empty database from the compressed output of pg_dump."""
    await connection.execute(gzip.decompress(path.read_bytes()).decode())
