"""Idle periods and long shifts are counted when they end."""

import numpy as np
import pytest

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.governmentality.waiting import idle_periods, long_days
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import WAITING, Day
from tests.support.kit import MarketHarness


def test_an_idle_period_ends_with_the_next_job_or_the_shift(day: Day, reading: Reading) -> None:
    lengths = []
    for work in day.work.values():
        for shift_start, shift_end in work.online:
            idle_since = None
            for start, end, phase, _, _ in (one for one in work.segments() if shift_start <= one[0] < shift_end):
                if phase == WAITING:
                    idle_since = start if idle_since is None else idle_since
                elif idle_since is not None:
                    lengths.append(start - idle_since)
                    idle_since = None
                last = end
            # The log's last event can be the acceptance of a job, which has no segment yet.
            has_ended = shift_end < day.end_us or any(start == shift_end for start, *_ in work.phases)
            if idle_since is not None and last == shift_end and has_ended:
                lengths.append(shift_end - idle_since)
    assert idle_periods(reading)["count"] == len(lengths)
    assert idle_periods(reading)["mean"] == pytest.approx(np.mean(lengths) / SECOND)


def test_a_long_shift_is_counted_when_it_ends() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.wait(11 * 3600)
    assert long_days(compute_reading(harness.log)) == {"8h": 0, "10h": 0, "12h": 0}
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert long_days(compute_reading(harness.log)) == {"8h": 1, "10h": 1, "12h": 0}
