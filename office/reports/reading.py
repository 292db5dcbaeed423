"""Read only the events a report needs: those in the reporting period, plus those in ``Records.milestones``."""

from collections.abc import AsyncIterator
from datetime import UTC

from dispatcher.core.time_zones import day_start_us
from dispatcher.core.times import DAY_US, LATEST_US
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader
from dispatcher.log.tree.stored import build_whole_tree
from dispatcher.measures import Measures
from gig.v1 import pb
from office.reports.evidence import Collector


async def read_needed_events(collector: Collector, log: LogReader) -> AsyncIterator[pb.Event]:
    """Resume a new collector from a snapshot, and yield the events that it still needs.

    Apply each event before fetching the next, and leave ``request.last_event`` unset. The result matches a full replay.
    """
    collector.tree = await build_whole_tree(log)
    if since := collector.request.since:
        # The market's time zone is not known yet. Go back one day, which is before the period in every zone.
        earlier = await _load_measures_before(log, day_start_us(since, UTC) - DAY_US)
        collector.resume(earlier, await log.read_among(earlier.records.milestones))

    async for event in log.read(collector.last_event):
        yield event
        if collector.has_period:
            break

    # After the period, skip to the latest snapshot: read only its milestones, its last event, and the events since.
    latest = (await _load_measures_before(log, LATEST_US)).records
    sequences = [sequence for sequence in (*latest.milestones, latest.sequence) if sequence > collector.last_event]
    for event in await log.read_among(sequences):
        yield event
    async for event in log.read(collector.last_event):
        yield event


async def _load_measures_before(log: LogReader, time_us: int) -> Measures:
    """Return the measures from the last snapshot before a time, or empty measures if there is no usable snapshot."""
    measures = Measures.unpack(await log.database.fetchval(query("measures_before"), log.market_id, time_us))
    if measures and measures.records.now_us < time_us:  # an idle server's measures advance past its last event
        return measures
    return Measures()
