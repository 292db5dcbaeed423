"""An operator queues an expired job again. It keeps its id and price, and passes the check of a new job."""

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, timestamp, timestamp_us
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import START, THERE, MarketHarness, intervention, spec, stop
from tests.support.logs import violations
from tests.support.market.operations import BY
from tests.support.zones import collection, square

HOUR = 3600


def later(hours: float):
    return timestamp(START + round(hours * HOUR * SECOND))


SPECS = {
    "now": {},
    "scheduled": {"pickup_after": later(2)},
    "pickup window": {"pickup_after": later(1), "pickup_before": later(2)},
    "deadline": {"kind": pb.JOB_KIND_DELIVERY, "dropoff_before": later(2), "hard_dropoff_window": True},
    "window at a stop": {
        "kind": pb.JOB_KIND_DELIVERY,
        "stops": [stop(THERE, after=later(1), before=later(2), hard_window=True)],
    },
}


def expired(harness: MarketHarness, **more: object) -> pb.Job:
    harness.place(**more)
    while harness.state() != "EXPIRED":
        harness.wait((harness.market.next_due() - harness.now) / SECOND)
    return copy_message(harness.job())


def retry(harness: MarketHarness, job: pb.Job, delay_s: int = 0) -> None:
    harness.do(
        intervention("retry_matching", "job", delay=duration(delay_s * SECOND), past=commands.PastJob(job=job), **BY)
    )


@pytest.mark.sampled
@pytest.mark.parametrize("preset", ["plain", "shared"])
@pytest.mark.parametrize("after_s", [HOUR - 60, 2 * HOUR])
@pytest.mark.parametrize("name", SPECS)
def test_an_expired_job_is_served_at_its_price(preset, after_s, name) -> None:
    harness = MarketHarness(policy.load(preset))
    job = expired(harness, **SPECS[name])
    harness.wait(after_s)
    harness.online()
    assert ("job" in queries.jobs(harness.market)) == (after_s < HOUR)
    if name in ("now", "scheduled"):
        retry(harness, job)
    else:
        with pytest.raises(WrongState, match=r"before.*Set a delay"):
            retry(harness, job)
        retry(harness, job, (harness.now - START) // SECOND - HOUR)
    harness.wait(120)  # the record of the expiry is an hour old now
    harness.round()
    harness.answer(harness.job().offer_id)
    assert timestamp_us(harness.job().promise_time) > harness.now or not job.HasField("promise_time")
    for step in ("PICKED_UP", "COMPLETED"):
        harness.progress(step)
    assert harness.job().money.fare_minor_units == job.fare.total.minor_units
    assert violations(harness.log) == check_ledger(harness.log)[1] == []
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_a_long_delay_schedules_the_job_and_it_can_expire_again() -> None:
    harness = MarketHarness()
    job = expired(harness)
    retry(harness, job, 3 * HOUR)
    assert (harness.state(), harness.job().stops[0].after) == ("SCHEDULED", later(3))
    for _ in range(2):
        harness.wait(3 * HOUR)
    assert harness.state() == "EXPIRED"
    assert violations(harness.log) == []


def test_a_job_outside_new_zones_stays_expired() -> None:
    harness = MarketHarness()
    job = expired(harness)
    harness.do(
        Command(
            pb.SetZonesRequest(
                geojson=collection(square(10, 10, 1, name="far", rule="service_area")), operator_id="olu"
            )
        )
    )
    with pytest.raises(WrongState, match="cannot be queued again"):
        retry(harness, job)


def test_neither_a_quote_nor_the_job_of_an_erased_client_is_queued() -> None:
    harness = MarketHarness()
    with pytest.raises(WrongState, match="erased"):
        retry(harness, expired(harness, client_id="erased-0123456789abcdef"))
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="quote"))
    harness.wait(600)
    with pytest.raises(WrongState, match="expired"):
        harness.do(intervention("retry_matching", "quote", **BY))


def test_the_last_offer_of_a_delivery_has_its_full_time_and_does_not_move_the_expiry() -> None:
    ordered = {"kind": pb.JOB_KIND_DELIVERY, "pickup_before": later(1 / 120), "hard_pickup_window": True}
    alone = MarketHarness(policy.load("colorado"))
    harness = MarketHarness(policy.load("colorado"))
    expired(alone, **ordered)
    harness.online()
    harness.place(**ordered)
    harness.wait(29)
    harness.round()
    harness.wait(59)
    assert harness.state() == "OFFERED"
    harness.wait((alone.now - harness.now) / SECOND)
    assert harness.state() == "EXPIRED"
