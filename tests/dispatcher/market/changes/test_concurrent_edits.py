"""An edit never undoes a change that its author did not see, and its quote says what else it does."""

from itertools import permutations

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.job_model.orders import to_job_spec
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, north, place_at
from tests.support.market.changes import ELSEWHERE, FAR, accept, dropoff, operator_edits, quote, riding
from tests.support.market.scheduling import (
    HOUR,
    MINUTE,
    created,
    repeated,
    reservation_state,
    reserved,
    scheduling,
    until_pickup,
)
from tests.support.reasons import raises_reason

# Two different edits of each part of an order.
EDITS = {
    "dropoff": [{"dropoff": place_at(at)} for at in (ELSEWHERE, FAR)],
    "pickup": [{"pickup": place_at(north(metres))} for metres in (300, 600)],
    "notes": [{"content": {"dropoff": {"instructions": text}}} for text in ("ring twice", "dog")],
    "phone": [{"content": {"dropoff": {"phone": text}}} for text in ("123 456", "654 321")],
    "load": [{"load": {"persons": count}} for count in (2, 3)],
    "reference": [{"reference": text} for text in ("A-1", "A-2")],
    "stops": [{"stops": [{"place": place_at(north(metres))}]} for metres in (400, 800)],
}


def edited(order: pb.JobSpec, *edits: dict) -> pb.JobSpec:
    order = copy_message(order)
    for edit in edits:
        order.MergeFrom(pb.JobSpec(**edit))
    return order


@pytest.mark.parametrize(("first", "second"), list(permutations(EDITS, 2)))
def test_two_edits_of_different_fields_are_both_kept(first, second):
    harness = MarketHarness()
    opened = to_job_spec(harness.place())
    accept(harness, quote(harness, spec=edited(opened, EDITS[first][0]), based_on=opened))
    assert not harness.job().change.keeps_other_changes

    operator_edits(harness, spec=edited(opened, EDITS[second][0]), based_on=opened)

    assert to_job_spec(harness.job()) == edited(opened, EDITS[first][0], EDITS[second][0])
    assert harness.job().change.keeps_other_changes


@pytest.mark.parametrize(("theirs", "ours"), EDITS.values())
def test_two_edits_of_the_same_field_conflict(theirs, ours):
    harness = MarketHarness()
    opened = to_job_spec(harness.place())
    accept(harness, quote(harness, spec=edited(opened, theirs)))

    with raises_reason("EDIT_CONFLICT"):
        operator_edits(harness, spec=edited(opened, ours), based_on=opened)


def test_a_form_on_the_desk_does_not_withdraw_a_change_that_the_courier_is_being_asked_about():
    harness = riding()
    opened = to_job_spec(harness.job())
    accept(harness, quote(harness, to=dropoff(ELSEWHERE)))

    with raises_reason("CHANGE_OPEN"):
        operator_edits(harness, spec=edited(opened, EDITS["notes"][0]), based_on=opened)


def test_an_edit_of_a_series_keeps_a_newer_drop_off():
    harness = created("FREQ=DAILY")
    opened = copy_message(queries.find_series(harness.market, "run"))
    about = {"client_id": "ann", "series_id": "run", "recurrence": opened.recurrence, "based_on": opened.spec}
    for edit in (EDITS["dropoff"][0], EDITS["notes"][0]):
        harness.do(Command(pb.ChangeSeriesRequest(**about, spec=edited(opened.spec, edit))))

    assert queries.find_series(harness.market, "run").spec == edited(
        opened.spec, EDITS["dropoff"][0], EDITS["notes"][0]
    )


# --- Reservations


def with_reservation() -> MarketHarness:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    return harness


def move(harness: MarketHarness, minutes: int) -> pb.JobChange:
    after = timestamp(timestamp_us(harness.job().stops[0].after) + minutes * MINUTE * SECOND)
    change = quote(harness, pickup={"after": after})
    accept(harness, change)
    return change


@pytest.mark.parametrize("minutes", [-10, 10])
def test_a_reservation_follows_a_small_move(minutes):
    harness = with_reservation()

    assert not move(harness, minutes).ends_reservation

    until_pickup(harness, HOUR + 1)
    assert reservation_state(harness) == "AGREED"
    until_pickup(harness, HOUR)
    assert reservation_state(harness) == "CONFIRMING"


def test_small_moves_add_up_until_the_quote_says_that_the_reservation_ends():
    harness = with_reservation()

    assert [move(harness, 10).ends_reservation for _ in range(4)] == [False, False, False, True]
    assert not harness.job().reservation.HasField("agree_time")


def test_a_reservation_ends_if_the_new_time_clashes_with_another_one():
    harness = with_reservation()
    reserved(harness, job_id="next", in_s=12 * HOUR + 35 * MINUTE)

    assert move(harness, 30).ends_reservation
    assert reservation_state(harness, "next") == "AGREED"


def test_a_quote_expires_if_it_did_not_mention_a_reservation_that_it_would_end():
    harness = MarketHarness(scheduling())
    harness.online()
    job = harness.place(pickup_after=timestamp(harness.now + 12 * HOUR * SECOND))
    harness.wait(0)
    change = quote(harness, to=dropoff(FAR))
    harness.answer(job.reservation.offer_id)

    with raises_reason("CHANGE_EXPIRED"):
        accept(harness, change)


@pytest.mark.parametrize(("time", "clashes"), [("07:45", True), ("12:00", False)])
def test_two_series_at_the_same_time_in_different_towns_clash(time, clashes):
    harness = created("FREQ=DAILY")
    harness.online(at=HERE)
    other = repeated("FREQ=DAILY", f"2023-11-15T{time}", pickup=FAR)
    harness.do(Command(pb.CreateSeriesRequest(**other), item_id="other"))
    assignment = {"courier_id": "bo", "mode": pb.ASSIGNMENT_MODE_OFFER}
    harness.do(Command(pb.PinSeriesRequest(operator_id="olu", reason="asked", series_id="run", assignment=assignment)))

    assert bool(queries.series_clashes(harness.market, "other", "bo", harness.now)) == clashes
