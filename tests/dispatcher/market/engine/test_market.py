"""Commands on one market: jobs, offers, shifts, cancellations, ratings and policies."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, NotFound, NotYours, RequestReused, WrongState
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.languages.reasons import format_record_reason
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.floors import shift_floor
from tests.support.kit import HERE, THERE, MarketHarness, call_by, spec
from tests.support.policies import steady_policy

FAR = (41.5, -73.0)


def test_a_job_goes_from_request_to_paid_completion() -> None:
    harness = MarketHarness()
    harness.assign()
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.now += 60 * SECOND
        harness.progress(step)
    assert harness.state() == "COMPLETED"
    assert harness.courier_state() == "FREE"
    postings = harness.log[-1].job_completed.postings
    assert sum(leg.minor_units for leg in postings.legs) == 0
    assert queries.courier(harness.market, "bo").shift_pay_minor_units == harness.job().pay.total.minor_units > 0


def test_an_offer_is_complete_and_has_a_reason() -> None:
    harness = MarketHarness()
    harness.online("bo", HERE)
    harness.online("cy", THERE)
    harness.online("far", FAR)
    harness.online("walker", HERE, vehicle_type=pb.VEHICLE_TYPE_FOOT)
    harness.place()

    _, made = harness.round()

    offer = made.offer_made.offer
    assert offer.courier_id == "bo"
    (job,) = offer.jobs
    assert offer.pay.minor_units == job.pay.total.minor_units == sum(line.minor_units for line in job.pay.lines) > 0
    assert job.trip_distance_metres > 0
    assert job.trip_duration.seconds > 0
    assert job.destination_area
    assert [stop.purpose for stop in offer.plan] == [pb.STOP_PURPOSE_PICKUP, pb.STOP_PURPOSE_DROPOFF]
    assert offer.make_time.seconds <= offer.plan[0].expected_time.seconds < offer.plan[1].expected_time.seconds
    assert offer.policy_version == 1
    assert offer.expire_time.seconds - offer.make_time.seconds == 20

    assert sum(term.cost for term in offer.reason.terms) == offer.reason.cost
    assert [other.courier_id for other in offer.reason.alternatives] == ["cy"]
    removed = {count.gate: count.removed for count in offer.reason.gates}
    assert removed == {2: 1, 4: 1}  # the courier on foot has no seat, and the other one is too far away
    assert offer.reason.couriers_considered == 4
    assert offer.reason.couriers_eligible == 2


def test_an_offer_does_not_contain_the_exact_dropoff() -> None:
    harness = MarketHarness()
    harness.online()
    door = (THERE[0] + 0.000123, THERE[1] - 0.000456)
    harness.place(dropoff=door)
    offer = harness.round()[1].offer_made.offer
    assert not any(str(degrees)[:7] in str(offer) for degrees in door)


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda harness, _offer: harness.wait(21), "OFFER_TIMED_OUT"),
        (lambda harness, offer: harness.answer(offer), "OFFER_ACCEPTED"),
        (lambda harness, offer: harness.answer(offer, accept=False), "OFFER_DECLINED"),
        (
            lambda harness, _offer: harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann"))),
            "OFFER_WITHDRAWN",
        ),
    ],
    ids=["late", "double", "after a decline", "after the client cancelled"],
)
def test_an_acceptance_after_a_withdrawal_is_refused_with_the_reason(spoil, reason) -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    offer_id = harness.round()[1].offer_made.offer.offer_id
    spoil(harness, offer_id)
    with pytest.raises(WrongState) as refused:
        harness.answer(offer_id)
    assert refused.value.reason == reason


def test_an_acceptance_after_the_deadline_is_refused_even_before_the_timeout_is_logged() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    offer_id = harness.round()[1].offer_made.offer.offer_id
    harness.now += 20 * SECOND
    with pytest.raises(WrongState) as refused:
        harness.answer(offer_id)
    assert refused.value.reason == "OFFER_TIMED_OUT"


def test_an_answer_is_not_late_for_the_time_that_it_waited_unread() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    offer_id = harness.round()[1].offer_made.offer.offer_id
    request = pb.AnswerOfferRequest(courier_id="bo", answer={"offer_id": offer_id, "answer": pb.ANSWER_ACCEPT})
    harness.now += 25 * SECOND

    with pytest.raises(WrongState, match="expired"):
        harness.do(Command(request, unread_us=5 * SECOND))
    harness.do(Command(request, unread_us=6 * SECOND))
    assert queries.jobs(harness.market)["job"].courier_id == "bo"


def test_another_courier_cannot_accept_an_offer() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.online("cy", THERE)
    harness.place()
    offer_id = harness.round()[1].offer_made.offer.offer_id
    with pytest.raises(NotYours):
        harness.answer(offer_id, "cy")


def test_declining_has_no_consequences_and_the_job_goes_to_another_courier() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.online("cy", THERE)
    harness.place()
    harness.answer(harness.round()[1].offer_made.offer.offer_id, accept=False)
    assert harness.round()[1].offer_made.offer.courier_id == "cy"
    assert harness.courier_state("bo") == "FREE"


def test_a_declined_job_is_offered_again_after_the_policys_wait() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.answer(harness.round()[1].offer_made.offer.offer_id, accept=False)
    assert len(harness.round()) == 1
    harness.wait(301)
    assert harness.round()[1].offer_made.offer.courier_id == "bo"


def test_going_offline_before_the_pickup_returns_the_job_to_the_queue() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert harness.state() == "QUEUED"
    assert harness.courier_state() == "OFFLINE"


def test_going_offline_after_the_pickup_ends_the_shift_with_the_job() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("PICKED_UP")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert harness.state() == "PICKED_UP"
    assert queries.courier(harness.market, "bo").closing
    harness.progress("COMPLETED")
    assert harness.state() == "COMPLETED"
    assert harness.courier_state() == "OFFLINE"


def test_a_job_that_is_given_up_returns_to_the_queue_or_fails_after_the_pickup() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.progress("FAILED")
    assert harness.state() == "QUEUED"
    harness.wait(301)
    harness.answer(harness.round()[1].offer_made.offer.offer_id)
    harness.progress("PICKED_UP")
    harness.progress("FAILED")
    assert harness.state() == "FAILED"
    legs = harness.log[-1].job_failed.postings.legs
    assert sum(leg.minor_units for leg in legs) == 0
    assert all(leg.account != pb.ACCOUNT_CLIENT for leg in legs)
    assert queries.courier(harness.market, "bo").shift_pay_minor_units > 0


def test_a_job_without_a_courier_expires_after_the_policys_wait() -> None:
    harness = MarketHarness()
    harness.place()
    harness.wait(1199)
    assert harness.state() == "QUEUED"
    harness.wait(1)
    assert harness.state() == "EXPIRED"


def test_a_scheduled_job_joins_the_queue_at_its_lead_time() -> None:
    harness = MarketHarness()
    harness.place(pickup_after=timestamp(harness.now + 3600 * SECOND))
    assert harness.state() == "SCHEDULED"
    harness.wait(3000 - 1)
    assert harness.state() == "SCHEDULED"
    harness.wait(1)
    assert harness.state() == "QUEUED"


def test_a_quote_holds_its_price_and_then_expires() -> None:
    harness = MarketHarness()
    trip = spec(dropoff=(40.80, -73.95))
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=trip), item_id="q1"))
    quoted = harness.job("q1").fare.total.minor_units
    dearer = steady_policy()
    dearer.fares[0].base += 1000
    harness.do(Command(pb.SetPolicyRequest(policy=dearer, operator_id="op")))
    harness.do(Command(pb.PlaceJobRequest(quote_id="q1", client_id="ann")))
    assert harness.job("q1").fare.total.minor_units == quoted
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=trip), item_id="q2"))
    assert harness.job("q2").fare.total.minor_units == quoted + 1000
    harness.now += 300 * SECOND
    with pytest.raises(WrongState) as refused:
        harness.do(Command(pb.PlaceJobRequest(quote_id="q2", client_id="ann")))
    assert refused.value.reason == "QUOTE_EXPIRED"


@pytest.mark.parametrize(("within_s", "valid_s"), [(1, 1), (299, 299), (300, 300), (600, 300), (None, 300)])
def test_a_quote_expires_no_later_than_the_arrival_that_it_asks_for(within_s: int | None, valid_s: int) -> None:
    harness = MarketHarness()
    more = {} if within_s is None else {"dropoff_before": timestamp(harness.now + within_s * SECOND)}
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(**more)), item_id="q"))
    assert timestamp_us(harness.job("q").quote_expire_time) == harness.now + valid_s * SECOND


def test_a_late_cancellation_pays_the_courier_and_an_early_one_is_free() -> None:
    early = MarketHarness()
    late = MarketHarness()
    for harness, wait in ((early, 60), (late, 121)):
        harness.assign()
        harness.wait(wait)
        harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
        assert harness.courier_state() == "FREE"
    assert not early.log[-1].job_cancelled.postings.legs
    assert queries.courier(late.market, "bo").shift_pay_minor_units == 500


def test_a_pay_floor_raises_the_pay_of_a_shift_and_shows_the_calculation() -> None:
    chosen = steady_policy()
    chosen.floors.append(shift_floor(2100))
    harness = MarketHarness(chosen)
    harness.online()
    harness.wait(3600)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    top_up = harness.log[-1].courier_offline.top_up
    assert top_up.minor_units == 2100
    assert format_record_reason(top_up) == "hourly guarantee: $21.00/h × 1 h online − $0.00 earned"


def test_a_repeated_request_changes_nothing_and_a_reused_id_is_refused() -> None:
    harness = MarketHarness()
    request = call_by("ann", "1", 11)
    harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job", request_key=request))
    assert (
        harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="other", request_key=request))
        == []
    )
    assert harness.market.find_subject(request) == "job"
    with pytest.raises(RequestReused):
        harness.do(
            Command(
                pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job", request_key=call_by("ann", "1", 12)
            )
        )


def test_ended_jobs_leave_memory_after_the_policys_time() -> None:
    harness = MarketHarness()
    harness.do(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="job", request_key=call_by("ann", "1"))
    )
    call = call_by("ann", "1")
    assert harness.market.find_subject(call) == "job"
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    harness.now += 3601 * SECOND
    harness.place("next")
    assert "job" not in queries.jobs(harness.market)
    assert harness.market.find_subject(call) == "job"
    harness.now += 24 * 3600 * SECOND
    harness.place("next-day")
    assert harness.market.find_subject(call) is None


def test_client_and_courier_can_rate_a_job_once_each() -> None:
    harness = MarketHarness()
    harness.assign()
    for step in ("PICKED_UP", "COMPLETED"):
        harness.progress(step)

    def rate(rater_id: str, rater: str) -> None:
        harness.do(Command(pb.RateJobRequest(job_id="job", rater=rater, rater_id=rater_id, stars=4)))

    rate("ann", "ACTOR_CLIENT")
    rate("bo", "ACTOR_COURIER")
    assert queries.rating_book(harness.market, "bo").rated["bo"].ratings == 1
    with pytest.raises(WrongState, match="already rated this job"):
        rate("ann", "ACTOR_CLIENT")
    with pytest.raises(NotYours):
        rate("eve", "ACTOR_CLIENT")


@pytest.mark.parametrize(
    ("command", "error"),
    [
        (Command(pb.CancelJobRequest(job_id="none", client_id="ann")), NotFound),
        (Command(pb.CancelJobRequest(job_id="job", client_id="eve")), NotYours),
        (Command(pb.GoOfflineRequest(courier_id="none")), NotFound),
        (Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")), WrongState),
        (Command(pb.SetZonesRequest(geojson="{", operator_id="op")), InvalidField),
    ],
)
def test_an_invalid_command_is_refused_without_a_change(command, error) -> None:
    harness = MarketHarness()
    harness.place()
    before = harness.market.snapshot().SerializeToString(deterministic=True)
    with pytest.raises(error):
        harness.do(command)
    assert harness.market.snapshot().SerializeToString(deterministic=True) == before


def test_the_error_for_a_pickup_in_the_past_names_the_field() -> None:
    harness = MarketHarness()
    with pytest.raises(InvalidField) as refused:
        harness.place(pickup_after=timestamp(harness.now - 3600 * SECOND))
    assert refused.value.field == "spec.pickup_after"


def test_a_courier_without_the_skill_gets_no_offer() -> None:
    harness = MarketHarness()
    harness.online("bo", HERE)
    harness.online("cy", THERE, skills=["wheelchair", "night"])
    harness.place(skills=["wheelchair"])
    assert harness.round()[1].offer_made.offer.courier_id == "cy"


def test_a_courier_comes_online_once_and_keeps_the_number() -> None:
    harness = MarketHarness()
    harness.online()
    with pytest.raises(WrongState):
        harness.online()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.online("cy")
    harness.online("bo")
    assert queries.courier_numbers(harness.market, ["bo", "cy"]).tolist() == [1, 2]


def test_a_stale_pair_makes_no_offer() -> None:
    from dispatcher.market import PositionDelta
    from matching.solve.round import solve

    harness = MarketHarness()
    harness.online()
    harness.place()
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    events = harness.market.settle(opened, solve(opened.problem), harness.now)
    assert [event.WhichOneof("body") for event in events] == ["round_settled"]
    assert events[0].round_settled.overtaken == 1


# For each step that a courier can report: the steps before it, and the state of the job after it.
REPORTED = {
    "ARRIVED": ((), "AT_PICKUP"),
    "PICKED_UP": (("ARRIVED",), "PICKED_UP"),
    "ARRIVED_AT_DROPOFF": (("ARRIVED", "PICKED_UP"), "PICKED_UP"),
    "COMPLETED": (("ARRIVED", "PICKED_UP"), "COMPLETED"),
    "FAILED": (("ARRIVED", "PICKED_UP"), "FAILED"),
    "NO_SHOW": (("ARRIVED",), "CANCELLED"),
}


def test_each_reported_step_advances_the_job() -> None:
    names = {name.removeprefix("PROGRESS_STEP_") for name in pb.ProgressStep.keys()}  # noqa: SIM118 - an enum
    # The steps after a failed stop are in test_after_nobody_there.py.
    assert names - {"UNSPECIFIED", "TRY_AGAIN", "RETURN"} == REPORTED.keys()
    for step, (before, after) in REPORTED.items():
        harness = MarketHarness()
        harness.assign()
        for earlier in before:
            harness.progress(earlier)
        harness.wait(900)
        harness.progress(step)
        assert harness.state() == after, step


def test_a_policy_with_a_notice_period_takes_effect_at_its_time() -> None:
    chosen = steady_policy("colorado")
    harness = MarketHarness(chosen)
    tomorrow = harness.now + 86_400_000_000
    early = Command(
        pb.SetPolicyRequest(policy=steady_policy("fairwork"), operator_id="olu", effective_time=timestamp(tomorrow))
    )
    with pytest.raises(InvalidField, match="at least 14 d from now"):
        harness.do(early)
    with pytest.raises(InvalidField, match="past"):
        harness.do(
            Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu", effective_time=timestamp(harness.now - 1)))
        )
    harness.do(Command(pb.SetPolicyRequest(policy=steady_policy("fairwork"), operator_id="olu")))
    announced = queries.announced_policy(harness.market)
    assert announced.policy.name == "fairwork"
    harness.wait(14 * 86_400 - 1)
    assert queries.policy(harness.market).name == "colorado"
    harness.wait(1)
    assert (queries.policy(harness.market).name, queries.policy(harness.market).version) == ("fairwork", 2)
    assert queries.announced_policy(harness.market) is None
