"""A courier whose phone is silent before the pickup loses the job, and can still report it."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import THERE, MarketHarness, intervention
from tests.support.phones import PhoneBench

SILENCE = Command(commands.EndSilentShift(courier_id="bo"))
Meanwhile = Callable[[PhoneBench], object]


def lost(by: Command = SILENCE) -> PhoneBench:
    """Return a market in which Bo has been at the pickup for 5 minutes, and has then lost the job."""
    harness = PhoneBench(policy.load("plain"))
    harness.online()
    harness.accept()
    harness.progress("ARRIVED")
    harness.wait(300)
    harness.do(by)
    return harness


def offer_to_cy(harness: PhoneBench) -> None:
    harness.wait(290)
    MarketHarness.online(harness, "cy")
    harness.round()


def give_to_cy(harness: PhoneBench) -> None:
    offer_to_cy(harness)
    harness.answer(harness.job().offer_id, "cy")


def let_cy_give_up(harness: PhoneBench) -> None:
    give_to_cy(harness)
    harness.progress("FAILED", courier_id="cy")


def let_cy_finish_long_ago(harness: PhoneBench) -> None:
    give_to_cy(harness)
    harness.progress("PICKED_UP", courier_id="cy")
    harness.wait(300)
    harness.progress("COMPLETED", courier_id="cy")
    harness.wait(5 * 3600)
    harness.place("later")


def take_another_job(harness: PhoneBench) -> None:
    harness.online()
    harness.accept("other")


@pytest.mark.parametrize("goes_online", [False, True])
@pytest.mark.parametrize(
    "meanwhile", [lambda harness: harness.wait(300), lambda harness: harness.wait(1500), offer_to_cy, let_cy_give_up]
)
def test_a_late_report_brings_back_a_job_that_nobody_holds(meanwhile: Meanwhile, goes_online: bool) -> None:
    harness = lost()
    start = harness.now - 300 * SECOND
    pay = harness.job().pay.total.minor_units
    meanwhile(harness)
    harness.restart()
    if goes_online:
        harness.online(at=THERE)
    harness.progress("PICKED_UP", occurred_time=timestamp(start + 60 * SECOND))
    harness.progress("COMPLETED", occurred_time=timestamp(start + 500 * SECOND))
    job = harness.job()
    assert (harness.state(), job.courier_id, harness.courier_state()) == ("COMPLETED", "bo", "FREE")
    assert [timestamp_us(at) - start for at in (job.stops[0].arrive_time, job.stops[0].end_time)] == [0, 60 * SECOND]
    assert harness.balances() == (pay, job.fare.total.minor_units)
    assert not harness.reviews()
    harness.check_replays()


@pytest.mark.parametrize(
    "meanwhile",
    [
        give_to_cy,
        let_cy_finish_long_ago,
        take_another_job,
        lambda harness: harness.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job", reason=""))),
    ],
)
def test_late_reports_about_a_job_that_cannot_return_wait_for_one_decision_that_pays(meanwhile: Meanwhile) -> None:
    harness = lost()
    pay = harness.job().pay.total.minor_units
    past = commands.PastJob(job=harness.job())
    meanwhile(harness)
    for step in ("PICKED_UP", "PICKED_UP", "COMPLETED"):
        progress = {"job_id": "job", "step": f"PROGRESS_STEP_{step}"}
        harness.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress), past=past))
    assert [len(late.waiting) for late in queries.late_reports(harness.market)] == [2]
    harness.do(replace(intervention("accept_report", "job", operator_id="olga", reason="done"), past=past))
    assert harness.balances()[0] == pay
    harness.check_replays()


@pytest.mark.parametrize(
    "by",
    [
        Command(pb.GoOfflineRequest(courier_id="bo")),
        intervention("unassign_job", "job", operator_id="olga", reason="asked"),
        intervention("end_shift", "bo", operator_id="olga", reason="asked"),
    ],
)
def test_a_courier_cannot_take_back_a_job_that_a_person_has_released(by: Command) -> None:
    harness = lost(by)
    assert [event.WhichOneof("body") for event in harness.progress("PICKED_UP")] == ["work_reported_late"]
    assert (harness.state(), harness.reviews()) == ("QUEUED", [])


@pytest.mark.parametrize("late_s", [None, 100, 2000])
@pytest.mark.parametrize("steps", [["COMPLETED"], ["ARRIVED_AT_DROPOFF", "COMPLETED"]])
def test_a_late_report_of_a_later_stop_implies_the_pickup_and_adds_no_money(
    steps: list[str], late_s: int | None
) -> None:
    harness = lost()
    pay = harness.job().pay.total.minor_units
    fare = harness.job().fare.total.minor_units
    harness.wait(900)
    for step in steps:
        harness.progress(step, occurred_time=None if late_s is None else timestamp(harness.now - late_s * SECOND))
    assert (harness.state(), *harness.balances()) == ("COMPLETED", pay, fare)
    harness.check_replays()
