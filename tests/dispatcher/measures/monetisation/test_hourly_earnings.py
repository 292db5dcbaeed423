"""Hourly earnings are those of the ledger and of the work that is still open."""

import numpy as np
import pytest

from dispatcher.core.times import HOUR_US
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.monetisation.hourly_earnings import (
    hourly_earnings_engaged,
    hourly_earnings_online,
)
from tests.dispatcher.measures.recomputed import Day

# Accruals are whole minor units.
ROUNDING = 1.5


def test_earnings_are_pay_without_tips_over_the_time(day: Day, reading: Reading) -> None:
    phases = day.phases()
    earned = day.accrued_earnings
    online = [earned[courier] / sum(spent) * HOUR_US for courier, spent in phases.items() if sum(spent)]
    assert hourly_earnings_online(reading)["count"] == len(online)
    assert hourly_earnings_online(reading)["p50"] == pytest.approx(np.median(online), abs=ROUNDING)

    hours = np.array([*phases.values()]) / HOUR_US
    assert hourly_earnings_online(reading)["mean"] == pytest.approx(sum(earned.values()) / hours.sum(), abs=ROUNDING)
    assert hourly_earnings_engaged(reading)["mean"] == pytest.approx(
        sum(earned.values()) / hours[:, 1:].sum(), abs=ROUNDING
    )
