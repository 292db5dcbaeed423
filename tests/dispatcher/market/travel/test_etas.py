"""Clients can expect realistic times, which follow what couriers do and change no decision."""

import pytest

from dispatcher import policy
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.market import Market
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north

# Clients may know this position, because it needs no rounding.
AWAY = (40.73, -73.98)


def accepted(harness: MarketHarness, job_id: str) -> pb.OfferAnswered:
    """Place a job, let "bo" accept it, and return the event."""
    harness.place(job_id)
    harness.round()
    (answered,) = (event for event in harness.answer(harness.job(job_id).offer_id) if event.HasField("offer_answered"))
    return answered.offer_answered


def expected_wait_s(harness: MarketHarness, job_id: str) -> float:
    """Return how long the client can expect to wait for a courier who accepts now."""
    (expected,) = accepted(harness, job_id).expected
    return (timestamp_us(expected.pickup_time) - harness.now) / SECOND


def test_an_acceptance_announces_the_pickup_and_the_dropoff() -> None:
    harness = MarketHarness()
    harness.online(at=AWAY)
    (expected,) = accepted(harness, "job").expected
    assert harness.now < timestamp_us(expected.pickup_time) < timestamp_us(expected.dropoff_time)
    assert harness.job().announced_pickup_time == expected.pickup_time


def test_the_log_of_an_earlier_version_announces_the_times_of_the_plan() -> None:
    harness = MarketHarness()
    harness.online(at=AWAY)
    accepted(harness, "job")
    log = [copy_message(event) for event in harness.log]
    log[-1].offer_answered.ClearField("expected")
    old = MarketHarness.after(log)
    assert timestamp_us(old.job().announced_pickup_time) < timestamp_us(harness.job().announced_pickup_time)


def test_a_market_learns_how_long_couriers_take() -> None:
    harness = MarketHarness()
    harness.online(at=AWAY)
    first_s = expected_wait_s(harness, "first")
    for number in range(8):
        job_id = f"job-{number}" if number else "first"
        if number:
            accepted(harness, job_id)
        for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
            harness.wait(3 * first_s)
            harness.progress(step, job_id)
    harness.online("eve", AWAY)
    harness.place("last", pickup=HERE)
    harness.round()
    offer = harness.job("last").offer_id
    (event,) = (event for event in harness.answer(offer, "eve") if event.HasField("offer_answered"))
    (expected,) = event.offer_answered.expected
    assert (timestamp_us(expected.pickup_time) - harness.now) / SECOND > 2 * first_s


def test_clients_can_expect_delays_by_others_once_the_market_has_seen_them() -> None:
    def trip_s(*, has_shared: bool) -> float:
        harness = MarketHarness(policy.load("shared"))
        if has_shared:
            harness.online("eve")
            for job_id, pickup in (("first", HERE), ("second", north(300, 800))):
                harness.place(job_id, pickup=pickup, dropoff=north(4000))
                harness.round()
                harness.answer(harness.job(job_id).offer_id, "eve")
                harness.progress("PICKED_UP", job_id, "eve")
        harness.online(at=AWAY)
        harness.place(pickup=AWAY, dropoff=(40.70, -73.98))
        harness.round()
        (event,) = (event for event in harness.answer(harness.job().offer_id) if event.HasField("offer_answered"))
        return (timestamp_us(event.offer_answered.expected[0].dropoff_time) - harness.now) / SECOND

    assert trip_s(has_shared=True) > trip_s(has_shared=False) + 10


@pytest.mark.parametrize("name", ["plain", "cargo-pooled"])
def test_a_restored_market_expects_the_same_times(name: str) -> None:
    harness = MarketHarness(policy.load(name))
    harness.online(at=AWAY)
    harness.serve("first")
    accepted(harness, "second")
    harness.wait(60)
    saved = harness.market.snapshot()
    restored = Market.restore(saved)
    assert restored.snapshot() == saved
    restored.apply(harness.progress("ARRIVED", "second"))
    assert restored.snapshot() == harness.market.snapshot()
