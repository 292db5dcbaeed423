"""The simulated couriers of `gig demo` and `gig load` also do jobs that other people order, change or schedule."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from datetime import UTC, datetime, timedelta

import grpc
import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from dispatcher.market.job_model.stops import BETWEEN, get_open_stop_keys, to_plan_stop, with_route
from gig.client import AsyncRiderClient, Job, Server, ride
from gig.v1 import pb
from load_tests.cities.city import GeneratedCity
from load_tests.load_generator.people.clients import Clients
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.courier import CourierApp, Shift, StreamRecord
from load_tests.load_generator.people.run_context import RunContext
from load_tests.load_generator.playback.runner import Latencies
from load_tests.simulation.behaviour import settings
from load_tests.simulation.behaviour.population import Population
from services.calls.errors import to_status
from services.runtime.tasks import end_tasks
from tests.dispatcher.market.reviews.helpers import decide
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import MarketHarness
from tests.support.signing import WALLET

HERE = (40.75, -73.98)
FAR = (40.85, -73.90)
POLICY = 'extends = "plain"\n[matching.scheduling]\noffer_ahead = "172800s"'


@pytest.fixture
async def market(pool, postgres, tmp_path) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.parse(POLICY, "test")) as served:
        yield served


@pytest.fixture
async def rider(market: HandMarket) -> AsyncIterator[AsyncRiderClient]:
    async with AsyncRiderClient(f"127.0.0.1:{market.port}", "ann", WALLET.token("client", "ann")) as client:
        yield client


@pytest.fixture
async def run(market: HandMarket) -> AsyncIterator[RunContext]:
    """Return a run with one courier, who is online at HERE."""
    rng = np.random.default_rng(1)
    clock = MarketClock(pb.MarketView(time=timestamp(market.clock.now()), clock_speed=1))
    population = Population(settings.load("fixed"), 1, policy.parse(POLICY, "test"))
    run = RunContext(wallet=WALLET, clock=clock, city=GeneratedCity(rng, HERE), population=population)
    channel = grpc.aio.insecure_channel(f"127.0.0.1:{market.port}")
    shift = Shift(courier_id="bo", home=run.city.nearest(*HERE), number=0)
    app = CourierApp(run, Server(channel), shift, Clients(run, [channel]))
    working = asyncio.create_task(app.work())
    while not any(event.HasField("courier_online") for event in await market.log()):
        assert not working.done()
    yield run
    working.cancel()
    await asyncio.gather(working, return_exceptions=True)
    await channel.close()


async def until(rider: AsyncRiderClient, job: Job, holds: Callable[[Job], bool]) -> Job:
    async with asyncio.timeout(30), aclosing(rider.watch(job)) as updates:
        return await anext(update async for update in updates if holds(update))


async def test_a_courier_turns_round_for_a_changed_job_that_the_run_has_not_ordered(market, rider, run) -> None:
    job = await rider.place(ride(HERE, FAR))
    await market.round()
    await until(rider, job, lambda job: job.state == pb.JOB_STATE_PICKED_UP)
    await rider.change(await rider.quote_change(job, dropoff=(40.75001, -73.98)))
    await until(rider, job, lambda job: job.state == pb.JOB_STATE_COMPLETED)
    assert not run.tally.refusals


async def test_a_courier_reserves_and_confirms_a_scheduled_job(market, rider, run) -> None:
    tomorrow = datetime.fromtimestamp(market.clock.now() / SECOND, UTC) + timedelta(days=1)
    job = await rider.place(ride(HERE, FAR, pickup_after=tomorrow))
    await market.pass_(1)
    await until(rider, job, lambda job: job.reservation.state == pb.RESERVATION_STATE_AGREED)
    await market.pass_(23 * 3600)
    await until(rider, job, lambda job: job.reservation.state == pb.RESERVATION_STATE_CONFIRMED)
    assert not run.tally.refusals


async def test_a_courier_gives_up_a_job_whose_step_the_market_refuses(market, rider, run) -> None:
    spec = ride(HERE, (40.75001, -73.98))
    spec.proof = pb.PROOF_KIND_CODE
    job = await rider.place(spec)
    await market.round()
    await until(rider, job, lambda job: job.state == pb.JOB_STATE_FAILED)
    assert run.tally.refusals.total() == 1


async def test_a_late_answer_is_a_problem_and_one_to_a_withdrawn_offer_is_not(run) -> None:
    answer = pb.ConnectRequest(answer=pb.OfferAnswer())
    for error in (WrongState("OFFER_WITHDRAWN", "withdrawn"), WrongState("OFFER_TIMED_OUT", "late")):
        StreamRecord(run, "bo").add_refusal(answer, pb.Refusal(status=to_status(error)))
    assert run.tally.refusals == {("offer answer", "late"): 1}


async def test_a_silence_does_not_count_as_latency(run) -> None:
    run.timing = Latencies()
    record = StreamRecord(run, "bo")
    message = pb.ConnectRequest(locations={})
    record.add_message(message)
    record.forget_pending()
    record.add_ack(message)
    assert run.timing.calls == 0


async def test_a_courier_who_closes_the_page_drops_the_stream_and_stays_online(market, run) -> None:
    async with grpc.aio.insecure_channel(f"127.0.0.1:{market.port}") as channel:
        shift = Shift(courier_id="cy", home=run.city.nearest(*HERE), number=1, leaves_s=0.0, closes_page=True)
        app = CourierApp(run, Server(channel), shift, Clients(run, [channel]))
        await app.work()
        await app.leave_at(0.0)

    assert not app.open_reports
    assert queries.courier(market.host.runtime.market, "cy").state != pb.COURIER_STATE_OFFLINE


async def test_it_is_no_problem_that_a_restricted_courier_cannot_go_online(run) -> None:
    harness = MarketHarness()
    harness.assign()
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo", statement="a complaint")))
    decide(harness, next(iter(queries.reviews(harness.market))), level=pb.STANDING_LEVEL_RESTRICTED)
    with pytest.raises(WrongState, match="restricted") as refused:
        harness.online("bo")
    online = pb.ConnectRequest(go_online=pb.GoOnline())
    StreamRecord(run, "bo").add_refusal(online, pb.Refusal(status=to_status(refused.value)))
    assert not run.tally.refusals


async def test_a_courier_waits_if_a_missed_message_lacks_a_stop_of_the_welcome(market, run) -> None:
    harness = MarketHarness()
    harness.assign()
    (old_job,) = queries.jobs(harness.market).values()
    job = with_route(old_job, [old_job.stops[0], pb.JobStop(purpose=BETWEEN), old_job.stops[1]])
    courier = pb.Courier(state=pb.COURIER_STATE_WITH_JOB, plan=[to_plan_stop(get_open_stop_keys(job)[1])])

    async with grpc.aio.insecure_channel(f"127.0.0.1:{market.port}") as channel:
        shift = Shift(courier_id="cy", home=run.city.nearest(*HERE), number=1)
        app = CourierApp(run, Server(channel), shift, Clients(run, [channel]))
        earlier_tasks = asyncio.all_tasks()
        app.on_welcome(pb.Welcome(courier=courier, jobs=[job]))
        app.on_message(pb.ConnectResponse(job=old_job))

        (driving,) = asyncio.all_tasks() - earlier_tasks
        await asyncio.sleep(0)
        assert not driving.done()
        await end_tasks([driving])
