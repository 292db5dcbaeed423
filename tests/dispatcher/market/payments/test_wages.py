"""A courier who is paid by the hour earns wages for the time of a shift, and nothing by the job."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command, CorrectShift
from dispatcher.core.errors import DispatchError, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import HOUR_US, duration, timestamp
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.notice import build_short_notice, find_changed_sentences
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from dispatcher.measures.catalogue.monetisation.courier_time import paid_by_hour
from dispatcher.measures.catalogue.monetisation.take_rate import take_rate
from dispatcher.measures.measures import Measures
from dispatcher.measures.records.window import Window
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from office.reports.evidence import Collector
from office.reports.request import ReportKind, Request
from services.worker.host.responses import Recipient, finish
from tests.support.kit import MarketHarness, intervention, north, place_at
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, assign

OFFLINE = Command(pb.GoOfflineRequest(courier_id="bo"))
PAUSE, RESUME = (Command(pb.SetBreakRequest(courier_id="bo", on_break=on)) for on in (True, False))


def employing(wage: int = 3600, preset: str = "plain") -> MarketHarness:
    """Return a market that pays a cent a second."""
    chosen = policy.load(preset)
    chosen.employment.hourly_wage = wage
    return MarketHarness(chosen)


@pytest.mark.parametrize("preset", ["plain", "nyc-tlc", "prop22", "fairwork"])
@pytest.mark.parametrize("end", ["COMPLETED", "FAILED", "CANCELLED"])
def test_the_client_pays_the_same_and_the_courier_gets_only_wages_and_tips(preset, end) -> None:
    ledgers = []
    for harness in (employing(0, preset), employing(3600, preset)):
        harness.assign()
        harness.progress("ARRIVED")
        harness.wait(900)
        if end == "CANCELLED":
            harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
        else:
            harness.progress("PICKED_UP")
            harness.progress(end)
        if end == "COMPLETED":
            harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=50)))

        harness.do(OFFLINE)
        harness.wait(15 * 86_400)
        ledger, wrong = check_ledger(harness.log)
        assert not wrong
        ledgers.append(ledger)

    by_job, hourly = ledgers
    assert hourly.accounts["client"] == by_job.accounts["client"]
    assert hourly.lines == {"wages": 900} | ({"tip": 50} if end == "COMPLETED" else {})
    assert not any(event.offer_made.offer.pay.minor_units for event in harness.log)


def test_after_a_handover_a_courier_by_the_job_earns_the_same_however_the_other_is_paid() -> None:
    def earned(hourly: str) -> dict[str, int]:
        harness = MarketHarness()
        harness.do(Command(pb.SetProfileRequest(person_id=hourly, hourly_wage=3600), caller_id="olu"))
        harness.assign()
        harness.progress("PICKED_UP")
        harness.online("cy")
        agreed = {"courier_id": "cy", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "a call"}
        place = harness.job().stops[0].place
        harness.do(
            intervention(
                "hand_over_job", "job", operator_id="olu", reason="ill", assignment=agreed, handover_place=place
            )
        )
        for stop in harness.job().stops[1:]:
            harness.progress("COMPLETED", courier_id="cy", stop=stop.stop_id)
        ledger, wrong = check_ledger(harness.log)
        assert not wrong
        return ledger.workers

    usual = earned("nobody")
    assert (earned("bo"), earned("cy")) == ({"cy": usual["cy"]}, {"bo": usual["bo"]})


def test_a_break_keeps_the_load_and_is_unpaid_until_the_next_step() -> None:
    harness = employing()
    harness.assign()
    harness.wait(100)
    harness.progress("PICKED_UP")

    for _ in range(2):
        harness.do(PAUSE)
        harness.wait(3000)
    assert not queries.accepts_positions(harness.market, "bo")
    assert not queries.works_since(harness.market, "bo", harness.now)

    harness.progress("COMPLETED")
    assert [queries.works_since(harness.market, "bo", harness.now + later) for later in (-(10**9), 0)] == [False, True]

    harness.wait(200)
    shift = harness.do(OFFLINE)[-1].courier_offline.shift
    assert (shift.breaks.seconds, shift.gross_minor_units, shift.needs_check) == (6000, 300, False)
    assert not violations(harness.log)

    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    record = measures.records.couriers["bo"]
    assert (record.earned, record.time.online_us) == (300, 300_000_000)
    assert (sum(record.time.unpaid_s().values()), record.time.commanded_s()["false"]) == (0, 0)


def test_rounds_leave_out_a_courier_on_a_break() -> None:
    harness = employing()
    harness.online()
    harness.place()
    harness.round()
    harness.do(PAUSE)
    harness.round()
    assert harness.state() == "QUEUED"
    harness.do(RESUME)
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_courier_who_is_paid_by_the_job_records_no_breaks() -> None:
    harness = MarketHarness()
    harness.online()
    with pytest.raises(WrongState, match="go offline instead"):
        harness.do(PAUSE)


def test_the_notice_says_how_each_person_is_paid() -> None:
    harness = employing()
    harness.do(Command(pb.SetProfileRequest(person_id="cy", hourly_wage=0), caller_id="olu"))
    bo, cy = (" ".join(build_short_notice(queries.policy_for(harness.market, name))) for name in ("bo", "cy"))
    assert ["You earn $36.00 an hour" in text for text in (bo, cy)] == [True, False]
    assert ["each ride pays" in text for text in (bo, cy)] == [False, True]


def test_a_courier_by_the_job_learns_of_a_pay_cut_in_a_market_of_wages() -> None:
    harness = employing()
    harness.do(Command(pb.SetProfileRequest(person_id="cy", hourly_wage=0), caller_id="olu"))
    present, coming = (copy_message(queries.policy(harness.market)) for _ in range(2))
    coming.pays[0].per_km -= 1
    for name, is_concerned in {"bo": False, "cy": True}.items():
        _, new = find_changed_sentences(*(queries.policy_for(harness.market, name, one) for one in (present, coming)))
        assert bool(new) == is_concerned


@pytest.mark.parametrize("usual", [0, 3600])
@pytest.mark.parametrize("own", [0, 1500])
def test_the_full_notice_has_each_way_in_which_somebody_is_paid(usual, own) -> None:
    harness = employing(usual)
    collector = Collector(Request(kind=ReportKind.NOTICE))
    harness.do(Command(pb.SetProfileRequest(person_id="cy", hourly_wage=own), caller_id="olu"))
    for event in harness.log:
        collector.apply(event)
    evidence = collector.finish()
    text = " ".join(build_short_notice(evidence.policy, is_mixed=evidence.is_mixed))
    assert ("your timesheet" in text, "each ride pays" in text) == (bool(usual or own), not (usual and own))


@pytest.mark.parametrize("wage", [0, 3600])
def test_only_a_courier_by_the_job_sees_pay_in_jobs_changes_and_explanations(wage) -> None:
    harness = employing(wage)
    harness.assign()
    harness.do(
        Command(pb.QuoteChangeRequest(job_id="job", client_id="ann", dropoff=pb.Dropoff(place=place_at(north(3000)))))
    )
    harness.do(Command(pb.ChangeJobRequest(job_id="job", client_id="ann", change_id=harness.job().change.change_id)))
    finish(asked := copy_message(harness.job()), Recipient("courier", "bo", harness.market))
    harness.progress("PICKED_UP")
    harness.progress("COMPLETED")
    harness.do(OFFLINE)
    harness.do(Command(pb.SetProfileRequest(person_id="bo", hourly_wage=3600 - wage), caller_id="olu"))
    finish(ended := copy_message(harness.job()), Recipient("courier", "bo", harness.market))
    for pay in (asked.pay, asked.change.before.pay, asked.change.after.pay, ended.pay):
        assert (bool(pay.lines), bool(pay.total.minor_units), pay.total.currency_code) == (not wage, not wage, "USD")
    own = [
        (event, key.decision_id)
        for event in harness.log
        for key in find_decisions(event)
        if key.person_id == "bo" and key.job_id
    ]
    assert any("$" in explain(*one, "bo", queries.policy(harness.market)).sentence for one in own) == (not wage)


@pytest.mark.parametrize("wage", [0, 3600])
def test_a_reservation_of_an_absent_courier_has_the_terms_of_their_next_shift(wage) -> None:
    harness = employing(3600 - wage)
    harness.do(Command(pb.SetProfileRequest(person_id="cy", hourly_wage=1500), caller_id="olu"))
    harness.online("cy")
    harness.online()
    harness.do(OFFLINE)
    harness.do(Command(pb.SetProfileRequest(person_id="bo", hourly_wage=wage), caller_id="olu"))
    harness.place(pickup_after=timestamp(harness.now + HOUR_US))
    assign(harness, mode=AGREED)
    assert any(event.reservation_offered.offer.pay.minor_units for event in harness.log) == (not wage)


@pytest.mark.parametrize("days", [0, 7])
def test_measures_follow_a_corrected_shift_in_its_own_week(days) -> None:
    harness = employing()
    harness.online()
    harness.serve()
    harness.wait(7200)
    shift = harness.do(OFFLINE)[-1].courier_offline.shift
    harness.wait(days * 86_400)
    times = {"start_time": shift.start_time, "end_time": {"seconds": shift.start_time.seconds + 3600}}
    asked = pb.CorrectShiftRequest(courier_id="bo", shift_id=shift.shift_id, **times, **BY)
    harness.do(Command(CorrectShift(operator_id="olu", asked=asked, shifts=(shift,), until_us=harness.now)))
    reading = compute_reading(harness.log)
    record = reading.records.couriers["bo"]
    money = reading.records.money
    assert (record.totals().earned, record.totals().online_us) == (3600, HOUR_US)
    assert (record.this_week().earned, record.this_week().online_us) == ((0, 0) if days else (3600, HOUR_US))
    assert take_rate(reading)["all"] == pytest.approx(1 - 3600 / money.net_fares)


@pytest.mark.parametrize(("start_h", "end_h"), [(-3, -1), (-3, 1), (-5, 6), (2, 4)])
def test_a_corrected_night_shift_counts_on_each_side_of_the_end_of_a_week_or_window(start_h, end_h) -> None:
    harness = employing()
    midnight_us = compute_reading(harness.log).records.week_end_us
    harness.now = midnight_us - 3 * HOUR_US
    harness.online()
    harness.wait(9 * 3600)
    shift = harness.do(OFFLINE)[-1].courier_offline.shift

    start, end = (timestamp(midnight_us + hours * HOUR_US) for hours in (start_h, end_h))
    asked = pb.CorrectShiftRequest(courier_id="bo", shift_id=shift.shift_id, start_time=start, end_time=end, **BY)
    harness.do(Command(CorrectShift(operator_id="olu", asked=asked, shifts=(shift,), until_us=harness.now)))

    windows = (Window(0, midnight_us), Window(midnight_us), Window())
    sunday, monday, both = (compute_reading(harness.log, window).records.couriers["bo"] for window in windows)
    sunday_h = sum(hour < 0 for hour in range(start_h, end_h))
    monday_h = end_h - start_h - sunday_h
    for work, hours in ((sunday.totals(), sunday_h), (monday.totals(), monday_h), (both.this_week(), monday_h)):
        assert (work.earned, work.online_us) == (3600 * hours, HOUR_US * hours)


@pytest.mark.parametrize(("couriers", "share"), [(9, None), (10, 0.9)])
def test_a_measure_has_the_share_of_couriers_who_are_paid_by_the_hour(couriers, share) -> None:
    harness = employing()
    harness.do(Command(pb.SetProfileRequest(person_id="courier-0", hourly_wage=0), caller_id="olu"))
    for number in range(couriers):
        harness.online(f"courier-{number}")
    harness.wait(60)
    harness.place()
    assert paid_by_hour(compute_reading(harness.log)) == share


@pytest.mark.parametrize(
    ("start_h", "end_h", "more", "message"),
    [
        (-30, -1, {}, "must be in the 24 hours after the start"),
        (3, 5, {}, "must be in the past"),
        (-3, -2, {"breaks": duration(2 * HOUR_US)}, "must not be longer than the shift"),
        (-1, 1, {}, "overlaps the shift"),
        (-3, -2, {"shift_id": 999}, "999"),
    ],
)
def test_an_impossible_shift_is_rejected(start_h, end_h, more, message) -> None:
    harness = employing()
    start, end = (timestamp(harness.now + hours * HOUR_US) for hours in (start_h, end_h))
    harness.online()
    harness.wait(2 * 3600)
    shift = harness.do(OFFLINE)[-1].courier_offline.shift

    asked = pb.CorrectShiftRequest(courier_id="bo", start_time=start, end_time=end, **more, **BY)
    with pytest.raises(DispatchError, match=message):
        harness.do(Command(CorrectShift(operator_id="olu", asked=asked, shifts=(shift,), until_us=harness.now)))
