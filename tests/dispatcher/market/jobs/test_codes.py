"""A job that needs a code cannot be picked up without it, and no record holds the code."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market import Market
from dispatcher.market.job_model.stops import FIRST
from gig.v1 import pb
from tests.support.kit import MarketHarness


def assigned() -> MarketHarness:
    harness = MarketHarness()
    harness.online()
    harness.place(needs_pickup_code=True)
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def pick_up(harness: MarketHarness, code: str, late_s: int = 0) -> None:
    progress = pb.Progress(job_id="job", step="PROGRESS_STEP_PICKED_UP", code=code)
    if late_s:
        progress.occurred_time.CopyFrom(timestamp(harness.now - late_s * SECOND))
    harness.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress)))


def code_of(harness: MarketHarness) -> str:
    return harness.code(FIRST)


def test_the_pickup_needs_the_code_of_the_job() -> None:
    harness = assigned()
    code = code_of(harness)
    assert (len(code), code.isdigit()) == (6, True)
    wrong = f"{(int(code) + 1) % 10**6:06d}"
    for given, reason in (("", "CODE_REQUIRED"), (wrong, "WRONG_CODE")):
        with pytest.raises(WrongState) as refused:
            pick_up(harness, given)
        assert refused.value.reason == reason
    harness.progress("ARRIVED")
    pick_up(harness, code)
    assert (harness.state(), code_of(harness)) == ("PICKED_UP", "")


def test_a_late_report_with_the_code_counts_from_the_time_of_the_pickup() -> None:
    harness = assigned()
    harness.wait(600)
    pick_up(harness, code_of(harness), late_s=60)
    assert harness.job().stops[0].end_time == timestamp(harness.now - 60 * SECOND)


def test_the_code_stays_the_same_and_is_in_no_record() -> None:
    harness = assigned()
    code = code_of(harness)
    assert code == code_of(MarketHarness.after(harness.log))
    pick_up(harness, code)
    records = [*harness.log, harness.market.snapshot(), Market.replay(harness.log).snapshot()]
    assert not any(code.encode() in record.SerializeToString() for record in records)


def test_a_job_without_a_code_needs_none() -> None:
    harness = MarketHarness()
    harness.assign()
    assert code_of(harness) == ""
    pick_up(harness, "")
    assert harness.state() == "PICKED_UP"
