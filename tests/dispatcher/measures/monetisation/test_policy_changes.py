"""Couriers' earnings are compared under the last two policies."""

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import MarketHarness


def test_the_first_top_up_of_a_new_floor_does_not_raise_the_pay_of_earlier_days() -> None:
    harness = MarketHarness()
    crew = [f"courier-{number}" for number in range(10)]
    floor = {"counts": "COUNTED_WORK_ONLINE", "settled": "SETTLED_BY_PAY_PERIOD", "rates": [{"per_hour": 2000}]}
    with_floor = policy.apply_changes(policy.load("plain"), {"floors": [floor], "pay_period": {"length": "86400s"}})

    def work_an_hour() -> None:
        for courier_id in crew:
            harness.online(courier_id)
        harness.wait(3600)
        for courier_id in crew:
            harness.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))
        harness.wait(23 * 3600)

    work_an_hour()
    harness.do(Command(pb.SetPolicyRequest(policy=with_floor, operator_id="olu")))
    work_an_hour()

    pairs = [courier.under_both_policies() for courier in compute_reading(harness.log).records.couriers.values()]
    assert [(before.earned, after.earned) for before, after in pairs] == [(0, 2000)] * len(crew)
