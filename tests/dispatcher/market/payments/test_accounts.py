"""Money on account stays open until an operator settles it, and a settlement is no part of anybody's earnings."""

from collections import Counter
from collections.abc import Callable

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command, RequestKey
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.events import WITH_POSTINGS
from dispatcher.core.messages import copy_message
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.ledger.accounts import CLIENT_CASH, COURIER_CASH, PERSON_PAYS, PLATFORM_PAYS
from dispatcher.ledger.journal import CLIENT, COURIER
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.job_model.cash import list_cash_due
from dispatcher.market.job_model.stops import DROPOFF_ID
from gig.v1 import pb
from tests.support.accounts import open_balances, payment_of, totals
from tests.support.kit import THERE, MarketHarness, call_by, intervention, place_at, stop
from tests.support.phones import PhoneBench

OLU = {"operator_id": "olu", "reason": "end of the month"}
COMPLETED = pb.PROGRESS_STEP_COMPLETED


def rules(*, on_account: bool, preset: str = "plain") -> pb.Policy:
    chosen = policy.load(preset)
    chosen.ClearField("notice_period")
    chosen.payments.on_account = on_account
    return chosen


def balances(harness: MarketHarness) -> dict[str, int]:
    """Return the sums of people's accounts, and check that the ledger and a snapshot agree with them."""
    accounts = queries.open_accounts(harness.market)
    ledger, violations = check_ledger(harness.log)
    assert (ledger.balances, violations) == (accounts, [])
    assert queries.open_accounts(Market.restore(harness.market.snapshot())) == accounts
    return totals(harness.market)


def settle(
    harness: MarketHarness, person_id: str, minor_units: int = 0, identity: RequestKey | None = None, **more: object
) -> None:
    (account,) = queries.balance(harness.market, person_id).accounts
    harness.do(Command(payment_of(account, minor_units, **OLU, **more), request_key=identity))


def served(*, on_account: bool = True, preset: str = "plain") -> MarketHarness:
    harness = MarketHarness(rules(on_account=on_account, preset=preset))
    harness.online()
    harness.serve()
    return harness


def accept_another(harness: MarketHarness) -> None:
    harness.place("next")
    harness.round()
    harness.answer(harness.job("next").offer_id)


def cancel_late(harness: MarketHarness) -> None:
    accept_another(harness)
    harness.progress("ARRIVED", "next")
    harness.wait(400)
    harness.do(Command(pb.CancelJobRequest(job_id="next", client_id="ann")))


def pay_toll(harness: MarketHarness) -> None:
    accept_another(harness)
    harness.progress("PICKED_UP", "next")
    harness.do(
        Command(pb.AddExpenseRequest(courier_id="bo", job_id="next", kind=pb.EXPENSE_KIND_TOLL, minor_units=250))
    )


def end_pay_period(harness: MarketHarness) -> None:
    harness.serve("slow", trip_s=3000)
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(15 * 86_400)


PAYMENTS: dict[str, tuple[str, Callable[[MarketHarness], object]]] = {
    "tip": (
        "plain",
        lambda harness: harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=300))),
    ),
    "refund": ("plain", lambda harness: harness.do(intervention("refund", "job", refund_minor_units=200, **OLU))),
    "adjustment": (
        "plain",
        lambda harness: harness.do(intervention("adjust_pay", "bo", adjustment={"minor_units": 70}, **OLU)),
    ),
    "fee": ("plain", cancel_late),
    "expense": ("plain", pay_toll),
    "top-up": ("prop22", end_pay_period),
}


@pytest.mark.parametrize("on_account", [False, True])
@pytest.mark.parametrize("name", PAYMENTS)
def test_every_amount_changes_the_balances_on_account_and_none_otherwise(name: str, on_account: bool) -> None:
    preset, pay = PAYMENTS[name]
    harness = served(on_account=on_account, preset=preset)
    before = balances(harness)
    pay(harness)
    sums: Counter[str] = Counter()
    for event in harness.log:
        if (kind := event.WhichOneof("body")) in WITH_POSTINGS:
            for leg in getattr(event, kind).postings.legs:
                sums[leg.holder_id] += leg.minor_units
    assert balances(harness) == ({"ann": sums["ann"], "bo": sums["bo"]} if on_account else {})
    assert (balances(harness) != before) == on_account


@pytest.mark.parametrize("first", [False, True])
def test_a_new_policy_affects_neither_earlier_amounts_nor_placed_jobs(first: bool) -> None:
    harness = served(on_account=first)
    accept_another(harness)
    harness.do(Command(pb.SetPolicyRequest(policy=rules(on_account=not first), operator_id="olu")))
    for step in ("PICKED_UP", "COMPLETED"):
        harness.progress(step, "next")
    harness.serve("last")
    open_jobs = ("job", "next") if first else ("last",)
    assert balances(harness)["ann"] == -sum(harness.job(job_id).money.fare_minor_units for job_id in open_jobs)


@pytest.mark.parametrize("release", [False, True])
@pytest.mark.parametrize("person_id", ["ann", "bo"])
def test_an_account_is_settled_in_parts_and_earnings_stay(person_id: str, release: bool) -> None:
    harness = served()
    owed = abs(balances(harness)[person_id])
    shift = harness.market.courier_view("bo").shift
    for _ in range(2):
        settle(harness, person_id, 100, release=release, identity=call_by("olu", "part", 1))
    assert abs(balances(harness)[person_id]) == owed - 100
    (key,) = find_decisions(harness.log[-1])
    sentence = explain(harness.log[-1], key.decision_id, person_id, queries.policy(harness.market)).sentence
    did = (
        "wrote off $1.00 of your balance" if release else "recorded a payment of $1.00 on your account (reference: T-1)"
    )
    account = "fares. You owed" if person_id == "ann" else "pay. You were owed"
    assert sentence == f"An operator {did}. This applies to {account} this amount. Reason: end of the month"
    with pytest.raises(InvalidField, match=", the amount that can be settled"):
        settle(harness, person_id, owed, release=release)
    settle(harness, person_id, release=release)
    assert person_id not in balances(harness)
    assert harness.market.courier_view("bo").shift == shift
    with pytest.raises(WrongState, match="no open account"):
        harness.do(Command(pb.SettleAccountRequest(person_id=person_id, **OLU)))


def test_a_settlement_needs_a_reference_and_the_ledger_check_finds_a_wrong_one() -> None:
    harness = served()
    with pytest.raises(InvalidField, match="reference"):
        settle(harness, "ann", reference=" ")
    settle(harness, "ann")
    for transfer in harness.log[-1].operator_acted.postings.transfers:
        transfer.minor_units *= 2
    assert "does not fit the balance" in check_ledger(harness.log)[1][0]


# --- Account and direction


def with_cash(cash: int) -> MarketHarness:
    harness = MarketHarness(rules(on_account=True))
    harness.online()
    harness.serve(collect_minor_units=cash)
    return harness


def hand_in(harness: MarketHarness, **more: object) -> None:
    fields = {"person_id": "bo", "account": COURIER_CASH, "direction": PERSON_PAYS, "minor_units": 100}
    harness.do(Command(pb.SettleAccountRequest(reference="cash box", **OLU, **fields | more)))


@pytest.mark.parametrize("release", [False, True])
@pytest.mark.parametrize("cash", [100, 9000], ids=["less than the pay", "more than the pay"])
def test_cash_that_is_handed_in_or_written_off_changes_neither_pay_nor_fares(cash: int, release: bool) -> None:
    harness = with_cash(cash)
    hand_in(harness, minor_units=cash, release=release)
    hand_in(harness, person_id="ann", account=CLIENT_CASH, direction=PLATFORM_PAYS, minor_units=cash, release=release)
    money = harness.job().money
    assert open_balances(harness.market) == {
        ("bo", COURIER): money.pay_minor_units,
        ("ann", CLIENT): -money.fare_minor_units,
    }


@pytest.mark.parametrize(
    ("field", "value"),
    [("account", 0), ("account", CLIENT), ("direction", 0), ("direction", PLATFORM_PAYS), ("minor_units", 0)],
)
def test_a_payment_that_fits_no_account_is_refused_with_the_field_and_the_open_accounts(field: str, value: int) -> None:
    with pytest.raises(InvalidField, match=f"{field}: .*COURIER, .*PLATFORM_PAYS.*COURIER_CASH, .*PERSON_PAYS, 3500"):
        hand_in(with_cash(3500), **{field: value})


def test_netting_lowers_both_accounts_by_at_most_the_smaller_one() -> None:
    harness = with_cash(9000)
    pay = harness.job().money.pay_minor_units
    before = balances(harness)
    with pytest.raises(InvalidField, match=rf"at most \${pay / 100:.2f},"):
        hand_in(harness, minor_units=pay + 1, net=True)
    with pytest.raises(InvalidField, match="choose one"):
        hand_in(harness, net=True, release=True)
    hand_in(harness, minor_units=pay, net=True)
    assert (balances(harness), list(queries.open_accounts(harness.market)["bo"])) == (before, [COURIER_CASH])
    with pytest.raises(InvalidField, match="net: matches no balance"):
        hand_in(harness, net=True)


def test_an_erasure_waits_for_accounts_whose_sum_is_0() -> None:
    harness = with_cash(served().job().money.fare_minor_units)
    assert balances(harness)["ann"] == 0
    with pytest.raises(WrongState, match="account is open"):
        queries.check_erasable(harness.market, "ann")


def test_the_ledger_check_finds_a_second_reversal() -> None:
    harness = with_cash(100)
    before = balances(harness)
    hand_in(harness)
    reversal = commands.ReverseEntry(operator_id="olu", asked=pb.ReverseEntryRequest(**OLU), entry=harness.log[-1])
    harness.do(Command(reversal))
    assert balances(harness) == before
    harness.do(Command(reversal))
    assert "already reversed" in check_ledger(harness.log)[1][0]


# --- Cash
def picked_up(*, on_account: bool = False, **more: object) -> MarketHarness:
    harness = MarketHarness(rules(on_account=on_account))
    harness.online()
    harness.place(**more)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("ARRIVED")
    harness.wait(600)
    harness.progress("PICKED_UP")
    return harness


def legs_of(harness: MarketHarness, person_id: str) -> int:
    bodies = (getattr(event, kind) for event in harness.log if (kind := event.WhichOneof("body")) in WITH_POSTINGS)
    return sum(leg.minor_units for body in bodies for leg in body.postings.legs if leg.holder_id == person_id)


ENDS: dict[str, Callable[[MarketHarness], object]] = {
    "completed": lambda harness: harness.progress("COMPLETED"),
    "arrived and completed": lambda harness: [harness.progress(step) for step in ("ARRIVED_AT_DROPOFF", "COMPLETED")],
    "completed by an operator": lambda harness: harness.do(
        intervention("complete_job", "job", completion={"step": COMPLETED}, **OLU)
    ),
    "cancelled": lambda harness: harness.do(intervention("cancel_job", "job", **OLU)),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("on_account", "pays_cash"), [(False, False), (False, True), (True, False), (True, True)])
@pytest.mark.parametrize("at_stop", ["COMPLETED", "FAILED", "ARRIVED", ""])
@pytest.mark.parametrize("end", ENDS)
def test_the_courier_owes_the_cash_of_each_served_stop_and_the_client_is_owed_it(
    end: str, at_stop: str, pays_cash: bool, on_account: bool
) -> None:
    between = stop((40.755, -73.975), collect_minor_units=1000)
    harness = picked_up(on_account=on_account, pays_cash=pays_cash, collect_minor_units=2500, stops=[between])
    harness.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=250)))
    if at_stop:
        harness.progress(at_stop, stop=1)
    ENDS[end](harness)
    due = {one.stop_id: one.amount.minor_units for one in list_cash_due(harness.job())}
    assert due.pop(1, 0) == (0 if at_stop == "FAILED" else 1000)
    assert due == {DROPOFF_ID: 2500 + pays_cash * (harness.job().fare.total.minor_units + 250)}
    is_served = at_stop == "COMPLETED" or (end != "cancelled" and at_stop != "FAILED")
    cash = is_served * 1000 + (end != "cancelled") * due[DROPOFF_ID]
    is_open = on_account or pays_cash
    expected = {"ann": cash + is_open * legs_of(harness, "ann"), "bo": is_open * legs_of(harness, "bo") - cash}
    assert balances(harness) == {person_id: amount for person_id, amount in expected.items() if amount}


def test_a_review_holds_the_expenses_of_a_cash_job_but_not_the_cash() -> None:
    harness = PhoneBench(rules(on_account=False))
    harness.online()
    harness.accept(pays_cash=True)
    harness.progress("PICKED_UP")
    harness.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=250)))
    harness.progress("COMPLETED")  # without moving
    job = harness.job()
    assert job.money.held_minor_units >= 250
    cash = job.fare.total.minor_units + 250
    assert balances(harness) == {"ann": cash - job.money.fare_minor_units, "bo": job.money.pay_minor_units - cash}


def test_tips_and_refunds_of_a_cash_job_stay_open_also_when_the_job_has_left_the_memory() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve(pays_cash=True)
    job = copy_message(harness.job())
    assert balances(harness) == {"bo": legs_of(harness, "bo") - job.fare.total.minor_units}
    (offered,) = next(event for event in harness.log if event.HasField("offer_made")).offer_made.offer.jobs
    assert [one.amount for one in offered.cash] == [job.fare.total]
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=300)))
    harness.wait(30 * 86_400)
    harness.do(intervention("adjust_pay", "bo", adjustment={"minor_units": 70}, **OLU))
    assert queries.jobs(harness.market).get("job") is None
    harness.do(intervention("refund", "job", refund_minor_units=500, past=commands.PastJob(job=job), **OLU))
    assert balances(harness)["ann"] == 500 - 300


@pytest.mark.parametrize(
    ("most", "wanted", "field"),
    [
        (0, {"pays_cash": True}, "spec.pays_cash"),
        (0, {"stops": [stop(THERE, collect_minor_units=1)]}, "spec.stops[0].collect_minor_units"),
        (99, {"stops": [stop(THERE, collect_minor_units=50)], "collect_minor_units": 50}, "spec.collect_minor_units"),
    ],
)
def test_the_policy_limits_cash(most: int, wanted: dict[str, object], field: str) -> None:
    chosen = rules(on_account=False)
    chosen.payments.most_cash_minor_units = most
    with pytest.raises(InvalidField) as refused:
        MarketHarness(chosen).place(**wanted)
    assert refused.value.field == field


def test_a_change_cannot_add_more_cash_than_the_policy_allows() -> None:
    harness = picked_up()
    stops = (stop((40.755, -73.975), collect_minor_units=100_001),)
    with pytest.raises(InvalidField, match="can collect at most"):
        harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", stops={"stops": stops})))


@pytest.mark.parametrize(("sent", "due"), [(0, 2500), (1800, 1800)])
def test_a_change_keeps_the_cash_on_delivery_unless_it_sets_another_amount(sent: int, due: int) -> None:
    harness = picked_up(collect_minor_units=2500)
    dropoff = pb.Dropoff(place=place_at((40.77, -73.96)), collect_minor_units=sent)
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=dropoff)))
    assert harness.job().change.stops[-1].collect_minor_units == due


@pytest.mark.parametrize(("follow_up", "cash"), [("RETURN", 1000), ("SECOND_ATTEMPT", 3500)])
def test_a_door_where_nobody_was_gives_cash_only_at_a_second_attempt(follow_up: str, cash: int) -> None:
    harness = MarketHarness(
        policy.apply_changes(rules(on_account=False), f'jobs.nobody_there.follow_up = "FOLLOW_UP_KIND_{follow_up}"')
    )
    harness.online()
    between = stop((40.755, -73.975), collect_minor_units=1000)
    harness.place(kind="JOB_KIND_DELIVERY", collect_minor_units=2500, stops=[between])
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    harness.progress("FAILED", nobody_there=True)
    harness.wait(900)
    harness.progress("COMPLETED")
    assert balances(harness) == {"ann": cash, "bo": -cash}


@pytest.mark.parametrize("follow_up", ["RETURN", "SECOND_ATTEMPT"])
def test_the_ledger_has_the_cash_fare_that_the_courier_was_asked_to_take_at_each_door(follow_up: str) -> None:
    harness = MarketHarness(
        policy.apply_changes(rules(on_account=False), f'jobs.nobody_there.follow_up = "FOLLOW_UP_KIND_{follow_up}"')
    )
    harness.online()
    harness.place(kind="JOB_KIND_DELIVERY", pays_cash=True, stops=[stop((40.755, -73.975))])
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    harness.progress("FAILED", stop=1, nobody_there=True)
    first_fare = harness.job().fare.total.minor_units
    taken = 0
    for _door in range(2):
        taken += sum(due.amount.minor_units for due in list_cash_due(harness.job()))
        harness.progress("COMPLETED")
        assert balances(harness)["bo"] == legs_of(harness, "bo") - taken
    assert taken == first_fare
    assert balances(harness)["ann"] == first_fare - harness.job().fare.total.minor_units


@pytest.mark.parametrize("wait_s", [0, 7200], ids=["job in memory", "job forgotten"])
def test_held_money_keeps_the_accounts_of_both_sides_open_for_an_erasure(wait_s: int) -> None:
    harness = PhoneBench(rules(on_account=True))
    harness.online()
    harness.accept()
    harness.progress("PICKED_UP")
    harness.do(Command(pb.AddExpenseRequest(courier_id="bo", job_id="job", kind=pb.EXPENSE_KIND_TOLL, minor_units=900)))
    harness.progress("COMPLETED")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    harness.wait(wait_s)
    for person_id in ("ann", "bo"):
        settle(harness, person_id)
        with pytest.raises(WrongState, match="account is open"):
            queries.check_erasable(harness.market, person_id)
    queries.check_erasable(harness.market, "cy")


def test_wages_never_go_on_account() -> None:
    harness = MarketHarness(policy.apply_changes(rules(on_account=True), "employment.hourly_wage = 3600"))
    harness.online()
    harness.wait(900)

    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))

    ledger, _ = check_ledger(harness.log)
    assert ledger.workers == {"bo": 900}
    assert balances(harness) == {}
