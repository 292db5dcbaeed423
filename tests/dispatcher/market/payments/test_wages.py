"""A courier who is paid by the hour earns wages for the time of a shift, and nothing by the job."""

from __future__ import annotations

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.explain.notice import short_notice
from dispatcher.market import queries
from dispatcher.measures.measures import Measures
from dispatcher.money.ledger_check import check_ledger
from gig.v1.courier_service_pb2 import GoOfflineRequest, SetBreakRequest
from gig.v1.job_service_pb2 import CancelJobRequest
from gig.v1.pay_service_pb2 import AddTipRequest
from gig.v1.people_service_pb2 import SetProfileRequest
from tests.support.kit import Bench, intervention
from tests.support.logs import violations

OFFLINE = Command(GoOfflineRequest(courier_id="bo"))
PAUSE, RESUME = (Command(SetBreakRequest(courier_id="bo", on_break=on)) for on in (True, False))


def employing(wage: int = 3600, preset: str = "plain") -> Bench:
    """Return a market that pays a cent a second."""
    chosen = policy.load(preset)
    chosen.employment.hourly_wage = wage
    return Bench(chosen)


@pytest.mark.parametrize("preset", ["plain", "nyc-tlc", "prop22", "fairwork"])
@pytest.mark.parametrize("end", ["COMPLETED", "FAILED", "CANCELLED"])
def test_the_client_pays_the_same_and_the_courier_gets_only_wages_and_tips(preset, end) -> None:
    ledgers = []
    for bench in (employing(0, preset), employing(3600, preset)):
        bench.assign()
        bench.progress("ARRIVED")
        bench.wait(900)
        if end == "CANCELLED":
            bench.do(Command(CancelJobRequest(job_id="job", client_id="ann")))
        else:
            bench.progress("PICKED_UP")
            bench.progress(end)
        if end == "COMPLETED":
            bench.do(Command(AddTipRequest(client_id="ann", job_id="job", minor_units=50)))
        bench.do(OFFLINE)
        bench.wait(15 * 86_400)
        ledger, wrong = check_ledger(bench.log)
        assert not wrong
        ledgers.append(ledger)
    by_job, hourly = ledgers
    assert hourly.accounts["client"] == by_job.accounts["client"]
    assert hourly.lines == {"wages": 900} | ({"tip": 50} if end == "COMPLETED" else {})
    assert not any(event.offer_made.offer.pay.minor_units for event in bench.log)


def test_after_a_handover_a_courier_by_the_job_earns_the_same_however_the_other_is_paid() -> None:
    def earned(hourly: str) -> dict[str, int]:
        bench = Bench()
        bench.do(Command(SetProfileRequest(person_id=hourly, hourly_wage=3600), caller_id="olu"))
        bench.assign()
        bench.progress("PICKED_UP")
        bench.online("cy")
        agreed = {"courier_id": "cy", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "a call"}
        place = bench.job().stops[0].place
        bench.do(
            intervention(
                "hand_over_job", "job", operator_id="olu", reason="ill", assignment=agreed, handover_place=place
            )
        )
        for stop in bench.job().stops[1:]:
            bench.progress("COMPLETED", courier_id="cy", stop=stop.stop_id)
        ledger, wrong = check_ledger(bench.log)
        assert not wrong
        return ledger.workers

    usual = earned("nobody")
    assert (earned("bo"), earned("cy")) == ({"cy": usual["cy"]}, {"bo": usual["bo"]})


def test_a_break_keeps_the_load_and_is_unpaid_until_the_next_step() -> None:
    bench = employing()
    bench.assign()
    bench.wait(100)
    bench.progress("PICKED_UP")
    for _ in range(2):
        bench.do(PAUSE)
        bench.wait(5000)
    assert not queries.accepts_positions(bench.market, "bo")
    assert not queries.works_since(bench.market, "bo", bench.now)
    bench.progress("COMPLETED")
    assert [queries.works_since(bench.market, "bo", bench.now + later) for later in (-(10**9), 0)] == [False, True]
    bench.wait(200)
    shift = bench.do(OFFLINE)[-1].courier_offline.shift
    assert (shift.breaks.seconds, shift.gross_minor_units, shift.needs_check) == (10_000, 300, False)
    assert not violations(bench.log)
    measures = Measures()
    for event in bench.log:
        measures.apply(event)
    record = measures.records.couriers["bo"]
    assert (record.earned, record.time.online_us) == (300, 300_000_000)
    assert (sum(record.time.unpaid_s().values()), record.time.commanded_s()["false"]) == (0, 0)


def test_rounds_leave_out_a_courier_on_a_break() -> None:
    bench = employing()
    bench.online()
    bench.place()
    bench.round()
    bench.do(PAUSE)
    bench.round()
    assert bench.state() == "QUEUED"
    bench.do(RESUME)
    bench.round()
    assert bench.state() == "OFFERED"


def test_a_courier_who_is_paid_by_the_job_records_no_breaks() -> None:
    bench = Bench()
    bench.online()
    with pytest.raises(WrongState, match="go offline instead"):
        bench.do(PAUSE)


def test_the_notice_says_how_each_person_is_paid() -> None:
    bench = employing()
    bench.do(Command(SetProfileRequest(person_id="cy", hourly_wage=0), caller_id="olu"))
    bo, cy = (" ".join(short_notice(queries.policy_for(bench.market, name))) for name in ("bo", "cy"))
    assert ["by the hour: $36.00" in text for text in (bo, cy)] == [True, False]
    assert ["each ride pays" in text for text in (bo, cy)] == [False, True]
