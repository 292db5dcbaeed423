"""The measured data volume equals the number and age of records on the log."""

import pytest

from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.automation.data_volume import data_volume
from tests.dispatcher.measures.recomputed import Day


def test_positions_and_events_for_each_job_and_their_age(day: Day, reading: Reading) -> None:
    positions = [(at, len(body.moved_number_deltas)) for at, body in day.bodies("round_settled")]
    completed = len(day.bodies("job_completed"))
    count = sum(n for _, n in positions)
    age = sum(n * (day.end_us - at) for at, n in positions) / count / SECOND
    assert data_volume(reading) == pytest.approx(
        {
            "points a job": count / completed,
            "events a job": len(day.log) / completed,
            "points' mean age": age,
            "oldest": (day.end_us - timestamp_us(day.log[0].time)) / SECOND,
        }
    )
