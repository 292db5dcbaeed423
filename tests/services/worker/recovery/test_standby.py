"""A process that follows a market takes over with the same state as one that loads the log."""

import asyncio
import functools
import math
from collections.abc import AsyncIterator

import asyncpg
import pytest
from google.protobuf.duration_pb2 import Duration

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp_us
from dispatcher.log.privacy.retention import apply_retention
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore, LogUpdate, open_pool
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from gig.v1 import pb
from services.runtime.failures import Failures
from services.runtime.tasks import end_tasks
from services.worker.market_host import MarketHost
from services.worker.privacy.erasures import Erasures
from services.worker.recovery import standby
from services.worker.recovery.market_copy import MarketCopy
from services.worker.recovery.restoring import restore
from services.worker.recovery.standby import Standby
from tests.sizes import Size
from tests.support.hosting import calls_of, market_host
from tests.support.kit import MarketHarness, call_by, spec
from tests.support.logs import busy_events


@pytest.fixture
async def pool(postgres) -> AsyncIterator[asyncpg.Pool]:
    opened = await open_pool(postgres.dsn, size=12)
    yield opened
    opened.terminate()


async def place(host: MarketHost, job_id: str, client_id: str = "ann") -> None:
    request = commands.RequestKey("client", client_id, "PlaceJob", (job_id,), 1)
    command = Command(pb.PlaceJobRequest(client_id=client_id, spec=spec()), item_id=job_id, request_key=request)
    await host.runtime.submit(command, lambda _market: None)


async def until_copied(host: MarketHost, sequence: int) -> None:
    """Wait until the copy of a followed market has this event."""
    standby = host._standby
    assert isinstance(standby, Standby)
    while standby.copy is None or standby.copy.market.sequence < sequence:
        await asyncio.sleep(0.01)


def state(host: MarketHost) -> tuple[bytes, str]:
    return host.market.snapshot().SerializeToString(deterministic=True), host.measures.to_json()


async def loaded_state(pool: asyncpg.Pool, market_id: str) -> tuple[bytes, str]:
    """Return the state that follows from the log alone."""
    host = market_host(pool, market_id)
    loaded = await host.loader.copy()
    return loaded.market.snapshot().SerializeToString(deterministic=True), loaded.measures.to_json()


@pytest.mark.parametrize("unread", [0, 1, 7])
async def test_the_follower_of_a_lost_process_has_the_state_of_the_log(pool, unread) -> None:
    market_id = f"followed-{unread}"
    leader, follower = (market_host(pool, market_id) for _ in range(2))
    await leader.start()
    await place(leader, "before")
    await follower.follow()
    for number in range(5):
        await place(leader, f"during-{number}")
    await until_copied(follower, leader.market.sequence)
    taking = asyncio.create_task(follower.start(wait_s=math.inf))
    for number in range(unread):
        await place(leader, f"last-{number}")
    await leader.abandon()
    await taking
    assert follower.accepting
    await place(follower, "after")
    assert len(queries.jobs(follower.market)) == 7 + unread
    await follower.runtime.wait_for_projections()
    assert await pool.fetchval("SELECT count(*) FROM job WHERE market_id = $1", market_id) == 7 + unread
    assert state(follower) == await loaded_state(pool, market_id)
    await follower.stop()


async def test_a_market_can_be_followed_before_it_exists(pool) -> None:
    market_id = "followed-from-the-beginning"
    leader, follower = (market_host(pool, market_id) for _ in range(2))
    await follower.follow()
    await leader.start()
    await place(leader, "first")
    await until_copied(follower, leader.market.sequence)
    await leader.abandon()
    await follower.start()
    assert queries.jobs(follower.market).keys() == {"first"}
    assert state(follower) == await loaded_state(pool, market_id)
    await follower.stop()


async def until_copied_again(host: MarketHost, earlier: MarketCopy, sequence: int) -> MarketCopy:
    """Wait until another copy of the log than ``earlier`` has this event."""
    assert host._standby is not None
    while host._standby.copy is earlier:
        await asyncio.sleep(0.01)
    await until_copied(host, sequence)
    assert host._standby.copy is not None
    return host._standby.copy


PERSON = "somebody-to-be-erased"


@pytest.mark.parametrize("noticed", [True, False])
async def test_a_follower_forgets_a_person_who_is_erased(pool, postgres, noticed) -> None:
    market_id = f"followed-erasure-{noticed}"
    leader, follower = (market_host(pool, market_id) for _ in range(2))
    await leader.start()
    await place(leader, "job", PERSON)
    await leader.runtime.submit(
        Command(pb.CancelJobRequest(job_id="job", client_id=PERSON, reason="late")), lambda _market: None
    )

    await follower.follow()
    assert follower._standby is not None
    earlier = follower._standby.copy
    assert earlier is not None
    if not noticed:  # the follower reads no event between the erasure and the takeover
        copy = await follower._end_following()
        follower._end_following = functools.partial(asyncio.sleep, 0, copy)

    erasures = Erasures(leader.erasure_parts, postgres.dsn)
    await erasures.erase(call_by(PERSON, "e", method="TransparencyService/EraseMyData"), PERSON)
    if noticed:
        copy = await until_copied_again(follower, earlier, leader.market.sequence)
        assert PERSON.encode() not in copy.market.snapshot().SerializeToString()
        assert not any(PERSON in str(change) for change in copy.waiting)

    await erasures.stop()
    await leader.abandon()
    await follower.start()

    assert PERSON.encode() not in follower.market.snapshot().SerializeToString()
    assert state(follower) == await loaded_state(pool, market_id)
    await follower.runtime.wait_for_projections()
    assert await pool.fetchval("SELECT count(*) FROM job WHERE client_id = $1", PERSON) == 0
    await follower.stop()


async def test_a_damaged_log_is_reported_once_and_followed_once_it_is_sound(pool, caplog, monkeypatch) -> None:
    monkeypatch.setattr(standby, "RETRY_S", 0.0)
    market_id = "followed-damage"
    leader, follower = (market_host(pool, market_id) for _ in range(2))
    await leader.start()
    await place(leader, "job")
    await follower.follow()
    await leader.abandon()

    store = LogStore(pool, market_id)
    await store.acquire()
    damaged = pb.Event(sequence=store.last_sequence + 1, job_queued=pb.JobQueued(job_id="no"))
    damaged.time.GetCurrentTime()

    with calls_of(follower._standby._drop) as dropped:
        await store.append([damaged])
        for _ in range(3):
            await dropped.wait()
            dropped.clear()
    assert caplog.text.count("failed and will be reloaded") == 1

    sound = pb.Event(sequence=damaged.sequence, time=damaged.time, data_accessed={"reader_id": "olu"})
    await pool.execute(query("rewrite_event"), market_id, [sound.sequence], [sound.SerializeToString()])
    await until_copied(follower, await store.length())
    await follower.start()
    assert state(follower) == await loaded_state(pool, market_id)
    await follower.stop()


async def test_a_follower_drops_events_that_a_failover_of_the_database_has_lost(pool) -> None:
    market_id = "followed-failover"
    leader, follower = (market_host(pool, market_id) for _ in range(2))
    await leader.start()
    await place(leader, "kept")
    await leader.runtime.wait_for_projections()
    length = leader.market.sequence

    await place(leader, "lost")
    await follower.follow()
    await leader.abandon()
    copy = await follower._end_following()
    follower._end_following = functools.partial(asyncio.sleep, 0, copy)

    await pool.execute("DELETE FROM event WHERE market_id = $1 AND sequence > $2", market_id, length)
    await pool.execute("DELETE FROM job WHERE market_id = $1 AND job_id = 'lost'", market_id)
    for table in ("market SET last_sequence", "projection SET sequence"):
        await pool.execute(f"UPDATE {table} = $2 WHERE market_id = $1", market_id, length)

    other = market_host(pool, market_id)
    await other.start()
    await place(other, "instead")
    await other.abandon()

    await follower.start()
    assert set(queries.jobs(follower.market)) == {"kept", "instead"}
    assert state(follower) == await loaded_state(pool, market_id)
    await follower.stop()


def test_only_copies_that_hold_the_rewritten_events_go_on() -> None:
    harness = MarketHarness()
    last = harness.market.sequence
    event = harness.log[-1]
    copy = MarketCopy(harness.market, Measures(), Failures(), 0, 0)
    assert copy.continues(LogUpdate(last, last, last, []), [event])
    assert not copy.continues(LogUpdate(last + 2, last, last + 1, []), [event])
    copy.rewrite_sequence = last + 1  # the copy was made after the rewriting
    assert copy.continues(LogUpdate(last + 2, last, last + 1, []), [event])
    assert not copy.continues(LogUpdate(last - 1, last - 1, 0, []), [])


async def test_old_positions_that_are_rounded_meanwhile_do_not_shift_later_ones(pool, size: Size) -> None:
    market_id = "followed-retention"
    log = busy_events(size)
    await restore(pool, market_id, log)
    follower, other = (market_host(pool, market_id) for _ in range(2))
    await follower.follow()
    assert follower._standby is not None
    copy = follower._standby.copy

    privacy = pb.PrivacyPolicy(coarsen_after=Duration(seconds=600), coarse_decimals=2)
    numbers = queries.numbers_by_id(Market.replay(log))
    assert (await apply_retention(pool, market_id, privacy, timestamp_us(log[-1].time), numbers))["coarse"]

    await other.start()
    await other.abandon()
    await until_copied(follower, other.market.sequence)
    assert follower._standby.copy is copy, "it need not load the log again"

    await follower.start()
    fresh = (await market_host(pool, market_id).loader.copy()).market
    known = queries.courier_numbers(fresh, list(queries.couriers(fresh)))
    for followed, loaded in zip(
        queries.logged_positions_e7(follower.market, known), queries.logged_positions_e7(fresh, known), strict=True
    ):
        assert (followed == loaded).all()
    await follower.stop()


async def test_a_follower_that_is_interrupted_while_it_waits_for_a_load_leaves_no_lock_and_no_task(pool) -> None:
    """A worker that stops right after an erasure is loading the rewritten log."""
    leader, follower = (market_host(pool, "interrupted") for _ in range(2))
    await leader.start()
    await leader.stop()
    await follower.stand_by()
    standby = follower._standby
    followed = follower._links.following
    assert standby is not None
    tasks = followed._tasks
    async with standby.lock:  # as during a load
        with calls_of(followed.remove) as removing:
            abandoning = asyncio.create_task(follower.abandon())
            await removing.wait()
        await end_tasks([abandoning])
    assert not follower.database.lock.held
    assert all(task.done() for task in tasks)
