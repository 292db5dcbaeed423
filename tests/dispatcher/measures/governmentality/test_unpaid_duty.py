"""Unpaid time has a cause: an open offer, a queue, a wait at a pickup, or a job that ended without pay."""

import json

import numpy as np
import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import queries
from dispatcher.measures import Measures, Reading
from dispatcher.measures.records.couriers import TimeSpent
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness


def time_of_bo(harness: MarketHarness) -> TimeSpent:
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    measures.advance_to(harness.now)
    return measures.records.couriers["bo"].time


def test_waiting_in_a_queue_is_commanded_time() -> None:
    (lat, lng) = HERE
    size = 0.01
    ring = [[lng + x * size, lat + y * size] for x, y in ((-1, -1), (1, -1), (1, 1), (-1, 1), (-1, -1))]
    zone = {
        "type": "Feature",
        "properties": {"name": "airport", "rule": "queue"},
        "geometry": {"type": "Polygon", "coordinates": [ring]},
    }
    harness = MarketHarness(zones=json.dumps({"type": "FeatureCollection", "features": [zone]}))
    harness.online("bo")
    number = queries.courier_number(harness.market, "bo")
    harness.do(Command(commands.ObserveQueues(numbers=np.array([number]), zones=np.array([0]))))
    harness.wait(300)
    assert time_of_bo(harness).commanded_us == 300 * SECOND


def test_a_wait_at_a_pickup_counts_as_it_passes_until_the_two_free_minutes_end() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("ARRIVED")
    for unpaid_s in (50, 100, 120, 120):
        harness.wait(50)
        assert time_of_bo(harness).unpaid_waiting_us == unpaid_s * SECOND

    harness.progress("PICKED_UP")
    assert time_of_bo(harness).unpaid_waiting_us == 120 * SECOND


def test_metrics_catch_up_with_a_late_report_no_faster_than_time_passes() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.wait(600)
    measures = Measures()

    def scrape_after(seconds: int) -> list[float]:
        harness.wait(seconds)
        for event in harness.log[measures.sequence :]:
            measures.apply(event)
        measures.advance_to(harness.now)
        return [spent_us / SECOND for spent_us in Reading(measures).paced_time.phases_us]

    idle_s = scrape_after(0)[0]
    harness.progress("COMPLETED", occurred_time=timestamp(harness.now - 100 * SECOND))
    assert scrape_after(10) == pytest.approx([idle_s + 10, 0, 0, 600])

    harness.place("next")
    harness.round()
    harness.answer(queries.courier(harness.market, "bo").offer_id, "bo")
    harness.progress("PICKED_UP", "next")
    assert scrape_after(60) == pytest.approx([idle_s + 70, 0, 0, 600])
    assert scrape_after(60) == pytest.approx([idle_s + 110, 0, 0, 620])


def test_driving_to_a_job_that_the_courier_gives_up_is_unpaid() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.wait(100)
    harness.progress("FAILED")
    assert time_of_bo(harness).unpaid_driving_us == 100 * SECOND


def test_driving_to_a_job_whose_cancellation_pays_is_paid() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.wait(200)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    assert harness.log[-1].job_cancelled.postings.legs
    assert time_of_bo(harness).unpaid_driving_us == 0
