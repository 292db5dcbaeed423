"""A repeated tip returns the response of its first call, in any order of calls."""

import asyncio
import random

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.market import Market
from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.worker.market_host import MarketHost
from services.worker.methods.pay_service import PayService
from tests.support.hosting import market_host
from tests.support.kit import HERE, MarketHarness, call_by, place_at, spec

AMOUNTS = (100, 250, 250, 999)


def nothing(_market: Market) -> None:
    """Return an empty view."""


async def serve_one(host: MarketHost) -> None:
    """Run a job from placing to its end."""
    online = pb.GoOnline(profile=pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR), position=place_at(HERE).position)
    await host.runtime.submit(Command(pb.GoOnlineRequest(courier_id="bo", online=online)), nothing)
    await host.runtime.submit(Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job"), nothing)
    harness = MarketHarness()
    harness.market = host.market
    harness.now = host.clock.now()
    harness.take = host.runtime.apply_and_append  # type: ignore[method-assign]
    harness.round()
    harness.answer(harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step)


async def tip(pay: PayService, number: int) -> pb.AddTipResponse:
    request = pb.AddTipRequest(request_id=str(number), client_id="ann", job_id="job", minor_units=AMOUNTS[number])
    return await pay.add_tip(Call("PayService/AddTip", Caller("client", "ann"), request))


async def test_a_repeated_tip_returns_the_first_response_also_after_a_restart(pool) -> None:
    host = market_host(pool, "tips")
    await host.start()
    await serve_one(host)
    pay = PayService(host.runtime)

    first = {number: await tip(pay, number) for number in range(3)}
    assert [first[number].line.minor_units for number in range(3)] == [100, 250, 250]
    assert [first[number].job.money.tip_minor_units for number in range(3)] == [100, 350, 600]
    assert len({answer.line.sequence for answer in first.values()}) == 3

    order = random.Random(4).choices(range(3), k=8)
    for number in order:
        assert await tip(pay, number) == first[number]
    assert await asyncio.gather(*(tip(pay, number) for number in order)) == [first[number] for number in order]

    await host.stop()
    again = market_host(pool, "tips")
    await again.start()
    assert again.snapshots.sequence
    pay = PayService(again.runtime)

    for number in order:
        assert await tip(pay, number) == first[number]
    assert (await tip(pay, 3)).job.money.tip_minor_units == 1599
    assert await tip(pay, 0) == first[0]
    await again.stop()


@given(st.lists(st.tuples(st.integers(0, 3), st.booleans()), min_size=1, max_size=12))
def test_every_repeated_tip_finds_its_first_event(calls: list[tuple[int, bool]]) -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve("job")
    first: dict[int, int] = {}
    for number, restart in calls:
        request = call_by("ann", str(number), method="PayService/AddTip")
        command = Command(
            pb.AddTipRequest(client_id="ann", job_id="job", minor_units=AMOUNTS[number]), request_key=request
        )
        harness.do(command)
        if restart:
            harness.market = Market.restore(harness.market.snapshot())
        sequence = harness.market.get_request_sequence(request)
        assert first.setdefault(number, sequence) == sequence
        legs = harness.log[sequence - 1].tip_added.postings.legs
        assert sorted(leg.minor_units for leg in legs) == [-AMOUNTS[number], AMOUNTS[number]]
    assert harness.job().money.tip_minor_units == sum(AMOUNTS[number] for number in first)
