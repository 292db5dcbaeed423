"""An open offer moves no deadline that a client can see, and surge counts couriers without their exact positions."""

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.market import Market, queries
from dispatcher.market.travel.disclosure import scatter_e7
from gig.v1 import pb
from tests.support.kit import MarketHarness
from tests.support.market.scheduling import scheduled, scheduling


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("offered_s", "checked_s", "outcome"), [(55, 60, "WITHDRAWN"), (55, 90, "WITHDRAWN"), (30, 90, "TIMED_OUT")]
)
def test_an_offered_job_expires_in_time_and_each_offer_ends_once(offered_s, checked_s, outcome, restarts) -> None:
    harness = MarketHarness(policy.parse('extends = "plain"\noffers.wave_size = 2\njobs.max_wait = "60s"', "test"))
    harness.place()
    harness.wait(offered_s)
    harness.online("bo")
    harness.online("cy")
    harness.round()
    if restarts:
        harness.market = Market.restore(harness.market.snapshot())
    *answers, _expiry = harness.wait(checked_s - offered_s)
    ends = [pb.OfferOutcome.Name(one.offer_answered.outcome) for one in answers]
    assert ends == 2 * [f"OFFER_OUTCOME_{outcome}"]
    assert (harness.state(), harness.courier_state(), queries.offers(harness.market)) == ("EXPIRED", "FREE", {})


@pytest.mark.parametrize("checked_s", [0, 900])
def test_goods_that_are_ready_early_join_the_queue_during_an_offer_ahead_of_time(checked_s: int) -> None:
    harness = MarketHarness(scheduling('confirm_before = "2000s"'))
    harness.online()
    scheduled(harness, in_s=3500, kind="JOB_KIND_DELIVERY")
    assert harness.wait(0)[0].HasField("reservation_offered")
    harness.do(Command(pb.ReportReadyRequest(reporter_id="ann", job_id="job"), role="client"))
    answer, _queued = harness.wait(checked_s)
    assert (answer.reservation_answered.outcome, harness.state()) == (pb.OFFER_OUTCOME_WITHDRAWN, "QUEUED")


def test_couriers_count_evenly_all_over_their_coarse_cell() -> None:
    points = scatter_e7(np.arange(1, 401), np.full(400, 12_345), np.full(400, -40_000))
    counts, _, _ = np.histogram2d(*points, bins=2, range=2 * [(-50_000, 50_000)])
    assert counts == pytest.approx(np.full((2, 2), 100), abs=5)
