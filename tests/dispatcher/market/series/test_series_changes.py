"""A change of a series neither doubles nor loses a pickup, and COUNT holds across all changes."""

import contextlib
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import THERE, MarketHarness
from tests.support.logs import violations
from tests.support.market.scheduling import HOUR, at, created, jobs, local, pickups, repeated
from tests.support.zones import collection, square

THRICE = "FREQ=DAILY;COUNT=3"
ELSEWHERE = (40.80, -73.93)


def run(harness: MarketHarness, hours: float = 240) -> None:
    """Let time pass, with everything that falls due on the way."""
    end = harness.now + round(hours * HOUR * SECOND)
    while (due := harness.market.next_due()) is not None and due <= end:
        harness.wait(max(due - harness.now, 0) / SECOND)
    harness.wait((end - harness.now) / SECOND)


def change(harness: MarketHarness, rule: str, first: str = "2023-11-15T07:45", **more: Any) -> None:
    harness.do(Command(pb.ChangeSeriesRequest(series_id="run", **repeated(rule, first, **more))))


def skip(harness: MarketHarness, day: str) -> None:
    harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date=day)))


def cancel(harness: MarketHarness) -> None:
    harness.do(Command(pb.CancelJobRequest(job_id=jobs(harness)[-1].job_id, client_id="ann")))


def all_pickups(harness: MarketHarness) -> list[str]:
    """Run the series to its end, and return day and time of each job."""
    run(harness)
    return [one[7:] for one in pickups(harness)]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("15T07:45", "15T07:30", ["15 07:45", "16 07:30", "17 07:30"]),
        ("15T07:45", "14T07:30", ["15 07:45", "16 07:30", "17 07:30"]),
        ("15T07:45", "16T07:30", ["15 07:45", "16 07:30", "17 07:30"]),
        ("15T07:45", "15T22:00", ["15 07:45", "16 22:00", "17 22:00"]),
        ("14T23:50", "15T00:10", ["14 23:50", "16 00:10", "17 00:10"]),
        ("15T00:10", "14T23:50", ["15 00:10", "15 23:50", "16 23:50"]),
    ],
)
def test_a_new_time_applies_from_the_next_pickup_and_keeps_the_count(
    before: str, after: str, expected: list[str]
) -> None:
    harness = created(THRICE, f"2023-11-{before}")
    run(harness, 0)
    change(harness, THRICE, f"2023-11-{after}")
    assert all_pickups(harness) == expected


def test_a_new_time_zone_gives_no_second_job_on_a_date() -> None:
    harness = created(THRICE, "2023-11-15T16:00")
    run(harness, 0)
    moved = repeated(THRICE, "2023-11-15T02:00")
    moved["recurrence"].time_zone = "Asia/Tokyo"  # 16:00 there
    harness.do(Command(pb.ChangeSeriesRequest(series_id="run", **moved)))
    assert all_pickups(harness) == ["15 16:00", "16 02:00", "17 02:00"]


def test_a_further_time_of_day_is_placed_even_before_a_placed_job() -> None:
    harness = created(THRICE, "2023-11-15T16:00")
    run(harness, 0)
    change(harness, f"{THRICE};BYHOUR=7,16", "2023-11-15T07:00")
    assert all_pickups(harness) == ["15 16:00", "15 07:00", "16 07:00"]


def test_a_count_includes_the_pickups_so_far() -> None:
    harness = created("FREQ=DAILY")
    run(harness, 20)
    with pytest.raises(InvalidField, match="COUNT must be more than 2, because it includes the pickups so far"):
        change(harness, "FREQ=DAILY;COUNT=2")
    change(harness, "FREQ=WEEKLY;BYDAY=MO;COUNT=3")
    assert all_pickups(harness) == ["15 07:45", "16 07:45", "20 07:45"]


def test_a_mended_series_places_the_pickup_that_it_missed() -> None:
    harness = created(THRICE)
    closed = collection(square(-73.99, 40.74, 0.02, name="works", rule="no_pickup"))
    harness.do(Command(pb.SetZonesRequest(geojson=closed, operator_id="olu")))
    run(harness, 3)
    change(harness, THRICE, pickup=ELSEWHERE, dropoff=THERE)
    run(harness, 0)
    assert not queries.find_series(harness.market, "run").missed
    assert all_pickups(harness) == ["15 07:45", "16 07:45", "17 07:45"]


@pytest.mark.parametrize(
    ("changed", "again"),
    [
        ({"first": "2023-11-15T09:00"}, ["15 09:00"]),
        ({"dropoff": ELSEWHERE}, ["15 07:45"]),
        ({"skipped": ["2023-12-24"]}, []),
    ],
)
@pytest.mark.parametrize("hours", [0, 5])
def test_a_cancelled_job_is_placed_again_only_for_another_time_or_place(
    changed: dict[str, Any], again: list[str], hours: int
) -> None:
    harness = created(THRICE)
    run(harness, 0)
    cancel(harness)
    run(harness, hours)
    change(harness, THRICE, **changed)
    assert all_pickups(harness)[1:-2] == again
    assert len({job.job_id for job in jobs(harness)}) == 3 + len(again)
    assert violations(harness.log) == []


def test_a_skipped_date_stays_skipped_until_a_change_of_nothing_else_takes_it_back() -> None:
    harness = created("FREQ=DAILY;COUNT=4")
    skip(harness, "2023-11-16")
    skip(harness, "2023-11-17")
    change(harness, "FREQ=DAILY;COUNT=4", "2023-11-15T07:30")
    change(harness, "FREQ=DAILY;COUNT=4", "2023-11-15T07:30", skipped=["2023-11-17"])
    assert all_pickups(harness) == ["15 07:30", "16 07:30", "18 07:30"]


def test_a_series_of_an_old_log_keeps_its_count_and_its_placed_dates() -> None:
    harness = created("FREQ=DAILY;COUNT=4")
    run(harness, 20)
    for event in harness.log:
        for name in ("used", "used_count", "used_until_time"):
            if event.WhichOneof("body").startswith("series_"):
                getattr(event, event.WhichOneof("body")).series.ClearField(name)
    harness.market = Market.replay(harness.log)
    change(harness, "FREQ=DAILY;COUNT=4", "2023-11-15T20:00")
    assert all_pickups(harness) == ["15 07:45", "16 07:45", "17 20:00", "18 20:00"]


def test_a_change_right_after_an_outage_reports_the_missed_pickup() -> None:
    harness = created("FREQ=DAILY")
    harness.now += 30 * HOUR * SECOND
    change(harness, "FREQ=DAILY", "2023-11-15T07:30")
    (missed,) = queries.find_series(harness.market, "run").missed
    assert missed.pickup_time == timestamp(at("2023-11-15T07:45"))


STEPS = st.one_of(
    st.tuples(st.just("wait"), st.integers(0, 30)),
    st.tuples(st.just("skip"), st.integers(15, 20)),
    st.tuples(st.just("change"), st.integers(3, 21)),
    st.tuples(st.sampled_from(["cancel", "restart"]), st.just(0)),
)


def can_cancel(harness: MarketHarness) -> bool:
    """Return whether the newest job lies ahead. The market forgets one that was cancelled hours ago."""
    return any(
        job.job_id in queries.jobs(harness.market) and timestamp_us(job.stops[0].after) > harness.now
        for job in jobs(harness)[-1:]
    )


@given(st.lists(STEPS, min_size=3, max_size=10))
@example([("cancel", 0), ("wait", 2), ("skip", 16), ("cancel", 0)])
@costly()
def test_each_date_of_the_count_has_one_job_unless_its_client_skips_or_cancels_it(steps: list[tuple[str, int]]) -> None:
    harness = created("FREQ=DAILY;COUNT=6")
    skipped = set()
    cancelled = set()

    for step, value in steps:
        run(harness, value if step == "wait" else 0)
        with contextlib.suppress(WrongState):
            if step == "skip":
                skip(harness, f"2023-11-{value}")
                skipped.add(value)
            elif step == "change":
                change(harness, "FREQ=DAILY;COUNT=6", f"2023-11-15T{value:02}:{len(harness.log) % 40:02}")
            elif step == "cancel" and can_cancel(harness):
                cancel(harness)
                cancelled.add(jobs(harness)[-1].job_id)
            elif step == "restart":
                harness.market = Market.restore(harness.market.snapshot())

    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    run(harness)

    days = {job.job_id: int(local(timestamp_us(job.stops[0].after))[7:9]) for job in jobs(harness)}
    assert set(days.values()) == set(range(15, 21)) - skipped
    standing = [day for job_id, day in days.items() if job_id not in cancelled]
    assert len(standing) == len(set(standing))
