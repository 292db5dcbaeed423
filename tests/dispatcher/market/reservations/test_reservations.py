"""Couriers reserve scheduled jobs ahead of time, confirm them, and others get them if that fails."""

from datetime import UTC

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import NotYours, PolicyError, WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.explain import sentences
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.privacy import redact_job_for_client
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.explain.timeline.subjects import get_history_job_ids
from dispatcher.languages import ENGLISH
from dispatcher.market import PositionDelta, queries
from dispatcher.measures.catalogue.automation.decisions import offer_has_reason
from dispatcher.measures.catalogue.governmentality.offer_terms import is_complete
from gig.v1 import pb
from tests.support.kit import HERE, THERE, MarketHarness, place_at
from tests.support.logs import violations
from tests.support.market.scheduling import (
    HOUR,
    MINUTE,
    confirm,
    reservation_state,
    reserved,
    scheduled,
    scheduling,
    until_pickup,
)

FAR = (40.95, -73.70)
BEYOND = (40.80, -73.93)


def begin_shift(harness: MarketHarness, end_us: int) -> None:
    car = pb.CourierProfile(vehicle_type="VEHICLE_TYPE_CAR")
    online = pb.GoOnline(profile=car, position=place_at(HERE).position, shift_end=timestamp(end_us))
    harness.do(Command(pb.GoOnlineRequest(courier_id="bo", online=online)))


def kinds(events: list[pb.Event]) -> list[str]:
    return [body_of(event) for event in events]


def test_a_confirmed_job_becomes_the_courier_s_next_job_in_time():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    assert (harness.state(), reservation_state(harness)) == ("SCHEDULED", "AGREED")
    assert "confirmation_requested" in kinds(until_pickup(harness, HOUR))
    confirm(harness)
    until_pickup(harness, 15 * MINUTE)
    assert harness.courier_state() == "FREE"
    until_pickup(harness, 10 * MINUTE)
    assert (harness.state(), harness.job().courier_id, harness.courier_state()) == ("ASSIGNED", "bo", "TO_PICKUP")
    assert timestamp_us(harness.job().announced_pickup_time) >= timestamp_us(harness.job().stops[0].after)


def test_the_timeline_names_the_reservation_as_the_reason_for_the_offer():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    until_pickup(harness, HOUR)
    confirm(harness)
    (made,) = [one for one in until_pickup(harness, 10 * MINUTE) if one.HasField("offer_made")]
    assert build_timeline_entry(made, Narrator(harness.market)).sentence.endswith(". The courier had reserved the job.")


def test_the_offer_ahead_of_time_is_complete_and_leaves_time_to_answer():
    harness = MarketHarness(scheduling('time_to_answer = "1800s"'))
    harness.online()
    harness.online("cy", at=THERE)
    job = scheduled(harness)
    harness.wait(0)
    (offer,) = queries.reservation_offers(harness.market, "bo")
    assert offer.pay == job.pay.total
    assert offer.jobs[0].pickup_after == job.stops[0].after
    assert timestamp_us(offer.expire_time) == harness.now + 1800 * SECOND
    assert offer.plan[0].expected_time == job.stops[0].after
    assert [other.courier_id for other in offer.reason.alternatives] == ["cy"]
    assert harness.courier_state() == "FREE"


def test_the_next_courier_gets_the_offer_if_one_declines_or_does_not_answer():
    harness = MarketHarness(scheduling())
    for courier_id in ("bo", "cy", "di"):
        harness.online(courier_id)
    job = scheduled(harness)
    asked = []
    harness.wait(0)
    asked.append(job.reservation.courier_id)
    harness.answer(job.reservation.offer_id, asked[0], accept=False)
    harness.wait(0)
    asked.append(job.reservation.courier_id)
    harness.wait(10 * MINUTE)
    harness.wait(0)
    asked.append(job.reservation.courier_id)
    assert sorted(asked) == ["bo", "cy", "di"]


def test_a_job_that_nobody_confirms_goes_to_somebody_else_in_time():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.online("cy")
    (ended,) = [one for one in until_pickup(harness, 40 * MINUTE) if one.HasField("reservation_ended")]
    assert ended.reservation_ended.cause == pb.RESERVATION_END_NOT_CONFIRMED
    until_pickup(harness, 10 * MINUTE)
    harness.round()
    assert (harness.state(), harness.job().courier_id) == ("OFFERED", "cy")


def test_giving_a_job_back_has_no_consequence_for_the_courier():
    harness = MarketHarness(scheduling())
    harness.online()
    job = reserved(harness)
    account = queries.account(harness.market, "bo")
    harness.do(Command(pb.GiveBackReservationRequest(courier_id="bo", job_id="job", reason="holiday")))
    assert queries.account(harness.market, "bo") == account
    assert (harness.state(), reservation_state(harness)) == ("SCHEDULED", "OPEN")
    harness.online("cy")
    harness.wait(0)
    assert job.reservation.courier_id == "cy"


def test_a_courier_who_goes_offline_after_confirming_loses_the_job():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    until_pickup(harness, HOUR)
    confirm(harness)
    events = harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert kinds(events) == ["reservation_ended", "courier_offline"]
    assert reservation_state(harness) == "OPEN"


@pytest.mark.parametrize(
    ("rest_s", "more", "state"),
    [
        (0, "", "OFFERED"),
        (1, "", "OPEN"),
        (8 * HOUR - 1, "", "OPEN"),
        (8 * HOUR, "", "OFFERED"),
        (8 * HOUR, 'confirm_before = "32400s"', "OPEN"),
    ],
)
def test_a_job_is_offered_within_the_shift_or_a_rest_after_it(rest_s: int, more: str, state: str):
    harness = MarketHarness(scheduling(more))
    begin_shift(harness, harness.now + (12 * HOUR - rest_s) * SECOND)
    scheduled(harness)
    harness.wait(0)
    assert reservation_state(harness) == state


def test_a_courier_reserves_a_job_tonight_and_does_it_in_the_shift_of_tomorrow():
    harness = MarketHarness(scheduling())
    begin_shift(harness, harness.now + HOUR * SECOND)
    job = reserved(harness)
    assert timestamp_us(job.reservation.next_time) == timestamp_us(job.stops[0].after) - HOUR * SECOND
    harness.wait(HOUR)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    until_pickup(harness, HOUR)
    begin_shift(harness, harness.now + 8 * HOUR * SECOND)
    confirm(harness)
    until_pickup(harness, 0)
    assert harness.state("job") == "ASSIGNED"


def test_a_courier_whose_shift_ends_before_the_pickup_can_confirm_with_a_longer_one():
    harness = MarketHarness(scheduling())
    harness.online()
    pickup_us = timestamp_us(reserved(harness).stops[0].after)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    until_pickup(harness, HOUR)
    begin_shift(harness, pickup_us - SECOND)
    with pytest.raises(WrongState, match="your shift ends before the pickup"):
        confirm(harness)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    begin_shift(harness, pickup_us + HOUR * SECOND)
    confirm(harness)
    until_pickup(harness, 0)
    assert harness.state("job") == "ASSIGNED"


def test_a_courier_who_is_too_far_away_loses_the_job_while_others_can_still_come():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    until_pickup(harness, 55 * MINUTE)
    harness.online(at=(41.6, -73.0))
    confirm(harness)
    (ended,) = [one for one in harness.wait(0) if one.HasField("reservation_ended")]
    assert ended.reservation_ended.cause == pb.RESERVATION_END_TOO_FAR
    assert ended.reservation_ended.late_by.seconds > 0


def test_couriers_get_no_job_that_makes_them_late_for_a_reserved_one():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    until_pickup(harness, HOUR)
    confirm(harness)
    until_pickup(harness, 20 * MINUTE)
    harness.place("long", dropoff=FAR)
    harness.round()
    assert harness.state("long") == "QUEUED"
    wait = harness.market.explain_wait("long", PositionDelta.none(), harness.now)
    assert "would be late for a reserved or planned job" in wait.sentence
    harness.place("short", pickup=HERE, dropoff=(40.7505, -73.9805))
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert offer.jobs[0].job_id == "short"
    assert offer.reserved_pickup_time == harness.job().stops[0].after
    assert "You'll still be on time for your reserved job" in sentences.explain_offer(offer, ENGLISH.in_zone(UTC))


def test_nobody_reserves_two_jobs_that_overlap():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    scheduled(harness, "second", 12 * HOUR + 5 * MINUTE)
    events = harness.wait(0)
    assert [one.scheduling_postponed.because for one in events] == [pb.POSTPONED_BECAUSE_NO_COURIER]
    scheduled(harness, "third", 15 * HOUR)
    harness.wait(0)
    assert reservation_state(harness, "third") == "OFFERED"


def test_cancelling_a_job_ends_its_reservation():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    assert kinds(harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))) == [
        "reservation_ended",
        "job_cancelled",
    ]
    assert not queries.reserved_jobs(harness.market, "bo")


def test_a_job_that_changes_can_be_reserved_again_with_its_new_terms():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.do(
        Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=pb.Dropoff(place=place_at(BEYOND))))
    )
    change_id = harness.job().change.change_id
    events = harness.do(Command(pb.ChangeJobRequest(client_id="ann", job_id="job", change_id=change_id)))
    assert kinds(events)[-2:] == ["reservation_ended", "stop_changed"]
    assert not queries.reserved_jobs(harness.market, "bo")
    harness.wait(0)
    (offer,) = queries.reservation_offers(harness.market, "bo")
    assert offer.jobs[0].pay == harness.job().pay


def test_only_the_courier_who_has_reserved_a_job_can_confirm_it_and_only_when_asked():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.online("cy")
    with pytest.raises(NotYours):
        confirm(harness, "cy")
    with pytest.raises(WrongState, match="too early"):
        confirm(harness)
    until_pickup(harness, HOUR)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    with pytest.raises(WrongState, match="go online before you confirm"):
        confirm(harness)


def test_a_courier_gives_reserved_jobs_back_before_their_data_is_erased():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    with pytest.raises(WrongState, match="give it back first"):
        queries.check_erasable(harness.market, "bo")


def test_an_operator_reads_the_whole_story_of_a_reserved_job():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.online("cy")
    until_pickup(harness, 40 * MINUTE)
    story = " ".join(
        build_timeline_entry(event, Narrator(harness.market)).sentence
        for event in harness.log
        if "job" in get_history_job_ids(event, body_of(event))
    )
    assert "Courier bo has until" in story
    assert "to reserve the job for" in story
    assert "Courier bo reserved the job. Courier bo was asked to confirm by" in story
    assert "Courier bo's reservation ended because the courier didn't confirm in time." in story


def test_the_log_check_finds_a_job_that_two_couriers_have_reserved():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    twice = pb.Event(sequence=len(harness.log) + 1, time=harness.log[-1].time)
    twice.reservation_answered.CopyFrom(harness.log[-1].reservation_answered)
    twice.reservation_answered.courier_id = "cy"
    assert violations(harness.log) == []
    assert "courier bo has already reserved job job" in violations([*harness.log, twice])[0]


def test_every_decision_about_a_reserved_job_holds_its_reason():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    until_pickup(harness, HOUR)
    confirm(harness)
    until_pickup(harness, 10 * MINUTE)
    for event in harness.log:
        for key in find_decisions(event):
            assert explain(event, key.decision_id, key.person_id, pb.Policy()).sentence
    offers = [event.offer_made.offer for event in harness.log if event.HasField("offer_made")]
    assert [offer_has_reason(offer) and is_complete(offer) for offer in offers] == [True]
    (job,) = (job for event in harness.log for job in event.reservation_offered.offer.jobs)
    assert job.destination_area.endswith("the pickup")


def test_the_courier_learns_why_the_market_gave_the_job_to_others():
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    (ended,) = [one for one in until_pickup(harness, 40 * MINUTE) if one.HasField("reservation_ended")]
    decision = explain(ended, ended.reservation_ended.decision_id, "bo", pb.Policy())
    assert "because you didn't confirm it in time. This doesn't affect you in any other way." in decision.sentence


def test_clients_see_that_a_courier_has_agreed_but_not_who():
    harness = MarketHarness(scheduling())
    harness.online()
    job = scheduled(harness)
    harness.wait(0)
    assert not seen_by_client(job).HasField("reservation")
    harness.answer(job.reservation.offer_id)
    assert seen_by_client(job).reservation == pb.Reservation(state=pb.RESERVATION_STATE_AGREED)


def seen_by_client(job: pb.Job) -> pb.Job:
    response = pb.GetJobResponse(job=job)
    redact_job_for_client(response.job)
    return response.job


def body_of(event: pb.Event) -> str:
    return str(event.WhichOneof("body"))


def test_without_the_policy_scheduled_jobs_only_join_the_queue():
    harness = MarketHarness()
    harness.online()
    job = scheduled(harness)
    assert not job.HasField("reservation")
    assert kinds(until_pickup(harness, 10 * MINUTE)) == ["job_queued"]


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ('offer_ahead = "3600s"', "offer_ahead"),
        ('offer_ahead = "86400s"\nconfirm_before = "1200s"', "confirm_before"),
    ],
)
def test_a_policy_with_times_that_do_not_fit_is_refused(text: str, field: str):
    with pytest.raises(PolicyError, match=f"matching.scheduling.{field}"):
        policy.parse(f'extends = "plain"\n[matching.scheduling]\n{text}', "test")


def publish(harness: MarketHarness, chosen: pb.Policy) -> None:
    """Publish a policy, and wait until it is in force."""
    (event,) = harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))
    if event.HasField("policy_announced"):
        harness.wait((timestamp_us(event.policy_announced.effective_time) - harness.now) / SECOND)


def test_a_job_is_offered_ahead_by_a_policy_that_comes_after_it():
    harness = MarketHarness()
    harness.online()
    scheduled(harness)
    publish(harness, scheduling())
    harness.wait(0)
    assert reservation_state(harness) == "OFFERED"


def test_a_job_waits_for_the_queue_if_offers_ahead_are_switched_off():
    harness = MarketHarness(scheduling())
    harness.online()
    scheduled(harness, in_s=30 * HOUR)
    publish(harness, policy.load("plain"))
    assert not harness.job().HasField("reservation")
    assert kinds(until_pickup(harness, 10 * MINUTE)) == ["job_queued"]


def test_an_open_offer_keeps_its_times_if_offers_ahead_are_switched_off():
    harness = MarketHarness(scheduling())
    harness.online()
    job = scheduled(harness)
    harness.wait(0)
    publish(harness, policy.load("plain"))
    harness.answer(job.reservation.offer_id)
    until_pickup(harness, 45 * MINUTE)
    confirm(harness)
    until_pickup(harness, 10 * MINUTE)
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "bo")
