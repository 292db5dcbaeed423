"""A client orders jobs that repeat, and the market places each of them in time."""

import json
from datetime import UTC, datetime, timedelta
from io import BytesIO
from zipfile import ZipFile
from zoneinfo import ZoneInfo

import pytest

from gig.client import InvalidRequest, Recurrence, delivery, ride
from gig.v1 import pb
from services.worker.methods import job_service
from tests.support.clients import HERE, THERE

NEW_YORK = ZoneInfo("America/New_York")
DAY = 86_400


async def test_a_school_run_repeats_until_its_client_ends_it(market, rider) -> None:
    now = datetime.fromtimestamp(market.clock.now() / 1e6, NEW_YORK)
    first = (now + timedelta(days=1)).replace(hour=7, minute=45, second=0, microsecond=0)
    daily = Recurrence(rule="FREQ=DAILY", time_zone="America/New_York")
    series = await rider.create_series(ride(HERE, THERE, pickup_after=first), daily)
    third = series.next_times[2].ToDatetime(UTC).astimezone(NEW_YORK)
    assert (third.hour, third.minute) == (7, 45)
    await rider.skip_date(series, third.date())

    await market.pass_(0)
    await market.pass_(DAY)
    await market.pass_(DAY)
    (running,) = await rider.series()
    assert running.next_times[0].ToDatetime(UTC).astimezone(NEW_YORK).date() > third.date()
    placed = [job async for job in rider.jobs() if job.series_id == series.series_id]
    days = {job.stops[0].after.ToDatetime(UTC).astimezone(NEW_YORK).date() for job in placed}
    assert days == {first.date(), first.date() + timedelta(days=1)}
    cancelled = await rider.cancel(placed[0], "a day at home")
    assert cancelled.state == pb.JOB_STATE_CANCELLED

    ended = await rider.end_series(running)
    assert ended.HasField("end_time")
    await market.pass_(DAY)
    assert len([job async for job in rider.jobs()]) == len(placed)


async def test_a_bakery_delivers_to_three_shops_each_morning(market, rider) -> None:
    now = datetime.fromtimestamp(market.clock.now() / 1e6, NEW_YORK)
    six = (now + timedelta(days=1)).replace(hour=6, minute=0, second=0, microsecond=0)
    shops = [(40.752, -73.978), (40.755, -73.975)]
    bread = delivery(HERE, THERE, stops=shops, pickup_after=six, dropoff_before=six + timedelta(hours=2))
    weekdays = Recurrence(rule="FREQ=DAILY;COUNT=2", time_zone="America/New_York")
    await rider.create_series(bread, weekdays)
    await market.pass_(0)
    await market.pass_(DAY)
    await market.pass_(DAY)
    jobs = [job async for job in rider.jobs()]
    assert [len(job.stops[1:-1]) for job in jobs] == [2, 2]
    windows = {job.stops[-1].before.ToDatetime(UTC) - job.stops[0].after.ToDatetime(UTC) for job in jobs}
    assert windows == {timedelta(hours=2)}


async def test_a_bad_rule_is_refused_with_the_name_of_its_field(market, rider) -> None:
    later = datetime.fromtimestamp(market.clock.now() / 1e6, UTC) + timedelta(days=1)
    with pytest.raises(InvalidRequest) as refused:
        await rider.create_series(
            ride(HERE, THERE, pickup_after=later), Recurrence(rule="FREQ=HOURLY", time_zone="UTC")
        )
    assert refused.value.fields == {"recurrence.rule": "FREQ must be DAILY, WEEKLY, MONTHLY or YEARLY"}


async def test_the_export_of_a_client_contains_their_series(market, rider) -> None:
    later = datetime.fromtimestamp(market.clock.now() / 1e6, UTC) + timedelta(days=3)
    daily = Recurrence(rule="FREQ=DAILY", time_zone="UTC")
    series = await rider.create_series(ride(HERE, THERE, pickup_after=later), daily)
    await rider.end_series(series)
    with ZipFile(BytesIO(await rider.export_my_data())) as archive:
        (line,) = archive.read("series.jsonl").splitlines()
    exported = json.loads(line)
    assert exported["series_id"] == series.series_id
    assert "end_time" in exported


async def test_an_operator_pages_through_every_series(market, rider, operator, monkeypatch) -> None:
    monkeypatch.setattr(job_service, "MAX_LISTED_SERIES", 2)
    first = datetime.fromtimestamp(market.clock.now() / 1e6, NEW_YORK) + timedelta(days=1)
    daily = Recurrence(rule="FREQ=DAILY", time_zone="America/New_York")
    created = [await rider.create_series(ride(HERE, THERE, pickup_after=first), daily) for _ in range(5)]

    pages = [await operator.call(pb.ListSeriesRequest())]
    while token := pages[-1].next_page_token:
        pages.append(await operator.call(pb.ListSeriesRequest(page_token=token)))

    assert [len(page.series) for page in pages] == [2, 2, 1]
    assert {series.series_id for page in pages for series in page.series} == {series.series_id for series in created}
