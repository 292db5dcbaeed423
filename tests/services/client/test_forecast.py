"""Operators get a forecast over gRPC, in a terminal and as a chart. Couriers get advice."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import timedelta

import pytest
from typer.testing import CliRunner

from gig.v1.transparency_service_pb2 import EraseMyDataRequest
from services.cli.main import app
from services.client import AsyncOperatorClient, InvalidRequest, NotFound, ride
from tests.support.clients import HERE, THERE
from tests.support.signing import WALLET
from tests.support.zones import collection, square

AIRPORT = (40.645, -73.785)
ZONES = collection(
    square(-73.79, 40.64, 0.01, name="airport", rule="queue"), square(-73.88, 40.77, 0.01, name="pier", rule="queue")
)


@pytest.fixture
async def operator(wire) -> AsyncIterator[AsyncOperatorClient]:
    async with AsyncOperatorClient(wire.target, "olu", WALLET.token("operator", "olu")) as client:
        yield client


async def test_jobs_count_for_their_area_unless_they_are_cancelled_at_once(market, rider, operator) -> None:
    empty = await operator.forecast()
    assert (len(empty.start_times), sum(empty.market.jobs), sum(empty.market.couriers)) == (168, 0, 0)
    await operator.set_zones(ZONES)
    jobs = [await rider.place(ride(pickup, THERE)) for pickup in (*[AIRPORT] * 4, HERE)]
    await rider.cancel(jobs[0])
    market.clock.wait(301)
    await rider.cancel(jobs[1])

    week = await operator.forecast()
    airport, cell = week.areas
    assert (week.history_jobs, airport.area) == (4, "airport")
    assert sum(airport.jobs) == pytest.approx(3 * sum(cell.jobs), rel=0.01)
    assert sum(airport.jobs) + sum(cell.jobs) == pytest.approx(sum(week.market.jobs), rel=0.01)
    assert (cell.centre.latitude, cell.centre.longitude) == pytest.approx(HERE, abs=0.02)
    assert list((await operator.forecast(cell.area)).areas) == [cell]
    assert not any((await operator.forecast("pier")).areas[0].jobs)
    strict = await operator.forecast(service_level_percent=99, max_wait=timedelta(0))
    assert strict.market.couriers[0] > week.market.couriers[0] > 0
    with pytest.raises(NotFound):
        await operator.forecast("harbour")
    with pytest.raises(InvalidRequest, match="service_level_percent"):
        await operator.forecast(service_level_percent=100)


async def test_the_command_prints_a_table_or_json_and_draws_a_chart(market, rider, tmp_path) -> None:
    async def gig(*arguments: str) -> str:
        server = ["--target", f"127.0.0.1:{market.port}", "--token", WALLET.token("operator", "olu")]
        done = await asyncio.to_thread(CliRunner().invoke, app(), ["forecast", *server, *arguments])
        assert done.exit_code == 0, done.output
        return done.stdout

    assert "no jobs" in await gig()
    await rider.place(ride(HERE, THERE))
    week = json.loads(await gig("--json", "--service-level", "95", "--chart", str(tmp_path / "week.html")))
    area = week["areas"][0]["area"]
    assert area in (tmp_path / "week.html").read_text("utf-8")
    table = await gig("--service-level", "95")
    assert f"{week['market']['jobs'][0]:.1f}/{week['market']['couriers'][0]}" in table
    assert area in table
    assert "shorter than a week" in table
    assert f"Forecast for {area}: 90 % of jobs get a courier within 2 min" in await gig("--area", area, "--wait", "2")


async def test_a_courier_gets_advice_with_its_reason_and_erasure_removes_the_name(
    market, rider, courier, operator
) -> None:
    await courier.go_online((40.78, -73.96))
    assert "too few jobs" in (await courier.advice()).text
    for _ in range(10):
        await rider.place(ride(HERE, THERE))
    response = await courier.advice()
    assert "jobs an hour, and fewer than 5 other couriers" in response.text
    assert await courier.advice() == response
    assert any(["advised" in entry.sentence async for entry in operator.history_of_courier("bo")])
    await courier.go_offline()
    await courier.flush()
    await market.transparency.EraseMyData(EraseMyDataRequest(request_id="erase", person_id="bo"))
    await market.pass_(5)
    (closed,) = [event.nudge_closed for event in await market.log() if event.HasField("nudge_closed")]
    assert closed.nudge_id == response.advice.nudge_id
    assert closed.courier_id != "bo"
