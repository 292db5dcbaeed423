"""Nobody at the door: the goods return or get a second attempt, priced and paid."""

from itertools import product

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.market import queries
from dispatcher.market.job_model.stops import LAST, is_returning, open_stops, to_point
from gig.v1 import pb
from tests.dispatcher.market.changes.helpers import BETWEEN, CODE, DOOR, ONE, TWO, aboard, cash_taken
from tests.dispatcher.market.reviews.helpers import OVERTURNED, decide, decision_of
from tests.support.kit import HERE, intervention, north, stop
from tests.support.phones import PhoneBench

DELIVERED = pb.JOB_OUTCOME_DELIVERED
RETURNED = pb.JOB_OUTCOME_RETURNED
AGREED = pb.ASSIGNMENT_MODE_AGREED
LATE = ("latest", "promise", "reach")


def nobody_there(harness: PhoneBench, stop_id: int = 0) -> None:
    harness.progress("FAILED", stop=stop_id, nobody_there=True)


@pytest.mark.sampled
@pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"])
@pytest.mark.parametrize("absences", list(product(range(3), repeat=2)))
def test_all_goods_are_delivered_or_returned_with_their_codes_and_cash(
    follow_up: str, absences: tuple[int, int]
) -> None:
    """``absences``: how often each of two recipients is away."""
    between = stop(BETWEEN, unloaded=ONE, proof=CODE, collect_minor_units=100)
    harness = aboard(follow_up, load=TWO, stops=[between], proof=CODE, collect_minor_units=2000)
    first = harness.job().fare.total.minor_units, harness.job().pay.total.minor_units
    codes = {at: harness.code(number) for at, number in ((BETWEEN, 1), (DOOR, LAST))}
    away = dict(zip((BETWEEN, DOOR), absences, strict=True))

    while harness.state() == "PICKED_UP":
        here = open_stops(harness.job())[0]
        at = to_point(here.place.position)
        harness.drive(at, 600)
        if away.get(at):
            away[at] -= 1
            nobody_there(harness, here.stop_id)
            continue

        if at != HERE:
            with pytest.raises(WrongState, match="code"):
                harness.progress("COMPLETED", stop=here.stop_id)
        harness.progress("COMPLETED", stop=here.stop_id, code=codes.get(at, ""))

    job = harness.job()
    attempts = 2 if follow_up == "SECOND_ATTEMPT" else 1
    is_returned = max(absences) >= attempts
    assert (harness.state(), job.outcome) == (("FAILED", RETURNED) if is_returned else ("COMPLETED", DELIVERED))
    assert cash_taken(harness) == sum(
        cash for cash, times in zip((100, 2000), absences, strict=True) if times < attempts
    )

    added = job.follow_up
    assert harness.balances() == (first[1] + added.pay_minor_units, first[0] + added.fare_minor_units)
    assert (added.fare_minor_units > added.pay_minor_units > 0) == any(absences)
    assert not harness.reviews()
    harness.check_replays()


def test_a_return_costs_as_much_as_a_round_trip_and_waiting_at_both_ends_is_paid() -> None:
    harness = aboard("RETURN")
    round_trip = harness.place("round trip", kind=pb.JOB_KIND_DELIVERY, stops=[stop(DOOR)], dropoff=HERE)
    for at, report in ((DOOR, nobody_there), (HERE, lambda harness: harness.progress("COMPLETED"))):
        harness.drive(at, 600)
        harness.progress("ARRIVED_AT_DROPOFF")
        harness.stay(420)
        report(harness)
        harness.restart()
    assert harness.balances() == (round_trip.pay.total.minor_units + 2 * 50, round_trip.fare.total.minor_units)
    assert "were returned" in decision_of(harness, harness.log[-1].job_failed.decision_id, "ann").sentence


def test_a_ride_fails_at_once_because_it_has_no_goods() -> None:
    harness = aboard("RETURN", kind="JOB_KIND_RIDE")
    harness.drive(DOOR, 600)
    harness.progress("FAILED", nobody_there=True)
    assert (harness.state(), harness.job().HasField("follow_up")) == ("FAILED", False)


@pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"])
@pytest.mark.parametrize("last_step", ["COMPLETED", "FAILED"])
@pytest.mark.parametrize("drives", [True, False])
def test_a_follow_up_that_is_only_reported_earns_and_costs_nothing_without_a_human(
    follow_up: str, last_step: str, drives: bool
) -> None:
    harness = aboard(follow_up)
    fare = harness.job().fare.total.minor_units
    pay = harness.job().pay.total.minor_units
    harness.drive(DOOR if drives else HERE, 600)
    nobody_there(harness)
    is_done = last_step == "COMPLETED"
    harness.progress(last_step, goods_left=not is_done, reason="in the depot")
    paid, charged = harness.balances()
    assert paid <= (pay if drives or harness.state() == "COMPLETED" else 0)
    assert charged == (fare if (drives or harness.state() == "COMPLETED") else 0)
    if drives and not is_done:
        assert (paid, harness.reviews()) == (pay, [])
    else:
        decide(harness, harness.reviews()[-1].review_id, outcome=OVERTURNED)
    job = harness.job()
    assert harness.balances() == (job.pay.total.minor_units, job.fare.total.minor_units if is_done else fare)


def test_a_photo_of_the_closed_door_does_not_prove_the_second_attempt() -> None:
    harness = aboard("SECOND_ATTEMPT", proof=pb.PROOF_KIND_PHOTO)
    photo = pb.ProofFile(kind=pb.PROOF_KIND_PHOTO, sha256="0" * 64)
    harness.do(Command(commands.AddProof(courier_id="bo", job_id="job", proof=photo)))
    nobody_there(harness)
    with pytest.raises(WrongState, match="needs a photo"):
        harness.progress("COMPLETED")


@pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"])
def test_a_job_with_all_stops_gets_its_follow_ups_within_the_capacity_of_a_shared_plan(follow_up: str) -> None:
    harness = aboard(follow_up, "shared", load=pb.Load(parcels=8), stops=[stop(north(n * 400)) for n in range(1, 9)])
    harness.place("next", "cleo", kind=pb.JOB_KIND_DELIVERY, pickup=DOOR, dropoff=north(6000))
    assignment = pb.Assignment(courier_id="bo", mode=AGREED, evidence="called", accepted_violations=frozenset(LATE))
    harness.do(intervention("assign_job", "next", operator_id="olga", reason="near", assignment=assignment))
    while not is_returning(harness.job()):
        harness.drive(DOOR, 600)
        nobody_there(harness)
        assert [stop.job_id for stop in queries.courier(harness.market, "bo").plan] == ["job", "next", "next"]
    harness.balances()
