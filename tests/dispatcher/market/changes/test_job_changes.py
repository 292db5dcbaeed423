"""A client changes a placed job: at a known price, and with the courier's consent if it affects the work."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.privacy import redact_job_for_courier
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.privacy.erasure import redact
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, get_open_stop_keys, to_stop_key
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import HERE, THERE, MarketHarness, Phone, place_at, stop
from tests.support.logs import violations
from tests.support.market.changes import (
    ACCEPT,
    DECLINE,
    ELSEWHERE,
    FAR,
    FIRST,
    NEXT_DOOR,
    accept,
    answer,
    dropoff,
    move_stop,
    quote,
    riding,
    state_of,
)
from tests.support.market.offers import EAST, NEAR_EAST, NEAR_WEST, WEST, sharing
from tests.support.market.plans import checked_plan
from tests.support.policies import steady_policy
from tests.support.zones import collection, square


def without_change(job: pb.Job) -> pb.Job:
    rest = pb.Job()
    rest.CopyFrom(job)
    for name in ("change", "sequence"):
        rest.ClearField(name)
    return rest


def plan(harness: MarketHarness) -> list[tuple[str, int, int]]:
    return [(one.job_id, one.purpose, one.stop_id) for one in queries.courier(harness.market, "bo").plan]


# --- before a courier has accepted


def test_a_quote_shows_the_new_price_and_changes_nothing() -> None:
    harness = MarketHarness()
    before = without_change(harness.place())
    change = quote(harness, [stop(FIRST)], dropoff(ELSEWHERE))
    assert without_change(harness.job()) == before
    assert change.after.fare.total.minor_units == sum(line.minor_units for line in change.after.fare.lines)
    assert change.fare_difference_minor_units == change.after.fare.total.minor_units - before.fare.total.minor_units > 0
    assert change.pay_difference_minor_units == change.after.pay.total.minor_units - before.pay.total.minor_units > 0
    assert change.after.trip_distance_metres > before.trip_distance_metres
    assert not change.needs_answer


def test_a_waiting_job_changes_at_once_at_the_quoted_price() -> None:
    harness = MarketHarness()
    harness.place()
    change = quote(harness, [stop(FIRST)], dropoff(ELSEWHERE))
    job = accept(harness, change)
    assert state_of(job) == "MADE"
    assert (job.fare, job.pay, job.trip_distance_metres) == (
        change.after.fare,
        change.after.pay,
        change.after.trip_distance_metres,
    )
    same = MarketHarness().place(stops=[stop(FIRST)], dropoff=ELSEWHERE)
    assert (job.fare, job.trip_duration, list(job.stops)) == (same.fare, same.trip_duration, list(same.stops))


def test_an_open_offer_with_the_old_terms_is_withdrawn() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    accept(harness, quote(harness, to=dropoff(ELSEWHERE)))
    assert (harness.state(), harness.courier_state()) == ("QUEUED", "FREE")
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert offer.pay == harness.job().pay.total


def test_a_quote_is_valid_until_it_expires_or_another_one_replaces_it() -> None:
    harness = MarketHarness()
    harness.place()
    first = quote(harness, to=dropoff(ELSEWHERE))
    second = quote(harness, to=dropoff(FIRST))
    with pytest.raises(NotFound, match="a newer one has replaced it"):
        accept(harness, first)
    harness.now = timestamp_us(second.expire_time)
    with pytest.raises(WrongState, match="this price has expired"):
        accept(harness, second)


def test_only_the_client_can_change_a_job() -> None:
    harness = MarketHarness()
    harness.place()
    with pytest.raises(NotYours):
        quote(harness, [stop(FIRST)], client_id="eve")
    change = quote(harness, [stop(FIRST)])
    with pytest.raises(NotYours):
        accept(harness, change, client_id="eve")


@pytest.mark.parametrize(
    ("stops", "to", "field"),
    [
        ([], None, "stops"),
        ([stop(FIRST)] * 9, None, "stops.stops"),
        ([stop((-40.0, 100.0))], None, "dropoff.place.position"),
        ([stop(FIRST, before=timestamp(1_600_000_000 * SECOND))], None, "stops.stops[0].before"),
        ([stop(FIRST, unloaded=pb.Load(persons=2))], None, "stops.stops[0].unloaded.persons"),
        (None, dropoff(THERE, before=timestamp(1_600_000_000 * SECOND)), "dropoff.before"),
    ],
)
def test_an_impossible_change_is_refused_with_its_field(stops, to, field) -> None:
    harness = MarketHarness()
    harness.place()
    with pytest.raises(InvalidField) as refused:
        quote(harness, stops, to)
    assert refused.value.field == field


# --- with a courier


def test_the_courier_sees_the_new_pay_and_agrees_before_the_work_changes() -> None:
    harness = riding()
    before = without_change(harness.job())

    change = quote(harness, [stop(FIRST)], dropoff(ELSEWHERE))
    assert change.needs_answer

    asked = accept(harness, change)
    assert state_of(asked) == "ASKED"
    assert without_change(asked) == before
    assert (asked.change.courier_id, asked.change.before.pay, asked.change.after.pay) == (
        "bo",
        before.pay,
        change.after.pay,
    )
    assert timestamp_us(asked.change.expire_time) == harness.now + duration_us(
        queries.policy(harness.market).offers.time_to_answer
    )

    changed = answer(harness, change)
    assert (state_of(changed), changed.fare, changed.pay) == ("MADE", change.after.fare, change.after.pay)
    assert plan(harness) == [("job", pb.STOP_PURPOSE_BETWEEN, 1), ("job", pb.STOP_PURPOSE_DROPOFF, DROPOFF_ID)]

    harness.progress("COMPLETED", stop=1)
    harness.progress("COMPLETED")
    assert harness.job().money.pay_minor_units == change.after.pay.total.minor_units


def test_a_declined_change_leaves_the_job_as_it_was() -> None:
    harness = riding()
    before = without_change(harness.job())
    job = answer(harness, accept(harness, quote(harness, to=dropoff(ELSEWHERE))).change, DECLINE, "my shift ends")
    assert (state_of(job), job.change.reason) == ("DECLINED", "my shift ends")
    assert without_change(job) == before


def test_the_next_courier_does_not_learn_who_declined_a_change() -> None:
    harness = MarketHarness()
    harness.assign()
    change = quote(harness, to=dropoff(ELSEWHERE))
    accept(harness, change)
    answer(harness, change, DECLINE, "too far for me")
    harness.progress("FAILED")
    harness.online("cy")
    harness.round()
    harness.answer(harness.job().offer_id, "cy")
    shown = pb.Job()
    shown.CopyFrom(harness.job())
    redact_job_for_courier(shown, "cy", is_held=True)
    assert shown.courier_id == "cy"
    assert not shown.HasField("change")


def test_no_answer_in_time_changes_nothing_for_client_and_courier() -> None:
    harness = riding()
    before = without_change(harness.job())
    account = harness.market.snapshot().accounts
    change = accept(harness, quote(harness, to=dropoff(ELSEWHERE))).change
    harness.wait(duration_us(queries.policy(harness.market).offers.time_to_answer) / SECOND)
    assert state_of(harness.job()) == "TIMED_OUT"
    assert without_change(harness.job()) == before
    assert harness.market.snapshot().accounts == account
    with pytest.raises(WrongState, match="is already timed out"):
        answer(harness, change)


def test_a_correction_of_the_door_needs_no_answer_and_costs_nothing() -> None:
    harness = riding()
    details = pb.StopDetails(instructions="Use the side door.")
    change = quote(harness, to=dropoff(NEXT_DOOR, details=details))
    assert (change.needs_answer, change.fare_difference_minor_units) == (False, 0)
    job = accept(harness, change)
    assert (state_of(job), job.stops[-1].details) == ("MADE", details)
    assert queries.courier(harness.market, "bo").plan


def test_many_small_corrections_do_not_move_the_destination_for_free() -> None:
    harness = riding()
    needs_answer = []
    for step in range(1, 6):
        change = quote(harness, to=dropoff((THERE[0] + step * 0.0003, THERE[1])))
        needs_answer.append(change.needs_answer)
        if change.needs_answer:
            break
        accept(harness, change)
    assert needs_answer == [False, False, True]


def test_a_stop_that_the_courier_has_reached_stays() -> None:
    harness = riding(stops=[stop(FIRST), stop(THERE)])
    harness.progress("COMPLETED", stop=1)
    change = accept(harness, quote(harness, [], dropoff(ELSEWHERE))).change
    assert [one.place for one in change.stops[1:-1]] == [place_at(FIRST)]
    job = answer(harness, change)
    assert job.stops[1].HasField("end_time")
    assert plan(harness) == [("job", pb.STOP_PURPOSE_DROPOFF, DROPOFF_ID)]


def test_a_change_that_comes_too_late_is_withdrawn() -> None:
    harness = riding(stops=[stop(FIRST)])
    change = accept(harness, quote(harness, [], dropoff(ELSEWHERE))).change
    harness.progress("ARRIVED", stop=1)
    job = answer(harness, change)
    assert state_of(job) == "WITHDRAWN"
    assert "already reached a stop" in job.change.reason
    assert job.stops[-1].place == place_at(THERE)


@pytest.mark.parametrize("end", ["completed", "operator"])
def test_an_open_change_ends_with_the_job_that_it_would_change(end) -> None:
    harness = riding()
    change = copy_message(accept(harness, quote(harness, to=dropoff(ELSEWHERE))).change)
    if end == "completed":
        harness.progress("COMPLETED")
    else:
        move_stop(harness, DROPOFF_ID, place_at(NEXT_DOOR), accept_late=True)
    answered = [event.change_answered.change for event in harness.log if event.HasField("change_answered")]
    ended = answered[0] if end == "operator" else harness.job().change
    assert (ended.change_id, ended.state) == (change.change_id, pb.JOB_CHANGE_STATE_WITHDRAWN)
    with pytest.raises(DispatchError):
        answer(harness, change)


def test_driving_back_and_forth_is_paid() -> None:
    harness = riding()
    driven = []
    for at, to in ((HERE, ELSEWHERE), (ELSEWHERE, FAR), (FAR, ELSEWHERE)):
        seen = commands.PositionUpdate(*at, harness.now)
        job = answer(harness, accept(harness, quote(harness, to=dropoff(to), seen=seen), seen=seen).change, seen=seen)
        driven.append(job.trip_distance_metres)
    there_and_back = driven[1] - driven[0]
    assert driven[2] - driven[1] == pytest.approx(there_and_back, abs=3)


# --- promises to others


def shared() -> MarketHarness:
    """Return a market in which Bo drives east with Ann and Cy."""
    harness = MarketHarness(sharing())
    harness.online("bo", WEST)
    for job_id, client_id, places in (("ann's", "ann", (WEST, EAST)), ("cy's", "cy", (NEAR_WEST, NEAR_EAST))):
        harness.place(job_id, client_id=client_id, pickup=places[0], dropoff=places[1])
        harness.round()
        harness.answer(harness.job(job_id).offer_id)
        harness.progress("PICKED_UP", job_id)
    return harness


def test_a_change_cannot_break_the_promise_to_another_client() -> None:
    harness = shared()
    at_once = dropoff(ELSEWHERE, before=timestamp(harness.now + 1000 * SECOND))
    change = quote(harness, to=at_once, job_id="ann's")
    assert list(change.obstacles) == ["another client of your courier would ride 8 min longer than allowed"]
    with pytest.raises(WrongState, match="the change is not possible: another client of your courier would ride 8 min"):
        accept(harness, change)


def test_a_time_that_the_courier_cannot_keep_is_named_before_the_client_relies_on_it() -> None:
    harness = riding()
    change = quote(harness, [stop(ELSEWHERE, before=timestamp(harness.now + 60 * SECOND))])
    (obstacle,) = change.obstacles
    assert obstacle.startswith("a stop of your job would be served")


def test_the_stops_of_others_come_first_if_that_keeps_every_promise() -> None:
    harness = shared()
    change = quote(harness, to=dropoff(FAR), job_id="ann's")
    assert list(change.obstacles) == []
    answer(harness, accept(harness, change).change)
    assert [one[0] for one in plan(harness)] == ["cy's", "ann's"]


def test_an_open_offer_whose_plan_lacks_a_new_stop_is_accepted_with_that_stop() -> None:
    harness = MarketHarness(sharing())
    harness.online("bo", WEST)
    harness.place("ann's", pickup=WEST, dropoff=EAST)
    harness.round()
    harness.answer(harness.job("ann's").offer_id)
    harness.progress("PICKED_UP", "ann's")
    harness.place("cy's", client_id="cy", pickup=NEAR_WEST, dropoff=NEAR_EAST)
    change = accept(harness, quote(harness, [stop(NEAR_EAST)], job_id="ann's")).change
    harness.round()
    assert harness.state("cy's") == "OFFERED"
    answer(harness, change)
    harness.answer(harness.job("cy's").offer_id)
    assert harness.state("cy's") == "ASSIGNED"
    own = [one[1:] for one in plan(harness) if one[0] == "ann's"]
    assert own == [(pb.STOP_PURPOSE_BETWEEN, 1), (pb.STOP_PURPOSE_DROPOFF, DROPOFF_ID)]


def test_a_round_that_began_before_a_change_makes_no_offer_of_the_job() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    accept(harness, quote(harness, [stop(FIRST)]))
    harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
    assert harness.state() == "QUEUED"
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    assert offer.stops == 3


def test_a_courier_is_not_sent_where_the_vehicle_is_not_allowed() -> None:
    banned = square(-73.965, 40.765, 0.01, name="park", rule="no_entry", vehicles=["car"])
    harness = MarketHarness(zones=collection(banned))
    harness.assign()
    change = quote(harness, to=dropoff(ELSEWHERE))
    assert list(change.obstacles) == ["a zone at a new stop does not allow the vehicle of your courier"]


# --- the log


def test_every_step_of_a_change_is_a_decision_that_can_be_contested() -> None:
    harness = riding()
    answer(harness, accept(harness, quote(harness, to=dropoff(ELSEWHERE))).change, DECLINE)
    in_force = pb.Policy()
    found = [
        explain(event, key.decision_id, key.person_id, in_force)
        for event in harness.log
        if event.WhichOneof("body").startswith("change_")
        for key in find_decisions(event)
    ]
    assert [one.person_id for one in found] == ["ann", "bo", "ann"]
    assert all(one.HasField("contest_by_time") for one in found)
    fare, pay, outcome = (one.sentence for one in found)
    assert "Your new fare is" in fare
    assert "Your new pay is" in pay
    assert "no penalty for declining" in pay
    assert "The job stays the same" in outcome


PLACES = st.sampled_from([HERE, THERE, FIRST, ELSEWHERE, NEXT_DOOR, NEAR_EAST])
STEPS = st.one_of(
    st.tuples(st.just("change"), st.lists(PLACES, max_size=3), PLACES, st.sampled_from([ACCEPT, DECLINE, None])),
    st.tuples(st.just("report"), st.sampled_from(["ARRIVED", "COMPLETED"]), st.integers(0, 3)),
    st.tuples(st.just("wait"), st.sampled_from([1, 15, 60, 400])),
)


@given(chosen=st.sampled_from(["plain", "shared"]), steps=st.lists(STEPS, max_size=8))
def test_after_any_changes_the_plan_is_valid_and_the_log_rebuilds_the_market(chosen, steps) -> None:
    harness = MarketHarness(steady_policy(chosen))
    harness.online(capacity=pb.Load(persons=4))
    harness.place()
    for step in (("wait", 1), *steps, ("serve",), *steps):
        try:
            _take(harness, step)
        except DispatchError:
            continue
        courier = queries.courier(harness.market, "bo")
        assert {one.job_id for one in courier.plan} == set(courier.job_ids)
        if courier.plan:
            assert [to_stop_key(one) for one in courier.plan] == get_open_stop_keys(harness.job())
            checked = checked_plan(harness, "bo", courier.plan)
            names = {one.constraint for one in checked.violations}
            assert not names & {"missing_stop", "pickup_before_dropoff", "capacity_persons"}
    assert violations(harness.log) == []
    assert check_ledger(harness.log)[1] == []
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    assert Market.restore(harness.market.snapshot()).snapshot() == harness.market.snapshot()


def _take(harness: MarketHarness, step: tuple) -> None:
    match step:
        case ("serve",):
            harness.round()
            harness.answer(harness.job().offer_id)
            harness.progress("PICKED_UP")
        case ("wait", seconds):
            harness.wait(seconds)
        case ("report", name, number):
            harness.progress(name, stop=number)
        case ("change", stops, to, value):
            change = accept(harness, quote(harness, [stop(at) for at in stops], dropoff(to))).change
            if value is not None:
                answer(harness, change, value)


def test_a_withdrawn_change_is_the_same_in_memory_and_in_the_log_after_the_courier_is_erased() -> None:
    harness = riding()
    accept(harness, quote(harness, to=dropoff(ELSEWHERE)))
    harness.progress("COMPLETED")
    assert harness.job().change.state == pb.JOB_CHANGE_STATE_WITHDRAWN
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    erased = Erased("bo", "erased-0123456789abcdef", frozenset())
    rows = {event.sequence: event.SerializeToString() for event in harness.log}
    found = redact(list(rows.items()), erased)
    rows.update(zip(found.sequences, found.bodies, strict=True))
    harness.market.rename_person(erased, found.touched)
    assert harness.market.snapshot() == Market.replay(map(pb.Event.FromString, rows.values())).snapshot()


def test_a_position_from_before_the_last_stop_adds_no_way_back_to_the_price() -> None:
    harness = riding(stops=[stop(FIRST)])
    old = commands.PositionUpdate(*HERE, harness.now)
    harness.wait(120)
    harness.progress("COMPLETED", stop=1)
    harness.do(
        Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=dropoff(ELSEWHERE)), live=Phone(old))
    )
    planned = harness.place("same", stops=[stop(FIRST)], dropoff=ELSEWHERE)
    assert harness.job().change.after.trip_distance_metres == planned.trip_distance_metres
