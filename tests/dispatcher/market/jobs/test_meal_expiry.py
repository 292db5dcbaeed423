"""A meal that nobody has ever accepted expires when the policy says so, at no charge."""

import pytest

from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import agreed, desk, policy_with
from tests.support.kit import MarketHarness
from tests.support.logs import violations

EXPIRY = 'jobs.meal_expiry = "7200s"'
DAY_S = 86_400


def order(rules: str = EXPIRY, goods: int = pb.GOODS_MEAL, ready_in_s: int = 0) -> MarketHarness:
    harness = MarketHarness(policy_with(rules=rules))
    ready = timestamp(harness.now + ready_in_s * SECOND) if ready_in_s else None
    harness.place(kind=pb.JOB_KIND_DELIVERY, goods=goods, pickup_after=ready)
    return harness


@pytest.mark.parametrize("ready_in_s", [0, 900, DAY_S])
def test_a_meal_expires_two_hours_after_it_was_due(ready_in_s: int) -> None:
    harness = order(ready_in_s=ready_in_s)
    harness.wait(ready_in_s)
    harness.wait(7199)
    assert harness.state() == "QUEUED"

    harness.market = Market.restore(harness.market.snapshot())
    harness.wait(1)
    assert (harness.state(), harness.job().money.fare_minor_units) == ("EXPIRED", 0)
    assert violations(harness.log) == []


@pytest.mark.parametrize(("rules", "goods"), [("", pb.GOODS_MEAL), (EXPIRY, pb.GOODS_EXPRESS)])
def test_other_deliveries_keep_waiting(rules: str, goods: int) -> None:
    harness = order(rules, goods)
    harness.wait(DAY_S)
    assert harness.state() == "QUEUED"


def test_a_meal_that_a_courier_once_had_keeps_waiting() -> None:
    harness = order()
    harness.online()
    desk(harness, "assign_job", assignment=agreed("bo"))
    desk(harness, "unassign_job")
    harness.wait(DAY_S)
    assert harness.state() == "QUEUED"
