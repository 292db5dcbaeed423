"""After the pickup, an operator gives a job to another courier. Both are paid, and the client pays no more."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, LAST, get_route
from gig.v1 import pb
from tests.support.accounts import totals
from tests.support.kit import HERE, MarketHarness, intervention, place_at, stop
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, assign, to
from tests.support.phones import PhoneBench, between

END = (40.80, -73.98)
CODE = pb.PROOF_KIND_CODE
DELIVERY = pb.JOB_KIND_DELIVERY


def parcels(count: int) -> pb.Load:
    return pb.Load(parcels=count)


def aboard(
    stops: int = 0, done: int = 0, preset: str = "plain", harness: MarketHarness | None = None, **more: object
) -> MarketHarness:
    """Return a market in which Bo has picked up a parcel for each door, and has served some stops."""
    harness = harness or MarketHarness(policy.load(preset))
    harness.online(capacity=parcels(9))
    doors = [
        stop(between(HERE, END, (number + 1) / (stops + 1)), proof=CODE, unloaded=parcels(1), collect_minor_units=100)
        for number in range(stops)
    ]
    harness.place(kind=DELIVERY, dropoff=END, stops=doors, load=parcels(stops + 1), proof=CODE, **more)
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    for number in range(1, done + 1):
        harness.progress("COMPLETED", stop=number, code=harness.code(number))
    harness.wait(60)
    return harness


def hand_over(harness: MarketHarness, courier_id: str = "cy", share: float | None = None, **more: object) -> None:
    place = None if share is None else place_at(between(HERE, END, share))
    harness.do(
        intervention("hand_over_job", "job", assignment=to(courier_id, AGREED, **more), handover_place=place, **BY)
    )


def paid(harness: MarketHarness) -> dict[str, int]:
    totals, wrong = check_ledger(harness.log)
    assert wrong == violations(harness.log) == []
    assert Market.replay(harness.log).snapshot() == Market.restore(harness.market.snapshot()).snapshot()
    return {**totals.workers, "ann": -totals.accounts["client"]}


@pytest.mark.sampled
@pytest.mark.parametrize("preset", ["plain", "shared", "fairwork"])
@pytest.mark.parametrize(("stops", "done"), [(0, 0), (2, 0), (2, 1), (2, 2), (8, 3)])
@pytest.mark.parametrize("couriers", [["cy"], ["cy", "di"]])
def test_the_next_courier_finishes_the_job_with_the_same_codes_and_fare(preset, stops, done, couriers) -> None:
    harness = aboard(stops, done, preset)
    fare = harness.job().fare.total.minor_units
    pay = harness.job().pay.total.minor_units
    codes = [harness.code(number) for number in (*range(done + 1, stops + 1), LAST)]

    for turn, name in enumerate(couriers, 1):
        share = (done + turn / 3) / (stops + 1)
        harness.online(name, between(HERE, END, share), capacity=parcels(stops + 1 - done))
        hand_over(harness, name, share)
        plan = [one.stop_id for one in queries.courier(harness.market, name).plan]
        assert plan == [stops + turn, *range(done + 1, stops + 1), DROPOFF_ID]
        assert (harness.state(), harness.job().courier_id, harness.courier_state()) == ("PICKED_UP", name, "FREE")
        harness.wait(60)
        harness.progress("COMPLETED", courier_id=name, stop=plan[0])

    assert [event.WhichOneof("body") for event in harness.progress("COMPLETED", code=codes[-1])] == [
        "work_reported_late"
    ]
    for stop_id, given in zip(plan[1:], codes, strict=True):
        harness.progress("COMPLETED", courier_id=name, stop=stop_id, code=given)

    amounts = paid(harness)
    assert amounts.pop("ann") == fare
    assert sum(amounts.values()) == harness.job().money.pay_minor_units >= pay
    assert all(0 < amounts[one] <= pay for one in ("bo", *couriers))
    owed = {one: -balance for one, balance in totals(harness.market).items()}
    assert (owed.get("bo", 0), owed.get(name, 0)) == (100 * done, 100 * (stops - done))


def test_the_further_the_first_courier_has_come_the_more_of_the_pay_is_theirs() -> None:
    firsts = []
    seconds = []
    for share in (0.0, 0.3, 0.6, 1.0):
        harness = aboard()
        harness.online("cy", between(HERE, END, share))
        hand_over(harness, share=share)
        firsts.append(paid(harness)["bo"])
        seconds.append(harness.job().pay.total.minor_units)
    assert firsts == sorted(set(firsts))
    assert seconds == sorted(seconds, reverse=True)


@pytest.mark.parametrize(("profile", "text"), [({"capacity": parcels(1)}, "more room"), ({}, "skills")])
def test_the_next_courier_needs_room_and_skills_for_what_is_aboard(profile, text) -> None:
    harness = MarketHarness()
    harness.online(skills=["cold"])
    harness.online("cy", **profile)
    harness.place(kind=DELIVERY, load=parcels(2), skills=["cold"])
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    with pytest.raises(WrongState, match=text):
        hand_over(harness, accepted_violations=frozenset({"capacity_parcels"}))
    assert harness.job().courier_id == "bo"


def test_a_full_vehicle_takes_over_after_its_own_drop_off() -> None:
    harness = aboard(preset="shared")
    harness.online("cy", capacity=parcels(1))
    harness.place("own", kind=DELIVERY)
    assign(harness, "own", courier_id="cy", mode=AGREED)
    harness.progress("PICKED_UP", "own", "cy")
    hand_over(harness)
    assert [(one.job_id, one.stop_id) for one in queries.courier(harness.market, "cy").plan] == [
        ("own", DROPOFF_ID),
        ("job", 1),
        ("job", DROPOFF_ID),
    ]
    paid(harness)


def test_a_second_attempt_does_not_move_a_handover_into_a_full_vehicle() -> None:
    harness = aboard(1, preset="shared")
    harness.progress("FAILED", stop=1, nobody_there=True)
    harness.online("cy", capacity=parcels(2))
    harness.place("own", kind=DELIVERY)
    assign(harness, "own", courier_id="cy", mode=AGREED)
    harness.progress("PICKED_UP", "own", "cy")
    hand_over(harness)

    harness.progress("TRY_AGAIN", courier_id="cy", stop=1)
    assert [one.job_id for one in queries.courier(harness.market, "cy").plan] == ["own", "job", "job", "job"]
    paid(harness)


def test_a_handover_that_is_still_open_goes_to_a_third_courier_at_the_same_place() -> None:
    harness = aboard(1)
    for name in ("cy", "di"):
        harness.online(name)
    hand_over(harness, share=0.1)
    hand_over(harness, "di")
    assert [one.place.position for one in get_route(harness.job())[1:-2]] == [
        place_at(between(HERE, END, 0.1)).position
    ]
    paid(harness)


def test_a_shift_that_is_closing_ends_with_the_handover() -> None:
    harness = aboard()
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.online("cy")
    hand_over(harness)
    assert harness.courier_state() == "OFFLINE"
    paid(harness)


def test_the_stop_of_a_handover_cannot_be_left_out_and_costs_the_client_nothing() -> None:
    harness = aboard()
    harness.online("cy")
    hand_over(harness, share=0.1)
    with pytest.raises(WrongState, match="keep the handover as the first open stop"):
        harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", stops={"stops": (stop(END),)})))
    with pytest.raises(WrongState, match="without its load"):
        harness.progress("FAILED", courier_id="cy", stop=1)
    harness.progress("ARRIVED", courier_id="cy", stop=1)
    harness.wait(1200)
    harness.progress("COMPLETED", courier_id="cy", stop=1)
    harness.progress("FAILED", courier_id="cy")
    assert paid(harness)["ann"] == 0


def test_nothing_is_held_from_a_courier_who_drives_only_their_own_part() -> None:
    harness = PhoneBench(policy.load("plain"))
    harness.online("al")
    harness.place(kind=DELIVERY, dropoff=END)
    assign(harness, courier_id="al", mode=AGREED)
    harness.progress("PICKED_UP", courier_id="al")
    harness.do(Command(pb.AddExpenseRequest(courier_id="al", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=200)))
    harness.wait(4 * 3600)
    harness.restart()
    harness.online("bo", between(HERE, END, 0.7))
    hand_over(harness, "bo", 0.6)
    harness.drive(between(HERE, END, 0.6), 120)
    harness.drive(END, 480)
    harness.progress("COMPLETED")
    assert (harness.log[-1].job_completed.unproven_basis_points, harness.reviews()) == (0, [])
    paid(harness)


def test_a_handover_needs_a_pickup_and_an_agreement() -> None:
    harness = aboard()
    harness.online("cy")
    with pytest.raises(InvalidField, match="ask the courier first"):
        harness.do(intervention("hand_over_job", "job", assignment=to("cy"), **BY))
    harness = MarketHarness()
    harness.assign()
    with pytest.raises(WrongState, match="reassign the job"):
        hand_over(harness)
