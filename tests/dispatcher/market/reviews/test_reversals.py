"""A won appeal leaves the appellant with the balance that they would have had without the decision."""

from collections.abc import Callable
from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.events import event_body
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.index import find_decisions
from dispatcher.explain.reviews import describe_option, explain_review
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import queries
from gig.v1 import pb
from tests.dispatcher.market.payments.test_floors import bench_with_job, end, pay
from tests.dispatcher.market.payments.test_late_fees_and_expenses import reserved_until
from tests.dispatcher.market.reviews.helpers import OVERTURNED, UPHELD, contest, decide, decision_of
from tests.support.kit import HERE, intervention, north, stop
from tests.support.market.changes import accept, answer, quote
from tests.support.market.operations import AGREED, BY, to
from tests.support.phones import PhoneBench
from tests.support.policies import steady_policy
from tests.support.reasons import raises_reason

PICKUP = north(1000)


def market(fee: int = 500, limit: int = 50_000) -> PhoneBench:
    """Return a market with 20% tax, in which the courier gets half of a cancellation fee."""
    chosen = steady_policy()
    chosen.tax_basis_points = 2000
    chosen.travel.straight_line.circuity = 1.0
    chosen.reviews.second_opinion_basis_points = 0
    chosen.reviews.compensation_limit_minor_units = limit
    del chosen.cancellations[:]
    chosen.cancellations.add(fault=pb.FAULT_CLIENT, fee_minor_units=fee, courier_share_basis_points=5000)
    bench = PhoneBench(chosen)
    bench.online()
    return bench


def balance(bench: PhoneBench, holder_id: str = "", account: int = 0) -> int:
    legs = (leg for event in bench.log for leg in getattr(event_body(event), "postings", pb.Postings()).legs)
    return sum(leg.minor_units for leg in legs if leg.holder_id == holder_id and account in (0, leg.account))


def find_latest(events: list[pb.Event], person_id: str) -> str:
    keys = [key for event in events for key in find_decisions(event) if key.person_id == person_id]
    return [key for key in keys if key.kind != pb.DECISION_KIND_FLAG][-1].decision_id


def appeal(bench: PhoneBench, decision_id: str, person_id: str) -> str:
    return contest(bench, decision_of(bench, decision_id, person_id), person_id=person_id)


def rule(bench: PhoneBench, review_id: str, reviewer: str = "ria", outcome: int = OVERTURNED, **more) -> pb.Review:
    """Give an opinion, and return the review if that decides it."""
    events = decide(bench, review_id, reviewer, outcome, past=bench.read_past(), **more)
    return next((event.review_decided.review for event in events if event.HasField("review_decided")), pb.Review())


def describe_reversal(bench: PhoneBench, review_id: str) -> str:
    review = queries.reviews(bench.market)[review_id]
    option, _ = queries.review_options(bench.market, review, bench.read_past(), bench.now, bench.log)
    return describe_option(review, option)


def adjust(bench: PhoneBench, amount: int, **more: str) -> str:
    adjustment = pb.PayAdjustment(minor_units=amount, **more)
    return find_latest(bench.do(intervention("adjust_pay", "bo", adjustment=adjustment, **BY)), "bo")


def refund(bench: PhoneBench, amount: int) -> None:
    bench.do(intervention("refund", "job", refund_minor_units=amount, past=bench.read_past(), **BY))


def correct(bench: PhoneBench, kind: str, **correction: int) -> None:
    bench.do(intervention(kind, "job", correction=correction, **BY))


# --- Decisions. Each runs up to the decision, and returns the step that makes it.


def cancel(bench: PhoneBench) -> None:
    bench.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))


def postpone(bench: PhoneBench) -> None:
    change = quote(bench, pickup=pb.Pickup(after=timestamp(bench.now + 5 * 3600 * SECOND)))
    accept(bench, change)
    answer(bench, change)


def approach(bench: PhoneBench, _amount: int = 0) -> None:
    bench.accept(pickup=PICKUP)
    bench.drive(north(900), 200)


def stay_parked(bench: PhoneBench, _amount: int) -> None:
    bench.accept(pickup=north(2500), dropoff=north(9000))
    bench.drive(HERE, 200)


def wait_at_pickup(bench: PhoneBench, _amount: int) -> None:
    bench.accept(pickup=PICKUP)
    bench.drive(PICKUP, 120)
    bench.progress("ARRIVED")
    bench.stay(600)


def complete(bench: PhoneBench, _amount: int = 0) -> None:
    bench.accept(dropoff=PICKUP)
    bench.progress("PICKED_UP")
    bench.drive(PICKUP, 200)
    bench.progress("COMPLETED")


def find_bonus(bench: PhoneBench) -> str:
    return next(event.operator_acted.decision_id for event in bench.log if event.HasField("operator_acted"))


@dataclass(frozen=True)
class Case:
    """A decision that costs a person money, and how an operator would return some of it."""

    person_id: str
    prepare: Callable[[PhoneBench, int], object]
    make: Callable[[PhoneBench, int], object]
    restore: Callable[[PhoneBench, int], object] | None
    # The share of the amount that the person would have received without the decision.
    lost_share: float = 0


def pay_for_job(bench: PhoneBench, amount: int) -> None:
    adjust(bench, amount, job_id="job")


CASES = {
    "cancellation fee": Case("ann", approach, lambda bench, _: cancel(bench), refund),
    "postponement fee": Case("ann", approach, lambda bench, _: postpone(bench), None),
    "no-show fee": Case("ann", wait_at_pickup, lambda bench, _: bench.progress("NO_SHOW"), refund),
    "lost share": Case("bo", stay_parked, lambda bench, _: cancel(bench), pay_for_job, 0.5),
    "lost share of a postponement": Case("bo", stay_parked, lambda bench, _: postpone(bench), None, 0.5),
    "added charge": Case(
        "ann",
        complete,
        lambda bench, amount: correct(bench, "add_charge", charge_minor_units=amount, pay_minor_units=amount // 2),
        refund,
    ),
    "negative adjustment": Case(
        "bo",
        lambda bench, amount: adjust(bench, amount + 100),
        lambda bench, amount: adjust(bench, -amount, corrected_decision_id=find_bonus(bench)),
        lambda bench, amount: adjust(bench, amount, corrected_decision_id=find_bonus(bench)),
    ),
}


@pytest.mark.parametrize("name", CASES)
@given(
    half=st.integers(1, 5000),
    percent_restored=st.sampled_from([0, 40, 100]),
    restores_late=st.booleans(),
    days=st.sampled_from([0, 2]),
)
def test_a_won_appeal_restores_the_balance_without_the_decision(
    name: str, half: int, percent_restored: int, restores_late: bool, days: int
) -> None:
    case = CASES[name]
    amount = 2 * half
    other_id = "bo" if case.person_id == "ann" else "ann"
    bench = market(fee=amount)
    case.prepare(bench, amount)
    expected = balance(bench, case.person_id) + round(amount * case.lost_share)
    case.make(bench, amount)
    decision_id = find_latest(bench.log, case.person_id)
    loss = expected - balance(bench, case.person_id)
    assert loss > 0

    restored = loss * percent_restored // 100 if case.restore else 0
    if restored and not restores_late:
        case.restore(bench, restored)
    review_id = appeal(bench, decision_id, case.person_id)
    if restored and restores_late:
        case.restore(bench, restored)
    bench.wait(days * 86_400)  # the job leaves memory

    other_balance = balance(bench, other_id)
    option = describe_reversal(bench, review_id)
    told = explain_review(rule(bench, review_id))

    assert (balance(bench, case.person_id), balance(bench, other_id)) == (expected, other_balance)
    for sentence in (option, told):
        assert (f"${(loss - restored) / 100:.2f}" in sentence) == ("everse" in sentence) == (restored < loss), sentence
    assert check_ledger(bench.log)[1] == []


def charged(amount: int = 600, limit: int = 50_000) -> tuple[PhoneBench, str]:
    """Return a market with a completed ride, and the ID of the appeal against a charge that was added to it."""
    bench = market(limit=limit)
    complete(bench)
    correct(bench, "add_charge", charge_minor_units=amount)
    return bench, appeal(bench, find_latest(bench.log, "ann"), "ann")


def test_a_reversed_charge_takes_its_tax_with_it_and_leaves_the_job_as_it_was() -> None:
    bench, review_id = charged(600)
    tax = balance(bench, account=pb.ACCOUNT_TAX)

    rule(bench, review_id)

    assert balance(bench, account=pb.ACCOUNT_TAX) == tax - 100
    assert bench.job().money.fare_minor_units == bench.job().fare.total.minor_units
    bench.check_replays()


@pytest.mark.parametrize("fare", [300, 3000])
def test_a_later_fare_correction_neither_repeats_nor_undoes_a_reversal(fare: int) -> None:
    bench, review_id = charged()
    rule(bench, review_id, compensation_minor_units=50)

    correct(bench, "correct_fare", fare_minor_units=fare)

    assert balance(bench, "ann") == 50 - fare
    assert check_ledger(bench.log)[1] == []


@pytest.mark.parametrize("is_reversed_first", [True, False])
def test_a_fee_that_a_late_report_replaces_with_the_fare_is_returned_once(is_reversed_first: bool) -> None:
    bench = market(fee=300)
    bench.accept(stops=[stop(north(2000))], dropoff=north(4000))
    bench.do(intervention("cancel_job", "job", fault="FAULT_CLIENT", **BY))
    review_id = appeal(bench, bench.log[-1].job_cancelled.decision_id, "ann")

    if is_reversed_first:
        rule(bench, review_id)
    bench.progress("PICKED_UP")
    bench.progress("COMPLETED", stop=1)
    bench.progress("COMPLETED")
    bench.do(intervention("accept_report", "job", **BY))
    if not is_reversed_first:
        rule(bench, review_id)

    assert balance(bench, "ann") == -bench.job().fare.total.minor_units
    assert check_ledger(bench.log)[1] == []


def test_a_reversed_postponement_fee_stays_out_of_the_later_bill() -> None:
    bench = market()
    approach(bench)
    postpone(bench)
    rule(bench, appeal(bench, find_latest(bench.log, "ann"), "ann"))
    bench.wait(5 * 3600)
    bench.stay(1)
    bench.do(intervention("assign_job", "job", assignment=to("bo", AGREED, evidence="by phone"), **BY))
    bench.do(intervention("complete_job", "job", **BY))

    correct(bench, "correct_fare", fare_minor_units=1234)

    assert balance(bench, "ann") == -1234
    assert check_ledger(bench.log)[1] == []


def test_the_fee_for_cancelling_a_reservation_late_is_reversed() -> None:
    bench = reserved_until(1800, "[reviews]\nsecond_opinion_basis_points = 0")
    cancel(bench)
    assert bench.balances() == (500, 500)

    rule(bench, appeal(bench, find_latest(bench.log, "ann"), "ann"))

    assert bench.balances() == (500, 0)


def test_a_reversed_fee_cannot_be_refunded_as_well() -> None:
    bench = market()
    approach(bench)
    cancel(bench)
    rule(bench, appeal(bench, find_latest(bench.log, "ann"), "ann"))

    with raises_reason("NOTHING_TO_REFUND"):
        refund(bench, 1)


def test_an_upheld_decision_moves_nothing_and_needs_one_opinion() -> None:
    bench, review_id = charged(601, limit=600)
    before = balance(bench, "ann")

    assert rule(bench, review_id, outcome=UPHELD).outcome == UPHELD
    assert balance(bench, "ann") == before


@pytest.mark.parametrize(
    ("amount", "outcomes"),
    [
        (600, [OVERTURNED]),
        (601, [OVERTURNED, OVERTURNED]),
        (601, [OVERTURNED, UPHELD, OVERTURNED]),
        (601, [OVERTURNED, UPHELD, UPHELD]),
    ],
)
def test_an_amount_above_the_limit_needs_a_second_opinion(amount: int, outcomes: list[int]) -> None:
    bench, review_id = charged(amount, limit=600)
    before = balance(bench, "ann")

    for number, outcome in enumerate(outcomes):
        assert balance(bench, "ann") == before
        review = rule(bench, review_id, f"reviewer-{number}", outcome)
        bench.check_replays()

    assert review.outcome == outcomes[-1]
    assert balance(bench, "ann") - before == (amount if review.outcome == OVERTURNED else 0)


@given(amounts=st.lists(st.sampled_from([-300, -200, 200, 300]), min_size=1, max_size=5), data=st.data())
def test_winning_every_appeal_returns_each_deduction_once(amounts: list[int], data: st.DataObject) -> None:
    bench = market()
    bonus_id = adjust(bench, 2000)
    deducted = 0
    decision_ids = []
    for amount in amounts:
        if amount <= deducted:
            decision_ids.append(adjust(bench, amount, corrected_decision_id=bonus_id))
            deducted -= amount
    adjust(bench, 300)  # an unrelated bonus restores nothing

    for decision_id in data.draw(st.permutations(decision_ids)):
        rule(bench, appeal(bench, decision_id, "bo"))

    assert balance(bench, "bo") == 2300


@pytest.mark.parametrize("is_released_first", [True, False])
def test_a_fee_on_hold_is_not_charged_after_a_won_appeal(is_released_first: bool) -> None:
    bench = market()
    bench.accept(pickup=PICKUP, kind="JOB_KIND_DELIVERY")
    bench.progress("ARRIVED")  # from far away
    bench.stay(900)
    bench.progress("NO_SHOW")
    hold = next(review for review in bench.reviews() if review.held_charges)
    review_ids = [appeal(bench, find_latest(bench.log, "ann"), "ann"), hold.review_id]

    for review_id in review_ids[:: -1 if is_released_first else 1]:
        rule(bench, review_id)

    assert (balance(bench, "ann"), balance(bench, "bo")) == (0, sum(line.minor_units for line in hold.held_pay))
    assert check_ledger(bench.log)[1] == []


def test_a_fare_is_not_reversed_and_nobody_reads_that_it_was() -> None:
    bench = market()
    complete(bench)
    before = balance(bench, "ann")
    review_id = appeal(bench, bench.job().price_decision_id, "ann")

    option = describe_reversal(bench, review_id)
    told = explain_review(rule(bench, review_id, compensation_minor_units=150))

    assert balance(bench, "ann") == before + 150
    assert "everse" not in option + told
    assert "You were awarded $1.50 in compensation." in told


def test_a_courier_who_shows_that_they_had_set_off_gets_the_floor() -> None:
    bench = bench_with_job()
    bench.stay(720)
    end(bench, "client cancels")
    assert pay(bench) == 0

    rule(bench, appeal(bench, find_latest(bench.log, "bo"), "bo"))
    assert pay(bench) == 720
