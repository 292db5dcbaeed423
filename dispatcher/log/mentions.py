"""Index the events that name each person, so that erasures and exports read only those, and the newest events."""

from collections import defaultdict
from collections.abc import Collection

from dispatcher.core.redaction.records import iter_person_ids, names_person_in_request
from dispatcher.log.sql import Connection, Database, query, transaction
from dispatcher.log.store import MIGRATION_LIMIT_S, LogReader
from gig.v1 import pb

# The number of events indexed at a time. Their offsets must fit a smallint.
BATCH = 10_000
# Stands for a person in the events that concern everybody's pay. No ID has this character.
EVERYBODY = "*"


async def open_index(database: Database, market_id: str) -> None:
    """Prepare the log's index for a new writer, discarding it if the log was rewritten without it."""
    await database.execute(query("drop_stale_index"), market_id, timeout=MIGRATION_LIMIT_S)
    await database.execute(query("open_index"), market_id)


async def extend_mentions(connection: Connection, market_id: str, epoch: int) -> int:
    """Index the next batch of events, and return the last sequence number covered. No erasure may run meanwhile."""
    after = await fetch_indexed_until(connection, market_id)
    events = await LogReader(connection, market_id).read_batch(after, BATCH)
    if not events:
        return after

    last = events[-1].sequence
    offsets = defaultdict[str, list[int]](list)
    for event in events:
        for person_id in _list_people(event):
            offsets[person_id].append(last - event.sequence)

    async with transaction(connection):
        if not await connection.fetchval(query("advance_mentions"), market_id, epoch, after, last):
            return after
        rows = [(market_id, person_id, last, values) for person_id, values in offsets.items()]
        await connection.copy_records_to_table("mention", records=rows)
    return last


def _list_people(event: pb.Event) -> set[str]:
    people = set(iter_person_ids(event))
    if event.WhichOneof("body") in ("policy_set", "market_resumed"):
        people.add(EVERYBODY)
    if names_person_in_request(event):
        people.add(event.request.subject_id)
    return people - {""}


async def fetch_indexed_until(database: Database, market_id: str) -> int:
    """Return the sequence number of the last indexed event, or 0."""
    return int(await database.fetchval(query("mentions_until"), market_id) or 0)


async def find_mentions(
    database: Database, market_id: str, person_ids: Collection[str], job_ids: Collection[str], until: int
) -> list[int]:
    """Return the indexed events up to ``until`` that name one of these people or belong to one of these jobs."""
    rows = await database.fetch(query("mentions"), market_id, [*person_ids], [*job_ids], until)
    return [row["sequence"] for row in rows if row["sequence"] <= until]
