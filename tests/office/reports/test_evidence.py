"""A report counts exactly the work of its period, and its hash depends on that work alone."""

from collections import Counter
from datetime import date, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message, value_name
from dispatcher.core.redaction.people import Erased
from dispatcher.core.redaction.records import redact_record
from dispatcher.core.times import HOUR_US, timestamp_us
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.privacy.old_positions import (
    LoggedPositions,
    PositionRewriter,
    remove_coordinates,
    round_to_decimals,
)
from dispatcher.measures.catalogue.automation.contests import CONTEST
from dispatcher.measures.report import compute_reading, serialise_reading
from gig.v1 import pb
from office.reports.files import render_file
from office.reports.request import ReportKind, Status
from tests.office.reports.markets import PARIS, Calendar, busy_log, report
from tests.sizes import Size, costly
from tests.support.floors import add_floors, shift_floor
from tests.support.kit import intervention
from tests.support.market.operations import BY, restrict

FIRST = date(2023, 11, 15)
# Hours of rest, hours of work, the courier, and the number of jobs. Long rests outlast the records of the measures.
SHIFTS = st.lists(
    st.tuples(
        st.integers(1, 30) | st.integers(800, 3300), st.integers(1, 30), st.sampled_from("abc"), st.integers(0, 2)
    ),
    min_size=1,
    max_size=6,
)


@costly()
@given(shifts=SHIFTS, data=st.data())
def test_a_period_has_the_hours_days_and_pay_of_its_local_days(shifts, data) -> None:
    market = Calendar()
    now = datetime(2023, 11, 15, tzinfo=PARIS).timestamp()
    hours = Counter()
    pay = Counter()
    for rest, length, courier_id, jobs in shifts:
        now += rest * 3600
        market.now = int(now) * 10**6
        before = len(market.log)
        market.online(courier_id)
        for number in range(jobs):
            market.serve(f"job-{before}-{number}", courier_id)
            pay[datetime.fromtimestamp(now, PARIS).date()] += market.job(f"job-{before}-{number}").pay.total.minor_units
        hours.update((courier_id, datetime.fromtimestamp(now + 3600 * hour, PARIS).date()) for hour in range(length))
        market.now = int(now := now + length * 3600) * 10**6
        market.offline(courier_id)
    days = sorted({day + timedelta(offset) for _, day in hours for offset in (-1, 0)})
    since = data.draw(st.sampled_from(days))
    until = data.draw(st.sampled_from([day for day in days if day >= since]))
    inside = {key: count for key, count in hours.items() if since <= key[1] <= until}

    figures = report(market.log, since=since, until=until).figures

    assert figures.total.online_hours == sum(inside.values())
    assert figures.total.people == len({courier_id for courier_id, _ in inside})
    assert figures.working_days == len(inside)
    assert [long.days for long in figures.long_days] == [sum(n >= h for n in inside.values()) for h in (8, 10, 12)]
    paid = sum(amount for day, amount in pay.items() if since <= day <= until)
    assert sum(figures.counts["pay"].values()) == paid
    assert figures.total.income == paid


@costly()
@given(start=st.integers(0, 6), length=st.integers(14, 24))
def test_a_steady_worker_has_the_same_weekly_hours_in_every_period(start: int, length: int) -> None:
    market = Calendar()
    for day in (FIRST + timedelta(offset) for offset in range(35)):
        if day.weekday() < 5:
            market.shift(f"{day}T09:00", f"{day}T17:00", "bo")
    since = FIRST + timedelta(start)
    figures = report(market.log, ReportKind.AUTHORITY, since=since, until=since + timedelta(length)).figures
    assert (figures.total.weekly_hours, figures.head_counts["activity"][0].labels) == (40, ["activity_3"])


@given(before=st.integers(1, 5), after=st.integers(1, 5), since=st.sampled_from([None, date(2023, 11, 16)]))
def test_a_change_that_leaves_the_floor_as_it_is_has_no_winners_and_no_losers(before, after, since) -> None:
    market = Calendar()
    crew = [f"courier-{number}" for number in range(10)]
    market.policy.floors.append(shift_floor(2300))
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.at(f"2023-11-15T{24 - before}:00")
    for courier_id in crew:
        market.online(courier_id)
    market.at("2023-11-16T00:00")
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.at(f"2023-11-16T0{after}:00")
    for courier_id in crew:
        market.offline(courier_id)
    (everyone,) = report(market.log, since=since).figures.changes[-1].effects
    assert (everyone.gained, everyone.lost, everyone.before, everyone.after) == (0, 0, 2300, 2300)


def test_a_late_top_up_counts_with_its_work_and_a_bonus_when_it_is_booked() -> None:
    market = Calendar()
    add_floors(market.policy, "prop22")
    market.policy.floors[-1].rates[0].per_hour = 100_000
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.shift("2023-11-15T08:00", "2023-11-15T09:00", "bo", jobs=1)
    market.wait(15 * 86_400)
    market.do(intervention("adjust_pay", "bo", adjustment={"minor_units": 70}, **BY))
    periods = {}, {"until": FIRST}, {"since": FIRST + timedelta(1)}
    whole, early, late = (report(market.log, ReportKind.AUTHORITY, **period).figures.total.income for period in periods)
    assert whole > 100_000 / 6
    assert (early, late) == (whole - 70, 70)


@pytest.mark.parametrize("zone", ["Europe/Helsinki", "Europe/London", "Pacific/Auckland", "America/Adak"])
def test_a_change_of_the_time_zone_loses_no_work(zone: str) -> None:
    market = Calendar()
    market.shift("2023-11-15T08:00", "2023-11-15T22:00", "bo")
    market.at("2023-11-15T23:30")
    market.policy.time_zone = zone
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.shift("2023-11-18T08:00", "2023-11-18T09:00", "bo")
    figures = report(market.log, until=FIRST).figures
    assert (figures.total.online_hours, figures.working_days, len(figures.changes)) == (14, 1, 1)


def test_the_figures_of_a_whole_log_agree_with_the_ledger_and_the_measures(size: Size) -> None:
    figures = report(busy_log(size)).figures
    (ledger, _) = check_ledger(busy_log(size))
    measures = {one["slug"]: one["value"] for one in serialise_reading(compute_reading(busy_log(size)))["measures"]}
    income = sum(figures.counts["pay"].values())
    assert income == ledger.accounts["courier"] == pytest.approx(figures.total.mean_income * figures.total.people)
    net_fares = -ledger.accounts["client"] - ledger.accounts["tax"] - figures.counts["pay"]["tip"]
    assert figures.take_rate == pytest.approx(1 - (income - figures.counts["pay"]["tip"]) / net_fares)
    assert figures.counts["decisions"] == measures["decisions"]
    assert figures.total.unpaid_share == pytest.approx(measures["unpaid_time"]["all"])
    (change,) = figures.changes
    assert {path.rpartition(".")[2] for path, _, _ in change.parameters} >= {"base", "per_minute"}


def test_each_contest_counts_with_its_outcome_and_its_time(size: Size) -> None:
    decided = [event.review_decided.review for event in busy_log(size) if event.review_decided.review.kind == CONTEST]
    counts = report(busy_log(size)).figures.counts
    opened = sum(event.review_opened.review.kind == CONTEST for event in busy_log(size))
    outcomes = Counter(f"score/{value_name(pb.ReviewOutcome, review.outcome)}" for review in decided)
    assert decided
    assert counts["contests"] == {"score/opened": opened, **outcomes}
    assert counts["replies"] == {
        "us": sum(timestamp_us(one.decide_time) - timestamp_us(one.open_time) for one in decided)
    }


def test_only_the_sanctions_of_couriers_count() -> None:
    market = Calendar()
    market.shift("2023-11-15T08:00", "2023-11-15T12:00", "bo", jobs=1)
    restrict(market, 60, "ann")
    market.offline("bo")
    restrict(market, 60, "bo")
    counts = report(market.log).figures.counts
    assert counts["standing"]["restricted/human/human"] == 1
    assert counts["lockouts"] == {"under_72h": 1}


@costly()
@given(data=st.data(), share=st.floats(0, 1), gone=st.booleans(), kind=st.sampled_from(ReportKind))
def test_erasure_and_retention_change_neither_the_hash_nor_a_figure(data, share, gone, kind, size: Size) -> None:
    log = [copy_message(event) for event in busy_log(size)]
    numbers = {one.courier_id: one.courier_number for event in log if (one := event.courier_online).courier_id}
    jobs = {
        event.job_placed.job.job_id: event.job_placed.job.client_id for event in log if event.HasField("job_placed")
    }
    rewriter = PositionRewriter(remove_coordinates if gone else round_to_decimals(1), LoggedPositions(), numbers)
    for event in log:
        (rewriter.rewrite if event.sequence <= share * len(log) else rewriter.compensate)(event)
    rewriter.keep()
    people = [data.draw(st.sampled_from(sorted(group))) for group in (numbers, set(jobs.values()), ["olu", "ria"])]
    for number, person_id in enumerate(people):
        own = frozenset(job_id for job_id, client_id in jobs.items() if client_id == person_id)
        log = [redact_record(event, Erased(person_id, f"erased-{number:016x}", own)) for event in log]
    assert log != busy_log(size)
    assert render_file(report(log, kind), "json", "en") == render_file(report(busy_log(size), kind), "json", "en")


def test_one_cent_more_pay_changes_the_hash(size: Size) -> None:
    log = [copy_message(event) for event in busy_log(size)]
    completed = next(event.job_completed for event in log if event.HasField("job_completed"))
    next(leg for leg in completed.postings.legs if leg.account == pb.ACCOUNT_COURIER).minor_units += 1
    assert report(log).evidence.digest() != report(busy_log(size)).evidence.digest()


def test_later_work_leaves_the_hash_of_a_closed_period_unchanged() -> None:
    market = Calendar()
    market.shift("2023-11-15T22:00", "2023-11-16T03:00", "bo", jobs=1)
    before = report(market.log, until=FIRST).evidence
    market.shift("2023-11-17T08:00", "2023-11-17T12:00", "cy", "bo", jobs=1)
    market.policy.notice.operator_name = "Couriers of the Seine"
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    after = report(market.log, until=FIRST).evidence
    assert (after.digest(), after.policy.notice.operator_name) == (before.digest(), "Couriers of the Seine")
    assert before.open_us == 110 * HOUR_US // 60  # from the end of the job at 22:10


def test_a_status_counts_as_at_the_end_of_the_period_or_as_first_stated_later() -> None:
    market = Calendar()
    market.employ("bo", "MEMBER")
    market.shift("2023-11-15T08:00", "2023-11-15T12:00", "bo", "cy", "di")
    market.at("2024-01-10T08:00")
    for person_id, status in (("bo", "EMPLOYEE"), ("cy", "INTERMEDIARY"), ("cy", "EMPLOYEE")):
        market.employ(person_id, status)
    people = report(market.log, until=FIRST, status=Status.SELF_EMPLOYED).evidence.people
    assert [person.status for person in people] == ["member", "intermediary", "self_employed"]


@pytest.mark.parametrize("period", [{"until": date.min}, {"until": date(2023, 11, 13)}, {"since": date.max}])
def test_a_period_outside_the_log_is_refused_with_the_days_that_it_covers(period) -> None:
    market = Calendar()
    market.shift("2023-11-15T08:00", "2023-11-16T12:00", "bo")
    with pytest.raises(WrongState, match="covers 2023-11-14 to 2023-11-16"):
        report(market.log, **period)
