"""A delivery with goods aboard ends only when a person records where they went."""

from contextlib import suppress
from typing import Any

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from dispatcher.market.job_model.loads import compute_load_changes
from dispatcher.market.job_model.stops import DROPOFF_ID, RETURN, find_unretried_stops, is_returning, open_stops
from gig.v1 import pb
from tests.dispatcher.market.changes.helpers import cash_taken
from tests.support.kit import HERE, MarketHarness, intervention, north, place_at, stop
from tests.support.market.changes import accept, answer, dropoff, move_stop, quote
from tests.support.market.operations import AGREED, BY, to
from tests.support.phones import PhoneBench

DELIVERY = pb.JOB_KIND_DELIVERY
DOOR = north(4000)
CASH = {1: 100, 2: 200, DROPOFF_ID: 3500}


def aboard(*, follow_up: pb.FollowUpKind.ValueType = pb.FOLLOW_UP_KIND_RETURN, **order: object) -> PhoneBench:
    """Return a market in which Bo has a parcel for 4 km. It costs $4 and $2 a km, and he gets $3 and $1.50 a km."""
    chosen = policy.load("plain")
    chosen.ClearField("surge")
    chosen.jobs.nobody_there.follow_up = follow_up
    chosen.travel.straight_line.circuity = 1.0
    del chosen.fares[:], chosen.pays[:]
    chosen.fares.add(kind=DELIVERY, base=400, per_km=200)
    chosen.pays.add(kind=DELIVERY, base=300, per_km=150)

    bench = PhoneBench(chosen)
    bench.online()
    bench.accept(kind=DELIVERY, dropoff=DOOR, **order)
    bench.progress("PICKED_UP")
    return bench


def aboard_for_three_doors(**order: Any) -> PhoneBench:
    """Return a market in which Bo has a parcel for each of three doors, where the amounts in ``CASH`` are due."""
    doors = [stop(north(1000 * number), collect_minor_units=CASH[number], unloaded={"parcels": 1}) for number in (1, 2)]
    return aboard(stops=doors, collect_minor_units=CASH[DROPOFF_ID], load=pb.Load(parcels=3), **order)


def cancel(bench: PhoneBench, fault: str = "PLATFORM") -> None:
    bench.do(intervention("cancel_job", "job", fault=f"FAULT_{fault}", live=bench.phone(), **BY))


def bring_back(bench: PhoneBench) -> None:
    assert [ahead.purpose for ahead in open_stops(bench.job())] == [RETURN]
    bench.drive(HERE, 600)
    bench.progress("COMPLETED")
    assert bench.job().outcome == pb.JOB_OUTCOME_RETURNED
    bench.check_replays()


MISHAPS = {
    "gives up": lambda bench: bench.progress("FAILED", reason="a flat tyre"),
    "refused": lambda bench: bench.progress("FAILED", stop=open_stops(bench.job())[0].stop_id, reason="refused"),
    "nobody": lambda bench: bench.progress("FAILED", nobody_there=True),
    "cancelled": cancel,
    "called off": lambda bench: cancel(bench, "CLIENT"),
    "drives": lambda bench: bench.drive(DOOR, 600),
}


@given(st.lists(st.sampled_from(list(MISHAPS)), max_size=5), st.booleans())
def test_no_mishap_ends_a_job_whose_goods_are_aboard(mishaps: list[str], has_two_doors: bool) -> None:
    bench = aboard(stops=[stop(north(2000))] * has_two_doors)
    for name in mishaps:
        with suppress(WrongState):
            MISHAPS[name](bench)
        assert bench.state() == "PICKED_UP"

    bench.progress("FAILED", goods_left=True, reason="in the depot")
    assert (bench.state(), bench.job().end_reason) == ("FAILED", "in the depot")
    assert [setback.reason for setback in queries.setbacks(bench.market)] == ["in the depot"]
    assert bench.balances()[1] >= 0
    bench.check_replays()


def test_a_refused_parcel_returns_at_the_cost_of_its_client() -> None:
    bench = aboard()
    bench.drive(DOOR, 600)
    bench.progress("FAILED", stop=DROPOFF_ID, reason="refused")
    assert [setback.reason for setback in queries.setbacks(bench.market)] == ["refused"]
    bring_back(bench)

    assert bench.balances() == pytest.approx((300 + 1200, 400 + 1600), abs=1)


def test_the_goods_of_a_door_that_was_left_out_return_after_the_last_door() -> None:
    bench = aboard(stops=[stop(north(2000))])
    bench.progress("FAILED", stop=1, reason="the street is closed")
    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")

    bring_back(bench)


@pytest.mark.parametrize(("fault", "fare"), [("CLIENT", 400 + 1200), ("PLATFORM", 0), ("NOBODY", 0)])
def test_a_cancelled_parcel_returns_and_only_a_client_at_fault_pays_for_both_legs(fault: str, fare: int) -> None:
    bench = aboard()
    bench.drive(north(3000), 500)
    cancel(bench, fault)
    with pytest.raises(WrongState, match="where the goods are"):
        cancel(bench)
    with pytest.raises(WrongState, match="called this delivery off"):
        bench.progress("TRY_AGAIN")
    bring_back(bench)

    assert bench.balances() == pytest.approx((300 + 900, fare), abs=10)
    assert bench.job().fault == pb.Fault.Value(f"FAULT_{fault}")
    assert not bench.reviews()


def test_a_courier_who_gives_up_at_the_pickup_earns_nothing_and_the_client_pays_nothing() -> None:
    bench = aboard()
    bench.progress("FAILED", reason="a flat tyre")
    bench.progress("COMPLETED")

    assert bench.balances() == (0, 0)


@pytest.mark.parametrize(("stop_id", "doors"), [(0, 1), (DROPOFF_ID, 1), (DROPOFF_ID, 2)])
def test_a_parcel_that_was_delivered_before_its_cancellation_costs_its_fare(stop_id: int, doors: int) -> None:
    bench = aboard(stops=[stop(north(2000))] * (doors - 1))
    bench.drive(DOOR, 600)
    delivery_time = timestamp(bench.now)
    bench.stay(60)
    cancel(bench)
    bench.progress("COMPLETED", stop=stop_id, occurred_time=delivery_time)
    bench.do(intervention("accept_report", "job", **BY))

    assert bench.job().outcome == pb.JOB_OUTCOME_DELIVERED
    assert bench.balances()[1] == 1200


@pytest.mark.parametrize("failure", [{"nobody_there": True}, {"stop": DROPOFF_ID}])
def test_a_door_that_was_reached_costs_the_fare_also_without_a_return(failure: dict[str, object]) -> None:
    bench = aboard()
    bench.drive(DOOR, 600)
    bench.progress("FAILED", **failure)
    bench.do(intervention("record_step", "job", completion={"step": "PROGRESS_STEP_FAILED"}, **BY))

    assert bench.balances() == (900, 1200)


@pytest.mark.parametrize("by", ["courier", "desk", "client"])
def test_a_parcel_that_is_delivered_after_it_was_called_off_costs_its_fare(by: str) -> None:
    bench = aboard()
    bench.progress("FAILED", reason="a flat tyre")
    if by == "courier":
        bench.progress("TRY_AGAIN")
    elif by == "desk":
        move_stop(bench, DROPOFF_ID, place_at(north(4010)))
    else:
        change = quote(bench, to=dropoff(north(4010)))
        accept(bench, change)
        answer(bench, change)
    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")

    assert bench.job().outcome == pb.JOB_OUTCOME_DELIVERED
    assert bench.balances() == pytest.approx((900, 1200), abs=3)


def test_a_courier_who_leaves_the_goods_must_say_where() -> None:
    with pytest.raises(InvalidField, match="where the goods are"):
        aboard().progress("FAILED", goods_left=True, reason=" ")


def test_a_delivery_after_all_comes_next_in_a_tour() -> None:
    harness = MarketHarness(policy.load("parcels"))
    harness.online(capacity=pb.Load(parcels=9))
    jobs = ["near", "middle", "far"]
    for job_id, metres in zip(jobs, (1000, 2500, 4000), strict=True):
        harness.place(job_id, kind=DELIVERY, goods=pb.GOODS_PARCEL, dropoff=north(metres))
        assignment = {"courier_id": "bo", "mode": "ASSIGNMENT_MODE_AGREED", "evidence": "by phone"}
        harness.do(intervention("assign_job", job_id, assignment=assignment, **BY))
    for job_id in jobs:
        harness.progress("PICKED_UP", job_id)
    harness.progress("FAILED", "near", nobody_there=True)
    harness.progress("TRY_AGAIN", "near", place=place_at(north(1020)))

    assert queries.courier(harness.market, "bo").plan[0].job_id == "near"


def test_resuming_a_cancelled_delivery_with_a_waiver_costs_the_agreed_fare_and_no_more() -> None:
    bench = aboard()
    cancel(bench)
    assert bench.job().fare.total.minor_units < 1200

    move_stop(bench, DROPOFF_ID, place_at(north(6000)), accept_late=True)
    assert bench.job().fare.total.minor_units == 1200


@given(st.sets(st.sampled_from([1, 2, DROPOFF_ID]), min_size=1), st.data())
def test_an_accepted_late_delivery_serves_its_stop_and_only_undelivered_goods_return(
    failed: set[int], data: st.DataObject
) -> None:
    bench = aboard_for_three_doors()
    delivered_late = set()
    is_pending = False

    for stop_id, place in zip(CASH, (north(1000), north(2000), DOOR), strict=True):
        bench.drive(place, 300)
        bench.progress("FAILED" if stop_id in failed else "COMPLETED", stop=stop_id)

        missed = [other for other in sorted(failed - delivered_late) if other <= stop_id]
        late = [other for other in missed if data.draw(st.booleans())]
        for other in late:
            bench.progress("COMPLETED", stop=other, cash_minor_units=CASH[other])
        delivered_late.update(late)

        is_pending |= bool(late)
        if is_pending and (stop_id == DROPOFF_ID or data.draw(st.booleans())):
            bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
            is_pending = False

    undelivered = failed - delivered_late
    assert {missed.stop_id for missed in find_unretried_stops(bench.job().stops)} == undelivered
    assert cash_taken(bench) == sum(CASH[stop_id] for stop_id in CASH.keys() - undelivered)
    if undelivered:
        assert -sum(compute_load_changes(bench.job())[-1]) == len(undelivered)
        bring_back(bench)
    else:
        assert bench.job().outcome == pb.JOB_OUTCOME_DELIVERED
        bench.check_replays()
        assert (bench.balances(), bench.job().trip_distance_metres) == ((900, 1200), 4000)


def visit_three_doors(results: list[str], **order: Any) -> PhoneBench:
    """Report a result at each door. "called off" cancels the job at a door and skips the remaining ones."""
    bench = aboard_for_three_doors(**order)
    for stop_id, place, result in zip(CASH, (north(1000), north(2000), DOOR), results, strict=True):
        bench.drive(place, 300)
        if bench.job().follow_up.called_off_by:
            continue
        if result == "called off":
            cancel(bench)
        elif result == "served":
            bench.progress("COMPLETED", stop=stop_id)
        else:
            bench.progress("FAILED", stop=stop_id, nobody_there=result == "nobody")
    return bench


@given(
    st.lists(st.sampled_from(["served", "refused", "nobody", "called off"]), min_size=3, max_size=3),
    st.sampled_from([pb.FOLLOW_UP_KIND_RETURN, pb.FOLLOW_UP_KIND_SECOND_ATTEMPT]),
    st.sets(st.sampled_from(list(CASH)), min_size=1),
)
@example(["served", "refused", "called off"], pb.FOLLOW_UP_KIND_RETURN, {DROPOFF_ID})
@example(["served", "served", "refused"], pb.FOLLOW_UP_KIND_RETURN, {DROPOFF_ID})
@example(["served", "called off", "served"], pb.FOLLOW_UP_KIND_RETURN, {DROPOFF_ID})
def test_follow_ups_remain_exactly_for_the_goods_that_were_not_delivered_late(
    results: list[str], follow_up: pb.FollowUpKind.ValueType, delivered: set[int]
) -> None:
    bench = visit_three_doors(results, follow_up=follow_up, pays_cash=True)
    failed = {missed.stop_id for missed in bench.job().stops if missed.state == pb.STOP_STATE_FAILED}
    retried = {attempt.first_attempt_id for attempt in open_stops(bench.job())}
    late = delivered & (failed - retried)
    assume(late)
    for stop_id in late:
        fare = 1200 if stop_id == DROPOFF_ID else 0
        bench.progress("COMPLETED", stop=stop_id, cash_minor_units=CASH[stop_id] + fare)
    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))

    if "called off" in results and DROPOFF_ID in late:  # reaching the drop-off implies the stops that were called off
        late.update(list(CASH)[results.index("called off") :])
    undelivered = failed - late
    assert (bench.job().outcome == pb.JOB_OUTCOME_DELIVERED) == (not undelivered)
    assert cash_taken(bench) == sum(CASH[stop_id] for stop_id in CASH.keys() - undelivered)
    assert not queries.cash_differences(bench.market)
    if is_returning(bench.job()):
        assert -sum(compute_load_changes(bench.job())[-1]) == len(undelivered)
    bench.check_replays()


@given(st.sets(st.sampled_from([1, 2]), min_size=1), st.sampled_from(["refused", "nobody"]), st.booleans())
def test_a_late_delivery_cancels_its_second_attempt(late: set[int], second_door: str, has_arrived: bool) -> None:
    doors = [stop(north(1000 * number), unloaded={"parcels": 1}) for number in (1, 2)]
    bench = aboard(follow_up=pb.FOLLOW_UP_KIND_SECOND_ATTEMPT, stops=doors, load=pb.Load(parcels=3))
    for stop_id, result in ((1, "nobody"), (2, second_door)):
        bench.drive(north(1000 * stop_id), 300)
        bench.progress("FAILED", stop=stop_id, nobody_there=result == "nobody")
        if stop_id in late:
            bench.progress("COMPLETED", stop=stop_id, cash_minor_units=0)
    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")
    first_attempt = copy_message(open_stops(bench.job())[0])

    if has_arrived and late == {1} and second_door == "nobody":  # an attempt in progress is the courier's to finish
        bench.progress("ARRIVED", stop=first_attempt.stop_id)
        bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
        assert [ahead.first_attempt_id for ahead in open_stops(bench.job())] == [1, 2]
        return

    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
    if late == {1, 2}:
        assert (bench.job().outcome, bench.balances()) == (pb.JOB_OUTCOME_DELIVERED, (900, 1200))
    elif (late, second_door) == ({1}, "refused"):
        bring_back(bench)
    else:
        (attempt,) = open_stops(bench.job())
        assert ({attempt.first_attempt_id}, attempt.after) == ({1, 2} - late, first_attempt.after)
    bench.check_replays()


def test_a_late_delivery_keeps_the_job_open_for_a_stop_before_the_return() -> None:
    bench = visit_three_doors(["nobody", "served", "nobody"])
    bench.progress("COMPLETED", stop=DROPOFF_ID, cash_minor_units=CASH[DROPOFF_ID])
    move_stop(bench, 1, place_at(north(1200)))
    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))

    assert open_stops(bench.job())[0].first_attempt_id == 1


@pytest.mark.parametrize("accepts_each", [False, True])
def test_a_failure_reported_after_a_call_off_keeps_its_goods_on_board(accepts_each: bool) -> None:
    bench = visit_three_doors(["called off"] * 3)
    bench.progress("FAILED", stop=1, nobody_there=True)
    if accepts_each:
        bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
    bench.progress("COMPLETED", stop=DROPOFF_ID)
    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))

    assert cash_taken(bench) == CASH[2] + CASH[DROPOFF_ID]
    bring_back(bench)
    assert bench.balances()[1] == 400 + 1600, "as if the refusal had been reported in time"


@pytest.mark.parametrize("is_called_off", [False, True])
def test_the_price_of_a_late_drop_off_does_not_depend_on_where_the_courier_went_next(is_called_off: bool) -> None:
    bench = aboard(collect_minor_units=100)
    if is_called_off:
        cancel(bench)
    bench.drive(DOOR, 600)
    if not is_called_off:
        bench.progress("FAILED", nobody_there=True)
    bench.progress("COMPLETED", stop=DROPOFF_ID, cash_minor_units=100)
    bench.drive(HERE, 600)
    if is_called_off:
        move_stop(bench, DROPOFF_ID, place_at(north(4010)))
    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))

    assert bench.balances() == pytest.approx((900, 1200), abs=3)


def test_a_late_delivery_does_not_end_a_job_whose_other_goods_were_handed_over() -> None:
    bench = aboard(stops=[stop(north(1000), unloaded={"parcels": 1})], load=pb.Load(parcels=2))
    bench.progress("FAILED", stop=1)
    bench.drive(DOOR, 600)
    MarketHarness.online(bench, "cy", bench.at)
    handover = {"assignment": to("cy", AGREED), "handover_place": place_at(bench.at)}
    bench.do(intervention("hand_over_job", "job", live=bench.phone(), **handover, **BY))
    bench.progress("COMPLETED", courier_id="cy", stop=open_stops(bench.job())[0].stop_id)
    bench.progress("COMPLETED", stop=DROPOFF_ID)

    bench.do(intervention("accept_report", "job", **BY))

    assert [ahead.purpose for ahead in open_stops(bench.job())] == [RETURN]
    assert -sum(compute_load_changes(bench.job())[-1]) == 1


@pytest.mark.parametrize("returned_km", [0, 2, 4])
def test_a_return_without_goods_is_neither_billed_nor_paid(returned_km: int) -> None:
    bench = aboard(stops=[stop(north(1000), collect_minor_units=100)])
    bench.progress("FAILED", stop=1)
    bench.progress("COMPLETED", stop=1, cash_minor_units=100)
    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")
    bench.drive(north(4000 - 1000 * returned_km), 600)

    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
    assert (bench.job().outcome, bench.balances()) == (pb.JOB_OUTCOME_DELIVERED, (900, 1200))
    bench.check_replays()


def test_accepting_a_late_delivery_does_not_release_the_pay_for_a_return_that_was_not_driven() -> None:
    bench = aboard(stops=[stop(north(1000), collect_minor_units=100)])
    bench.drive(north(1000), 300)
    bench.progress("FAILED", stop=1)
    bench.progress("COMPLETED", stop=1, cash_minor_units=100)
    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")
    bench.progress("COMPLETED")

    bench.do(intervention("accept_report", "job", live=bench.phone(), **BY))
    assert (bench.balances(), bench.held()) == ((900, 1200), 0)


@pytest.mark.parametrize("metres", [1000, 4000])
@pytest.mark.parametrize("is_delivered", [False, True])
def test_a_return_can_end_where_it_was_handed_over(metres: int, is_delivered: bool) -> None:
    bench = aboard(stops=[stop(north(1000), unloaded={"parcels": 1})], load=pb.Load(parcels=2))
    bench.progress("FAILED", stop=1)
    bench.drive(north(metres), 600)
    bench.progress("COMPLETED")
    MarketHarness.online(bench, "cy", bench.at)
    handover = {"assignment": to("cy", AGREED), "handover_place": place_at(bench.at)}
    bench.do(intervention("hand_over_job", "job", live=bench.phone(), **handover, **BY))
    bench.progress("COMPLETED", courier_id="cy", stop=open_stops(bench.job())[0].stop_id)

    if is_delivered:
        bench.do(intervention("record_step", "job", completion={"step": "PROGRESS_STEP_COMPLETED", "stop": 1}, **BY))
    else:
        bench.progress("FAILED", courier_id="cy", goods_left=True, reason="left with a neighbour")

    totals, wrong_amounts = check_ledger(bench.log)
    assert bench.job().outcome == (pb.JOB_OUTCOME_DELIVERED if is_delivered else pb.JOB_OUTCOME_FAILED)
    assert not wrong_amounts
    assert totals.workers["cy"] >= 0
    bench.check_replays()


@pytest.mark.parametrize("later_cash", [0, 30, 60, 100])
def test_cash_at_a_late_delivery_adds_once_to_the_cash_paid_at_the_failure(later_cash: int) -> None:
    bench = aboard(stops=[stop(north(1000), collect_minor_units=100)])
    bench.progress("FAILED", stop=1, cash_minor_units=40, cash_reason="paid in advance")
    bench.progress("COMPLETED", stop=1, cash_minor_units=later_cash)
    bench.do(intervention("accept_report", "job", **BY))

    with pytest.raises(WrongState):
        bench.progress("COMPLETED", stop=1, cash_minor_units=later_cash)
    assert cash_taken(bench) == 40 + later_cash
    assert bool(queries.cash_differences(bench.market)) == (later_cash != 60)


@pytest.mark.parametrize("stop_id", [1, DROPOFF_ID])
@pytest.mark.parametrize("paid_at_failure", [0, 40, 100])
@pytest.mark.parametrize("is_reported", [False, True])
def test_a_failed_stop_that_the_desk_completes_has_its_cash_once(
    stop_id: int, paid_at_failure: int, is_reported: bool
) -> None:
    bench = aboard(stops=[stop(north(1000), collect_minor_units=100)], collect_minor_units=100)
    for other_id, place in ((1, north(1000)), (DROPOFF_ID, DOOR)):
        bench.drive(place, 300)
        if other_id == stop_id:
            bench.progress("FAILED", stop=other_id, cash_minor_units=paid_at_failure, cash_reason="paid in advance")
        else:
            bench.progress("COMPLETED", stop=other_id)
    if is_reported:
        bench.progress("COMPLETED", stop=stop_id, cash_minor_units=100 - paid_at_failure)

    completion = {"step": "PROGRESS_STEP_COMPLETED", "stop": stop_id}
    bench.do(intervention("record_step", "job", completion=completion, live=bench.phone(), **BY))
    assert bench.job().outcome == pb.JOB_OUTCOME_DELIVERED
    assert (cash_taken(bench), bench.balances()) == (200, (900, 1200))


@pytest.mark.parametrize("metres", [500, 2000, 4000])
def test_a_cancelled_delivery_that_resumes_further_on_keeps_its_prices(metres: int) -> None:
    bench = aboard()
    bench.drive(north(500), 100)
    cancel(bench)
    bench.drive(north(metres), 600)
    bench.do(
        intervention("record_step", "job", completion={"step": "PROGRESS_STEP_TRY_AGAIN"}, live=bench.phone(), **BY)
    )

    bench.drive(DOOR, 600)
    bench.progress("COMPLETED")
    assert bench.balances() == (pytest.approx(900, abs=1), 1200)  # the shown position is a few metres past the door
