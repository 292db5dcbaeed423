"""A pending policy survives an emergency cap, and can be withdrawn."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness

DAY_S = 86_400


def with_pending_raise() -> tuple[MarketHarness, pb.Policy]:
    harness = MarketHarness(policy.parse(f'extends = "plain"\nnotice_period = "{DAY_S}s"', "test"))
    pending = copy_message(queries.policy(harness.market))
    pending.pays[0].base += 100
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=pending)))
    return harness, pending


@pytest.mark.parametrize("has_seen_it", [False, True])
def test_an_emergency_cap_applies_at_once_and_the_pending_change_keeps_its_date(has_seen_it):
    harness, pending = with_pending_raise()
    harness.wait(DAY_S / 2)
    capped = copy_message(pending if has_seen_it else queries.policy(harness.market))
    capped.surge.emergency_caps.add(cap_percent=100, reason="a storm", start_time=timestamp(harness.now))

    harness.do(
        Command(pb.SetPolicyRequest(operator_id="olu", policy=capped, based_on=pending if has_seen_it else None))
    )

    for raised_by in (0, 100):
        in_force = queries.policy(harness.market)
        assert (len(in_force.surge.emergency_caps), in_force.pays[0].base) == (
            1,
            pending.pays[0].base - 100 + raised_by,
        )
        harness.wait(DAY_S / 2)


def test_publishing_the_current_policy_over_the_pending_one_withdraws_it():
    harness, pending = with_pending_raise()
    in_force = copy_message(queries.policy(harness.market))

    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=in_force, based_on=pending)))

    assert queries.announced_policy(harness.market) is None
    harness.wait(2 * DAY_S)
    assert queries.policy(harness.market).pays == in_force.pays
