"""The books have the cash that couriers report, and no report of a courier who held the job is dropped."""

from collections import Counter
from contextlib import suppress
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, NotFound, NotYours, WrongState
from dispatcher.core.events import WITH_POSTINGS, get_changed_past_job
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import timestamp
from dispatcher.ledger.accounts import CASH_FARE, CASH_ON_DELIVERY
from dispatcher.log.ack_log import AckCheck
from dispatcher.market import Market, queries
from dispatcher.market.job_model.cash import list_cash_due
from dispatcher.market.job_model.stops import DROPOFF_ID
from dispatcher.market.shared.late_work import MAX_REPORT_VERSIONS
from dispatcher.market.state.feature import TouchedRecords
from gig.v1 import pb
from tests.dispatcher.market.changes.test_kept_codes import change
from tests.dispatcher.market.operations.test_handovers import END, hand_over, paid
from tests.support.kit import HERE, MarketHarness, intervention, stop
from tests.support.market.operations import AGREED, BY, assign
from tests.support.phones import between


class Shop(MarketHarness):
    """Bo has accepted a delivery with $3 to collect at a stop and $35 at the drop-off. ``row``: as in the tables."""

    row = pb.Job()

    def __init__(self, rules: str = 'name = "shop"', **more: object) -> None:
        chosen = policy.apply_changes(policy.load("plain"), rules)
        for tariff in chosen.fares:
            tariff.waiting_per_minute = 50
        super().__init__(chosen)
        self.online()
        self.online("cy")
        door = stop(between(HERE, END, 0.5), collect_minor_units=300)
        self.place(kind="JOB_KIND_DELIVERY", dropoff=END, stops=[door], collect_minor_units=3500, **more)
        assign(self, mode=AGREED)
        self.fare = self.row.fare.total.minor_units
        self.pay = self.row.pay.total.minor_units

    def do(self, command: Command) -> list[pb.Event]:
        events = super().do(replace(command, past=commands.PastJob(job=self.row)))
        self.row = queries.jobs(self.market).get("job") or next(
            filter(None, map(get_changed_past_job, events)), self.row
        )
        return events

    def desk(self, kind: str, **more: object) -> None:
        self.do(intervention(kind, "job", **BY, **more))

    def cash(self) -> tuple[int, int]:
        """Return what Bo has taken for goods and for the fare, by the books."""
        taken: Counter[int] = Counter()
        for event in self.log:
            if (kind := event.WhichOneof("body")) in WITH_POSTINGS:
                for one in getattr(event, kind).postings.transfers:
                    taken[one.line] -= one.minor_units if one.holder_id == "bo" else 0
        return taken[CASH_ON_DELIVERY], taken[CASH_FARE]


def took(amount: int | None) -> dict[str, object]:
    return {"cash_minor_units": amount, "cash_reason": "" if amount is None else "no change"}


# --- Cash


def test_without_an_amount_the_books_have_what_was_shown_and_never_a_later_fare() -> None:
    shop = Shop(pays_cash=True)
    shop.progress("PICKED_UP")
    shop.progress("ARRIVED_AT_DROPOFF")
    shop.wait(900)
    shown = list_cash_due(shop.row)
    shop.progress("COMPLETED")
    assert (shop.cash(), list_cash_due(shop.row)) == ((3800, shop.fare), shown)
    assert paid(shop)["ann"] > shop.fare
    assert not queries.cash_differences(shop.market)


@pytest.mark.parametrize("by_operator", [False, True])
@pytest.mark.parametrize(("amount", "goods", "fare"), [(0, 0, 0), (2000, 2000, 0), (3600, 3500, 100)])
def test_cash_covers_the_goods_first_and_a_difference_is_listed_for_a_day(amount, goods, fare, by_operator) -> None:
    shop = Shop(pays_cash=True)
    shop.progress("PICKED_UP")
    if by_operator:
        shop.desk("complete_job", completion=took(amount))
    else:
        shop.progress("COMPLETED", **took(amount))
    assert (shop.cash(), paid(shop)["ann"]) == ((300 + goods, fare), shop.fare)
    assert (shop.row.stops[-1].cash_taken.minor_units, shop.row.stops[-1].cash_taken.reason) == (amount, "no change")
    assert [one.report.cash.minor_units for one in queries.cash_differences(shop.market)] == [amount]
    shop.wait(86_401)
    shop.online("di")
    assert not queries.cash_differences(shop.market)


def test_another_amount_is_bounded_and_needs_a_reason_unless_the_phone_showed_it() -> None:
    shop = Shop()
    shop.progress("PICKED_UP")
    with pytest.raises(InvalidField, match="cash_reason"):
        shop.progress("COMPLETED", cash_minor_units=3000, shown_cash_minor_units=3500)
    with pytest.raises(InvalidField, match=r"at most \$1,035\.00"):
        shop.progress("COMPLETED", **took(103_501))
    with pytest.raises(InvalidField, match="ends a stop"):
        shop.progress("ARRIVED_AT_DROPOFF", **took(1))
    shop.progress("COMPLETED", cash_minor_units=3000, shown_cash_minor_units=3000)
    assert shop.cash() == (3300, 0)


def test_cash_at_a_failed_stop_or_where_nothing_is_due_is_booked_and_not_asked_for_again() -> None:
    shop = Shop('jobs.nobody_there.follow_up = "FOLLOW_UP_KIND_SECOND_ATTEMPT"', pays_cash=True)
    shop.progress("PICKED_UP", **took(200))
    shop.progress("FAILED", nobody_there=True, **took(1000))
    assert shop.cash() == (1300, 200)
    shop.wait(900)
    shop.progress("COMPLETED")
    assert shop.cash() == (3800, paid(shop)["ann"])


@pytest.mark.parametrize("kind", ["accept_report", "refuse_report"])
def test_the_erasure_of_a_courier_removes_their_reasons(kind: str) -> None:
    shop = Shop()
    erased = Erased("bo", "erased-0123456789abcdef", frozenset())
    shop.progress("PICKED_UP", **took(1))
    shop.desk("cancel_job")
    shop.progress("COMPLETED", reason="no change", **took(2))
    shop.desk(kind)
    shop.market.rename_person(erased, TouchedRecords(jobs={"job"}))
    assert "no change" not in str(
        [shop.market.snapshot(), *(redact_record(copy_message(one), erased) for one in shop.log)]
    )


# --- Late reports


def lose_contact(shop: Shop) -> None:
    shop.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(shop.now))))
    shop.wait(3 * 3600)
    shop.end_lost_delivery()
    shop.row = shop.job()


def let_cy_deliver(shop: Shop) -> None:
    hand_over(shop, share=0.2)
    shop.progress("COMPLETED", courier_id="cy")


# Whether the market knows of the pickup, and how Bo then loses the job.
LOSSES = [
    (False, lambda shop: shop.desk("cancel_job")),
    (False, lambda shop: shop.desk("unassign_job")),
    (False, lambda shop: shop.do(Command(pb.GoOfflineRequest(courier_id="bo")))),
    (False, lambda shop: shop.do(Command(pb.CancelJobRequest(client_id="ann", job_id="job")))),
    (True, lambda shop: shop.desk("record_step", completion={"step": "PROGRESS_STEP_FAILED"})),
    (True, lambda shop: hand_over(shop, share=0.2)),
    (True, let_cy_deliver),
    (True, lose_contact),
]
AMOUNTS = st.none() | st.integers(0, 9000)


@given(
    loss=st.sampled_from(LOSSES),
    days=st.sampled_from([0, 3]),
    amounts=st.tuples(AMOUNTS, AMOUNTS),
    first=st.sampled_from(["skipped", "waits", "accepted"]),
    by_phone=st.booleans(),
    pays_cash=st.booleans(),
)
def test_work_on_a_lost_job_counts_once_and_only_by_an_operator(
    loss, days, amounts, first, by_phone, pays_cash
) -> None:
    shop = Shop("jobs.lost_contact.pay_basis_points = 4000", pays_cash=pays_cash)
    (is_aboard, lose) = loss
    if is_aboard:
        shop.progress("PICKED_UP")
    lose(shop)
    for day in range(days):
        shop.wait(86_400)
        shop.online(f"newcomer-{day}")
    with pytest.raises((NotYours, NotFound)):
        shop.progress("COMPLETED", courier_id="eve")
    before = paid(shop)
    taken = 3500 + shop.fare * pays_cash if amounts[1] is None else amounts[1]
    proof = pb.ProofFile(kind=pb.PROOF_KIND_PHOTO, sha256="ab" * 32)
    shop.do(Command(commands.AddProof(courier_id="bo", job_id="job", proof=proof)))
    if first == "skipped":
        taken += 0 if lose is let_cy_deliver else 300
    else:
        at_stop = min(amounts[0] or 0, 300)
        taken += at_stop
        shop.progress("COMPLETED", stop=1, **took(at_stop))
        assert (paid(shop), shop.cash()) == (before, (0, 0))
    if first == "accepted":
        shop.desk("accept_report")

    def deliver() -> None:
        if by_phone:
            shop.progress("COMPLETED", **took(amounts[1]))
            assert not shop.progress("COMPLETED", **took(amounts[1]))
            shop.market = Market.restore(shop.market.snapshot())
            shop.desk("accept_report")
        else:
            shop.desk("complete_job", completion={"courier_id": "bo", **took(amounts[1])})

    deliver()
    with pytest.raises(DispatchError):
        deliver()
    after = paid(shop)
    assert (after["bo"], after["ann"], sum(shop.cash())) == (shop.pay, shop.fare, taken)
    assert (shop.row.state, len(shop.row.proofs)) == (pb.JOB_STATE_COMPLETED, 1)
    assert not queries.late_reports(shop.market)


def test_a_courier_cannot_flood_the_desk_and_a_refusal_moves_no_money() -> None:
    shop = Shop()
    shop.desk("cancel_job")
    before = paid(shop)
    events = len(shop.log)
    for amount in range(10):
        with suppress(WrongState):
            shop.progress("COMPLETED", **took(amount))
    assert len(shop.log) == events + MAX_REPORT_VERSIONS
    shop.wait(90 * 86_400)
    shop.online("di")
    assert len(list(queries.late_reports(shop.market))) == 1
    shop.desk("refuse_report")
    with pytest.raises(WrongState, match="was rejected"):
        shop.progress("COMPLETED")
    with pytest.raises(WrongState, match="no report"):
        shop.desk("accept_report")
    assert (paid(shop), shop.cash()) == (before, (0, 0))


def test_the_cash_of_a_removed_stop_is_booked_while_the_job_goes_on() -> None:
    shop = Shop()
    shop.progress("PICKED_UP")
    change(shop)
    shop.progress("COMPLETED", stop=1)
    shop.desk("accept_report")
    assert (shop.state(), shop.cash()) == ("PICKED_UP", (300, 0))
    shop.progress("COMPLETED")
    assert (paid(shop)["bo"], shop.cash()) == (shop.row.pay.total.minor_units, (3800, 0))


def test_a_late_report_corrects_the_cash_that_an_operator_has_assumed() -> None:
    shop = Shop()
    shop.desk("complete_job")
    before = paid(shop)
    shop.progress("COMPLETED", **took(3000))
    shop.desk("accept_report")
    assert (paid(shop), shop.cash(), shop.row.stops[-1].cash_taken.minor_units) == (before, (3300, 0), 3000)


@pytest.mark.parametrize("desk_is_first", [False, True])
@pytest.mark.parametrize("amount", [None, 3500])
def test_a_delivery_after_a_refused_attempt_ends_the_job_and_its_cash_counts_once(amount, desk_is_first) -> None:
    shop = Shop()
    shop.progress("PICKED_UP")
    shop.wait(900)
    shop.progress("FAILED", nobody_there=True)
    shop.progress("TRY_AGAIN")
    shop.progress("FAILED", nobody_there=True)
    with pytest.raises(WrongState, match="ask an operator"):
        shop.progress("TRY_AGAIN")
    shop.progress("COMPLETED", stop=DROPOFF_ID, **took(amount))
    if desk_is_first:
        shop.desk("record_step", completion={"step": "PROGRESS_STEP_TRY_AGAIN"})
        shop.progress("COMPLETED")
    shop.desk("accept_report")
    assert (shop.state(), shop.courier_state(), shop.cash()) == ("COMPLETED", "FREE", (3800, 0))
    assert (paid(shop)["bo"], paid(shop)["ann"]) == (shop.pay, shop.fare)


@pytest.mark.parametrize("end", ["COMPLETED", "FAILED", "late"])
def test_accepted_work_is_paid_once_if_the_job_comes_back_to_its_courier(end: str) -> None:
    shop = Shop()
    shop.desk("unassign_job")
    shop.progress("COMPLETED", stop=1)
    shop.desk("accept_report")
    assert 0 < paid(shop)["bo"] < shop.pay
    assign(shop, mode=AGREED, accepted_violations=["excluded"])
    if end == "late":
        shop.desk("unassign_job")
        shop.progress("COMPLETED")
        shop.desk("accept_report")
    else:
        shop.progress("PICKED_UP")
        shop.progress(end, goods_left=end == "FAILED", reason="in the depot")
    assert (paid(shop)["bo"], shop.cash()) == (shop.pay, (300 if end == "FAILED" else 3800, 0))


def test_a_late_arrival_reaches_the_desk_only_with_a_further_report() -> None:
    shop = Shop()
    shop.desk("cancel_job")
    assert shop.progress("ARRIVED")
    assert not queries.late_reports(shop.market)
    shop.progress("PICKED_UP")
    assert [len(one.waiting) for one in queries.late_reports(shop.market)] == [2]


def test_the_log_confirms_each_late_report_once_it_is_acknowledged() -> None:
    harness = MarketHarness()
    steps = ["ARRIVED", "PICKED_UP", "ARRIVED_AT_DROPOFF", "COMPLETED"]
    harness.assign()
    harness.do(intervention("cancel_job", "job", operator_id="olu", reason="ordered twice"))
    check = AckCheck(
        [{"kind": "progress", "courier_id": "bo", "job_id": "job", "step": f"PROGRESS_STEP_{step}"} for step in steps]
    )
    while steps:
        for event in harness.progress(steps.pop(0)):
            check.check(event)
        assert len(list(check.missing())) == len(steps)
