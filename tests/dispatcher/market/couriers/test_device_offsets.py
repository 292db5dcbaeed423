"""The log stores the offset of a device's clock. It survives snapshots and shifts, and is erased with the courier."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import NotFound
from dispatcher.core.times import SECOND, duration, duration_us
from dispatcher.market import Market
from gig.v1 import pb
from tests.support.kit import MarketHarness


@pytest.mark.parametrize("offset_us", [120 * SECOND, -600 * SECOND - 500_000, 86_400 * SECOND])
def test_an_offset_survives_log_snapshot_and_shifts(offset_us: int) -> None:
    harness = MarketHarness()
    harness.online()
    harness.do(Command(pb.CourierClockEstimated(courier_id="bo", offset=duration(offset_us))))
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(60)
    harness.online()
    for market in (harness.market, Market.replay(harness.log), Market.restore(harness.market.snapshot())):
        assert duration_us(market.courier_view("bo").clock_offset) == offset_us


def test_an_offset_of_an_unknown_courier_is_refused() -> None:
    with pytest.raises(NotFound):
        MarketHarness().do(Command(pb.CourierClockEstimated(courier_id="nobody", offset=duration(1))))
