"""After nobody was there, the courier or an operator names another place, and both apps learn of it."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import aclosing

import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.market import queries
from gig.client import AsyncCourierClient, Job, Offer, Refused, delivery, place
from gig.v1 import pb
from services.cli.main import app
from tests.support.addresses import ALDOSA, beside
from tests.support.clients import next_of
from tests.support.hand_market import HandMarket, hand_market
from tests.support.signing import WALLET

DOOR = beside(ALDOSA, -4, 4)
ADDRESS = "7 Carrer Major"
FOUND = place(*beside(ALDOSA, 0.2, 2), "Carrer Major 7, Aldosa")


@pytest.fixture
async def market(pool, postgres, tmp_path, villages) -> AsyncIterator[HandMarket]:
    async with hand_market(pool, postgres, tmp_path, policy.load("plain"), addresses=villages) as one:
        yield one


@pytest.fixture
async def courier(market) -> AsyncIterator[AsyncCourierClient]:
    target = f"127.0.0.1:{market.port}"
    token = WALLET.token("courier", "bo")
    async with AsyncCourierClient(target, "bo", token, clock=lambda: market.clock.now() / 1e6) as client:
        yield client


@pytest.fixture
async def job(market, rider, courier) -> Job:
    """Return a delivery whose goods are on their return."""
    await courier.go_online(ALDOSA)
    await courier.flush()
    order = delivery(ALDOSA, place(*DOOR, "Wrong door"))
    order.content.dropoff.contact_name = "Eva"
    placed = await rider.place(order)
    await market.round()
    await courier.accept(await next_of(courier.events(), Offer))
    await courier.pick_up(placed)
    await courier.flush()
    await market.pass_(280)
    await courier.report_position(DOOR)
    await courier.nobody_there(placed)
    await courier.flush()
    returning: Job = await rider.job(placed)
    return returning


@pytest.mark.parametrize(
    ("method", "purpose"),
    [("try_again", pb.STOP_PURPOSE_SECOND_ATTEMPT), ("return_goods", pb.STOP_PURPOSE_RETURN)],
)
async def test_both_streams_bring_the_stop_that_the_courier_chooses(
    market, rider, courier, job, method, purpose
) -> None:
    async with aclosing(rider.watch(job)) as watched:
        await anext(watched)
        await getattr(courier, method)(job, FOUND)
        await courier.flush()
        sequence = queries.job(market.host.market, job.job_id).sequence
        stops = (await rider.job(job)).stops
        for events, latest in ((watched, {"stops": stops}), (courier.events(), {"sequence": sequence})):
            last = (await next_of(events, Job, **latest)).stops[-1]
            assert (last.purpose, last.place) == (purpose, FOUND)


async def test_the_stream_refuses_an_address_and_names_the_call_that_finds_it(courier, job) -> None:
    for wrong in (
        pb.Place(address=ADDRESS),
        pb.Place(label=ADDRESS),
        pb.Place(address=ADDRESS, position=FOUND.position),
    ):
        await courier.try_again(job, wrong)
        assert "call ReportProgress" in str((await next_of(courier.events(), Refused)).error)
    progress = pb.Progress(job_id=job.job_id, step=pb.PROGRESS_STEP_TRY_AGAIN, place={"address": ADDRESS})
    assert (await courier.call(pb.ReportProgressRequest(courier_id="bo", progress=progress))).job.stops[
        -1
    ].place == FOUND


async def test_commands_record_a_second_attempt_at_an_address_and_list_the_stops(market, courier, job) -> None:
    server = "--target", f"127.0.0.1:{market.port}", "--token", WALLET.token("operator", "olu")
    request = {
        "kind": "INTERVENTION_KIND_COMPLETE_JOB",
        "job_ids": [job.job_id],
        "reason": "the recipient has called",
        "completion": {"step": "PROGRESS_STEP_TRY_AGAIN", "place": {"address": ADDRESS}},
    }
    for command in (("call", "OperationsService/Intervene", json.dumps(request)), ("job", "show", job.job_id)):
        result = await asyncio.to_thread(CliRunner().invoke, app(), (*command, *server))
        assert result.exit_code == 0, result.output
    shown = " ".join(result.output.split())
    for row in ("200 dropoff failed Eva Wrong door", "1 return removed", f"2 second attempt open Eva {FOUND.label}"):
        assert row in shown
    sequence = queries.job(market.host.market, job.job_id).sequence
    assert (await next_of(courier.events(), Job, sequence=sequence)).stops[-1].place == FOUND
