"""The ledger check finds each kind of wrong amount in a log that has been altered."""

import pytest

from dispatcher.core.messages import copy_message
from dispatcher.ledger.ledger_check import check_ledger
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import RIDE_FARE, SHARE_OF_FARE, desk, floor, market_with, take
from tests.support.kit import north


@pytest.fixture
def log() -> list[pb.Event]:
    """Return a ride of $12 that pays $9.60, which a floor tops up to $15, and a correction of its fare."""
    harness = market_with(floor(), rules=f"{RIDE_FARE}\n{SHARE_OF_FARE}\ntax_basis_points = 0")
    take(harness, dropoff=north(4000))
    harness.progress("PICKED_UP")
    harness.wait(1500)
    harness.progress("COMPLETED")
    desk(harness, "correct_fare", correction={"fare_minor_units": 1000})
    assert check_ledger(harness.log)[1] == []
    return list(map(copy_message, harness.log))


def find(log: list[pb.Event], kind: str = "job_completed") -> pb.Event:
    return next(event for event in log if event.HasField(kind))


def get_leg(log: list[pb.Event], account: int = pb.ACCOUNT_COURIER) -> pb.Posting:
    return next(leg for leg in find(log).job_completed.postings.legs if leg.account == account)


def charge_more(log: list[pb.Event]) -> None:
    get_leg(log, pb.ACCOUNT_CLIENT).minor_units -= 1


def fail_and_charge_more(log: list[pb.Event]) -> None:
    charge_more(log)
    event = find(log)
    event.job_failed.CopyFrom(pb.JobFailed(job_id="job", courier_id="bo", postings=event.job_completed.postings))


CHANGES = {
    "the postings add up to -1": charge_more,
    "the client of job job is charged 1201, not 1200": charge_more,
    "more than the fare of 1200": fail_and_charge_more,
    "the market's currency is 'USD'": lambda log: setattr(find(log).job_completed.postings, "currency_code", "EUR"),
    "must have an account holder": lambda log: get_leg(log).ClearField("holder_id"),
    "does not show its arithmetic": lambda log: get_leg(log).ClearField("why"),
    "more than was held": lambda log: setattr(get_leg(log), "held", True),
    "is settled a second time": lambda log: log.append(find(log)),
    "below its floor of 1500": lambda log: find(log, "job_corrected").job_corrected.job.pay.ClearField("total"),
}


@pytest.mark.parametrize("message", CHANGES)
def test_a_wrong_amount_is_named(log: list[pb.Event], message: str) -> None:
    CHANGES[message](log)
    assert message in "\n".join(check_ledger(log)[1])
