"""Operators get a forecast. Couriers get advice."""

from datetime import timedelta

import pytest

from gig.client import InvalidRequest, NotFound, ride
from gig.v1 import pb
from tests.support.clients import HERE, THERE
from tests.support.zones import collection, square

AIRPORT = (40.645, -73.785)
ZONES = collection(
    square(-73.79, 40.64, 0.01, name="airport", rule="queue"), square(-73.88, 40.77, 0.01, name="pier", rule="queue")
)


async def test_jobs_count_for_their_area_unless_they_are_cancelled_at_once(market, rider, operator) -> None:
    assert not (await operator.call(pb.GetForecastRequest())).ListFields()
    await operator.call(pb.SetZonesRequest(geojson=ZONES))
    jobs = [await rider.place(ride(pickup, THERE)) for pickup in (*[AIRPORT] * 4, HERE)]
    await rider.cancel(jobs[0])
    market.clock.wait(301)
    await rider.cancel(jobs[1])

    market.clock.wait(3 * 3600)
    early = await operator.call(pb.GetForecastRequest())
    assert [field.name for field, _ in early.ListFields()] == ["ready_time"]
    assert early.ready_time.seconds == pytest.approx(jobs[0].place_time.seconds + 7 * 86_400, abs=1)

    market.clock.wait(7 * 86_400 - 3 * 3600)
    week = await operator.call(pb.GetForecastRequest())
    airport, cell = week.areas
    assert (week.history_jobs, airport.area) == (4, "airport")
    assert sum(airport.jobs) == pytest.approx(3 * sum(cell.jobs), rel=0.01)
    assert sum(airport.jobs) + sum(cell.jobs) == pytest.approx(sum(week.market.jobs), rel=0.01)
    assert (cell.centre.latitude, cell.centre.longitude) == pytest.approx(HERE, abs=0.02)
    assert tuple(map(float, cell.area.split(","))) == pytest.approx(HERE, abs=0.02)
    assert list((await operator.call(pb.GetForecastRequest(area=cell.area))).areas) == [cell]
    assert not any((await operator.call(pb.GetForecastRequest(area="pier"))).areas[0].jobs)
    strict = await operator.call(pb.GetForecastRequest(service_level_percent=99, max_wait=timedelta(0)))
    assert strict.market.couriers[0] > week.market.couriers[0] > 0
    with pytest.raises(NotFound):
        await operator.call(pb.GetForecastRequest(area="harbour"))
    with pytest.raises(InvalidRequest, match="service_level_percent"):
        await operator.call(pb.GetForecastRequest(service_level_percent=100))


async def test_a_courier_gets_advice_with_its_reason_and_erasure_removes_the_name(
    market, rider, courier, operator
) -> None:
    await courier.go_online((40.78, -73.96))
    assert "haven't been enough jobs" in (await courier.advice()).text
    for _ in range(10):
        await rider.place(ride(HERE, THERE))
    response = await courier.advice()
    assert "jobs an hour in that area. Fewer than 5 other couriers" in response.text
    assert await courier.advice() == response
    assert any(["advised" in entry.sentence async for entry in operator.history_of_courier("bo")])
    await courier.go_offline()
    await courier.flush()
    await market.transparency.EraseMyData(pb.EraseMyDataRequest(request_id="erase", person_id="bo"))
    await market.pass_(5)
    (closed,) = [event.nudge_closed for event in await market.log() if event.HasField("nudge_closed")]
    assert closed.nudge_id == response.advice.nudge_id
    assert closed.courier_id != "bo"
