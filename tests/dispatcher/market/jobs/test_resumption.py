"""A courier whose phone is silent before the pickup loses the job, and can still report it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import NotYours
from dispatcher.core.times import SECOND, micros, timestamp
from gig.v1.courier_service_pb2 import GoOfflineRequest
from gig.v1.job_service_pb2 import CancelJobRequest
from tests.dispatcher.market.reviews.helpers import OVERTURNED, decide
from tests.support.kit import THERE, Bench, intervention
from tests.support.phones import PhoneBench

SILENCE = Command(commands.EndSilentShift(courier_id="bo"))
Meanwhile = Callable[[PhoneBench], object]


def lost(by: Command = SILENCE) -> PhoneBench:
    """Return a market in which Bo has been at the pickup for 5 minutes, and has then lost the job."""
    bench = PhoneBench(policy.load("plain"))
    bench.online()
    bench.accept()
    bench.progress("ARRIVED")
    bench.wait(300)
    bench.do(by)
    return bench


def offer_to_cy(bench: PhoneBench) -> None:
    bench.wait(290)
    Bench.online(bench, "cy")
    bench.round()


def give_to_cy(bench: PhoneBench) -> None:
    offer_to_cy(bench)
    bench.answer(bench.job().offer_id, "cy")


def let_cy_give_up(bench: PhoneBench) -> None:
    give_to_cy(bench)
    bench.progress("FAILED", courier_id="cy")


def let_cy_finish_long_ago(bench: PhoneBench) -> None:
    give_to_cy(bench)
    bench.progress("PICKED_UP", courier_id="cy")
    bench.wait(300)
    bench.progress("COMPLETED", courier_id="cy")
    bench.wait(5 * 3600)
    bench.place("later")


def take_another_job(bench: PhoneBench) -> None:
    bench.online()
    bench.accept("other")


@pytest.mark.parametrize("goes_online", [False, True])
@pytest.mark.parametrize(
    "meanwhile", [lambda bench: bench.wait(300), lambda bench: bench.wait(1500), offer_to_cy, let_cy_give_up]
)
def test_a_late_report_brings_back_a_job_that_nobody_holds(meanwhile: Meanwhile, goes_online: bool) -> None:
    bench = lost()
    start, pay = bench.now - 300 * SECOND, bench.job().pay.total.minor_units
    meanwhile(bench)
    bench.restart()
    if goes_online:
        bench.online(at=THERE)
    bench.progress("PICKED_UP", occurred_time=timestamp(start + 60 * SECOND))
    bench.progress("COMPLETED", occurred_time=timestamp(start + 500 * SECOND))
    job = bench.job()
    assert (bench.state(), job.courier_id, bench.courier_state()) == ("COMPLETED", "bo", "FREE")
    assert [micros(at) - start for at in (job.stops[0].arrive_time, job.stops[0].end_time)] == [0, 60 * SECOND]
    assert bench.balances() == (pay, job.fare.total.minor_units)
    assert not bench.reviews()
    bench.check_replays()


@pytest.mark.parametrize(
    "meanwhile",
    [
        give_to_cy,
        let_cy_finish_long_ago,
        take_another_job,
        lambda bench: bench.do(Command(CancelJobRequest(client_id="ann", job_id="job", reason=""))),
    ],
)
def test_a_late_report_about_a_job_that_cannot_return_opens_one_review_that_can_pay(meanwhile: Meanwhile) -> None:
    bench = lost()
    meanwhile(bench)
    before = {review.review_id for review in bench.reviews()}
    for step in ("PICKED_UP", "PICKED_UP", "COMPLETED"):
        with pytest.raises(NotYours, match="A human reviews your report"):
            bench.progress(step)
    (review,) = (one for one in bench.reviews() if one.review_id not in before)
    assert review.statement.count("accepted pay: $") == 2
    decide(bench, review.review_id, outcome=OVERTURNED, compensation_minor_units=550)
    assert bench.balances()[0] == 550
    bench.check_replays()


@pytest.mark.parametrize(
    "by",
    [
        Command(GoOfflineRequest(courier_id="bo")),
        intervention("unassign_job", "job", operator_id="olga", reason="asked"),
        intervention("end_shift", "bo", operator_id="olga", reason="asked"),
    ],
)
def test_a_courier_cannot_take_back_a_job_that_a_person_has_released(by: Command) -> None:
    bench = lost(by)
    with pytest.raises(NotYours, match="not assigned"):
        bench.progress("PICKED_UP")
    assert (bench.state(), bench.reviews()) == ("QUEUED", [])


@pytest.mark.parametrize("late_s", [None, 100, 2000])
@pytest.mark.parametrize("steps", [["COMPLETED"], ["ARRIVED_AT_DROPOFF", "COMPLETED"]])
def test_a_late_report_of_a_later_stop_implies_the_pickup_and_adds_no_money(
    steps: list[str], late_s: int | None
) -> None:
    bench = lost()
    pay, fare = bench.job().pay.total.minor_units, bench.job().fare.total.minor_units
    bench.wait(900)
    for step in steps:
        bench.progress(step, occurred_time=None if late_s is None else timestamp(bench.now - late_s * SECOND))
    assert (bench.state(), *bench.balances()) == ("COMPLETED", pay, fare)
    bench.check_replays()
