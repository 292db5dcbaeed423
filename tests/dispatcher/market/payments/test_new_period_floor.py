"""A pay period floor that is published during a job covers the rest of that job."""

from dispatcher import policy
from dispatcher.core.commands import Command
from gig.v1 import pb
from tests.support.measures.ledger import check_accruals
from tests.support.measures.open_work import replay_state
from tests.support.phones import PhoneBench


def test_the_market_and_its_measures_both_start_the_period_at_once() -> None:
    harness = PhoneBench(policy.load("plain"))
    harness.online()
    harness.accept()
    harness.wait(60)
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=policy.load("prop22"))))
    assert replay_state(harness.log).clocks["bo"].period_start_us == harness.now

    harness.wait(600)
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step)
    check_accruals(harness.log, replay_state(harness.log))
    harness.check_replays()
