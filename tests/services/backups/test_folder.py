"""Thinning keeps the last day and one backup a day, and erased data leaves within 30 days."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from services.backups.folder import select_kept

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)


@given(st.lists(st.integers(1, 20) | st.integers(1, 1000), min_size=1, max_size=60))
def test_thinning_after_each_backup_keeps_the_last_day_and_one_a_day_for_30_days(gaps_h: list[int]) -> None:
    now = datetime(2031, 5, 16, tzinfo=UTC)
    made: set[datetime] = set()
    kept: set[datetime] = set()
    for gap_h in gaps_h:
        now += gap_h * HOUR
        made.add(now)
        kept = select_kept({*kept, now}, now)

    older_days = [time.date() for time in kept if time <= now - DAY]
    assert {time for time in made if time > now - DAY} <= kept
    assert {time.date() for time in kept} == {time.date() for time in made if time > now - 30 * DAY}
    assert len(older_days) == len(set(older_days))
    assert min(kept) > now - 30 * DAY
    assert select_kept(kept, now + 400 * DAY) == {now}
