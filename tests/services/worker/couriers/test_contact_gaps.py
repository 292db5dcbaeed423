"""A statement shows the idle time that does not count, and the courier can contest each contact gap."""

import pytest

from gig.v1 import pb
from tests.services.worker.money.test_appeals import contest, explain_latest
from tests.support.hand_market import HandMarket, hand_market
from tests.support.kit import HERE, place_at
from tests.support.money.day import build_policy
from tests.support.signing import WALLET

FLOOR = 'floors = [{ counts = "COUNTED_WORK_ONLINE", settled = "SETTLED_BY_SHIFT", rates = [{ per_hour = 2400 }] }]'
ONLINE = pb.GoOnline(profile={"vehicle_type": "VEHICLE_TYPE_CAR"}, position=place_at(HERE).position)


@pytest.fixture
def serve(pool, postgres, tmp_path_factory):
    return lambda **more: hand_market(pool, postgres, tmp_path_factory.mktemp("keys"), build_policy(FLOOR), **more)


async def read_statement(market: HandMarket) -> pb.GetStatementResponse:
    """Return Bo's statement to an operator, because a request from Bo would be contact."""
    return await market.pay.GetStatement(pb.GetStatementRequest(worker_id="bo"), metadata=WALLET.operator("olu"))


def to_minutes(statement: pb.GetStatementResponse) -> list[float]:
    return [time.seconds / 60 for time in (statement.waiting, statement.out_of_contact, statement.idle_downtime)]


async def test_a_gap_outlasts_a_restart_and_can_be_contested_once_it_has_ended(serve) -> None:
    async with serve() as market:
        await market.couriers.GoOnline(pb.GoOnlineRequest(request_id="on", courier_id="bo", online=ONLINE))
        await market.pass_(40 * 60)
        statement = await read_statement(market)
        assert to_minutes(statement) == [30, 10, 0]
        assert [gap.HasField("end_time") for gap in statement.contact_gaps] == [False]
        market_id, clock = market.host.market_id, market.clock

    clock.wait(3 * 3600)
    async with serve(market_id=market_id, clock=clock) as market:
        await market.pass_(50 * 60)
        await market.couriers.GetCourier(pb.GetCourierRequest(courier_id="bo"), metadata=WALLET.courier("bo"))
        await market.pass_(15 * 60)
        await market.couriers.GoOffline(pb.GoOfflineRequest(request_id="off", courier_id="bo"))

        statement = await read_statement(market)
        assert to_minutes(statement) == [45, 60, 180]
        assert (statement.total.minor_units, statement.per_online_hour.minor_units) == (1800, 2400)
        assert not any(event.HasField("review_opened") for event in await market.log())

        decision = await explain_latest(market, "bo", pb.DECISION_KIND_SHIFT)
        assert [gap.decision_id for gap in statement.contact_gaps] == [decision.decision_id]
        assert decision.headline.startswith("Out of contact, not counted: ")
        assert await contest(market, decision)


async def test_a_statement_has_the_hours_of_a_forgotten_shift_once_the_desk_adds_them(pool, postgres, tmp_path) -> None:
    async with hand_market(pool, postgres, tmp_path, build_policy("employment.hourly_wage = 1500")) as market:
        await market.couriers.GoOnline(pb.GoOnlineRequest(request_id="on", courier_id="bo", online=ONLINE))
        await market.pass_(12 * 3600)
        assert to_minutes(await read_statement(market)) == [30, 0, 0]

        (shift,) = (event.courier_offline.shift for event in await market.log() if event.HasField("courier_offline"))
        request = pb.CorrectShiftRequest(request_id="fix", operator_id="olu", courier_id="bo", reason="worked 8 h")
        request.MergeFrom(pb.CorrectShiftRequest(shift_id=shift.shift_id, start_time=shift.start_time))
        request.end_time.seconds = shift.start_time.seconds + 8 * 3600
        await market.operations.CorrectShift(request)

        statement = await read_statement(market)
        assert (to_minutes(statement), statement.per_online_hour.minor_units) == ([480, 0, 0], 1500)
