"""A shift can end with goods aboard. Their job goes on the next day, and the night costs nothing."""

from itertools import product

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, intervention, north, place_at
from tests.support.logs import violations
from tests.support.market.changes import move_stop, quote
from tests.support.market.operations import AGREED, BY, assign

NIGHT_S = 15 * 3600
LEAVE = Command(pb.GoOfflineRequest(courier_id="bo"))
ENDS = {
    "courier": [Command(pb.GoOfflineRequest(courier_id="bo", offline={"goods_keeper": pb.GOODS_KEEPER_DEPOT}))],
    "second tap": [
        LEAVE,
        Command(pb.GoOfflineRequest(courier_id="bo", offline={"goods_keeper": "GOODS_KEEPER_COURIER"})),
    ],
    "desk": [LEAVE, intervention("end_shift", "bo", **BY)],
    "market": [LEAVE, Command(commands.EndLongShift(courier_id="bo"))],
}


def at_the_door(
    preset: str = "plain", wage: int = 0, kind: str = "JOB_KIND_DELIVERY", has_arrived: bool = True
) -> MarketHarness:
    """Return a market with paid waiting, in which Bo has carried a job to its drop-off in 10 minutes."""
    chosen = policy.load(preset)
    chosen.employment.hourly_wage = wage
    for tariff in (*chosen.fares, *chosen.pays):
        tariff.waiting_per_minute = 50

    harness = MarketHarness(chosen)
    harness.online()
    harness.place(kind=kind)
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    harness.wait(600)
    if has_arrived:
        harness.progress("ARRIVED_AT_DROPOFF")
    return harness


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize(("preset", "wage"), [("plain", 3600), ("plain", 0), ("delivery", 0), ("prop22", 0)])
@pytest.mark.parametrize("goes_online", [False, True])
def test_a_night_between_two_shifts_changes_neither_fare_nor_pay_nor_hours(end, preset, wage, goes_online) -> None:
    usual = at_the_door(preset, wage)
    usual.progress("COMPLETED")
    usual.do(LEAVE)

    harness = at_the_door(preset, wage)
    for command in ENDS[end]:
        harness.do(command)
    harness.wait(NIGHT_S)
    harness.market = Market.restore(harness.market.snapshot())
    assert (harness.state(), harness.courier_state()) == ("PICKED_UP", "OFFLINE")
    assert harness.job().kept.keeper == (pb.GOODS_KEEPER_DEPOT if end == "courier" else pb.GOODS_KEEPER_COURIER)
    with pytest.raises(WrongState, match="hand them in"):
        queries.check_erasable(harness.market, "bo")

    if goes_online:
        harness.online()
        assert harness.courier_state() == "WITH_JOB"
    harness.progress("COMPLETED")
    if goes_online:
        harness.do(LEAVE)

    results = []
    for market in (usual, harness):
        market.wait(30 * 86_400)
        ledger, wrong = check_ledger(market.log)
        time = compute_reading(market.log).records.couriers["bo"].time
        results.append((ledger.accounts, time.phases_us, wrong, violations(market.log)))
    assert results[0] == results[1]


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize("goes_online", [False, True])
def test_the_measures_count_a_delivery_whose_goods_were_kept_for_months(end, goes_online) -> None:
    harness = at_the_door()
    for command in ENDS[end]:
        harness.do(command)
    harness.wait(60 * 86_400)
    if goes_online:
        harness.online()
    harness.progress("COMPLETED")

    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    record = measures.records.couriers["bo"]
    assert (record.jobs_done, record.earned) == (1, harness.job().pay.total.minor_units)


def test_the_desk_gives_kept_goods_to_another_courier_at_a_place_that_it_names() -> None:
    harness = at_the_door(wage=3600)
    harness.do(*ENDS["courier"])
    harness.wait(NIGHT_S)
    harness.online("cy")

    agreed = {"courier_id": "cy", "mode": AGREED, "evidence": "a call"}
    with pytest.raises(InvalidField, match="handover_place"):
        harness.do(intervention("hand_over_job", "job", assignment=agreed, **BY))
    harness.do(intervention("hand_over_job", "job", assignment=agreed, handover_place=place_at(HERE), **BY))
    for stop in harness.job().stops[1:]:
        harness.progress("COMPLETED", courier_id="cy", stop=stop.stop_id)

    harness.online()
    assert (harness.state(), harness.courier_state(), violations(harness.log)) == ("COMPLETED", "FREE", [])


def test_a_shift_with_a_rider_aboard_ends_only_with_the_ride() -> None:
    harness = at_the_door(kind="JOB_KIND_RIDE")
    harness.do(*ENDS["courier"])
    assert harness.courier_state() == "WITH_JOB"
    harness.progress("COMPLETED")
    assert harness.courier_state() == "OFFLINE"


@pytest.mark.parametrize("action", ["cancel", "correct the address", "nobody there", "give up"])
def test_a_job_can_change_while_its_goods_are_kept_as_it_can_during_a_shift(action) -> None:
    results = []
    for is_kept in (False, True):
        harness = at_the_door(wage=3600, has_arrived=False)
        if is_kept:
            harness.do(*ENDS["courier"])

        if action == "cancel":
            harness.do(intervention("cancel_job", "job", **BY))
        elif action == "correct the address":
            move_stop(harness, harness.job().stops[-1].stop_id, place_at(north(3000)), accept_late=True)
        else:
            harness.progress("FAILED", reason="it is closed", nobody_there=action == "nobody there")

        if is_kept:
            assert harness.job().kept.keeper == pb.GOODS_KEEPER_DEPOT
            harness.online()
        harness.progress("COMPLETED")
        assert violations(harness.log) == check_ledger(harness.log)[1] == []
        results.append((harness.job().outcome, harness.job().stops[-1].place, harness.job().money))
    assert results[0] == results[1]


@pytest.mark.parametrize("wages", list(product([0, 3600], repeat=3)))
def test_a_kept_job_is_paid_unless_each_of_its_shifts_has_a_wage(wages) -> None:
    harness = at_the_door(wage=wages[0])
    pay = harness.job().pay.total.minor_units
    for wage in wages[1:]:
        harness.do(*ENDS["courier"])
        harness.do(Command(pb.SetProfileRequest(person_id="bo", hourly_wage=wage), caller_id="olu"))
        harness.wait(NIGHT_S)
        harness.online()
    harness.progress("COMPLETED")

    ledger, wrong = check_ledger(harness.log)
    assert (ledger.workers["bo"] - ledger.lines["wages"], wrong) == (0 if all(wages) else pay, [])
    assert harness.job().paid_by_hour == all(wages)


@pytest.mark.parametrize("is_kept", [False, True])
def test_no_price_tells_a_client_exactly_where_a_shift_has_ended(is_kept) -> None:
    harness = at_the_door(has_arrived=False)
    if is_kept:
        harness.do(*ENDS["courier"])

    homes = (PositionUpdate(40.78, longitude, harness.now) for longitude in (-73.934, -73.926))
    fares = {
        quote(harness, to={"place": place_at(north(9000))}, seen=home).after.fare.total.minor_units for home in homes
    }
    assert len(fares) == (1 if is_kept else 2)


def test_the_next_shift_needs_a_vehicle_with_room_for_the_kept_goods() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place(kind="JOB_KIND_DELIVERY", load={"parcels": 3})
    assign(harness, mode=AGREED)
    harness.progress("PICKED_UP")
    harness.do(ENDS["courier"][0])

    with pytest.raises(WrongState, match="too small for the goods"):
        harness.online(capacity={"parcels": 2})
    harness.online(capacity={"parcels": 3})
    assert harness.progress("COMPLETED")
