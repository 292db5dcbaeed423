"""Answer GetTimeline: the history of a job or a courier."""

from __future__ import annotations

import asyncio

from dispatcher.errors import NotFound
from dispatcher.log import listings
from dispatcher.log.store import FROM_THE_END
from dispatcher.timeline.entries import entry_of
from gig.v1 import operations_lists_pb2 as pb
from services.worker.host.commands import ServedMarket
from services.worker.methods.page_tokens import DEFAULT_PAGE, decode_page_token, page_token

# Events that are described before other work of the process continues. Each takes about 50 µs.
DESCRIBED_AT_ONCE = 20


async def timeline(served: ServedMarket, request: pb.GetTimelineRequest) -> pb.GetTimelineResponse:
    """Return a page of a history, the newest event first. Raises NotFound for an unknown job or courier."""
    before, size = decode_page_token(request.page_token), request.page_size or DEFAULT_PAGE
    subject, of_job = request.job_id or request.courier_id, bool(request.job_id)
    events = await listings.history(
        await served.current_tables(),
        served.market_id,
        subject,
        FROM_THE_END if before is None else before,
        size + 1,
        of_job=of_job,
    )
    if not events and before is None:
        raise NotFound("job", subject) if of_job else NotFound("courier", subject)
    answer = pb.GetTimelineResponse(next_page_token=page_token(events[size - 1].sequence) if len(events) > size else "")
    for number, event in enumerate(events[:size], start=1):
        answer.entries.append(entry_of(event))
        if number % DESCRIBED_AT_ONCE == 0:
            await asyncio.sleep(0)
    return answer
