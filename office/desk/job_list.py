"""List and search jobs. Active jobs are read from memory, followed by finished jobs from the SQL projections."""

import asyncio
import re
from collections.abc import Collection, Iterable

import numpy as np

from dispatcher.core.errors import InvalidField
from dispatcher.explain.timeline.subjects import build_search_condition, normalise_text
from dispatcher.log import lookups
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import Market, queries
from dispatcher.market.job_model.lifecycle import TERMINAL
from dispatcher.market.job_model.stops import NEVER
from geo.units import Ints, from_e7_array
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb
from services.worker.host.live_jobs import Column, LiveJobs, to_row
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import DEFAULT_PAGE_SIZE, decode_cursor, encode_token

# --- Filter


ALL_STATES = frozenset(pb.JobState.values()) - {pb.JOB_STATE_UNSPECIFIED, pb.JOB_STATE_QUOTED}


def check_zone(zones: ZoneSet, name: str) -> None:
    """Raise InvalidField if ``name`` is set but does not match any zone."""
    if name and all(zone.name != name for zone in zones.zones):
        raise InvalidField("filter.zone", f"there is no zone {name!r}: call GetZones to list the zones")


class JobFilter:
    """Applies all of a filter's conditions except the search text. Raises InvalidField for an unknown zone."""

    def __init__(self, runtime: MarketRuntime, conditions: pb.JobFilter) -> None:
        self._conditions = conditions
        self._zones = queries.zones(runtime.market)
        check_zone(self._zones, conditions.zone)
        self.states = frozenset(conditions.states) or ALL_STATES
        self._now_us = runtime.clock.now()
        self.ended_states = sorted(self.states & TERMINAL)

    def select(self, rows: Ints) -> Ints:
        """Return the indices of the matching rows in ascending order. Rows are in the format produced by ``to_row``."""
        conditions = self._conditions
        columns = rows.T
        mask = np.isin(columns[Column.STATE], list(self.states)) & (columns[Column.PLACED_US] < NEVER)
        for column, person_id in ((Column.CLIENT, conditions.client_id), (Column.COURIER, conditions.courier_id)):
            if person_id:
                mask &= columns[column] == hash(person_id)
        if conditions.late:
            mask &= columns[Column.PROMISE_US] < np.minimum(columns[Column.END_US], self._now_us)

        indices: Ints = np.flatnonzero(mask)
        if conditions.zone and indices.size:
            latitudes = from_e7_array(columns[Column.LATITUDE_E7][indices])
            longitudes = from_e7_array(columns[Column.LONGITUDE_E7][indices])
            indices = indices[self._zones.inside(conditions.zone, latitudes, longitudes)]
        return indices


# --- Ended jobs

# The number of rows to decode before yielding to the event loop. Each takes about 15 µs.
DECODE_BATCH_SIZE = 50
# Maximum number of rows scanned per request. The next page resumes where the scan stopped.
MAX_CHECKED_ROWS = 2_000


async def list_ended_jobs(
    runtime: MarketRuntime, conditions: pb.JobFilter, matching_ids: Collection[str] | None, before: int, size: int
) -> tuple[list[pb.Job], int | None]:
    """Return a page of finished jobs, newest first.

    Args:
        runtime: The hosted market.
        conditions: The filter to apply. Its search text is ignored.
        matching_ids: The IDs of the jobs that match the search text, or None if there is no search text.
        before: Only jobs before this sequence number are returned.
        size: The maximum number of jobs.

    Returns:
        The jobs, and the ``before`` value for the next page (None on the last page).
    """
    if matching_ids is not None and not matching_ids:
        return [], None

    job_filter = JobFilter(runtime, conditions)
    pool = await runtime.wait_for_projections()
    jobs = list[pb.Job]()
    checked = 0
    selection = lookups.EndedJobs(job_filter.ended_states, conditions.client_id, conditions.courier_id, matching_ids)

    while checked < MAX_CHECKED_ROWS:
        limit = min(2 * size, MAX_CHECKED_ROWS - checked)
        rows = await lookups.list_ended_jobs(pool, runtime.market_id, selection, before, limit)
        for first in range(0, len(rows), DECODE_BATCH_SIZE):
            batch = [(sequence, pb.Job.FromString(body)) for sequence, body in rows[first : first + DECODE_BATCH_SIZE]]
            table = np.array([to_row(job) for _, job in batch], np.int64)
            for index in job_filter.select(table).tolist():
                if len(jobs) == size:
                    return jobs, before
                before, job = batch[index]
                jobs.append(job)
            await asyncio.sleep(0)

        if len(rows) < limit:
            return jobs, None
        before = rows[-1][0]
        checked += limit

    return jobs, before


# --- Pages


def search_ids(part: str, ids: Iterable[str]) -> Ints:
    """Return the indices of the IDs that contain ``part``, ignoring case, in ascending order.

    IDs must not contain line breaks.
    """
    # Searching one joined string is ten times as fast as searching each ID separately.
    joined = "\n".join(ids).casefold()
    needle = part.casefold()
    if "\n" in needle:
        return np.zeros(0, np.int64)

    before_each = joined.split(needle)[:-1]
    return np.unique(np.cumsum([text.count("\n") for text in before_each], dtype=np.int64))


def search_profiles(market: Market, text: str) -> list[pb.Profile]:
    """Return the profiles whose ID, name or phone number contains each of the search words."""
    words = normalise_text(text).split()

    def has_words(profile: pb.Profile) -> bool:
        digits = "".join(filter(str.isdigit, profile.phone))
        search_text = normalise_text(f"{profile.person_id} {profile.display_name} {digits}")
        return all(word in search_text or word in profile.phone for word in words)

    return list(filter(has_words, queries.profiles(market).values()))


LIVE = "live"
ENDED = "ended"
# Sort key length for each section of the list.
SECTIONS = {LIVE: 2, ENDED: 1}
NUMBER = re.compile("(#?)([0-9]{1,10})")

Response = pb.OperationsServiceListJobsResponse


async def list_jobs(runtime: MarketRuntime, live: LiveJobs, request: pb.OperationsServiceListJobsRequest) -> Response:
    """Return a page of jobs. Raises InvalidField for an unknown zone or page token."""
    conditions = request.filter
    size = request.page_size or DEFAULT_PAGE_SIZE
    section, after = decode_cursor(request.page_token, SECTIONS)
    job_filter = JobFilter(runtime, conditions)
    text = conditions.text.strip()
    matching_ids: Collection[str] | None = await _search_projections(runtime, text) if text else None

    response = Response()
    before = FROM_THE_END
    if section == ENDED:
        (before,) = after
    elif not job_filter.states <= TERMINAL:
        await _add_live(runtime, live, response, job_filter, text, matching_ids, after=after, size=size)

    if response.next_page_token or not job_filter.ended_states:
        return response
    if len(response.jobs) == size:
        response.next_page_token = encode_token(ENDED, before)
        return response

    if matching_ids is not None:
        matching_ids = live.without_live(matching_ids)
    jobs, next_before = await list_ended_jobs(runtime, conditions, matching_ids, before, size - len(response.jobs))
    response.jobs.extend(jobs)
    if next_before is not None:
        response.next_page_token = encode_token(ENDED, next_before)
    return response


async def _search_projections(runtime: MarketRuntime, text: str) -> set[str]:
    """Return the IDs of the jobs that match ``text`` in the projections. "#42" matches only job number 42."""
    pool = await runtime.wait_for_projections()
    matching_ids = set[str]()
    if match := NUMBER.fullmatch(text):
        hash_sign, digits = match.groups()
        matching_ids = await lookups.find_jobs_by_number(pool, runtime.market_id, int(digits))
        if hash_sign:
            return matching_ids

    condition = build_search_condition(text)
    client_ids = [profile.person_id for profile in search_profiles(runtime.market, text)]
    return matching_ids | await lookups.find_jobs_by_text(pool, runtime.market_id, condition, text, client_ids)


async def _add_live(
    runtime: MarketRuntime,
    live: LiveJobs,
    response: Response,
    job_filter: JobFilter,
    text: str,
    matching_ids: Collection[str] | None,
    after: tuple[int, ...],
    size: int,
) -> None:
    """Append the active jobs after the sort key ``after``, and set the next page token if more remain."""
    rows = await live.rows()
    if matching_ids is None:
        indices = job_filter.select(rows)
    else:
        matching_rows = np.union1d(search_ids(text, live.ids), np.array(live.find_rows(matching_ids), np.int64))
        indices = matching_rows[job_filter.select(rows[matching_rows])]

    due_us = rows[indices, Column.DUE_US]
    tie = rows[indices, Column.TIE]
    if after:
        is_later = (due_us > after[0]) | ((due_us == after[0]) & (tie > after[1]))
        indices = indices[is_later]
        due_us = due_us[is_later]
        tie = tie[is_later]

    order = np.lexsort((tie, due_us))
    if order.size > size:
        last = order[size - 1]
        response.next_page_token = encode_token(LIVE, int(due_us[last]), int(tie[last]))

    jobs = queries.jobs(runtime.market)
    for index in indices[order[:size]].tolist():
        job = jobs.get(live.ids[index])
        if job is not None:
            response.jobs.add().CopyFrom(job)
    await runtime.read(lambda _market: None)  # wait until the listed state is durable
