"""A series of jobs repeats by a rule. The market places each job a day before its pickup."""

import contextlib
from collections.abc import Iterator
from datetime import date, datetime
from itertools import pairwise
from typing import Any

import pytest
from dateutil.rrule import rrule
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.redaction import Erased
from dispatcher.core.times import SECOND, duration, timestamp, timestamp_us
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.log.privacy.erasure import redact
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.dispatcher.market.reviews.helpers import RESTRICTED, decide
from tests.support.kit import HERE, START, THERE, MarketHarness, spec, stop
from tests.support.logs import violations
from tests.support.market.scheduling import at, created, jobs, local, pickups, repeated
from tests.support.zones import collection, square

DAY = 86_400
WEEKDAYS = "FREQ=WEEKLY;BYDAY=MO,TU,WE,TH,FR"


def series(harness: MarketHarness) -> pb.JobSeries:
    found = queries.find_series(harness.market, "run")
    assert found is not None
    return found


def upcoming(harness: MarketHarness) -> list[str]:
    return [local(timestamp_us(one)) for one in series(harness).next_times]


def test_a_school_run_is_placed_a_day_ahead_on_each_weekday() -> None:
    harness = created(WEEKDAYS)
    assert upcoming(harness)[:3] == ["Wed 11-15 07:45", "Thu 11-16 07:45", "Fri 11-17 07:45"]
    harness.wait(0)
    assert pickups(harness) == ["Wed 11-15 07:45"]
    for _ in range(7):
        harness.wait(DAY)
    assert pickups(harness) == [
        "Wed 11-15 07:45",
        "Thu 11-16 07:45",
        "Fri 11-17 07:45",
        "Mon 11-20 07:45",
        "Tue 11-21 07:45",
        "Wed 11-22 07:45",
    ]
    assert {job.client_id for job in jobs(harness)} == {"ann"}


def test_each_job_has_the_price_of_the_moment_in_which_it_is_placed() -> None:
    harness = created("FREQ=DAILY")
    harness.wait(0)
    dearer = policy.load("plain")
    dearer.fares[0].minimum = 5000
    dearer.ClearField("notice_period")
    harness.do(Command(pb.SetPolicyRequest(policy=dearer, operator_id="olu")))
    harness.wait(DAY)
    first, second = jobs(harness)
    assert first.fare.total.minor_units < second.fare.total.minor_units == 5000


def test_a_job_of_a_series_can_be_cancelled_alone() -> None:
    harness = created("FREQ=DAILY")
    harness.wait(0)
    harness.do(Command(pb.CancelJobRequest(job_id=jobs(harness)[0].job_id, client_id="ann")))
    harness.wait(DAY / 2)
    assert harness.state(jobs(harness)[0].job_id) == "CANCELLED"
    harness.wait(DAY / 2)
    assert harness.state(jobs(harness)[1].job_id) == "SCHEDULED"


def test_the_windows_of_all_stops_move_with_the_date() -> None:
    """A bakery delivers to three addresses, the last one on the next morning."""
    harness = created(
        "FREQ=WEEKLY;BYDAY=FR",
        "2023-11-17T20:00",
        kind=pb.JOB_KIND_DELIVERY,
        stops=[
            stop((40.752, -73.98), before=timestamp(at("2023-11-17T21:00"))),
            stop((40.754, -73.98), after=timestamp(at("2023-11-17T21:30"))),
        ],
        dropoff_after=timestamp(at("2023-11-18T06:00")),
        dropoff_before=timestamp(at("2023-11-18T07:00")),
    )

    harness.wait(10 * DAY)

    job = jobs(harness)[-1]
    times = [job.stops[0].after, job.stops[1].before, job.stops[2].after]
    times += [job.stops[-1].after, job.stops[-1].before]
    assert [local(timestamp_us(one)) for one in times] == [
        "Fri 11-24 20:00",
        "Fri 11-24 21:00",
        "Fri 11-24 21:30",
        "Sat 11-25 06:00",
        "Sat 11-25 07:00",
    ]


def test_a_market_that_was_down_places_no_jobs_for_the_past() -> None:
    harness = created("FREQ=DAILY")
    harness.wait(0)
    harness.wait(10 * DAY)
    assert pickups(harness) == ["Wed 11-15 07:45", "Sat 11-25 07:45"]
    (missed,) = series(harness).missed
    assert local(timestamp_us(missed.pickup_time)) == "Thu 11-16 07:45"
    assert "the market did not run in time" in missed.reason


def test_a_job_that_cannot_be_placed_is_reported_and_the_series_continues() -> None:
    harness = created("FREQ=DAILY")
    closed = collection(square(-73.99, 40.74, 0.02, name="market square", rule="no_pickup"))
    harness.do(Command(pb.SetZonesRequest(geojson=closed, operator_id="olu")))
    events = harness.wait(0)
    (missed,) = series(harness).missed
    assert "market square" in missed.reason
    entry = build_timeline_entry(events[0], Narrator(harness.market))
    assert list(entry.job_ids) == ["run"]
    assert entry.sentence.startswith("The job for 2023-11-15 12:45:00 UTC couldn't be created. Reason: ")
    harness.do(Command(pb.SetZonesRequest(geojson="", operator_id="olu")))
    harness.wait(DAY)
    assert pickups(harness) == ["Thu 11-16 07:45"]


def test_a_restricted_client_gets_no_jobs_but_keeps_the_series() -> None:
    harness = created("FREQ=DAILY", "2023-11-20T08:00")
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id="ann", statement="three unpaid rides")))
    decide(harness, next(iter(queries.reviews(harness.market))), level=RESTRICTED)
    harness.wait(5.2 * DAY)
    assert jobs(harness) == []
    assert "this account is restricted" in series(harness).missed[0].reason
    assert upcoming(harness)[0] == "Tue 11-21 08:00"


def test_a_skipped_date_has_no_job() -> None:
    harness = created("FREQ=DAILY", skipped=["2023-11-16"])
    harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date="2023-11-17")))
    assert upcoming(harness)[:2] == ["Wed 11-15 07:45", "Sat 11-18 07:45"]
    harness.wait(0)
    with pytest.raises(WrongState, match="cancel the job if it has already been placed"):
        harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date="2023-11-15")))
    with pytest.raises(InvalidField, match="date: must be a date"):
        harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date="2023-02-30")))


@given(st.dates(date(1, 1, 2), date(9999, 12, 30)), st.sampled_from(["skip", "skipped", "first", "until"]))
@example(date(2199, 12, 31), "skip")
def test_no_date_in_a_call_makes_the_market_expand_more_than_a_year_of_a_rule(day: date, where: str) -> None:
    rule = "FREQ=DAILY;BYHOUR=1,7,13,19"
    expanded = []
    expand = rrule._iter
    harness = created(rule)

    def counted(self: rrule) -> Iterator[datetime]:
        for pickup in expand(self):
            expanded.append(pickup)
            yield pickup

    fields = {
        "skipped": repeated(rule, skipped=[str(day)]),
        "first": repeated(rule, f"{day}T07:45"),
        "until": repeated(f"{rule};UNTIL={str(day).replace('-', '')}T000000Z"),
    }.get(where)
    calls: list[Command] = [Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date=str(day)))]
    if fields is not None:
        calls = [
            Command(pb.CreateSeriesRequest(**fields), item_id="other"),
            Command(pb.ChangeSeriesRequest(series_id="run", **fields)),
        ]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rrule, "_iter", counted)
        for call in calls:
            with contextlib.suppress(DispatchError):
                harness.do(call)
    assert len(expanded) <= 4 * 400


@pytest.mark.parametrize(
    "rule",
    [
        "FREQ=MONTHLY;BYMONTH=2;BYMONTHDAY=30",
        "FREQ=DAILY;BYSETPOS=2",
        "FREQ=MONTHLY;BYDAY=MO;BYSETPOS=6,-366",
        "FREQ=DAILY;INTERVAL=7;BYDAY=TU",
        "FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=29;BYDAY=MO",
        "FREQ=DAILY;UNTIL=00010101",
    ],
)
def test_a_rule_without_a_date_in_the_next_year_is_refused(rule: str) -> None:
    with pytest.raises(InvalidField, match=r"recurrence\.rule: has no more pickups within the next year"):
        created(rule)


def test_skipped_dates_count_in_the_time_zone_of_the_series() -> None:
    harness = created("FREQ=DAILY", "2023-11-15T22:00", skipped=["2023-11-16"])
    assert upcoming(harness)[:2] == ["Wed 11-15 22:00", "Fri 11-17 22:00"]


def test_a_date_can_be_skipped_at_most_366_days_ahead() -> None:
    harness = created("FREQ=DAILY")
    harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date="2024-11-14")))
    with pytest.raises(InvalidField, match="date: must be within 366 days: 2024-11-14 at the latest"):
        harness.do(Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date="2024-11-15")))
    with pytest.raises(InvalidField, match=r"recurrence.skipped_dates\[0\]: must be within 366 days"):
        created("FREQ=DAILY", skipped=["2024-11-15"])


@pytest.mark.parametrize("hour", [6, 9])
def test_a_changed_time_gives_no_second_job_on_a_date_with_a_placed_one(hour: int) -> None:
    harness = created("FREQ=DAILY")
    harness.wait(0)
    for minute in ("00", "30"):
        harness.do(
            Command(pb.ChangeSeriesRequest(series_id="run", **repeated("FREQ=DAILY", f"2023-11-15T0{hour}:{minute}")))
        )
        assert upcoming(harness)[0] == f"Thu 11-16 0{hour}:{minute}"


def test_a_change_keeps_the_later_pickups_of_a_date() -> None:
    harness = created("FREQ=DAILY;BYHOUR=7,20")
    harness.wait(0)
    assert pickups(harness) == ["Wed 11-15 07:45"]
    harness.do(Command(pb.ChangeSeriesRequest(series_id="run", **repeated("FREQ=DAILY;BYHOUR=8,21"))))
    assert upcoming(harness)[0] == "Wed 11-15 21:45"


def test_a_series_ends_after_its_last_job_or_when_its_client_ends_it() -> None:
    harness = created("FREQ=DAILY;COUNT=2")
    harness.wait(0)
    harness.wait(DAY)
    assert len(jobs(harness)) == 2
    assert series(harness).HasField("end_time")
    with pytest.raises(WrongState, match="has ended"):
        harness.do(Command(pb.EndSeriesRequest(series_id="run", client_id="ann")))
    harness.do(Command(pb.CreateSeriesRequest(**repeated("FREQ=DAILY", "2023-11-20T08:00")), item_id="more"))
    harness.do(Command(pb.EndSeriesRequest(series_id="more", client_id="ann")))
    harness.wait(30 * DAY)
    assert len(jobs(harness)) == 2
    assert queries.client_series(harness.market, "ann") == []


def test_only_its_client_can_change_a_series() -> None:
    harness = created("FREQ=DAILY")
    with pytest.raises(NotYours):
        harness.do(Command(pb.EndSeriesRequest(series_id="run", client_id="eve")))
    with pytest.raises(NotFound):
        harness.do(Command(pb.EndSeriesRequest(series_id="walk", client_id="ann")))


def test_a_client_has_a_limited_number_of_series() -> None:
    harness = MarketHarness()
    for number in range(20):
        harness.do(Command(pb.CreateSeriesRequest(**repeated("FREQ=DAILY")), item_id=f"run {number}"))
    with pytest.raises(WrongState, match="you have 20 series, and the limit is 20: end one of them first"):
        harness.do(Command(pb.CreateSeriesRequest(**repeated("FREQ=DAILY")), item_id="run"))


def test_a_series_starts_with_a_job_that_the_market_would_accept() -> None:
    for fields, message in [
        ({"first": "2023-11-14T17:00"}, "spec.pickup_after: must not be in the past"),
        ({"dropoff_before": timestamp(at("2023-11-15T07:40"))}, "spec.dropoff_before: must be after pickup_after"),
        ({"dropoff_before": timestamp(at("2024-11-15T07:40"))}, "spec.dropoff_before: must be at most"),
        ({"skipped": ["2023-02-30"]}, r"recurrence.skipped_dates\[0\]: must be a date such as 2027-01-06"),
    ]:
        with pytest.raises(InvalidField, match=message):
            created("FREQ=DAILY", **fields)
    with pytest.raises(InvalidField, match=r"spec\.pickup_after: is required"):
        MarketHarness().do(Command(pb.CreateSeriesRequest(**repeated("FREQ=DAILY") | {"spec": spec()}), item_id="run"))


def test_a_shorter_horizon_places_the_jobs_later() -> None:
    harness = created("FREQ=DAILY", "2023-11-20T08:00")
    shorter = policy.load("plain")
    shorter.jobs.schedule_horizon.CopyFrom(duration(3600 * SECOND))
    shorter.ClearField("notice_period")
    harness.do(Command(pb.SetPolicyRequest(policy=shorter, operator_id="olu")))
    before_s = (at("2023-11-20T07:00") - START) // SECOND
    harness.wait(before_s - 1)
    assert jobs(harness) == []
    harness.wait(1)
    assert pickups(harness) == ["Mon 11-20 08:00"]


def test_a_restart_continues_the_series() -> None:
    harness = created(WEEKDAYS, pickup=HERE, dropoff=THERE)
    harness.wait(0)
    harness.wait(DAY)
    folded = Market.replay(harness.log)
    restored = Market.restore(harness.market.snapshot())
    assert folded.snapshot() == restored.snapshot() == harness.market.snapshot()
    expected = harness.market.decide(Command(commands.CheckDue()), harness.now + DAY * SECOND)
    assert any(event.HasField("job_placed") for event in expected)
    for market in (folded, restored):
        assert market.next_due() == harness.market.next_due()
        assert market.decide(Command(commands.CheckDue()), harness.now + DAY * SECOND) == expected


@given(
    st.lists(
        st.one_of(
            st.integers(0, 30).map(lambda hours: ("wait", hours)),
            st.integers(14, 20).map(lambda day: ("skip", f"2023-11-{day}")),
            st.sampled_from(["FREQ=DAILY", "FREQ=DAILY;COUNT=3", "FREQ=DAILY;BYHOUR=8,20"]).map(
                lambda rule: ("change", rule)
            ),
        ),
        max_size=12,
    )
)
@example([("wait", 15), ("change", "FREQ=DAILY;BYHOUR=8,20"), ("wait", 0)])
def test_the_log_alone_gives_the_same_series(steps: list[tuple[str, Any]]) -> None:
    harness = created("FREQ=DAILY")
    changed_at = [0]

    for step, value in steps:
        if step == "wait":
            harness.wait(value * 3600)
            continue
        if step == "change":
            changed_at.append(len(jobs(harness)))
        change = (
            Command(pb.SkipSeriesDateRequest(series_id="run", client_id="ann", date=value)) if step == "skip" else None
        )
        with contextlib.suppress(DispatchError):
            harness.do(change or Command(pb.ChangeSeriesRequest(series_id="run", **repeated(value))))

    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    assert Market.restore(harness.market.snapshot()).snapshot() == harness.market.snapshot()
    placed = [timestamp_us(job.stops[0].after) for job in jobs(harness)]
    assert len(placed) == len(set(placed))
    # Only a change can add a pickup before one that is placed already.
    for start, end in pairwise([*changed_at, len(placed)]):
        assert placed[start:end] == sorted(placed[start:end])
    assert violations(harness.log) == []


def test_a_person_with_an_active_series_cannot_be_erased() -> None:
    harness = created("FREQ=DAILY", "2023-11-20T08:00")
    with pytest.raises(WrongState, match="end it first"):
        harness.do(Command(commands.ErasePerson(person_id="ann", pseudonym="erased")))
    harness.do(Command(pb.EndSeriesRequest(series_id="run", client_id="ann")))
    harness.do(Command(commands.ErasePerson(person_id="ann", pseudonym="erased")))


def test_erasing_a_client_leaves_a_series_without_name_and_address() -> None:
    harness = MarketHarness()
    wanted = repeated("FREQ=DAILY")
    wanted["spec"].pickup.label = "Ann's door"
    harness.do(Command(pb.CreateSeriesRequest(**wanted), item_id="run"))
    harness.do(Command(pb.EndSeriesRequest(series_id="run", client_id="ann")))
    erased = Erased("ann", "erased-1", frozenset())
    found = redact(((event.sequence, event.SerializeToString()) for event in harness.log), erased)
    bodies = dict(zip(found.sequences, map(pb.Event.FromString, found.bodies), strict=True))
    log = [bodies.get(event.sequence, event) for event in harness.log]
    harness.market.rename_person(erased, found.touched)
    assert harness.market.snapshot() == Market.replay(log).snapshot()
    (left,) = queries.client_series(harness.market, "erased-1")
    assert not left.spec.pickup.label
    assert b"ann" not in harness.market.snapshot().SerializeToString().lower()
