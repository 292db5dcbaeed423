"""Every reader of a log counts each job once, as its final record and the ledger have it."""

import asyncio
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path
from statistics import mean
from uuid import uuid4

import pytest

from dispatcher.core.times import MINUTE_US, SECOND, timestamp_us
from dispatcher.log.files import write_log
from dispatcher.measures import Measures, Reading
from dispatcher.measures.report import compute_reading
from gig import research
from gig.v1 import pb
from load_tests.traces.formats import event_log
from load_tests.traces.reading import read_trace
from services.worker.recovery.restoring import restore
from tests.dispatcher.measures.recomputed import values
from tests.dispatcher.measures.test_counters import scrape
from tests.office.reports.markets import report
from tests.services.analysis.tables.reading import in_order, rows_of, written
from tests.sizes import full_only
from tests.support.revised_jobs import History, generate_history

SEEDS = [0, 1, *full_only(*range(2, 12))]
MIDNIGHT_US = 1_700_006_400 * SECOND


@pytest.fixture(params=SEEDS)
def history(request: pytest.FixtureRequest) -> History:
    return generate_history(request.param)


@pytest.fixture
def log_file(history: History, tmp_path: Path) -> Path:
    write_log(tmp_path / "events.log", history.log)
    return tmp_path / "events.log"


def get_net_fare(job: pb.Job) -> int:
    return job.money.fare_minor_units - job.money.tax_minor_units


def get_state(job: pb.Job) -> str:
    if job.outcome == pb.JOB_OUTCOME_TAKEN_BACK:
        return "failed"
    return pb.JobState.Name(job.state).removeprefix("JOB_STATE_").lower()


def sum_trips_us(history: History) -> int:
    return sum(end_us - start_us for start_us, end_us in history.trips_us.values())


def test_the_histories_have_every_kind_of_revision() -> None:
    log = [event for seed in range(2) for event in generate_history(seed).log]
    assert {event.WhichOneof("body") for event in log} >= {"job_corrected", "lost_job_completed", "job_refunded"}
    assert any(event.job_queued.HasField("job") for event in log)
    assert any(event.review_decided.HasField("job") for event in log)
    assert any(event.job_corrected.job.outcome == pb.JOB_OUTCOME_TAKEN_BACK for event in log)


def test_the_measures_follow_the_final_records(history: History) -> None:
    jobs = history.delivered_jobs()
    reading = compute_reading(history.log)
    records = reading.records
    assert records.count_jobs_by_state() == Counter(map(get_state, history.final_jobs()))
    assert [records.couriers[courier_id].jobs_done for courier_id in ("bo", "cy")] == [len(jobs), 0]
    assert records.couriers["bo"].earned + records.couriers["bo"].pay.get("tip", 0) == history.balances()[0]
    assert records.couriers["bo"].time.phases_us[-1] == sum_trips_us(history)
    assert min(reading.time.unpaid_s().values()) >= 0

    rates = [1 - job.money.pay_minor_units / get_net_fare(job) for job in jobs if get_net_fare(job) > 0]
    found = values(reading)["take_rate"]
    assert (found["jobs count"], found["jobs mean"]) == pytest.approx((len(rates), mean(rates)))


def test_no_counter_falls_and_a_restart_changes_nothing(history: History) -> None:
    measures = Measures()
    last = {}
    for event in history.log:
        measures.apply(event)
        if event.WhichOneof("body") in ("job_queued", "job_corrected", "lost_job_completed", "operator_acted"):
            measures.advance_to(timestamp_us(event.time))
            series = scrape(measures)
            assert not [name for name, value in last.items() if series[name] < value]
            last = series

    restored = Measures()
    for event in history.log:
        restored.apply(event)
        if event.HasField("work_reported_late"):
            restored = Measures.from_json(restored.to_json())
    assert restored.records.past == measures.records.past
    assert Reading(restored).time == Reading(measures).time


def test_the_audit_follows_the_final_records(history: History, log_file: Path) -> None:
    jobs = history.delivered_jobs()
    companies = research.audit(str(log_file)).companies
    totals = [sum(getattr(company, name) for company in companies) for name in ("trips", "fare", "pay")]
    assert totals == [len(jobs), sum(map(get_net_fare, jobs)), sum(job.money.pay_minor_units for job in jobs)]


def test_the_tables_follow_the_final_records(history: History, log_file: Path, tmp_path: Path) -> None:
    tables = written(tmp_path / "tables", str(log_file), "--real-ids")
    names = "job_id", "charged_minor_units", "earned_minor_units", "refunded_minor_units"
    assert [tuple(row[name] or 0 for name in names) for row in rows_of(tables, "jobs")] == [
        (job.job_id, job.money.fare_minor_units, job.money.pay_minor_units, job.money.refunded_minor_units)
        for job in history.final_jobs()
    ]
    assert sum(row["outcome"] == "delivered" for row in rows_of(tables, "jobs")) == len(history.delivered_jobs())

    (shift,) = [row for row in rows_of(tables, "shifts") if row["courier_id"] == "bo"]
    assert shift["on_job_s"] * SECOND == sum_trips_us(history)


async def test_a_database_gives_the_same_corrected_tables(pool, postgres, tmp_path: Path) -> None:
    log = generate_history(0).log
    market_id = uuid4().hex
    await restore(pool, market_id, log)
    write_log(tmp_path / "events.log", log)

    from_file = written(tmp_path / "file", str(tmp_path / "events.log"), "--real-ids")
    arguments = "--real-ids", "--database-url", postgres.dsn, "--market", market_id
    stored = await asyncio.to_thread(written, tmp_path / "stored", *arguments)
    for name in ("jobs", "shifts", "phases"):
        found, expected = ([row | {"market_id": ""} for row in rows_of(path, name)] for path in (stored, from_file))
        assert in_order(found) == in_order(expected), name


def test_the_reports_follow_the_final_records(history: History) -> None:
    people = report(history.log).evidence.people
    assert [person.total("jobs") for person in people] == [len(history.delivered_jobs()), 0]
    assert people[0].total("earned") + people[0].total("pay/tip") == history.balances()[0]
    assert people[0].total("engaged_us") == sum_trips_us(history)


def test_a_report_has_the_job_and_pay_of_a_late_ride_but_none_of_its_earlier_time() -> None:
    history = History(MIDNIGHT_US - 90 * MINUTE_US)
    history.lose_ride()
    history.online()
    history.wait(600)
    history.offline()

    bo, _ = report(history.log, since=datetime.fromtimestamp(MIDNIGHT_US / SECOND, UTC).date()).evidence.people
    assert [bo.total(name) for name in ("jobs", "online_us", "engaged_us")] == [1, 10 * MINUTE_US, 0]


@pytest.mark.parametrize("batch_rows", [1, 1000])
def test_a_trace_follows_the_final_records(history: History, log_file: Path, monkeypatch, batch_rows: int) -> None:
    monkeypatch.setattr(event_log, "BATCH_ROWS", batch_rows)
    rows = read_trace(log_file).requests.to_pylist()
    assert sorted((row["request_id"], row["recorded_state"]) for row in rows) == sorted(
        (job.job_id, get_state(job)) for job in history.final_jobs()
    )

    names = "recorded_courier_id", "recorded_fare_minor", "recorded_pay_minor"
    assert {row["request_id"]: [row[name] for name in names] for row in rows if row["recorded_dropoff_time"]} == {
        job.job_id: ["bo", job.fare.total.minor_units, job.pay.total.minor_units] for job in history.delivered_jobs()
    }
