"""A lockout is counted for 28 days at most, and with the notice that the courier had."""

import pytest

from dispatcher.core.times import DAY_US, SECOND
from dispatcher.measures import Measures, Reading
from dispatcher.measures.catalogue.governmentality.lockouts import Lockouts, lockouts
from tests.support.kit import MarketHarness
from tests.support.market.operations import restrict

HOUR_S = 3600


@pytest.mark.parametrize(("notice_s", "short"), [(600.0, 1.0), (80 * HOUR_S, 0.0)])
def test_the_share_of_time_and_of_short_notice(notice_s: float, short: float) -> None:
    harness = MarketHarness()
    measures = Measures()
    restrict(harness, notice_s)
    for event in harness.log:
        measures.apply(event)
    online_us = Reading(measures).time.online_us
    locked_us = 2 * HOUR_S * SECOND
    measures.advance_to(harness.now + locked_us)
    assert lockouts(Reading(measures)) == pytest.approx(
        {"share of time": locked_us / (locked_us + online_us), "under 72 h notice": short}
    )

    measures.advance_to(harness.now + 90 * DAY_US)
    assert measures[Lockouts].total_us(measures.records) == 28 * DAY_US
