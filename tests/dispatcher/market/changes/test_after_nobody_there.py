"""After nobody was there, desk and phone can each correct the address, deliver after all, return, or end the job."""

from collections.abc import Callable
from contextlib import nullcontext

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.market.job_model.cash import list_cash_due
from dispatcher.market.job_model.orders import to_job_spec
from dispatcher.market.job_model.stops import DROPOFF_ID, LAST, format_stop_name, get_route, get_stop, open_stops
from gig.v1 import pb
from tests.dispatcher.market.changes.helpers import BETWEEN, CODE, DOOR, ONE, TWO, aboard, cash_taken
from tests.support.accounts import totals
from tests.support.kit import HERE, LatLng, MarketHarness, Phone, intervention, north, place_at, stop
from tests.support.market.changes import move_stop, operator_edits
from tests.support.market.operations import BY

CASH = 3500
CONTACT = pb.StopDetails(phone="0171 123")
RIGHT_DOOR = north(4300)
DEPOT = north(-3000)
pytestmark = [
    pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"]),
    pytest.mark.parametrize("by", ["desk", "phone"]),
]


class Delivery:
    """A picked-up delivery with cash, code and contact, whose steps come from the desk or from the phone."""

    def __init__(self, by: str, follow_up: str, **more: object) -> None:
        ordered = {"collect_minor_units": CASH, "proof": CODE, "content": {"dropoff": CONTACT}}
        self.by = by
        self.harness = aboard(follow_up, **ordered | more)
        self.code = self.harness.code(LAST)
        self.agreed = self.prices()

    def prices(self) -> tuple[int, int]:
        """Return pay and fare."""
        return self.harness.job().pay.total.minor_units, self.harness.job().fare.total.minor_units

    def phone(self) -> Phone:
        return Phone(commands.PositionUpdate(*self.harness.at, self.harness.now))

    def step(self, step: str, code: str = "", **fields: object) -> None:
        fields["step"] = f"PROGRESS_STEP_{step}"
        if self.by == "desk":
            self.harness.do(intervention("record_step", "job", completion=fields, live=self.phone(), **BY))
        else:
            report = pb.ReportProgressRequest(courier_id="bo", progress={"job_id": "job", "code": code, **fields})
            self.harness.do(Command(report, live=self.phone()))

    def end_without_return(self) -> None:
        self.step("FAILED", **({"goods_left": True, "reason": "in the depot"} if self.by == "phone" else {}))

    def check_end(self, state: str, outcome: str, cash: int) -> None:
        """Assert how the job has ended, that the ledger has this cash on delivery, and that the log is valid."""
        harness = self.harness
        assert (harness.state(), pb.JobOutcome.Name(harness.job().outcome)) == (state, f"JOB_OUTCOME_{outcome}")
        assert (cash_taken(harness), harness.courier_state(), open_stops(harness.job())) == (cash, "FREE", [])
        harness.balances()
        harness.check_replays()


def at_closed_door(by: str, follow_up: str, drive_s: int = 600, **more: object) -> Delivery:
    delivery = Delivery(by, follow_up, **more)
    delivery.harness.drive(DOOR, drive_s)
    delivery.step("ARRIVED_AT_DROPOFF")
    delivery.step("FAILED", nobody_there=True)
    return delivery


def try_elsewhere(delivery: Delivery) -> None:
    delivery.step("TRY_AGAIN", place=place_at(RIGHT_DOOR))


def correct_the_dropoff(delivery: Delivery) -> None:
    move_stop(delivery.harness, DROPOFF_ID, place_at(RIGHT_DOOR), accept_late=True, live=delivery.phone())


@pytest.mark.parametrize("correct", [try_elsewhere, correct_the_dropoff])
def test_a_corrected_address_keeps_cash_proof_and_contact_and_the_job_is_delivered_there(
    by: str, follow_up: str, correct: Callable[[Delivery], None]
) -> None:
    delivery = at_closed_door(by, follow_up)
    harness = delivery.harness
    (_, fare) = delivery.prices()
    harness.stay(60)
    correct(delivery)
    (attempt,) = open_stops(harness.job())
    first = get_stop(harness.job(), DROPOFF_ID)
    assert (first.place, first.state, first.nobody_there) == (place_at(DOOR), pb.STOP_STATE_FAILED, True)
    assert (attempt.place, attempt.proof, attempt.details) == (place_at(RIGHT_DOOR), CODE, CONTACT)
    assert [(due.stop_id, due.amount.minor_units) for due in list_cash_due(harness.job())] == [(attempt.stop_id, CASH)]
    harness.drive(RIGHT_DOOR, 100)
    with pytest.raises(WrongState, match="code"):
        harness.progress("COMPLETED")
    delivery.step("COMPLETED", delivery.code)
    delivery.check_end("COMPLETED", "DELIVERED", CASH)
    assert (harness.balances(), harness.reviews()) == (delivery.prices(), [])
    assert delivery.agreed[1] <= delivery.prices()[1] < fare


@pytest.mark.parametrize("stop_id", [0, DROPOFF_ID])
def test_a_recipient_who_appears_gets_the_goods_at_the_agreed_price(by: str, follow_up: str, stop_id: int) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.step("TRY_AGAIN", stop=stop_id)
    delivery.step("COMPLETED", delivery.code, stop=stop_id)
    with pytest.raises(WrongState):
        delivery.step("COMPLETED", delivery.code, stop=stop_id)
    delivery.check_end("COMPLETED", "DELIVERED", CASH)
    assert (delivery.harness.balances(), delivery.harness.reviews()) == (delivery.agreed, [])


@pytest.mark.parametrize("drive_s", [600, 3000])
def test_only_the_past_part_of_a_pause_is_priced_however_late_the_courier_is(
    by: str, follow_up: str, drive_s: int
) -> None:
    delivery = at_closed_door(by, follow_up, drive_s)
    delivery.harness.stay(120)
    (pay, fare) = delivery.agreed
    minutes = 2 if follow_up == "SECOND_ATTEMPT" else 0
    for _ in range(2):
        delivery.step("TRY_AGAIN")
        assert delivery.prices() == (pay + minutes * 16, fare + minutes * 20)


def test_a_cash_fare_is_taken_once_from_a_recipient_who_appears(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up, pays_cash=True)
    delivery.step("TRY_AGAIN")
    pay, fare = delivery.agreed
    assert [due.amount.minor_units for due in list_cash_due(delivery.harness.job())] == [CASH + fare]
    delivery.step("COMPLETED", delivery.code)
    assert totals(delivery.harness.market) == {"ann": CASH, "bo": pay - fare - CASH}


def test_a_photo_that_names_the_failed_stop_proves_its_second_attempt(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up, proof=pb.PROOF_KIND_PHOTO)
    delivery.step("TRY_AGAIN")
    photo = pb.ProofFile(kind=pb.PROOF_KIND_PHOTO, sha256="0" * 64, stop=DROPOFF_ID)
    delivery.harness.do(Command(commands.AddProof(courier_id="bo", job_id="job", proof=photo)))
    delivery.harness.progress("COMPLETED", stop=DROPOFF_ID)
    delivery.check_end("COMPLETED", "DELIVERED", CASH)


@pytest.mark.parametrize("elsewhere", [None, DEPOT])
def test_goods_return_to_the_pickup_or_to_another_address_without_cash_or_code(
    by: str, follow_up: str, elsewhere: LatLng | None
) -> None:
    """The client pays for the return to the pickup. Only the desk can raise the pay by a longer one."""
    delivery = at_closed_door(by, follow_up)
    harness = delivery.harness
    (pay, fare) = at_closed_door(by, "RETURN").prices()
    delivery.step("RETURN", place=elsewhere and place_at(elsewhere))
    assert [format_stop_name(one) for one in get_route(harness.job())] == ["pickup", "drop-off", "return"]
    assert (harness.job().stops[LAST].place, list(list_cash_due(harness.job()))) == (place_at(elsewhere or HERE), [])
    harness.drive(elsewhere or HERE, 900)
    delivery.step("COMPLETED")
    delivery.check_end("FAILED", "RETURNED", 0)
    paid, charged = harness.balances()
    assert paid > pay if by == "desk" and elsewhere else paid == pay
    assert (charged, len(harness.reviews())) == (fare, int(by == "phone" and elsewhere is not None))


def test_a_job_ends_without_a_return_and_without_cash(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.end_without_return()
    delivery.check_end("FAILED", "FAILED", 0)
    assert (delivery.harness.balances(), delivery.harness.held(), delivery.harness.reviews()) == (
        delivery.agreed,
        0,
        [],
    )
    assert (delivery.prices(), delivery.harness.job().follow_up) == (delivery.agreed, pb.FollowUp())


def test_the_driven_part_of_an_abandoned_return_is_paid_on_the_word_of_a_human(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.step("RETURN")
    delivery.harness.drive(north(2000), 300)
    delivery.end_without_return()
    assert (delivery.harness.balances(), delivery.harness.held()) == (
        ((1139, delivery.prices()[1]), 0) if by == "desk" else (delivery.agreed, 296)
    )


def test_a_human_reviews_a_return_that_the_courier_moves_to_the_closed_door(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.step("RETURN", place=place_at(north(50)))
    assert not delivery.harness.reviews()
    delivery.step("RETURN", place=place_at(DOOR))
    delivery.step("COMPLETED")
    delivery.check_end("FAILED", "RETURNED", 0)
    said = "Job job was reported as returning, but the chosen address is 4.0 km from the pickup."
    assert [review.statement for review in delivery.harness.reviews()] == ([said] if by == "phone" else [])


def test_a_flag_names_the_stop_and_the_step_that_the_report_counts_for(by: str, follow_up: str) -> None:
    delivery = Delivery(by, follow_up, load=TWO, stops=[stop(BETWEEN, unloaded=ONE)])
    delivery.step("FAILED", stop=1, nobody_there=True)
    delivery.step("TRY_AGAIN", stop=1)
    delivery.by = "phone"
    delivery.step("COMPLETED", stop=1)
    delivery.step("ARRIVED", stop=DROPOFF_ID)
    (review,) = delivery.harness.reviews()
    assert "Stop 2 of job job was reported as completed" in review.statement
    assert "Job job was reported as arrived at the drop-off" in review.statement


@pytest.mark.parametrize("step", ["RETURN", "FAILED"])
def test_a_return_keeps_its_chosen_address_and_prices_after_an_attempt(by: str, follow_up: str, step: str) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.step("RETURN", place=place_at(DEPOT))
    prices = delivery.prices()
    delivery.step("TRY_AGAIN")
    delivery.step(step, nobody_there=step == "FAILED")
    assert [one.place for one in open_stops(delivery.harness.job())] == [place_at(DEPOT)]
    assert delivery.prices() == prices


@pytest.mark.parametrize("refuses", [False, True])
def test_another_door_owes_no_fare_and_goods_that_it_refuses_return(by: str, follow_up: str, refuses: bool) -> None:
    delivery = Delivery(by, follow_up, load=TWO, stops=[stop(BETWEEN, unloaded=ONE)], pays_cash=True)
    harness = delivery.harness
    harness.drive(BETWEEN, 600)
    delivery.step("FAILED", stop=1, nobody_there=True)
    harness.drive(DOOR, 600)
    delivery.step("COMPLETED", delivery.code)
    delivery.step("TRY_AGAIN", stop=1)
    assert [due.stop_id for due in list_cash_due(harness.job())] == [DROPOFF_ID]
    harness.drive(BETWEEN, 600)
    if refuses:
        delivery.step("FAILED", stop=harness.job().stops[LAST].stop_id)
        harness.drive(HERE, 600)
    delivery.step("COMPLETED")
    delivery.check_end("FAILED" if refuses else "COMPLETED", "RETURNED" if refuses else "DELIVERED", CASH)
    rest = delivery.prices()[1] - delivery.agreed[1]
    assert totals(harness.market)["ann"] == CASH - rest


def test_a_correction_finds_the_dropoff_of_an_upgraded_job_whose_follow_up_has_its_id(by: str, follow_up: str) -> None:
    log = at_closed_door(by, follow_up).harness.log
    changed = log[-1].stop_changed
    _, dropoff, last = changed.job.stops
    dropoff.stop_id = 1
    last.first_attempt_id = 1 if last.first_attempt_id else 0
    last.stop_id = changed.stop_id = changed.plan[0].stop_id = DROPOFF_ID
    harness = MarketHarness.after(log)
    spec = to_job_spec(harness.job())
    spec.dropoff.CopyFrom(place_at(RIGHT_DOOR))
    operator_edits(harness, spec=spec)
    assert [(one.first_attempt_id, one.place) for one in open_stops(harness.job())] == [(1, place_at(RIGHT_DOOR))]


def test_goods_return_if_nobody_is_at_the_corrected_address_either(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up)
    try_elsewhere(delivery)
    delivery.harness.drive(RIGHT_DOOR, 100)
    delivery.step("FAILED", nobody_there=True)
    delivery.harness.drive(HERE, 600)
    delivery.step("COMPLETED")
    delivery.check_end("FAILED", "RETURNED", 0)


def test_a_recipient_who_appears_at_an_earlier_door_pays_once_and_nothing_returns(by: str, follow_up: str) -> None:
    delivery = Delivery(by, follow_up, load=TWO, stops=[stop(BETWEEN, unloaded=ONE, collect_minor_units=100)])
    delivery.harness.drive(BETWEEN, 600)
    delivery.step("ARRIVED", stop=1)
    delivery.step("FAILED", stop=1, nobody_there=True)
    delivery.step("TRY_AGAIN", stop=1)
    delivery.step("COMPLETED", stop=1)
    with pytest.raises(WrongState):
        delivery.step("TRY_AGAIN", stop=1)
    delivery.harness.drive(DOOR, 600)
    delivery.step("COMPLETED", delivery.code)
    delivery.check_end("COMPLETED", "DELIVERED", CASH + 100)
    assert delivery.harness.balances() == delivery.agreed


@pytest.mark.parametrize("step", ["TRY_AGAIN", "RETURN"])
def test_neither_an_attempt_nor_a_return_is_possible_before_a_stop_has_failed(
    by: str, follow_up: str, step: str
) -> None:
    with pytest.raises(WrongState):
        Delivery(by, follow_up).step(step, place=place_at(DEPOT))


def test_only_the_desk_repeats_a_chosen_attempt(by: str, follow_up: str) -> None:
    delivery = at_closed_door(by, follow_up)
    delivery.step("RETURN")
    delivery.step("TRY_AGAIN")
    delivery.step("FAILED", nobody_there=True)
    with pytest.raises(WrongState, match="ask an operator") if by == "phone" else nullcontext():
        delivery.step("TRY_AGAIN")


def test_the_attempt_at_the_dropoff_stays_last_and_no_other_attempt_is_skipped(by: str, follow_up: str) -> None:
    delivery = Delivery(by, follow_up, load=TWO, stops=[stop(BETWEEN, unloaded=ONE)], pays_cash=True)
    delivery.step("FAILED", stop=1, nobody_there=True)
    delivery.step("FAILED", nobody_there=True)
    delivery.step("TRY_AGAIN", stop=1)
    with pytest.raises(WrongState, match="comes last"):
        delivery.step("TRY_AGAIN")
    try_elsewhere(delivery)
    job = delivery.harness.job()
    assert [one.first_attempt_id for one in open_stops(job)] == [1, DROPOFF_ID]
    assert [due.amount.minor_units for due in list_cash_due(job)] == [CASH + job.fare.total.minor_units]
    delivery.step("ARRIVED", stop=1)
    with pytest.raises(WrongState, match="a second attempt is in progress"):
        delivery.step("RETURN")
    delivery.by = "phone"
    with pytest.raises(WrongState, match="is a second attempt"):
        delivery.step("COMPLETED", delivery.code)
