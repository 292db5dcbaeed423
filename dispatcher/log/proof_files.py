"""Store proof-of-delivery photos and signatures.

The files are kept in PostgreSQL so that every process in a cluster can read them. To use a different storage backend,
replace these functions.
"""

from __future__ import annotations

import asyncpg

from dispatcher.log.sql import query
from dispatcher.log.store import to_sql_time

# The maximum number of files deleted per statement, since each can be several megabytes.
FILES_PER_DELETE = 100


async def save(pool: asyncpg.Pool, market_id: str, job_id: str, sha256: str, content: bytes, time_us: int) -> None:
    """Store a job's proof file, unless it is already stored. ``time_us`` is the market time."""
    await pool.execute(query("save_proof_file"), market_id, job_id, sha256, content, to_sql_time(time_us))


async def load(pool: asyncpg.Pool, market_id: str, job_id: str, sha256: str) -> bytes | None:
    """Return the contents of a job's proof file, or None if it has been deleted."""
    content: bytes | None = await pool.fetchval(query("proof_file"), market_id, job_id, sha256)
    return content


async def list_for_client(pool: asyncpg.Pool, market_id: str, client_id: str) -> list[tuple[str, str]]:
    """Return a (job ID, SHA-256 digest) pair for each proof file on a client's jobs, oldest first."""
    rows = await pool.fetch(query("proof_files_of_client"), market_id, client_id)
    return [(row["job_id"], row["sha256"]) for row in rows]


async def delete_for_person(pool: asyncpg.Pool, market_id: str, person_id: str) -> None:
    """Delete the files for all of a client's or courier's jobs. Call this before erasing them from the job table."""
    while await _delete_batch(pool, "erase_proof_files", market_id, person_id):
        pass


async def delete_before(pool: asyncpg.Pool, market_id: str, time_us: int) -> None:
    """Delete the files that were stored before the given market time."""
    while await _delete_batch(pool, "delete_old_proof_files", market_id, to_sql_time(time_us)):
        pass


async def _delete_batch(pool: asyncpg.Pool, name: str, *arguments: object) -> bool:
    """Delete one batch of files, and return whether any were deleted."""
    status = await pool.execute(query(name), *arguments, FILES_PER_DELETE)
    return status != "DELETE 0"
