"""People can be erased while the market serves. An interrupted erasure continues after any step."""

import asyncio
import gc
import itertools
import math
import zlib
from collections.abc import AsyncIterator
from typing import Any

import asyncpg
import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, Exhausted, NotFound, WrongState
from dispatcher.core.times import DAY_US, timestamp
from dispatcher.log.projections import Rows
from dispatcher.log.store import LogReader, open_pool
from dispatcher.market import Market, queries
from dispatcher.market.state.market import MarketState
from gig.v1 import pb
from services.local.postgres import EmbeddedPostgres
from services.worker.market_host import MarketHost
from services.worker.privacy import erasures, log_rewriting
from services.worker.privacy.erasures import DAY_S, MAX_ERASURES_PER_DAY, Erasure, ErasureQuota, Erasures
from services.worker.recovery.loading import Loader
from services.worker.recovery.market_copy import MarketCopy
from services.worker.recovery.summaries import extend_whole_measures, load_whole_measures
from tests.support.accounts import payment_of
from tests.support.hosting import calls_of, market_host
from tests.support.kit import HERE, call_by, intervention, place_at, spec

ERASE = "TransparencyService/EraseMyData"
TABLES = (
    "event",
    "job",
    "client",
    "rating",
    "review",
    "decision",
    "pay_line",
    "account_entry",
    "courier_phase",
    "uncounted_time",
    "review_opinion",
    "access",
)
_markets = itertools.count()


class Lives:
    """Runs of one market. Each continues after the sudden end of the one before."""

    def __init__(self, postgres: EmbeddedPostgres, pool: asyncpg.Pool) -> None:
        self.postgres = postgres
        self.pool = pool
        self.market_id = f"erasing-{next(_markets)}"
        self.hosts: list[MarketHost] = []
        self.erasures: Erasures | None = None

    async def begin(self, chosen: pb.Policy | None = None) -> MarketHost:
        if self.erasures is not None:
            await self.cut()
        host = market_host(self.pool, self.market_id, chosen)
        await host.start(take_over=True)
        self.hosts.append(host)
        self.erasures = Erasures(host.erasure_parts, self.postgres.dsn)
        await self.erasures.start()
        return host

    async def cut(self) -> None:
        """End like a crash: without a snapshot."""
        assert self.erasures is not None
        await self.erasures.stop()
        await self.hosts[-1].abandon()

    async def erase(self, person: str, request_id: str = "e") -> Erasure:
        assert self.erasures is not None
        return await self.erasures.erase(call_by(person, request_id, method=ERASE), person)

    async def snapshots(self) -> list[int]:
        """Return the sequences of the snapshots."""
        rows = await self.pool.fetch("SELECT sequence FROM snapshot WHERE market_id = $1", self.market_id)
        return sorted(row["sequence"] for row in rows)

    async def names(self, person: str) -> list[str]:
        """Return the tables and snapshots that contain the name."""
        name = bytes([len(person)]) + person.encode()
        found = [
            table
            for table in TABLES
            if await self.pool.fetchval(
                f"SELECT count(*) FROM {table} AS row WHERE market_id = $1"
                " AND $2 IN (SELECT value FROM json_each_text(row_to_json(row)))",
                self.market_id,
                person,
            )
        ]

        for table in ("event", "job", "rating", "review"):
            query = f"SELECT count(*) FROM {table} WHERE market_id = $1 AND position($2::bytea IN body) > 0"
            if await self.pool.fetchval(query, self.market_id, name):
                found.append(f"{table} bodies")

        for row in await self.pool.fetch("SELECT body, measures FROM snapshot WHERE market_id = $1", self.market_id):
            found += ["snapshot"] * (name in zlib.decompress(row["body"]))
            found += ["measures"] * (f'"{person}"'.encode() in zlib.decompress(row["measures"]))
        if f'"{person}"' in (await load_whole_measures(LogReader(self.pool, self.market_id))).to_json():
            found.append("whole measures")
        if await self.pool.fetchval("SELECT count(*) FROM erasure WHERE market_id = $1", self.market_id):
            found.append("erasure")

        return found


@pytest.fixture
async def lives(postgres: EmbeddedPostgres) -> AsyncIterator[Lives]:
    pool = await open_pool(postgres.dsn, 8)
    made = Lives(postgres, pool)
    yield made
    await made.cut()
    await pool.close()


async def place(host: MarketHost, client: str, job_id: str) -> None:
    wanted = spec()
    wanted.pickup.label = f"the door of {client}"
    command = Command(
        pb.PlaceJobRequest(client_id=client, spec=wanted), item_id=job_id, request_key=call_by(client, job_id)
    )
    await host.runtime.submit(command, lambda _market: None)


async def leave_traces(host: MarketHost, person: str) -> None:
    """Leave data of a client and of a courier who are not active any more."""
    job_id = f"job-{len(queries.jobs(host.market))}"
    await place(host, person, job_id)
    await host.runtime.submit(
        Command(pb.CancelJobRequest(job_id=job_id, client_id=person, reason="late")), lambda _market: None
    )
    online = pb.GoOnline(profile=pb.CourierProfile(vehicle_type=1), position=place_at(HERE).position)
    await host.runtime.submit(Command(pb.GoOnlineRequest(courier_id=person, online=online)), lambda _market: None)
    await host.runtime.submit(
        Command(pb.GoOfflineRequest(courier_id=person, offline={"reason": "tired"})), lambda _market: None
    )


async def folded(host: MarketHost) -> Market:
    market = Market.new()
    async for event in host.database.store.read():
        market.apply([event])
    return market


PERSON = "somebody:to:be:erased"
OTHER = "by:somebody:to:be:erasedly"


async def test_an_erased_person_is_in_neither_the_log_nor_memory(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    await leave_traces(host, OTHER)

    raised = {"operator_id": "olu", "reason": "a shop", "limits": pb.ClientLimits(open_jobs=500)}
    request = call_by("olu", "raise", method="OperationsService/SetClientLimits", role="operator")
    await host.runtime.submit(
        Command(pb.SetClientLimitsRequest(client_id=PERSON, **raised), request_key=request), lambda _market: None
    )
    flat = (pb.Tariff(kind="JOB_KIND_RIDE", base=450),)
    tariff = Command(pb.SetClientTariffRequest(operator_id="olu", reason="a shop", client_id=PERSON, fares=flat))
    await host.runtime.submit(tariff, lambda _market: None)

    await host.runtime.wait_for_projections()
    await host.save_snapshot()
    await place(host, "ann", "after-the-snapshot")
    await host.runtime.wait_for_projections()
    await host.save_snapshot()
    earlier = await lives.snapshots()
    async with lives.pool.acquire() as connection:
        await extend_whole_measures(connection, lives.market_id, host.database.store.epoch)

    erased = await lives.erase(PERSON)
    assert erased.events >= 4
    await host.runtime.wait_for_projections()
    assert await lives.names(PERSON) == []
    assert await lives.snapshots() == earlier
    assert set(await lives.names(OTHER)) >= {"job", "event bodies", "snapshot", "whole measures"}
    assert (await folded(host)).snapshot() == host.market.snapshot()
    assert OTHER in queries.couriers(host.market)

    again = await lives.begin()
    assert erased.pseudonym in queries.couriers(again.market)
    assert OTHER in queries.couriers(again.market)


async def test_a_series_does_not_name_its_erased_courier(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    order = spec(pickup_after=timestamp(host.market.time_us + 5 * DAY_US))
    pin = {"courier_id": PERSON, "mode": "ASSIGNMENT_MODE_OFFER"}
    for request in (
        pb.CreateSeriesRequest(client_id="ann", spec=order, recurrence={"rule": "FREQ=DAILY"}),
        pb.PinSeriesRequest(operator_id="olu", reason="their round", series_id="run", assignment=pin),
    ):
        await host.runtime.submit(Command(request, item_id="run"), lambda _market: None)
    await host.runtime.wait_for_projections()
    await host.save_snapshot()

    await lives.erase(PERSON)
    await host.runtime.wait_for_projections()
    assert await lives.names(PERSON) == []
    assert (await folded(host)).snapshot() == host.market.snapshot()


@pytest.mark.parametrize("release", [False, True])
async def test_an_erasure_waits_for_an_open_account_also_across_a_restart(lives, release: bool) -> None:
    host = await lives.begin(policy.apply_changes(policy.load("plain"), "payments.on_account = true"))
    await leave_traces(host, PERSON)
    olu = {"operator_id": "olu", "reason": "as agreed"}
    await host.runtime.submit(
        intervention("adjust_pay", PERSON, adjustment={"minor_units": 9000}, **olu), lambda _market: None
    )
    waiting = await lives.erase(PERSON)
    sequence = host.market.sequence
    assert (waiting.pseudonym, "you are owed $90.00" in waiting.postponed.reason) == ("", True)
    assert await lives.erase(PERSON) == await lives.erase(PERSON, "another request") == waiting
    assert host.market.sequence == sequence
    await host.runtime.wait_for_projections()
    await host.save_snapshot()

    host = await lives.begin()
    for part in (4000, 5000):
        assert lives.erasures.continue_postponed() == []
        settle = Command(payment_of(queries.balance(host.market, PERSON).accounts[0], part, release=release, **olu))
        await host.runtime.submit(settle, lambda _market: None)
    lives.erasures.continue_postponed()
    erased = await lives.erase(PERSON)
    assert erased.pseudonym
    assert await lives.erase(PERSON) == erased
    await host.runtime.wait_for_projections()
    assert await lives.names(PERSON) == []
    assert not queries.postponed_erasures(host.market)
    assert (await folded(host)).snapshot() == host.market.snapshot()


async def test_a_repeated_erasure_returns_the_first_answer_also_after_a_restart(lives) -> None:
    await leave_traces(await lives.begin(), PERSON)
    first = await lives.erase(PERSON)
    assert await lives.erase(PERSON) == first
    await lives.begin()
    assert await lives.erase(PERSON) == first
    with pytest.raises(NotFound):
        await lives.erase(PERSON, "another request")


async def test_nobody_acts_as_a_pseudonym_or_on_its_behalf(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    name = (await lives.erase(PERSON)).pseudonym
    olu = {"operator_id": "olu", "reason": "by mistake"}
    offer = pb.Assignment(courier_id=name, mode=pb.ASSIGNMENT_MODE_OFFER)
    for command in (
        Command(pb.AdmitCourierRequest(courier_id=name, documents=(), **olu)),
        intervention("adjust_pay", name, adjustment={"minor_units": 100}, **olu),
        intervention("send_notice", name, notice="Call us.", **olu),
        intervention("assign_job", "job", assignment=offer, **olu),
        Command(pb.OpenReviewRequest(operator_id="olu", subject_id=name, statement="late")),
        Command(pb.GoOnlineRequest(courier_id=name, online=pb.GoOnline(position=place_at(HERE).position))),
        Command(pb.PlaceJobRequest(client_id=name, spec=spec()), item_id="new"),
    ):
        with pytest.raises(WrongState, match="pseudonym of an erased person") as refused:
            await host.runtime.submit(command, lambda _market: None)
        assert refused.value.reason == "PERSON_ERASED"


async def test_a_person_who_returns_can_use_former_request_ids_for_other_calls(lives) -> None:
    """A repeated erasure then erases the new data, too."""
    await leave_traces(await lives.begin(), PERSON)
    first = await lives.erase(PERSON)

    for number in (1, 2):
        host = lives.hosts[-1]
        again_placed = Command(
            pb.PlaceJobRequest(client_id=PERSON, spec=spec()),
            item_id=f"again-{number}",
            request_key=call_by(PERSON, "job-0", digest=1 + number),
        )
        await host.runtime.submit(again_placed, lambda _market: None)
        with pytest.raises(WrongState, match="in progress"):
            await lives.erase(PERSON)

        await host.runtime.submit(
            Command(pb.CancelJobRequest(job_id=f"again-{number}", client_id=PERSON)), lambda _market: None
        )
        again = await lives.erase(PERSON)
        assert again.pseudonym != first.pseudonym
        assert await lives.erase(PERSON) == again
        await host.runtime.wait_for_projections()
        assert await lives.names(PERSON) == []

        host = await lives.begin()
        assert await lives.erase(PERSON) == again
        first = again


async def test_during_an_erasure_only_the_erased_person_is_refused(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    async with lives.pool.acquire() as connection:
        # Retention holds the same lock, and the erasure waits for it before it rewrites anything.
        async with connection.transaction():
            await connection.execute("SELECT pg_advisory_xact_lock(hashtextextended($1, 7164190002))", lives.market_id)
            with calls_of(host.eraser.refusing) as refusing:
                under_way = asyncio.create_task(lives.erase(PERSON))
                await refusing.wait()
            assert PERSON in host.eraser.people
            await place(host, "ann", "meanwhile")
            with pytest.raises(WrongState, match="being erased"):
                await place(host, PERSON, "not now")
            with pytest.raises(WrongState, match="being erased"):
                await lives.erase(PERSON, "another request")
            repeated = asyncio.create_task(lives.erase(PERSON))
            await asyncio.sleep(0)
        assert await under_way == await repeated
    assert queries.job(host.market, "meanwhile").client_id == "ann"
    await place(host, PERSON, "somebody else by now")


async def test_jobs_that_others_place_while_an_erasure_loads_the_market_stay(lives, monkeypatch) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    latest_snapshot = Loader.latest_snapshot

    async def beside_a_call(loader: Loader, reader: LogReader) -> MarketCopy:
        await place(host, "ann", "meanwhile")
        return await latest_snapshot(loader, reader)

    monkeypatch.setattr(Loader, "latest_snapshot", beside_a_call)
    generation = host.memory.generation
    await lives.erase(PERSON)
    await place(host, "ann", "afterwards")
    assert {"meanwhile", "afterwards"} <= queries.jobs(host.market).keys()
    assert host.measures.sequence == host.market.sequence
    assert (await folded(host)).snapshot() == host.market.snapshot()
    assert host.memory.generation == generation


async def test_an_erasure_frees_the_state_and_the_measures_that_name_the_person(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    host.readings.latest()
    kinds = MarketState, type(host.measures.records)
    gc.collect()
    before = sum(type(one) in kinds for one in gc.get_objects())
    await lives.erase(PERSON)
    assert sum(type(one) in kinds for one in gc.get_objects()) <= before


# The functions at which an erasure is interrupted.
STEPS = (
    (log_rewriting.LogRewriting, "_rename_snapshots"),
    (log_rewriting.erasure, "end_rewriting"),
    (Market, "continue_as"),
    (erasures.erasure, "erase_from_tables"),
    (erasures.commands, "CompleteErasure"),
)


def interrupted(patch: pytest.MonkeyPatch, step: tuple[Any, str], times: float = math.inf) -> asyncio.Event:
    """Let the first calls of a function fail. Return an event that is set by the first failure."""
    failed = asyncio.Event()
    left = [times]
    (owner, name) = step
    original = getattr(owner, name)

    def fail_or_call(*arguments: Any, **named: Any) -> Any:
        if left[0] <= 0:
            return original(*arguments, **named)
        left[0] -= 1
        failed.set()
        raise OSError("the power is off")

    patch.setattr(erasures, "RETRY_S", 0.01)
    patch.setattr(owner, name, fail_or_call)
    return failed


async def is_erased(lives: Lives, answer: Erasure) -> None:
    """Check that no record names the person, also after another restart."""
    assert answer.events >= 4
    assert await lives.erase(PERSON) == answer
    host = lives.hosts[-1]
    await host.runtime.wait_for_projections()
    assert await lives.names(PERSON) == []
    assert PERSON not in queries.couriers(host.market)
    assert (await folded(host)).snapshot() == host.market.snapshot()
    host = await lives.begin()
    assert answer.pseudonym in queries.couriers(host.market)
    assert PERSON not in queries.couriers(host.market)


@pytest.mark.sampled
@pytest.mark.parametrize("step", STEPS, ids=lambda step: step[1])
async def test_an_interrupted_erasure_continues_by_itself_and_meanwhile_refuses_the_person(
    lives, monkeypatch, step
) -> None:
    """New data of the person would not be erased, because the log may already be rewritten."""
    host = await lives.begin()
    await leave_traces(host, PERSON)
    failed = interrupted(monkeypatch, step, times=1)
    under_way = asyncio.create_task(lives.erase(PERSON))
    await failed.wait()
    await asyncio.sleep(0)
    assert PERSON in host.eraser.people
    await is_erased(lives, await under_way)


@pytest.mark.sampled
@pytest.mark.parametrize("step", STEPS, ids=lambda step: step[1])
async def test_a_restart_completes_an_interrupted_erasure(lives, monkeypatch, step) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    await host.runtime.wait_for_projections()
    await host.save_snapshot()
    with monkeypatch.context() as patch:
        failed = interrupted(patch, step)
        under_way = asyncio.create_task(lives.erase(PERSON))
        await failed.wait()
        await lives.cut()
        with pytest.raises(DispatchError):
            await under_way
    lives.erasures = None
    await lives.begin()
    await is_erased(lives, await lives.erase(PERSON))


@pytest.mark.parametrize("restarted", [False, True])
async def test_rows_that_the_database_refused_before_an_erasure_do_not_name_the_person(
    lives, monkeypatch, restarted
) -> None:
    host = await lives.begin()
    add = Rows.add

    def refused(rows: Rows, event: pb.Event, kind: str, *rest: object) -> None:
        add(rows, event, kind, *rest)
        if kind in ("job_placed", "courier_online"):
            rows.history.append(("\0", event.sequence, 0, kind))

    with monkeypatch.context() as patch:
        patch.setattr(Rows, "add", refused)
        await leave_traces(host, PERSON)
        await host.runtime.wait_for_projections()
        if restarted:
            failed = interrupted(patch, (erasures.erasure, "erase_from_tables"))
            under_way = asyncio.create_task(lives.erase(PERSON))
            await failed.wait()
            await lives.cut()
            with pytest.raises(DispatchError):
                await under_way
        else:
            await lives.erase(PERSON)
    if restarted:
        lives.erasures = None
        host = await lives.begin()
        await lives.erase(PERSON)
    assert await lives.names(PERSON) == []
    again = await lives.begin()
    await again.runtime.wait_for_projections()
    assert await lives.names(PERSON) == []
    history = "SELECT kind FROM job_history WHERE market_id = $1 ORDER BY sequence"
    assert [row["kind"] for row in await lives.pool.fetch(history, lives.market_id)] == ["job_placed", "job_cancelled"]
    phases = "SELECT phase FROM courier_phase WHERE market_id = $1 ORDER BY sequence"
    assert [row["phase"] for row in await lives.pool.fetch(phases, lives.market_id)] == [1, 0]


async def test_a_person_with_work_in_progress_cannot_be_erased(lives) -> None:
    host = await lives.begin()
    await leave_traces(host, PERSON)
    await place(host, PERSON, "live")
    with pytest.raises(WrongState):
        await lives.erase(PERSON)
    await host.runtime.submit(Command(pb.CancelJobRequest(job_id="live", client_id=PERSON)), lambda _market: None)
    assert (await lives.erase(PERSON)).events > 0


def test_the_erasures_of_a_person_in_a_day_are_limited() -> None:
    now = [0.0]
    quota = ErasureQuota(lambda: now[0])
    for _ in range(MAX_ERASURES_PER_DAY):
        quota.charge("ann")
    with pytest.raises(Exhausted) as refused:
        quota.charge("ann")
    assert refused.value.retry_s == DAY_S
    quota.charge("bo")
    now[0] = DAY_S
    quota.charge("ann")


async def test_only_a_few_erasures_wait(lives, monkeypatch) -> None:
    host = await lives.begin()
    await leave_traces(host, "p-0")
    await leave_traces(host, "p-1")
    monkeypatch.setattr(erasures, "MAX_IN_PROGRESS", 1)
    first = asyncio.create_task(lives.erase("p-0"))
    await asyncio.sleep(0)
    with pytest.raises(Exhausted):
        await lives.erase("p-1")
    await first
    await lives.erase("p-1")
