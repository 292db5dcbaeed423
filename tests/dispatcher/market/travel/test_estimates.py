"""Quotes and jobs carry an estimated arrival, whose promise holds as often as the policy publishes."""

from heapq import heappop, heappush

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import HOUR_US, SECOND, timestamp, timestamp_us
from dispatcher.market import Market
from dispatcher.market.state.arrivals import Arrivals, EstimateInputs
from dispatcher.measures.catalogue.automation.etas import promise_hit_rate
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north, spec
from tests.support.market.changes import accept


def rides() -> MarketHarness:
    harness = MarketHarness(policy.load("rides"))
    harness.online()
    return harness


@pytest.mark.sampled
@pytest.mark.parametrize("probability", [0.7, 0.9])
def test_promises_hold_as_published_through_a_rush_and_a_slow_place_is_learned(probability: float) -> None:
    rng = np.random.default_rng(1)
    arrivals = Arrivals()
    slow = north(2000)
    ends: list[tuple[int, str]] = []
    kept = []

    for number in range(1200):
        now_us = HOUR_US + number * 30 * SECOND
        while ends and ends[0][0] <= now_us:
            ended_us, job_id = heappop(ends)
            arrivals.end(job_id, ended_us, ended_us)
        order = EstimateInputs(slow if number % 4 == 0 else HERE, now_us, now_us, now_us + 600 * SECOND)
        usual_s = 400 + 600 * (order.pickup == slow) + 500 * (500 < number < 800)
        arrived_us = order.direct_us + round(usual_s * rng.lognormal(0, 0.4) * SECOND)
        median_us = arrivals.median_us(order, now_us)
        kept.append(arrived_us <= arrivals.quantile_us(order, median_us, probability))
        arrivals.begin(str(number), order, median_us)
        heappush(ends, (arrived_us, str(number)))

    assert np.mean(kept) == pytest.approx(probability, abs=0.03)
    quick_us, slow_us = (arrivals.median_us(order._replace(pickup=place), now_us) for place in (HERE, slow))
    assert (slow_us - quick_us) / SECOND == pytest.approx(600, abs=150)

    restored = Arrivals.restore(arrivals.save())
    assert (restored.save(), restored.slopes) == (arrivals.save(), arrivals.slopes)


def test_a_job_gets_the_promise_of_its_quote() -> None:
    harness = rides()
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="job"))
    quoted = harness.log[-1].job_quoted.job.arrival
    assert (
        harness.now
        < timestamp_us(quoted.early_time)
        < timestamp_us(quoted.median_time)
        < timestamp_us(quoted.late_time)
    )
    assert (quoted.promise_time, quoted.probability) == (quoted.late_time, 0.9)
    harness.wait(50)
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    assert (harness.job().arrival, harness.job().promise_time) == (quoted, quoted.promise_time)


def test_no_estimate_is_later_than_a_hard_window() -> None:
    harness = rides()
    usual = harness.place("usual").arrival
    job = harness.place(dropoff_before=usual.median_time, hard_dropoff_window=True)
    assert job.arrival.late_time == job.arrival.promise_time == usual.median_time != usual.promise_time


def test_the_hit_rate_counts_the_promise_of_the_market_and_not_the_deadline_of_the_client() -> None:
    harness = rides()
    deadline = timestamp(harness.now + 5 * HOUR_US)
    harness.serve("late", trip_s=7200, pickup_after=timestamp(harness.now), dropoff_before=deadline)
    assert harness.job("late").promise_time == deadline
    harness.online("cy")
    harness.serve("early", "cy")
    assert promise_hit_rate(compute_reading(harness.log)) == {"hit rate": 0.5, "published rate": 0.9, "jobs": 2}


@pytest.mark.sampled
@pytest.mark.parametrize("sharing", [{}, {"jobs_per_offer": 2}, {"under_way": True}])
def test_punctual_rides_shorten_the_promise_but_leave_time_for_pooling(sharing: dict[str, int]) -> None:
    chosen = policy.load("rides")
    chosen.matching.sharing.MergeFrom(pb.SharingPolicy(**sharing))
    harness = MarketHarness(chosen)
    harness.online()
    trip_s = harness.place("first").trip_duration.seconds
    harness.do(Command(pb.CancelJobRequest(job_id="first", client_id="ann")))
    for number in range(40):
        harness.serve(f"job-{number}", trip_s=trip_s)
    spare_s = (timestamp_us(harness.place().promise_time) - harness.now) / SECOND - trip_s
    assert 360 <= spare_s < 362 if sharing else spare_s < 300, spare_s


def test_a_slow_job_delays_the_next_estimate_but_less_that_of_tomorrow() -> None:
    def delays_us(harness: MarketHarness) -> list[int]:
        starts_us = harness.now, harness.now + 24 * HOUR_US
        jobs = [harness.place(f"job-{at_us}", pickup_after=timestamp(at_us)) for at_us in starts_us]
        return [timestamp_us(job.arrival.median_time) - at_us for job, at_us in zip(jobs, starts_us, strict=True)]

    harness = rides()
    harness.serve(trip_s=3000)
    soon_us, tomorrow_us = np.subtract(delays_us(harness), delays_us(rides()))
    assert soon_us > tomorrow_us > 0


def test_a_postponed_job_takes_its_estimate_and_its_promise_along() -> None:
    harness = rides()
    before = timestamp_us(harness.place().arrival.median_time)
    pickup = pb.Pickup(after=timestamp(harness.now + 5 * HOUR_US))
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", pickup=pickup)))
    job = accept(harness, harness.job().change)
    assert timestamp_us(job.arrival.median_time) == before + 5 * HOUR_US
    assert job.promise_time == job.arrival.promise_time


def test_a_restored_market_estimates_the_same() -> None:
    harness = rides()
    harness.serve(trip_s=3000)
    harness.place("open")
    twin = MarketHarness.after(harness.log)
    twin.market = Market.restore(twin.market.snapshot())
    assert twin.place("next").arrival == harness.place("next").arrival
    assert twin.market.snapshot() == harness.market.snapshot()


def test_a_cancelled_job_teaches_nothing() -> None:
    harness = rides()
    harness.place()
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    assert harness.place("next").arrival == rides().place().arrival


def test_a_policy_without_a_probability_estimates_nothing() -> None:
    job = MarketHarness(policy.load("shared")).place()
    assert job.HasField("promise_time")
    assert not job.HasField("arrival")
