"""A change edits a job: what the request leaves out stays, and so does what has happened."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market.job_model.stops import FIRST, LAST
from gig.v1 import pb
from tests.support.kit import START, MarketHarness, intervention, north, place_at, spec, stop
from tests.support.logs import violations
from tests.support.market.changes import (
    ELSEWHERE,
    accept,
    answer,
    dropoff,
    move_stop,
    orders_of,
    quote,
    riding,
    state_of,
)
from tests.support.market.operations import AGREED, BY, to

DOOR = pb.StopDetails(contact_reference="call-1", instructions="Third floor")
PARCEL = pb.Load(parcels=1)
METRES = {FIRST: 0, 1: 1000, LAST: 2000}


def in_s(seconds: int):
    return timestamp(START + seconds * SECOND)


def full_job() -> MarketHarness:
    """Return a market with a delivery whose stops use every field."""
    minute = duration(60 * SECOND)
    code = pb.PROOF_KIND_CODE
    between = stop(north(1000), after=in_s(200), before=in_s(4000), service_time=minute, details=DOOR, proof=code)
    between.unloaded.parcels = 1
    between.collect_minor_units = 500
    wanted = spec(north(0), north(2000), kind=pb.JOB_KIND_DELIVERY, stops=[between], proof=code)
    wanted.MergeFrom(pb.JobSpec(pickup_after=in_s(100), pickup_before=in_s(3000), pickup_service_time=minute))
    wanted.MergeFrom(pb.JobSpec(dropoff_after=in_s(300), dropoff_before=in_s(5000), dropoff_service_time=minute))
    wanted.MergeFrom(pb.JobSpec(content=pb.JobContent(pickup=DOOR, dropoff=DOOR), needs_pickup_code=True))
    wanted.load.parcels = 2
    wanted.collect_minor_units = 700
    wanted.pickup.label = wanted.stops[0].place.label = wanted.dropoff.label = "Green door"
    harness = MarketHarness()
    harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=wanted), item_id="job"))
    return harness


def edit(harness: MarketHarness, number: int, *, replace: bool = False, **fields: object) -> pb.Job:
    if number == FIRST:
        return accept(harness, quote(harness, pickup=pb.Pickup(**fields), replace=replace))
    if number == LAST:
        return accept(harness, quote(harness, to=pb.Dropoff(**fields), replace=replace))
    return accept(harness, quote(harness, [pb.Stop(**fields)], replace=replace))


@pytest.mark.parametrize("by_operator", [False, True])
@pytest.mark.parametrize("number", METRES)
def test_a_pin_that_moves_by_20_m_changes_nothing_else(number: int, by_operator: bool) -> None:
    harness = full_job()
    before = copy_message(harness.job())
    place = place_at(north(METRES[number] + 20))
    code = harness.code(number)
    expected = orders_of(before)
    expected[number].place.position.CopyFrom(place.position)
    if by_operator:
        move_stop(harness, before.stops[number].stop_id, place)
    job = harness.job() if by_operator else edit(harness, number, place=place)
    assert (orders_of(job), job.fare, job.pay) == (expected, before.fare, before.pay)
    assert harness.code(number) == code


@pytest.mark.parametrize("number", METRES)
def test_new_instructions_keep_the_contact(number: int) -> None:
    details = pb.StopDetails(instructions="Ring twice")
    job = edit(full_job(), number, place=place_at(north(METRES[number])), details=details)
    found = orders_of(job)[number].details
    assert (found.contact_reference, found.instructions) == ("call-1", "Ring twice")


@pytest.mark.parametrize("number", METRES)
def test_replace_removes_what_the_request_leaves_out(number: int) -> None:
    job = edit(full_job(), number, replace=True, place=place_at(north(METRES[number])), before=in_s(4500))
    found = orders_of(job)[number]
    assert (found.before, found.place.label) == (in_s(4500), "")
    assert not any(map(found.HasField, ("details", "service_time", "after")))


def test_a_place_that_is_far_away_does_not_get_the_old_label() -> None:
    job = edit(full_job(), LAST, place=place_at(ELSEWHERE))
    assert (job.stops[LAST].place.label, job.stops[LAST].details) == ("", DOOR)


def test_a_new_stop_takes_nothing_from_the_one_that_it_replaces() -> None:
    other = stop(north(1050), details=pb.StopDetails(contact_reference="call-2"))
    for new in (other, stop(ELSEWHERE)):
        harness = full_job()
        assert orders_of(accept(harness, quote(harness, [new])))[1:LAST] == [new]


def test_a_failed_stop_can_be_tried_again_and_again_with_its_load_cash_and_code() -> None:
    first = stop(north(1000), unloaded=PARCEL, details=DOOR, proof=pb.PROOF_KIND_CODE, collect_minor_units=15_000)
    harness = riding(kind=pb.JOB_KIND_DELIVERY, stops=[first])
    code = harness.code(1)
    for number in (1, 2, 3):
        harness.progress("FAILED", stop=number, reason="nobody there")
        job = answer(harness, accept(harness, quote(harness, [stop(north(1000))])).change)
        assert orders_of(job)[1:LAST] == [first] * (number + 1)
        assert [record.reason for record in job.stops[1:LAST]] == ["nobody there"] * number + [""]
    with pytest.raises(InvalidField, match="must be at most 0"):
        quote(harness, [first, stop(north(500), unloaded=PARCEL)])
    harness.progress("COMPLETED", stop=4, code=code)
    harness.progress("COMPLETED")
    assert (violations(harness.log), check_ledger(harness.log)[1]) == ([], [])


def test_a_courier_who_has_arrived_at_the_wrong_door_can_arrive_at_the_right_one() -> None:
    harness = riding()
    harness.progress("ARRIVED_AT_DROPOFF")
    job = answer(harness, accept(harness, quote(harness, to=dropoff(ELSEWHERE))).change)
    assert (state_of(job), job.stops[LAST].HasField("arrive_time")) == ("MADE", False)
    harness.progress("ARRIVED_AT_DROPOFF")


def test_a_late_courier_does_not_prevent_a_correction_of_the_door() -> None:
    harness = riding(dropoff=north(2000), dropoff_before=in_s(900))
    harness.wait(1000)
    assert state_of(accept(harness, quote(harness, to=dropoff(north(2050))))) == "MADE"


@pytest.mark.parametrize(
    "command",
    [
        intervention("unassign_job", "job", **BY),
        intervention("reassign_job", "job", assignment=to("cy", AGREED), **BY),
        intervention("cancel_job", "job", **BY),
        intervention("end_shift", "bo", **BY),
    ],
    ids=lambda command: type(command).__name__,
)
def test_a_change_that_an_operator_ends_names_the_operator(command: Command) -> None:
    harness = MarketHarness()
    harness.assign()
    harness.online("cy")
    accept(harness, quote(harness, to=dropoff(ELSEWHERE)))
    harness.do(command)
    assert state_of(harness.job()) == "WITHDRAWN"
    assert "an operator" in harness.job().change.reason
