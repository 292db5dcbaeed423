"""Thinning keeps the last day and one backup a day, and erased data leaves within 30 days. Manifests are validated."""

import os
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from pydantic import ValidationError

from services.backups.folder import DUMP, Manifest, select_kept

HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
CHECKSUM = "0" * 64
TIME = "2031-05-16T14:00:00Z"
LOG = {"first_time": TIME, "last_time": TIME, "last_sequence": 1}
VALID = {
    "time": TIME,
    "version": "0.4.0",
    "migration": 28,
    "pg_dump": 18,
    "logs": {"main": LOG},
    "files": {DUMP: CHECKSUM},
    "shared_files": {},
    "paths": {},
    "photos": [],
}
PATHS = st.lists(st.sampled_from(["market", "data", "..", ".", "", "a", "..a", "\0"]), max_size=5).map("/".join)


def is_accepted(**changes: object) -> bool:
    try:
        Manifest.model_validate(VALID | changes)
    except ValidationError:
        return False
    return True


@given(PATHS | PATHS.map("market/{}".format))
@example("market/../a")
@example("data//a")
@example("data/..a/a")
def test_a_manifest_accepts_only_names_below_its_two_folders(name: str) -> None:
    is_below = os.path.normpath(name) == name and name.startswith(("market/", "data/")) and "\0" not in name
    assert is_accepted(files={DUMP: CHECKSUM, name: CHECKSUM}) == is_below
    assert is_accepted(shared_files={name: CHECKSUM}) == is_below
    assert is_accepted(paths={"zones": name}) == is_below


@given(st.tuples(PATHS, st.sampled_from(["", CHECKSUM]), PATHS | st.just("\n")).map("".join))
@example(CHECKSUM)
def test_a_manifest_accepts_no_path_as_a_checksum(text: str) -> None:
    assert is_accepted(files={DUMP: text}) == (text == CHECKSUM)
    assert is_accepted(shared_files={"data/map": text}) == (text == CHECKSUM)
    assert is_accepted(photos=[("main", "job", CHECKSUM, TIME, text)]) == (text == CHECKSUM)


@pytest.mark.parametrize(
    "changes", [{"paths": {"postgres_bin": "data/a"}}, {"logs": {"../a": LOG}}, {"logs": {}}, {"files": {}}]
)
def test_a_manifest_needs_a_dump_and_a_market_and_rewrites_no_other_setting(changes: dict[str, object]) -> None:
    assert not is_accepted(**changes)


@given(st.lists(st.integers(1, 20) | st.integers(1, 1000), min_size=1, max_size=60))
def test_thinning_after_each_backup_keeps_the_last_day_and_one_a_day_for_30_days(gaps_h: list[int]) -> None:
    now = datetime(2031, 5, 16, tzinfo=UTC)
    made: set[datetime] = set()
    kept: set[datetime] = set()
    for gap_h in gaps_h:
        now += gap_h * HOUR
        made.add(now)
        kept = select_kept({*kept, now}, now)

    assert {time for time in made if time > now - DAY / 4} <= kept
    assert {time.date() for time in made if time > now - 7 * DAY} <= {time.date() for time in kept}
    weeks = [{time.isocalendar()[:2] for time in times if time > now - 30 * DAY} for times in (made, kept)]
    assert weeks[0] == weeks[1]
    older_days = [time.date() for time in kept if time <= now - DAY / 4]
    older_weeks = [time.isocalendar()[:2] for time in kept if time <= now - 7 * DAY]
    assert (len(older_days), len(older_weeks)) == (len(set(older_days)), len(set(older_weeks)))
    assert min(kept) > now - 30 * DAY
    assert select_kept(kept, now + 400 * DAY) == {now}
