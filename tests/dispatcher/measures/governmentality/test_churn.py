"""Couriers are followed for 28 days after the end of a week or a decision."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.times import DAY_US
from dispatcher.measures.catalogue.governmentality.churn import exits
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import MarketHarness


def work_an_hour(harness: MarketHarness, *names: str) -> None:
    for name in names:
        harness.online(name)
    harness.wait(3600)
    for name in names:
        harness.do(Command(pb.GoOfflineRequest(courier_id=name)))


def test_a_courier_not_seen_for_28_days_has_left_and_one_who_came_back_has_not() -> None:
    harness = MarketHarness()
    work_an_hour(harness, "bo", "eve")
    harness.now += 10 * DAY_US
    work_an_hour(harness, "eve")
    assert exits(compute_reading(harness.log))["bad_week, followed now"] == 2
    harness.now += 25 * DAY_US
    harness.online("flo")
    found = exits(compute_reading(harness.log))
    # Both earned nothing in the first week. Eve worked once more, and is followed again from the end of that week.
    assert found["bad_week"] == pytest.approx(1 / 2)
    assert found["bad_week, followed now"] == 1
