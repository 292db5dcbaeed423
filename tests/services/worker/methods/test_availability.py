"""Quotes follow the fleet, exactly for operators and coarsely for clients, and keep their price and promise."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from geo.positions.cells import cell_at
from gig.v1 import pb
from services.worker.methods.availability import AvailabilityByArea, Forecast
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import north, spec
from tests.support.signing import caller
from tests.support.stream import go_online


async def quote_for_both(market: HandMarket, request_id: str, **needs: object) -> list[pb.Quote]:
    request = pb.QuoteJobRequest(request_id=request_id, client_id="ann", spec=spec(**needs))
    callers = caller("operator", "olu"), caller("client", "ann")
    return [(await market.jobs.QuoteJob(request, metadata=metadata)).quote for metadata in callers]


async def start_shift(market: HandMarket, courier_id: str, online: pb.GoOnline) -> None:
    command = Command(pb.GoOnlineRequest(courier_id=courier_id, online=online))
    await market.host.runtime.submit(command, lambda _market: None)


async def test_only_an_operator_learns_when_a_distant_car_can_come(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        without_car = await quote_for_both(market, "first")
        online = Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(north(20_000), "CAR")))
        await market.host.runtime.submit(online, lambda _market: None)
        desk, client = await quote_for_both(market, "second")
        wait_s = desk.expected_pickup_time.seconds - market.clock.now() / 1e6

    assert wait_s > 20 * 60, "20 km at less than 60 km/h"
    assert desk.arrival.early_time.seconds >= desk.expected_pickup_time.seconds + desk.trip_duration.seconds
    assert {quote.shortage for quote in without_car} == {pb.SHORTAGE_NOBODY_ONLINE}
    assert client.shortage == pb.SHORTAGE_NOBODY_FREE
    for quote in (*without_car, client):
        assert not quote.HasField("expected_pickup_time")
        assert not quote.arrival.HasField("median_time")
        assert (quote.fare, quote.arrival.promise_time) == (desk.fare, desk.arrival.promise_time)


async def test_a_job_that_has_just_ended_keeps_its_logged_forecast(pool, postgres, tmp_path) -> None:
    ann = caller("client", "ann")
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        await start_shift(market, "bo", go_online(north(0), "CAR"))
        _, first = await quote_for_both(market, "first")
        quoted = copy_message(queries.jobs(market.host.market)[first.quote_id])
        place = pb.PlaceJobRequest(request_id="place", client_id="ann", quote_id=first.quote_id)
        await market.jobs.PlaceJob(place, metadata=ann)
        await market.jobs.CancelJob(
            pb.CancelJobRequest(request_id="cancel", client_id="ann", job_id=first.quote_id), metadata=ann
        )
        forecast = AvailabilityByArea(market.host.runtime).forecast(market.host.market, quoted)

    assert forecast == Forecast.as_logged(quoted)


async def test_a_car_just_across_the_areas_border_is_not_a_shortage(pool, postgres, tmp_path) -> None:
    border_m = next(metres for metres in range(0, 9000, 100) if cell_at(*north(metres), 6) != cell_at(*north(0), 6))
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        online = Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(north(border_m + 1500), "CAR")))
        await market.host.runtime.submit(online, lambda _market: None)
        _, client = await quote_for_both(market, "first")

    assert not client.shortage
    assert client.arrival.HasField("median_time")


@pytest.mark.parametrize(
    "needs", [{"vehicle_types": [pb.VEHICLE_TYPE_VAN]}, {"load": {"persons": 6}}, {"skills": ["ramp"]}]
)
async def test_no_quote_promises_what_nobody_online_can_provide(pool, postgres, tmp_path, needs: dict) -> None:
    van = go_online(north(100), "VAN")
    van.profile.skills.append("ramp")
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        await start_shift(market, "bo", go_online(north(0), "CAR"))
        without_van = await quote_for_both(market, "first", **needs)
        await start_shift(market, "cy", van)
        with_van = await quote_for_both(market, "second", **needs)

    for quote in without_van:
        assert quote.shortage == pb.SHORTAGE_NOBODY_ONLINE
        assert not quote.HasField("expected_pickup_time")
        assert not quote.arrival.HasField("median_time")
    assert all(quote.HasField("expected_pickup_time") and not quote.shortage for quote in with_van)


async def test_probing_reveals_neither_the_only_vans_position_nor_its_block_or_shift_end(
    pool, postgres, tmp_path_factory
) -> None:
    async def probe(van_m: int, *, is_blocked: bool = False, shift_s: int = 3600) -> tuple[list[tuple], pb.Quote]:
        async with hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), policy.load("rides")) as market:
            now_us = market.clock.now()
            await start_shift(market, "bo", go_online(north(0), "CAR"))
            await start_shift(
                market, "cy", go_online(north(van_m), "VAN", shift_end=timestamp(now_us + shift_s * SECOND))
            )
            if is_blocked:
                block = pb.SetBlockRequest(
                    client_id="ann", courier_id="cy", blocked=True, operator_id="olu", reason="x"
                )
                await market.host.runtime.submit(Command(block), lambda _market: None)

            seen = []
            later = {"pickup_after": timestamp(now_us + 120 * SECOND)}
            for number, needs in enumerate([{"pickup": north(-500)}, {"pickup": north(500)}, later]):
                desk, client = await quote_for_both(market, str(number), vehicle_types=[pb.VEHICLE_TYPE_VAN], **needs)
                times = client.expected_pickup_time, client.arrival.median_time
                seen.append(
                    (
                        client.shortage,
                        client.fare,
                        *(time.seconds and time.seconds - now_us // SECOND for time in times),
                    )
                )
        return seen, desk

    seen, desk = await probe(20_000)
    assert not desk.shortage
    assert (await probe(-40_000))[0] == seen
    for hidden in {"is_blocked": True}, {"shift_s": 60}:
        also_seen, desk = await probe(20_000, **hidden)
        assert (also_seen, desk.shortage) == (seen, pb.SHORTAGE_NOBODY_ONLINE)


async def test_a_quote_can_be_retried_after_it_has_expired(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        first = await quote_for_both(market, "first")
        await market.pass_(3600)
        again = await quote_for_both(market, "first")

    assert [quote.quote_id for quote in again] == [quote.quote_id for quote in first]
