"""Read ended jobs, which the market no longer has in memory, from the tables."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TypeVar

from dispatcher.core import commands
from dispatcher.log import lookups
from dispatcher.market import Market, queries
from gig.v1 import job_pb2 as job_pb
from services.worker.host.served_market import ServedMarket

T = TypeVar("T")
_AboutPastJob = commands.AdjustPay | commands.Refund | commands.RetryMatching | commands.CompleteJob


async def past_job(served: ServedMarket, job_id: str) -> commands.PastJob | None:
    """Return a job with its ratings from the tables. Return None if it is still in memory, or does not exist."""
    if job_id in queries.jobs(served.market):
        return None
    pool = await served.current_tables()
    job = await lookups.get_job(pool, served.market_id, job_id)
    if job is None:
        return None
    ratings = await lookups.ratings_of_job(pool, served.market_id, job_id)
    stars = {side: rating.stars for side, rating in ratings.items()}
    return commands.PastJob(
        job=job, by_client=stars.get(job_pb.ACTOR_CLIENT), by_courier=stars.get(job_pb.ACTOR_COURIER)
    )


async def with_past_job(served: ServedMarket, command: commands.Intervention) -> commands.Intervention:
    """Add the job from the tables to an intervention that can be about an ended job. Return others unchanged."""
    if isinstance(command, _AboutPastJob) and command.job_id:
        return replace(command, past=await past_job(served, command.job_id))
    return command


async def intervene(served: ServedMarket, command: commands.Intervention, view: Callable[[Market], T]) -> T:
    """Submit an intervention, even if its job is no longer in memory."""
    if not isinstance(command, commands.Refund | commands.CompleteJob):
        return await served.submit(await with_past_job(served, command), view)
    async with served.past_jobs:
        return await served.submit(await with_past_job(served, command), view)


async def current_job(served: ServedMarket, job_id: str) -> job_pb.Job | None:
    """Return a job from memory or from the tables."""
    known = queries.find_job(served.market, job_id)
    return (
        known if known is not None else await lookups.get_job(await served.current_tables(), served.market_id, job_id)
    )
