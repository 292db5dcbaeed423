"""Quotes follow the fleet, exactly for operators and coarsely for clients, and keep their price and promise."""

from __future__ import annotations

from dispatcher import policy
from dispatcher.core.commands import Command
from geo.positions.cells import cell_at
from gig.v1 import pb
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import north, spec
from tests.support.signing import caller
from tests.support.stream import go_online


async def quote_for_both(market: HandMarket, request_id: str) -> list[pb.Quote]:
    request = pb.QuoteJobRequest(request_id=request_id, client_id="ann", spec=spec())
    callers = caller("operator", "olu"), caller("client", "ann")
    return [(await market.jobs.QuoteJob(request, metadata=metadata)).quote for metadata in callers]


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


async def test_a_car_just_across_the_areas_border_is_not_a_shortage(pool, postgres, tmp_path) -> None:
    border_m = next(metres for metres in range(0, 9000, 100) if cell_at(*north(metres), 6) != cell_at(*north(0), 6))
    async with hand_market(pool, postgres, tmp_path, policy.load("rides")) as market:
        online = Command(pb.GoOnlineRequest(courier_id="bo", online=go_online(north(border_m + 1500), "CAR")))
        await market.host.runtime.submit(online, lambda _market: None)
        _, client = await quote_for_both(market, "first")

    assert not client.shortage
    assert client.arrival.HasField("median_time")
