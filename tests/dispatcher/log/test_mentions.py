"""The index of people finds what a search of the whole log finds, and is dropped if the log changes without it."""

from uuid import uuid4

import pytest

from dispatcher.core.redaction.records import iter_person_ids
from dispatcher.log import mentions
from dispatcher.log.privacy import erasure
from dispatcher.log.store import LogReader
from dispatcher.log.tree import stored
from dispatcher.log.tree.leaves import LogTree
from gig.v1 import pb
from services.worker.recovery import restoring
from services.worker.recovery.summaries import extend_tree_and_mentions
from tests.office.reports.markets import busy_log
from tests.services.worker.privacy.histories import varied_weeks
from tests.services.worker.recovery.test_snapshots import PERSON, erase, with_a_client
from tests.support.hosting import hosted, place


@pytest.mark.parametrize("history", ["busy", "varied"])
async def test_an_erasure_by_index_changes_the_same_events_as_a_full_search(pool, size, history, monkeypatch) -> None:
    monkeypatch.setattr(restoring, "BATCH_SIZE", 150)
    log = [*(busy_log(size) if history == "busy" else varied_weeks())]
    market_id = f"mentions-{uuid4().hex}"
    await restoring.restore(pool, market_id, log)
    assert await mentions.fetch_indexed_until(pool, market_id) == len(log)

    people = {person_id for event in log for person_id in iter_person_ids(event)} - {""}
    clients = sorted({event.job_placed.job.client_id for event in log} & people)
    async with pool.acquire() as connection:
        for person_id in people - set(clients[5:]):
            erased = await erasure.prepare_erasure(pool, market_id, person_id, "erased-1")
            sequences = await mentions.find_mentions(pool, market_id, [person_id], erased.job_ids, len(log))
            by_index = await erasure.redact_among(connection, market_id, erased, sequences)
            assert by_index.bodies == (await erasure.search(connection, market_id, erased, 0, len(log))).bodies


def test_a_person_who_is_named_only_in_anothers_event_is_found() -> None:
    event = pb.Event(data_accessed={"reader_id": "olu", "subject_ids": ["ann", "bo"]})
    assert mentions._list_people(event) == {"olu", "ann", "bo"}


async def index(host, pool) -> None:
    async with pool.acquire() as connection:
        await extend_tree_and_mentions(connection, host.market_id, host.database.store.epoch)


async def test_an_erasure_leaves_no_name_in_the_index_and_the_tree_unchanged(pool, postgres, monkeypatch) -> None:
    monkeypatch.setattr(stored, "MAX_INTRODUCTIONS", 1)
    await with_a_client(pool, "indexed")
    async with hosted(pool, "indexed") as host:
        store = host.database.store
        await index(host, pool)
        assert PERSON in (await stored.fetch_people(store))[1]
        await erase(host, postgres.dsn)
        await place(host, "later")

        _, names = await stored.fetch_people(store)
        assert (PERSON in names, len(names)) == (False, 1)
        assert not await pool.fetchval(
            "SELECT count(*) FROM mention WHERE (market_id, person_id) = ('indexed', $1)", PERSON
        )
        whole = LogTree()
        async for event in store.read():
            assert PERSON.encode() not in event.SerializeToString()
            whole.add(event)
        assert (await stored.build_whole_tree(store)).root == whole.root


async def test_an_erasure_by_the_previous_release_discards_the_index(pool, monkeypatch) -> None:
    monkeypatch.setattr(stored, "MAX_INTRODUCTIONS", 1)
    await with_a_client(pool, "indexed-in-vain")
    async with hosted(pool, "indexed-in-vain") as host:
        await index(host, pool)
    await pool.execute("INSERT INTO rewriting (market_id, sequence) VALUES ('indexed-in-vain', 3)")
    assert await stored.fetch_people(LogReader(pool, "indexed-in-vain")) == (0, [])

    async with hosted(pool, "indexed-in-vain"):
        assert await mentions.fetch_indexed_until(pool, "indexed-in-vain") == 0
        assert not await pool.fetchval("SELECT count(*) FROM mention WHERE market_id = 'indexed-in-vain'")
