"""Lost jobs are reported by area without revealing an address."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import HOUR_US
from dispatcher.measures.catalogue.market import ClientWaits
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness


@pytest.mark.parametrize("ending", ["abandoned", "expired"])
def test_an_area_appears_for_an_hour_once_it_has_lost_three_jobs(ending: str) -> None:
    harness = MarketHarness()
    for job_id in "abc":
        harness.place(job_id)

    harness.wait(130 if ending == "abandoned" else 86_400)
    if ending == "abandoned":
        for job_id in "abc":
            assert compute_reading(harness.log)[ClientWaits].count_losses(harness.now) == {}
            harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id=job_id)))

    waits = compute_reading(harness.log)[ClientWaits]
    ((area, count),) = waits.count_losses(harness.now).items()
    assert count == 3
    assert tuple(map(float, area.strip("()").split(","))) == pytest.approx(HERE, abs=0.06)
    assert waits.count_losses(harness.now + HOUR_US) == {}


@pytest.mark.parametrize(("goods", "abandoned"), [("GOODS_PARCEL", 0), ("GOODS_MEAL", 1)])
def test_withdrawing_a_parcel_that_is_not_due_for_hours_is_no_loss(goods: str, abandoned: int) -> None:
    harness = MarketHarness(policy.load("parcels"))
    harness.place(kind="JOB_KIND_DELIVERY", goods=goods)
    harness.wait(180)
    harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))
    assert compute_reading(harness.log)[ClientWaits].abandoned == abandoned
