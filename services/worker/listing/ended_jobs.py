"""Read jobs that have ended from the tables, a page at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

import asyncpg
import numpy as np

from dispatcher.log import listings
from dispatcher.log.store import FROM_THE_END
from dispatcher.times import SECOND, micros
from gig.v1 import job_pb2 as job_pb
from gig.v1 import operations_lists_pb2 as pb
from services.worker.host.commands import ServedMarket
from services.worker.listing.job_columns import row_of
from services.worker.listing.job_filter import JobFilter

# Rows that are decoded before other work of the process continues. Each takes about 15 µs.
DECODED_AT_ONCE = 50
# The largest number of rows that one call checks. The next page continues from there.
MAX_CHECKED = 2_000
# A quote can be so much older than the job that is placed from it.
OLDEST_QUOTE_US = 86_400 * SECOND


async def ended_jobs(
    served: ServedMarket, conditions: pb.JobFilter, found: Collection[str] | None, before: int, size: int
) -> tuple[list[job_pb.Job], int | None]:
    """Return at most ``size`` jobs that have ended, the newest first, and where the next page begins.

    ``found``: the ids of the jobs with the wanted text; None without one. ``before``: the sequence from which the page
    goes back. The second result is such a sequence, or None if there are no more jobs.
    """
    if found is not None and not found:
        return [], None
    wanted = JobFilter(served, conditions)
    pool, jobs, checked = await served.current_tables(), list[job_pb.Job](), 0
    selection = await _selection(pool, served.market_id, conditions, wanted, found)
    while checked < MAX_CHECKED:
        limit = min(2 * size, MAX_CHECKED - checked)
        rows = await listings.ended_jobs(pool, served.market_id, selection, before, limit)
        for first in range(0, len(rows), DECODED_AT_ONCE):
            batch = [(entered, job_pb.Job.FromString(body)) for entered, body in rows[first : first + DECODED_AT_ONCE]]
            for number in wanted.select(np.array([row_of(job) for _, job in batch], np.int64)).tolist():
                if len(jobs) == size:
                    return jobs, before
                before, job = batch[number]
                jobs.append(job)
            await asyncio.sleep(0)
        if len(rows) < limit:
            return jobs, None
        before, checked = rows[-1][0], checked + limit
    return jobs, before


async def _selection(
    pool: asyncpg.Pool, market_id: str, conditions: pb.JobFilter, wanted: JobFilter, found: Collection[str] | None
) -> listings.EndedJobs:
    """Return the conditions that the database checks. ``wanted`` checks the others."""
    since, until = 0, FROM_THE_END
    if conditions.HasField("start_time"):
        since_us = max(micros(conditions.start_time) - OLDEST_QUOTE_US, 0)
        since = await listings.first_since(pool, market_id, since_us)
    if conditions.HasField("end_time"):
        until = await listings.first_since(pool, market_id, micros(conditions.end_time))
    people = conditions.client_id, conditions.courier_id, conditions.vendor_id
    return listings.EndedJobs(wanted.ended_states, *people, found, since, until)
