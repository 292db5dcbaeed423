"""List and search jobs: first those in progress, from memory, then those that have ended, from the tables."""

from __future__ import annotations

from collections.abc import Collection

import numpy as np

from dispatcher.log import listings
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import queries
from dispatcher.market.lifecycle import TERMINAL
from dispatcher.timeline.texts import search_condition
from gig.v1 import operations_lists_pb2 as pb
from services.worker.host.commands import ServedMarket
from services.worker.listing.ended_jobs import ended_jobs
from services.worker.listing.ids import places_with
from services.worker.listing.job_columns import Column
from services.worker.listing.job_filter import JobFilter
from services.worker.listing.live_jobs import LiveJobs
from services.worker.methods.page_tokens import DEFAULT_PAGE, place_in, token_of

LIVE, ENDED = "live", "ended"
# How many numbers a place has in each section of the list.
SECTIONS = {LIVE: 2, ENDED: 1}

Answer = pb.OperationsServiceListJobsResponse


async def list_jobs(served: ServedMarket, live: LiveJobs, request: pb.OperationsServiceListJobsRequest) -> Answer:
    """Return a page of jobs. Raises InvalidField for an unknown zone or page token."""
    conditions, size = request.filter, request.page_size or DEFAULT_PAGE
    section, place = place_in(request.page_token, SECTIONS) if request.page_token else (LIVE, ())
    wanted, text = JobFilter(served, conditions), conditions.text.strip()
    found: Collection[str] | None = None
    if text:
        pool = await served.current_tables()
        found = await listings.jobs_with_text(pool, served.market_id, search_condition(text), text)
    answer, before = Answer(), FROM_THE_END
    if section == ENDED:
        (before,) = place
    elif not wanted.states <= TERMINAL:
        await _add_live(served, live, answer, wanted, text, found, place, size)
    if answer.next_page_token or not wanted.ended_states:
        return answer
    if len(answer.jobs) == size:
        answer.next_page_token = token_of(ENDED, before)
        return answer
    if found is not None:
        found = live.without_live(found)
    jobs, rest = await ended_jobs(served, conditions, found, before, size - len(answer.jobs))
    answer.jobs.extend(jobs)
    answer.next_page_token = "" if rest is None else token_of(ENDED, rest)
    return answer


async def _add_live(
    served: ServedMarket,
    live: LiveJobs,
    answer: Answer,
    wanted: JobFilter,
    text: str,
    found: Collection[str] | None,
    after: tuple[int, ...],
    size: int,
) -> None:
    """Add the jobs in progress that come after a position, and the token of the next page if there are more."""
    rows = await live.rows()
    if found is None:
        numbers = wanted.select(rows)
    else:
        named = np.union1d(places_with(text, live.ids), np.array(live.numbers_of(found), np.int64))
        numbers = named[wanted.select(rows[named])]
    due_us, tie = rows[numbers, Column.DUE_US], rows[numbers, Column.TIE]
    if after:
        is_later = (due_us > after[0]) | ((due_us == after[0]) & (tie > after[1]))
        numbers, due_us, tie = numbers[is_later], due_us[is_later], tie[is_later]
    order = np.lexsort((tie, due_us))
    if order.size > size:
        last = order[size - 1]
        answer.next_page_token = token_of(LIVE, int(due_us[last]), int(tie[last]))
    jobs = queries.jobs(served.market)
    for number in numbers[order[:size]].tolist():
        job = jobs.get(live.ids[number])
        if job is not None:
            answer.jobs.add().CopyFrom(job)
    await served.read(lambda _market: None)  # wait until what the answer says is durable
