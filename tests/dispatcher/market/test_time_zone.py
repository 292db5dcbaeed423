"""A market's sentences, pay periods, measures and speeds follow its time zone."""

import zlib
import zoneinfo
from collections.abc import Iterator
from datetime import date, datetime
from itertools import pairwise
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, PolicyError
from dispatcher.core.time_zones import day_start_us, read_zone_rules
from dispatcher.core.times import HOUR_US, SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages import CODES
from dispatcher.market import Market, queries
from dispatcher.measures.measures import Measures
from geo.travel.models import StraightLine
from gig.v1 import pb
from load_tests.simulation.replay.scenario import adapt_policy
from load_tests.traces.source import TraceMetadata
from services.worker.methods.statements import parse_period
from tests.dispatcher.core.test_time_zones import DAYS
from tests.support.kit import HERE, THERE, MarketHarness, place_at, spec
from tests.support.policies import steady_policy

NEW_YORK = "America/New_York"
KATHMANDU = "Asia/Kathmandu"


def daily(zone: str) -> pb.Policy:
    """Return a policy with pay periods of a day."""
    chosen = steady_policy("prop22")
    chosen.time_zone = zone
    chosen.pay_period.length.seconds = 86_400
    chosen.ClearField("notice_period")
    return chosen


def at_work(zone: str, day: date) -> MarketHarness:
    """Return a market whose courier has begun a job two hours before a day."""
    harness = MarketHarness(daily(zone))
    harness.now = day_start_us(day, ZoneInfo(zone)) - 2 * HOUR_US
    harness.assign()
    harness.progress("PICKED_UP")
    return harness


def work(harness: MarketHarness, hours: int) -> list[pb.PeriodSettled]:
    """Let time pass from deadline to deadline, and return all settled pay periods."""
    until_us = harness.now + hours * HOUR_US
    while harness.now < until_us:
        harness.wait((min(harness.market.next_due() or until_us, until_us) - harness.now) / SECOND)
    return [event.period_settled for event in harness.log if event.HasField("period_settled")]


def measured(harness: MarketHarness) -> Measures:
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    measures.advance_to(harness.now)
    return measures


def assert_recoverable(harness: MarketHarness) -> None:
    saved = harness.market.snapshot()
    assert Market.replay(harness.log).snapshot() == saved == Market.restore(saved).snapshot()


@pytest.mark.parametrize(("zone", "day", "hours"), DAYS)
def test_pay_periods_statements_and_measures_have_the_same_local_day(zone: str, day: date, hours: float) -> None:
    harness = at_work(zone, day)
    first, second = work(harness, 28)
    request = pb.GetStatementRequest(period={"length": pb.PERIOD_LENGTH_DAY, "date": day.isoformat()})
    assert (timestamp_us(second.start_time), timestamp_us(second.end_time)) == parse_period(
        request, queries.time_zone(harness.market)
    )
    assert (duration_us(first.engaged), duration_us(second.engaged)) == (2 * HOUR_US, hours * HOUR_US)
    assert_recoverable(harness)
    records = measured(harness).records
    expected = [0] * 24
    for at_us in range(harness.now - 28 * HOUR_US, harness.now, HOUR_US // 4):
        expected[datetime.fromtimestamp(at_us // SECOND, ZoneInfo(zone)).hour] += HOUR_US // 4
    assert records.work.by_hour_us[3::4] == expected
    assert f"{datetime.fromtimestamp(records.week_end_us // SECOND, ZoneInfo(zone)):%a %H:%M}" == "Mon 00:00"


@pytest.mark.parametrize(
    ("before", "after"),
    [("UTC", NEW_YORK), (NEW_YORK, ""), ("Pacific/Pago_Pago", "Pacific/Kiritimati"), ("", KATHMANDU)],
)
def test_a_change_of_the_zone_loses_and_doubles_no_time(before: str, after: str) -> None:
    harness = MarketHarness(daily(before))
    harness.assign()
    began_us = harness.now
    work(harness, 1)
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=daily(after))))
    assert_recoverable(harness)
    periods = work(harness, 72)
    assert all(one.end_time == following.start_time for one, following in pairwise(periods))
    assert sum(duration_us(one.engaged) for one in periods) == timestamp_us(periods[-1].end_time) - began_us
    zones = [before, *[after] * (len(periods) - 1)]
    for one, zone in zip(periods, zones, strict=True):
        assert f"{one.end_time.ToDatetime(ZoneInfo(zone or 'UTC')):%H:%M}" == "00:00"
    counted = measured(harness).records.work
    assert sum(counted.by_hour_us) == harness.now - began_us


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Path]:
    """Return a folder whose files replace those of the time zone database."""
    zoneinfo.reset_tzpath([tmp_path, *zoneinfo.TZPATH])
    yield tmp_path
    zoneinfo.reset_tzpath()
    ZoneInfo.clear_cache(only_keys=[NEW_YORK])


def test_an_update_of_the_time_zone_database_changes_no_replay_and_applies_from_the_next_start(database: Path) -> None:
    harness = at_work(NEW_YORK, date(2024, 6, 1))
    assert not harness.market.decide_resumption(harness.now, secret=b"")[0].market_resumed.time_zone_rules
    (database / "America").mkdir()
    (database / NEW_YORK).write_bytes(zlib.decompress(read_zone_rules(KATHMANDU)))
    ZoneInfo.clear_cache(only_keys=[NEW_YORK])
    assert_recoverable(harness)
    harness.take(harness.market.decide_resumption(harness.now, secret=b""))
    assert_recoverable(harness)
    first, second = work(harness, 20)
    assert [f"{one.end_time.ToDatetime():%H:%M}" for one in (first, second)] == ["04:00", "18:15"]


@pytest.mark.parametrize(("own_travel", "hour"), [(True, 3), (False, 22)])
def test_a_policy_has_speeds_by_local_hour_and_a_trace_by_utc_hour(own_travel: bool, hour: int) -> None:
    chosen = daily(KATHMANDU)
    of_trace = StraightLine(1.3, tuple(range(1, 25)))
    chosen.travel.straight_line.speeds_mps[:] = of_trace.speeds_mps
    harness = MarketHarness(
        adapt_policy(chosen, TraceMetadata(name="day", format="generated", source="a test"), of_trace, own_travel)
    )
    metres, seconds = queries.travel(harness.market).leg(*HERE, *THERE, harness.now / SECOND)
    assert metres / seconds == pytest.approx(hour + 1)


@pytest.mark.parametrize("code", CODES)
def test_explanations_and_histories_name_local_times(code: str) -> None:
    harness = MarketHarness(daily(NEW_YORK))
    harness.assign()
    later = pb.Pickup(place=place_at(HERE), after=timestamp(harness.now + 300 * SECOND))
    harness.do(Command(pb.QuoteChangeRequest(job_id="job", client_id="ann", pickup=later)))
    harness.do(Command(pb.ChangeJobRequest(job_id="job", client_id="ann", change_id=harness.job().change.change_id)))
    in_force = queries.policy(harness.market)
    language = CATALOGUE.language(code)
    decisions = [(event, key) for event in harness.log for key in find_decisions(event)]
    explained = " ".join(explain(event, key.decision_id, "", in_force, language).sentence for event, key in decisions)
    history = " ".join(build_timeline_entry(event, Narrator(harness.market)).sentence for event in harness.log)
    assert "17:18:20 EST" in explained
    assert " EST" in history
    assert "UTC" not in explained + history


def test_a_series_without_a_zone_gets_that_of_the_market_and_keeps_it() -> None:
    harness = MarketHarness(daily(NEW_YORK))
    series = {
        "client_id": "ann",
        "spec": spec(pickup_after=timestamp(harness.now + 48 * HOUR_US)),
        "recurrence": pb.Recurrence(rule="FREQ=DAILY"),
    }
    harness.do(Command(pb.CreateSeriesRequest(**series), item_id="school"))
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=daily(KATHMANDU))))
    harness.do(Command(pb.ChangeSeriesRequest(series_id="school", **series)))
    assert queries.find_series(harness.market, "school").recurrence.time_zone == NEW_YORK


def test_errors_name_local_times() -> None:
    harness = MarketHarness(daily(NEW_YORK))
    with pytest.raises(InvalidField, match=r"must be at most \S+ 17:13:20 EST"):
        harness.place(pickup_after=timestamp(harness.now + 1000 * 24 * HOUR_US))


def test_an_unknown_zone_is_refused() -> None:
    with pytest.raises(PolicyError, match="time_zone: must be an IANA time zone, for example America/New_York"):
        policy.parse('extends = "plain"\ntime_zone = "New York"', "mine")
    with pytest.raises(InvalidField, match=r"policy\.time_zone"):
        MarketHarness().do(Command(pb.SetPolicyRequest(operator_id="olu", policy=daily("Mars/Olympus"))))
