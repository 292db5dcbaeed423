"""The measures can be saved, restored, read and renamed at any time without a change of their values."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.times import DAY_US, SECOND
from dispatcher.measures import Measures, Reading, measures
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day, values
from tests.support.kit import MarketHarness


def test_a_snapshot_holds_no_position_of_a_courier_who_is_offline() -> None:
    harness = MarketHarness()
    measures = Measures()
    harness.online("bo", (40.7512345, -73.98))
    for event in harness.log:
        measures.apply(event)
    assert "407512345" in measures.to_json()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    measures.apply(harness.log[-1])
    assert "407512345" not in measures.to_json()


def test_measures_are_the_same_after_a_restore_halfway(day: Day, reading: Reading) -> None:
    measures = Measures(window=reading.records.window)
    for place, event in enumerate(day.log):
        if place in (1000, len(day.log) // 2):
            measures = Measures.from_json(measures.to_json())
        measures.apply(event)
    measures.advance_to(measures.records.now_us)
    assert measures.to_json() == reading.measures.to_json()


def test_a_snapshot_of_another_version_is_refused(monkeypatch) -> None:
    text = Measures().to_json()
    assert Measures.from_json(text).to_json() == text
    monkeypatch.setattr(measures, "VERSION", measures.VERSION + 1)
    for other in (text, '{"form":1,"sequence":3}', "{}", ""):
        with pytest.raises(ValueError, match="incompatible measures snapshot format"):
            Measures.from_json(other)


def test_an_erased_person_is_no_longer_named(day: Day) -> None:
    measures = compute_reading(day.log).measures
    before = values(Reading(measures))
    for person in ("courier-7", "ria"):
        assert f'"{person}"' in measures.to_json()
        measures.rename(person, f"erased-{person[0]}")
        assert f'"{person}"' not in measures.to_json()
    after = values(Reading(measures))
    assert all(after[slug] == pytest.approx(value) for slug, value in before.items())


def test_only_live_jobs_and_couriers_seen_lately_are_remembered() -> None:
    harness = MarketHarness()
    measures = Measures()
    harness.online("bo")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.now += 40 * DAY_US
    harness.online("eve")
    for event in harness.log:
        measures.apply(event)
    assert set(measures.records.couriers) == {"bo", "eve"}
    harness.now += 7 * DAY_US
    harness.do(Command(pb.GoOfflineRequest(courier_id="eve")))
    measures.apply(harness.log[-1])
    assert set(measures.records.couriers) == {"eve"}
    assert not measures.records.jobs
    assert Reading(measures).time.online_us == 7 * DAY_US


def test_days_without_events_count_the_same_at_once_and_hour_by_hour() -> None:
    harness = MarketHarness()
    at_once = Measures()
    hourly = Measures()
    for courier_id in ("bo", "cy"):
        harness.online(courier_id, (40.75, -73.98))
    for event in harness.log:
        at_once.apply(event)
        hourly.apply(event)
    for _ in range(9 * 24):
        hourly.advance_to(hourly.records.now_us + 3600 * SECOND)
    at_once.advance_to(hourly.records.now_us)
    assert sum(at_once.records.work.by_hour_us) > 2 * 8 * DAY_US
    assert at_once.to_json() == hourly.to_json()
