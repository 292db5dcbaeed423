"""The measures count each job once, as its latest record has it. The expected values are worked out by hand."""

import pytest

from dispatcher.core.times import DAY_US, MINUTE_US, SECOND
from dispatcher.measures import Measures, Reading, Window
from dispatcher.measures.recording import outcomes
from dispatcher.measures.records.window import WHOLE_LOG
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import values
from tests.support.kit import START
from tests.support.measures.ledger import read_metric
from tests.support.revised_jobs import History

# The first Monday after the market opens, at 00:00 UTC.
MONDAY_US = 1_700_438_400 * SECOND


def read_minutes(history: History, window: Window = WHOLE_LOG) -> list[float]:
    """Return Bo's minutes in each phase."""
    return [
        spent_us / MINUTE_US for spent_us in compute_reading(history.log, window).records.couriers["bo"].time.phases_us
    ]


def read_on_server(history: History) -> Reading:
    measures = Measures()
    for event in history.log:
        measures.apply(event)
    measures.advance_to(history.now)
    return Reading(measures)


def test_a_job_has_the_take_rate_of_its_last_correction() -> None:
    history = History()
    history.start()
    history.finish()
    history.desk("correct_fare", correction={"fare_minor_units": 3300})
    history.desk("correct_fare", correction={"fare_minor_units": 550})
    history.desk("add_charge", correction={"charge_minor_units": 330})

    # 5.00 + 3.00 after tax, of which Bo gets 3.50.
    rates = values(compute_reading(history.log))["take_rate"]
    assert (rates["jobs count"], rates["jobs mean"], rates["jobs p50"]) == pytest.approx((1, 0.5625, 0.5625))


def test_a_late_ride_is_completed_in_its_true_time_while_the_counter_keeps_its_failure() -> None:
    history = History()
    history.lose_ride()
    assert read_minutes(history) == [60, 0, 0, 15]

    reading = read_on_server(history)
    assert reading.records.count_jobs_by_state() == {"completed": 1}
    assert reading.records.couriers["bo"].metres == history.job().trip_distance_metres
    assert {state: count for state, count in read_metric(reading, "gig_jobs_ended").items() if count} == {"failed": 1}


def test_a_requeued_ride_has_not_expired() -> None:
    history = History()
    history.order()
    history.expire()
    history.desk("requeue_job")
    assert compute_reading(history.log).records.count_jobs_by_state() == {"queued": 1}

    history.give()
    history.progress("PICKED_UP")
    history.finish()
    assert compute_reading(history.log).records.count_jobs_by_state() == {"completed": 1}


def test_work_after_the_end_of_the_shift_is_added_once() -> None:
    history = History()
    history.order()
    history.give()
    history.wait(120)
    history.desk("cancel_job")
    history.wait(180)
    history.offline()
    history.wait(1500)

    history.report("ARRIVED", START + 4 * MINUTE_US)
    history.report("PICKED_UP", START + 6 * MINUTE_US)
    history.desk("accept_report")
    history.report("COMPLETED", START + 26 * MINUTE_US)
    history.desk("accept_report")
    assert read_minutes(history) == [0, 4, 2, 20]
    assert values(compute_reading(history.log))["take_rate"]["jobs count"] == 1


@pytest.mark.parametrize("goes_offline", [False, True])
def test_work_in_a_contact_gap_is_not_taken_from_the_waiting_time(goes_offline: bool) -> None:
    history = History()
    history.start()
    history.wait(300)
    history.desk("cancel_job")
    history.now = START + 30 * MINUTE_US
    history.lose_contact(START + 10 * MINUTE_US)
    if goes_offline:
        history.offline()

    history.report("COMPLETED", START + 15 * MINUTE_US)
    history.desk("accept_report")
    assert read_minutes(history) == [0, 0, 0, 15]
    assert values(compute_reading(history.log))["out_of_contact"] == 15 * 60


def test_time_that_a_later_job_also_covers_counts_once() -> None:
    history = History()
    history.start()
    history.wait(300)
    history.desk("cancel_job")
    history.wait(300)
    history.start("next")
    history.finish("next", 900)

    history.report("COMPLETED", START + 15 * MINUTE_US)
    history.desk("accept_report")
    assert read_minutes(history) == [0, 0, 0, 25]


def test_a_late_report_revises_the_window_in_which_the_job_was_placed() -> None:
    history = History()
    history.lose_ride()
    first = Window(START, START + 10 * MINUTE_US)
    second = Window(START + 10 * MINUTE_US, START + 30 * MINUTE_US)

    assert read_minutes(history, first) == [0, 0, 0, 15]
    assert read_minutes(history, second) == [15, 0, 0, 0]
    assert compute_reading(history.log, first).records.count_outcomes() == {"completed": 1}
    assert compute_reading(history.log, second).records.count_outcomes() == {}


def test_a_window_with_an_open_job_has_the_revised_time_by_the_clock() -> None:
    history = History()
    history.start()
    history.wait(1200)
    history.order("open", kind=pb.JOB_KIND_DELIVERY)
    history.give("open", "cy")
    history.wait(1200)
    history.desk("cancel_job")
    history.report("COMPLETED", START + 15 * MINUTE_US)
    history.desk("accept_report")
    assert read_minutes(history, Window(START + 10 * MINUTE_US, START + 30 * MINUTE_US)) == [15, 0, 0, 5]


def test_a_ride_that_ended_last_week_leaves_no_engaged_time_in_this_one() -> None:
    history = History(MONDAY_US - 20 * MINUTE_US)
    history.lose_ride()
    week = read_on_server(history).records.couriers["bo"].this_week()
    assert (week.online_us, week.engaged_us, week.earned) == (55 * MINUTE_US, 0, 0)


def test_a_server_remembers_a_limited_number_of_jobs_for_a_limited_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outcomes, "MAX_REMEMBERED", 2)
    history = History()
    for job_id in "abc":
        history.start(job_id)
        history.finish(job_id)
    history.desk("correct_fare", "a", correction={"fare_minor_units": 550})
    history.offline()

    records = read_on_server(history).records
    assert (list(records.past.jobs), len(records.past.presence)) == (["b", "c"], 2)
    assert (records.money.net_fares, records.count_outcomes()) == (2500, {"completed": 3})

    history.now += 42 * DAY_US
    assert not read_on_server(history).records.past.jobs
