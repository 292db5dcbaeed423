"""The forecast follows the local week, and the couriers follow the queueing model."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from dispatcher.core.times import HOUR_US, SECOND
from dispatcher.market.forecasts.model import compute_share_in_time, count_needed_couriers, forecast
from dispatcher.market.state.demand import ELSEWHERE, HISTORY_HOURS, MAX_PLACES, DemandHistory, Place

OFFICES = Place("", 1)
BARS = Place("", 2)


def at(time: datetime) -> int:
    return round(time.timestamp()) * SECOND


@pytest.mark.parametrize(
    ("zone", "first_day"),
    [("Europe/Paris", (2025, 3, 4)), ("America/New_York", (2025, 10, 7)), ("Asia/Kolkata", (2025, 1, 7))],
)
def test_peaks_keep_their_local_hour_and_place_when_the_clocks_change(zone: str, first_day: tuple[int, ...]) -> None:
    time_zone = ZoneInfo(zone)
    history = DemandHistory()
    days = [datetime(*first_day, tzinfo=time_zone) + timedelta(days=day) for day in range(22)]
    for day in days[:-1]:
        for _ in range(30):
            history.add(at(day.replace(hour=12, minute=10)), time_zone, OFFICES)
        for _ in range(60 if day.weekday() == 5 else 0):
            history.add(at(day.replace(hour=22, minute=50)), time_zone, BARS)
    week = forecast(history, at(days[-1]), time_zone)
    local = [datetime.fromtimestamp(start // SECOND, time_zone) for start in week.start_us.tolist()]
    offices = [30 * (time.hour == 12) for time in local]
    bars = [60 * (time.hour == 22 and time.weekday() == 5) for time in local]
    assert {time.minute for time in local} == {0}
    assert np.abs(week.by_place - [offices, bars]).max() < 8
    assert week.by_place.sum(axis=0) == pytest.approx(week.total)


def test_a_new_market_expects_the_rate_that_it_has_seen() -> None:
    history = DemandHistory()
    start_us = at(datetime(2025, 5, 5, 9, 20, tzinfo=UTC))
    assert not forecast(history, start_us, UTC).total.any()
    for minute in range(0, 120, 3):
        history.add(start_us + minute * 60 * SECOND, UTC)
    week = forecast(history, start_us + 2 * HOUR_US, UTC)
    assert week.total == pytest.approx(np.full(168, 20), abs=1.5)
    assert (week.history_us, week.history_jobs) == (2 * HOUR_US, 40)


def test_the_history_is_bounded_and_survives_a_snapshot() -> None:
    history = DemandHistory()
    for cell in range(1, MAX_PLACES + 10):
        history.add(HOUR_US, UTC, Place("", cell))
    assert (len(history.jobs), history.jobs[ELSEWHERE].sum()) == (MAX_PLACES + 1, 9)
    history.add((1 + HISTORY_HOURS) * HOUR_US, UTC, BARS)
    assert list(history.jobs) == [BARS]
    assert DemandHistory.restore(history.save()).save() == history.save()


def test_couriers_are_the_fewest_that_reach_the_service_level() -> None:
    # The usual example of Erlang C: 200 calls an hour of 3 min each, and 80 % answered within 20 s.
    jobs = np.array([0, 0.05, 200, 100_000])
    assert count_needed_couriers(jobs, 180 * SECOND, 0.8, 20 * SECOND)[:3].tolist() == [0, 0, 14]
    assert compute_share_in_time(np.array([13.0, 14.0]), np.full(2, 10.0), 20 / 180) == pytest.approx(
        [0.796, 0.888], abs=1e-3
    )
    for share in (0.5, 0.9, 0.9999):
        needed = count_needed_couriers(jobs[2:], 180 * SECOND, share, 0).astype(float)
        load = jobs[2:] / 20
        assert (compute_share_in_time(needed, load, 0) >= share).all()
        assert (compute_share_in_time(needed - 1, load, 0) < share).all()
