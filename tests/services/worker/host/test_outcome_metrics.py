"""The metrics behind the alerts on rejected orders and unserved jobs."""

from dispatcher.market import queries
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.market import ClientWaits
from gig.v1 import pb
from services.worker.host.order_outcomes import OrderOutcomes
from tests.support.reasons import raises_reason
from tests.support.stream import place_request

HERE = (40.75, -73.99)


async def test_every_rejection_counts_but_each_client_only_by_its_latest_result(coop) -> None:
    async with coop() as served:
        outcomes = served.market.host.order_outcomes
        for client_id in ("ann", "ann", "ann", "ben"):
            with raises_reason("JOB_NOT_FOUND"):
                await served.olu.call(pb.PlaceJobRequest(request_id="bad", client_id=client_id, quote_id="unknown"))
        assert outcomes.rejections == {"JOB_NOT_FOUND": 4}
        assert outcomes.count_clients() == {"accepted": 0, "rejected": 2}

        await served.market.jobs.PlaceJob(place_request("ann", HERE))
        assert outcomes.count_clients() == {"accepted": 1, "rejected": 1}

        served.market.clock.wait(3601)
        assert outcomes.count_clients() == {"accepted": 0, "rejected": 0}


def test_only_the_last_twenty_clients_are_remembered() -> None:
    outcomes = OrderOutcomes(lambda: 0)
    for number in range(30):
        with outcomes.observe(f"client-{number}"):
            pass
    assert outcomes.count_clients() == {"accepted": 20, "rejected": 0}


async def test_a_cancelled_job_is_abandoned_only_after_a_wait(coop) -> None:
    async with coop() as served:
        market = served.market
        await served.serve(end="CANCELLED")  # after 400 s, but with a courier
        for wait_s, abandoned in ((110, 0), (130, 1)):
            job = (await market.jobs.PlaceJob(place_request("ann", HERE, wait_s))).job
            await market.pass_(wait_s)
            await market.jobs.CancelJob(
                pb.CancelJobRequest(request_id=f"c{wait_s}", client_id="ann", job_id=job.job_id)
            )
            assert Reading(market.host.measures)[ClientWaits].abandoned == abandoned


async def test_a_job_is_overdue_after_fifteen_minutes_unless_its_window_is_still_open(coop) -> None:
    async with coop() as served:
        market = served.market
        patient = place_request("ben", HERE)
        patient.spec.pickup_before.FromMicroseconds(market.clock.now() + 3600 * 10**6)
        await market.jobs.PlaceJob(patient)
        await market.jobs.PlaceJob(place_request("ann", HERE))

        for wait_s, overdue in ((890, 0), (20, 1)):
            await market.pass_(wait_s)
            assert queries.count_overdue_jobs(market.host.market, market.clock.now()) == overdue
