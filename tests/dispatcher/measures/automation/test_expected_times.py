"""The errors of expected times equal the differences between the announced and the actual times on the log."""

import numpy as np
import pytest

from dispatcher.core.times import SECOND, occurred_us, timestamp_us
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.automation.etas import expected_time_error
from dispatcher.measures.report import compute_reading
from tests.dispatcher.measures.recomputed import Day
from tests.support.kit import MarketHarness


def test_the_errors_of_pickups_and_dropoffs(day: Day, reading: Reading) -> None:
    late_s: dict[str, list[float]] = {"pickup": [], "dropoff": []}
    expected = {}
    for event in day.log:
        expected |= dict(zip(event.offer_answered.job_ids, event.offer_answered.expected, strict=False))
        for stop, kind in (("pickup", "job_picked_up"), ("dropoff", "job_completed")):
            if event.HasField(kind):
                body = getattr(event, kind)
                announced = timestamp_us(getattr(expected[body.job_id], f"{stop}_time"))
                late_s[stop].append((occurred_us(body, timestamp_us(event.time)) - announced) / SECOND)

    assert len(late_s["dropoff"]) > 100
    assert expected_time_error(reading) == pytest.approx(
        {
            f"{stop} {name}": value
            for stop, errors in late_s.items()
            for name, value in (
                ("mean error s", np.abs(errors).mean()),
                ("bias s", np.mean(errors)),
                ("within 2 min", np.mean(np.abs(errors) <= 120)),
            )
        }
    )


def test_the_log_of_an_earlier_version_has_no_errors() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    for event in harness.log:
        if event.HasField("offer_answered"):
            event.offer_answered.ClearField("expected")
    assert set(expected_time_error(compute_reading(harness.log)).values()) == {None}
