"""PostgreSQL selects all events of the log about a courier."""

import io
from itertools import count

import pytest

from dispatcher.log import mentions
from dispatcher.log.store import LogStore
from gig.v1 import pb
from load_tests.simulation.busy_market import BusyMarket
from services.worker.privacy import export as personal_data
from services.worker.privacy.courier_trail import CourierTrail
from tests.sizes import Size
from tests.support.logs import log_of

COURIERS = 12
markets = count()


@pytest.fixture(scope="module")
def log(size: Size) -> list[pb.Event]:
    return log_of(BusyMarket(couriers=COURIERS, jobs_an_hour=60, hours=0.5), size)


@pytest.mark.parametrize("portion", [17, 20_000])
async def test_the_trail_from_selected_events_is_the_trail_from_the_whole_log(pool, log, portion, monkeypatch) -> None:
    monkeypatch.setattr(personal_data, "EVENTS_PER_QUERY", portion)
    store = LogStore(pool, f"trail-{next(markets)}")
    await store.acquire()
    await store.append(log)
    monkeypatch.setattr(mentions, "BATCH", len(log) * 3 // 4)  # the rest is not indexed yet
    await mentions.open_index(pool, store.market_id)
    async with pool.acquire() as connection:
        await mentions.extend_mentions(connection, store.market_id, store.epoch)
    couriers = {event.courier_online.courier_id for event in log if event.HasField("courier_online")}
    assert len(couriers) == COURIERS
    found = 0
    for courier in couriers:
        whole, selected = (
            CourierTrail(
                person_id=courier, locations=io.StringIO(), offers=io.StringIO(), work_log=io.StringIO(), dropoffs={}
            )
            for _ in range(2)
        )
        whole.add([event.SerializeToString() for event in log])
        whole.finish()
        await personal_data.read_trail(pool, store.market_id, selected, len(log), "USD")
        for file in ("locations", "offers", "work_log"):
            of_whole = getattr(whole, file)
            of_selected = getattr(selected, file)
            assert isinstance(of_whole, io.StringIO)
            assert isinstance(of_selected, io.StringIO)
            assert of_selected.getvalue() == of_whole.getvalue()
            found += len(of_whole.getvalue())
    assert found
