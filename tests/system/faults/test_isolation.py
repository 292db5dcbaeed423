"""A job, courier, deadline or event that makes the market's code fail does not keep the others from being served."""

from contextlib import suppress

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import MarketUnavailable
from dispatcher.log.projections import Rows
from dispatcher.log.sql import query
from dispatcher.log.store import LogStore
from dispatcher.market import queries
from dispatcher.market.engine import apply as engine
from dispatcher.market.rounds import decide as rounds
from dispatcher.market.rounds import problem, unfilled
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import RULES
from dispatcher.market.surge import multipliers
from dispatcher.measures import Measures
from geo.units import to_e7
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb
from matching.solve import round as solving
from services.runtime.failures import Loop
from services.worker.attention.items import find_problems
from services.worker.streams import messages
from services.worker.streams.watches import JobWatches
from tests.sizes import costly
from tests.support.broken import COURIERS, JOBS, ZONES, BrokenMarket, breaking, broken_market
from tests.support.kit import in_queue, spec

OFFERED = pb.JOB_STATE_OFFERED
QUEUED = pb.JOB_STATE_QUEUED
EXPIRED = pb.JOB_STATE_EXPIRED
ALL_JOBS = {f"j{number}" for number in range(JOBS)}
EXAMPLES = costly(suppress_health_check=list(HealthCheck))
BAD_JOBS = st.sets(st.integers(0, JOBS - 1), max_size=2)
BAD_COURIERS = st.sets(st.integers(0, COURIERS - 1), max_size=2)


def names(prefix: str, numbers: set[int]) -> set[str]:
    return {f"{prefix}{number}" for number in numbers}


def latitude_of(number: int) -> float:
    return 40.75 + number / 1000


def longitude_of(number: int) -> float:
    return -73.98 + number / 1000


def seams_of_a_round(stage: str, jobs: set[int], couriers: set[int]) -> tuple:
    """Make the named stage fail for a bad job or courier."""
    bad_jobs = names("j", jobs)
    bad_couriers = names("c", couriers)

    def in_columns(state: MarketState, numbers, *_rest) -> bool:
        return any(state.columns.ids[number] in bad_couriers for number in numbers.tolist())

    def in_solver(problem, *_rest) -> bool:
        """Fail only for both together: a travel time needs both."""
        if not len(problem.jobs) or not len(problem.couriers):
            return False
        return any(to_e7(longitude_of(bad)) in map(to_e7, problem.jobs.longitude.tolist()) for bad in jobs) or any(
            to_e7(latitude_of(bad)) in map(to_e7, problem.couriers.latitude.tolist()) for bad in couriers
        )

    def in_offer(_offer, state: MarketState, round_, assignment, edge, *_rest) -> bool:
        candidates = assignment.candidates
        courier = state.columns.ids[int(round_.numbers[int(candidates.courier[edge])])]
        return courier in bad_couriers or any(round_.job_ids[job] in bad_jobs for job in candidates.members(edge))

    return {
        "columns": (
            (problem, "build_job_columns", lambda queue, *_rest: not bad_jobs.isdisjoint(queue)),
            (problem, "build_courier_columns", in_columns),
        ),
        "solver": ((solving, "prepare", in_solver),),
        "offers": ((rounds, "fill_offer", in_offer), (unfilled, "fill_offer", in_offer)),
    }[stage]


@EXAMPLES
@given(st.sampled_from(["columns", "solver", "offers"]), BAD_JOBS, BAD_COURIERS)
async def test_a_round_leaves_out_only_the_jobs_and_couriers_that_fail(pool, stage, jobs, couriers) -> None:
    bad = names("j", jobs) | names("c", couriers)
    async with broken_market(pool) as market:
        await market.online()
        await market.place()
        with breaking(*seams_of_a_round(stage, jobs, couriers)):
            await market.round()
            assert market.jobs(OFFERED) == ALL_JOBS - names("j", jobs)
            found = market.set_aside()
            assert found == bad if stage != "offers" else found <= bad
            assert names("j", jobs) <= found
        market.clock.wait(2)
        await market.round()
        assert market.jobs(OFFERED) == ALL_JOBS
        assert not market.set_aside() & ALL_JOBS


@EXAMPLES
@given(st.sets(st.integers(0, JOBS - 1), min_size=1, max_size=2))
async def test_offers_that_cannot_be_applied_do_not_block_other_offers(pool, jobs) -> None:
    bad = names("j", jobs)

    def is_bad(_state, event) -> bool:
        return any(offered.job_id in bad for offered in event.offer_made.offer.jobs)

    async with broken_market(pool) as market:
        await market.online()
        await market.place()
        with breaking((engine._APPLIERS, "offer_made", is_bad)):
            for _ in range(len(bad) + 1):
                await market.round()
            assert market.jobs(OFFERED) == ALL_JOBS - bad
            assert market.set_aside() & ALL_JOBS == bad
            generation = market.host.memory.generation
            await market.round()
            assert market.host.memory.generation == generation, "it is not tried again at once"
        market.clock.wait(2)
        await market.round()
        assert market.jobs(OFFERED) == ALL_JOBS
        assert not market.set_aside() & ALL_JOBS


@EXAMPLES
@given(BAD_JOBS, st.booleans())
async def test_due_work_leaves_out_only_the_subjects_that_fail(pool, jobs, in_check) -> None:
    bad = names("j", jobs)
    seam = (
        (MarketState, "is_current", lambda _state, entry: entry[2] in bad)
        if in_check
        else (engine._APPLIERS, "job_expired", lambda _state, event: event.job_expired.job_id in bad)
    )
    async with broken_market(pool) as market:
        await market.place()
        market.clock.wait(10_000)
        with breaking(seam):
            for _ in range(1 if in_check else len(bad) + 1):
                await market.tick()
            assert market.jobs(EXPIRED) == ALL_JOBS - bad
            assert market.set_aside() == bad
        market.clock.wait(2)
        await market.tick()
        assert market.jobs(EXPIRED) == ALL_JOBS
        assert not market.set_aside()


@pytest.mark.parametrize(
    ("loop", "seam"),
    [
        (Loop.SURGE, (multipliers, "tick")),
        (Loop.SURGE, (engine._APPLIERS, "surge_updated")),
        (Loop.ZONE_QUEUES, (ZoneSet, "find_queue_indices")),
    ],
)
async def test_work_that_keeps_failing_pauses_and_stops_no_other_work(pool, caplog, loop, seam) -> None:
    async with broken_market(pool, zones=ZONES) as market:
        await market.online()
        await market.place()
        market.clock.wait(60)
        with breaking((*seam, lambda *_arguments: True)):
            for _ in range(60):
                await market.tick()
                market.clock.wait(0.25)
        assert 1 < market.host.failures.counts[loop] <= 4
        assert sum("incident" in message and "failed while" in message for message in caplog.messages) == 1
        assert in_queue(market.host.market, "busy") or queries.surge(market.host.market).cells.size
        await market.round()
        assert market.jobs(OFFERED) == ALL_JOBS
        market.clock.wait(10)
        await market.tick()
        assert in_queue(market.host.market, "busy")
        assert queries.surge(market.host.market).cells.size


@EXAMPLES
@given(BAD_COURIERS)
async def test_silent_couriers_go_offline_although_one_of_them_fails(pool, couriers) -> None:
    bad = names("c", couriers)
    async with broken_market(pool) as market:
        await market.online()
        market.clock.wait(10_000)
        with breaking((RULES, commands.EndSilentShift, lambda _state, request, *_rest: request.courier_id in bad)):
            await market.tick()
            await market.is_back()
            assert set(market.host.measures.records.online) == bad
            assert market.host.failures.counts[Loop.SILENCE] == len(bad)
        market.clock.wait(6)
        await market.tick()
        await market.is_back()
        assert not market.host.measures.records.online


def about(event, bad: set[str]) -> bool:
    return event.HasField("job_placed") and event.job_placed.job.job_id in bad


@EXAMPLES
@given(st.sampled_from(list(Loop)).filter(lambda loop: loop in SEAMS), BAD_JOBS)
async def test_an_event_reaches_every_reader_except_the_one_that_fails(pool, loop, jobs) -> None:
    bad = names("j", jobs)
    async with broken_market(pool) as market:
        with breaking(SEAMS[loop](bad)):
            await market.place()
            shown = await tabled(market)
            assert shown == (ALL_JOBS - bad if loop is Loop.TABLES else ALL_JOBS)
            assert market.host.failures.counts[loop] == len(bad)
            assert sum(market.host.measures.records.jobs_placed.values()) == JOBS - (
                len(bad) if loop is Loop.MEASURES else 0
            )
        market_id = market.host.market_id
    async with broken_market(pool, market_id) as again:
        assert sum(again.host.measures.records.jobs_placed.values()) == JOBS, "a restart adds what was missing"
        assert await tabled(again) == ALL_JOBS
        assert not again.host.failures.failed


SEAMS = {
    Loop.MEASURES: lambda bad: (Measures, "apply", lambda _measures, event: about(event, bad)),
    Loop.SESSIONS: lambda bad: (messages, "build_messages", lambda applied: about(applied.event, bad)),
    Loop.WATCHES: lambda bad: (JobWatches, "publish", lambda _watches, job: job.job_id in bad),
    Loop.TABLES: lambda bad: (Rows, "add", lambda _rows, event, *_rest: about(event, bad)),
}


async def tabled(market: BrokenMarket) -> set[str]:
    pool = await market.host.runtime.wait_for_projections()
    rows = await pool.fetch("SELECT job_id FROM job_history WHERE market_id = $1", market.host.market_id)
    return {row["job_id"] for row in rows}


async def test_rows_lost_in_a_failover_are_written_again(pool) -> None:
    """An asynchronous replica can lack rows that the market has already read."""
    async with broken_market(pool) as market:
        await market.place(JOBS - 1)
        assert await tabled(market) == ALL_JOBS - {f"j{JOBS - 1}"}
        generation = market.host.memory.generation
        await pool.execute(query("reset_tables"), market.host.market_id)
        with suppress(MarketUnavailable):
            await market.do(Command(pb.PlaceJobRequest(client_id="client", spec=spec()), item_id=f"j{JOBS - 1}"))
            await market.host.runtime.wait_for_projections()
        await market.is_back()
        assert await tabled(market) == ALL_JOBS
        assert market.host.memory.generation == generation + 1


async def test_a_caller_whose_command_cannot_be_applied_reloads_the_market_once(pool) -> None:
    seam = engine._APPLIERS, "job_placed", lambda _state, event: event.job_placed.job.client_id == "client-0"
    async with broken_market(pool) as market:
        with breaking(seam):
            with pytest.raises(MarketUnavailable, match="incident"):
                await market.place(1)
            await market.is_back()
            generation = market.host.memory.generation
            for _ in range(3):
                with pytest.raises(MarketUnavailable, match="incident") as refused:
                    await market.place(1)
                assert refused.value.reason == "SET_ASIDE"
            assert market.host.memory.generation == generation
        market.clock.wait(2)
        await market.place()
        assert market.jobs(QUEUED) == ALL_JOBS


async def test_the_attention_list_names_quarantined_subjects_and_stuck_jobs(pool) -> None:
    async with broken_market(pool) as market:
        await market.place(2)
        await market.round()
        max_wait_s = queries.policy(market.host.market).jobs.max_wait.seconds
        market.clock.wait(max_wait_s * 0.6)
        with breaking((problem, "build_job_columns", lambda queue, *_rest: "j1" in queue)):
            await market.online(1)
            await market.round()
            found = {(item.kind, item.subject) for item in find_problems(market.host.overview)[0]}
            assert found == {(1, "j1")}
        for item in find_problems(market.host.overview)[0]:
            assert item.id in item.sentence
            assert "j1" in item.sentence
            assert item.HasField("since")


async def test_a_job_without_couriers_nearby_is_stuck_after_half_of_the_longest_wait(pool) -> None:
    async with broken_market(pool) as market:

        def stuck() -> list[pb.AttentionItem]:
            return [item for item in find_problems(market.host.overview)[0] if item.kind == pb.ATTENTION_KIND_STUCK_JOB]

        await market.place(1)
        half_s = queries.policy(market.host.market).jobs.max_wait.seconds / 2
        await market.round()
        market.clock.wait(half_s - 1)
        assert not stuck()
        market.clock.wait(1)
        (item,) = stuck()
        assert item.subject == "j0"
        assert "ExplainWait" in item.sentence
        await market.online(1)
        await market.round()
        assert not stuck()


async def test_an_event_that_the_log_refuses_stops_neither_the_market_nor_its_loops(pool) -> None:
    seam = LogStore, "append", lambda _store, events: any(about(event, {"j0"}) for event in events)
    async with broken_market(pool) as market:
        with breaking(seam):
            with pytest.raises(MarketUnavailable):
                await market.place(1)
            market.clock.wait(2)
            # The market pauses before it loads from its log again.
            await market.is_back()
            wanted = Command(pb.PlaceJobRequest(client_id="client-1", spec=spec()), item_id="j1")
            await market.do(wanted)
            assert market.jobs(QUEUED) == {"j1"}
        assert not market.host.supervision.lost.done()
        assert market.host.failures.counts[Loop.LOG] == 1


async def test_ticks_that_run_out_of_time_leave_the_other_silent_couriers_to_the_next(pool, monkeypatch) -> None:
    monkeypatch.setattr("services.worker.dispatch.ticks.TICK_LIMIT_S", -1)
    async with broken_market(pool) as market:
        await market.online()
        market.clock.wait(10_000)

        online_counts = []
        for _ in range(2 * COURIERS):
            await market.tick()
            await market.is_back()
            online_counts.append(len(market.host.measures.records.online))
        assert online_counts[0] > online_counts[-1] == 0
