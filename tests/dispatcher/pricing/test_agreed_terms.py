"""A job keeps the terms of the policy by which it was priced, also if a new policy comes into force before its end."""

from collections.abc import Callable

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.times import timestamp
from dispatcher.explain.decisions import explain
from dispatcher.languages.reasons import format_record_reason
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, spec

TOP_UP = pb.PRICE_LINE_KIND_TOP_UP


def agreed_policy() -> pb.Policy:
    chosen = policy.load("plain")
    chosen.jobs.lost_contact.fare_basis_points = 5000
    chosen.floors.add(
        counts=pb.COUNTED_WORK_TRIP,
        settled=pb.SETTLED_BY_JOB,
        kind=pb.JOB_KIND_RIDE,
        rates=[{"minimum": 5000}],
    )
    return chosen


def other_terms() -> pb.Policy:
    """Return a policy in which each term that concerns a running job differs."""
    chosen = policy.load("plain")
    for tariff in (*chosen.fares, *chosen.pays):
        tariff.waiting_per_minute = 9000
        tariff.waiting_free.seconds = 0
    for row in chosen.cancellations:
        row.fee_minor_units = 70_000
        row.compensation_minor_units = 70_000
    chosen.jobs.cancellation_grace.seconds = 0
    chosen.jobs.late_tolerance.seconds = 86_400
    chosen.jobs.no_show_after.seconds = 0
    chosen.jobs.lost_contact.fault = pb.FAULT_CLIENT
    chosen.jobs.lost_contact.fare_basis_points = 10_000
    chosen.jobs.lost_contact.pay_basis_points = 0
    return chosen


def publish(harness: MarketHarness, chosen: pb.Policy) -> None:
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))


def complete_after_waiting(harness: MarketHarness) -> None:
    harness.progress("ARRIVED")
    harness.wait(600)
    harness.progress("PICKED_UP")
    harness.wait(600)
    harness.progress("COMPLETED")


def cancel_after(seconds: float) -> Callable[[MarketHarness], None]:
    def run(harness: MarketHarness) -> None:
        harness.wait(seconds)
        harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))

    return run


def report_no_show(harness: MarketHarness) -> None:
    harness.progress("ARRIVED")
    harness.wait(400)
    harness.progress("NO_SHOW")


def lose_contact(harness: MarketHarness) -> None:
    harness.progress("PICKED_UP")
    harness.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(harness.now))))
    harness.wait(86_400)
    harness.do(Command(commands.EndLostJobs(courier_id="bo")))


@pytest.mark.parametrize(
    "end",
    [complete_after_waiting, cancel_after(60), cancel_after(200), cancel_after(3600), report_no_show, lose_contact],
)
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_new_policy_does_not_change_what_a_running_job_costs_and_pays(end, is_restored) -> None:
    ends = []
    for is_replaced in (False, True):
        harness = MarketHarness(agreed_policy())
        harness.assign()
        if is_replaced:
            publish(harness, other_terms())
            publish(harness, other_terms())
        if is_restored:
            harness.market = Market.restore(harness.market.snapshot())
        end(harness)
        job = harness.job()
        ends.append((job.state, job.fault, format_record_reason(job), job.fare, job.pay, job.money))
    assert ends[0] == ends[1]


def test_an_offer_shows_the_rate_of_waiting_that_the_job_pays() -> None:
    harness = MarketHarness()
    harness.place()
    publish(harness, other_terms())
    harness.online()
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    harness.answer(offer.offer_id)
    harness.progress("ARRIVED")
    harness.wait(600)
    harness.progress("PICKED_UP")
    waiting = offer.jobs[0].waiting
    minutes = (600 - waiting.free.seconds) / 60
    assert harness.job().pay.lines[-1].minor_units == round(waiting.per_minute * minutes) == 280


def test_the_explanation_of_the_pay_names_the_policy_by_which_it_was_computed() -> None:
    harness = MarketHarness()
    harness.place()
    publish(harness, other_terms())
    harness.online()
    made = next(event for event in harness.round() if event.HasField("offer_made"))
    decision_id = made.offer_made.offer.jobs[0].price_decision_id
    decision = explain(made, decision_id, "bo", queries.policy(harness.market))
    assert (decision.policy_version, queries.policy(harness.market).version) == (1, 2)
    assert decision.sentence.endswith("Policy version 1.")


def test_a_quote_keeps_its_terms_if_the_policy_changes_before_it_is_accepted() -> None:
    harness = MarketHarness()
    harness.online()
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="job"))
    publish(harness, other_terms())
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    harness.round()
    harness.answer(harness.job().offer_id)
    cancel_after(200)(harness)
    assert harness.job().money.fare_minor_units == 500


def test_a_new_policy_can_raise_the_pay_floor_of_a_running_job() -> None:
    higher = copy_message(agreed_policy())
    higher.floors[0].rates[0].minimum = 7000
    harness = MarketHarness(agreed_policy())
    harness.assign()
    publish(harness, higher)
    complete_after_waiting(harness)
    assert harness.job().pay.total.minor_units == 7000
    assert [line.kind for line in harness.job().pay.lines].count(TOP_UP) == 1


def test_a_replaced_policy_is_kept_only_while_a_job_or_a_shift_needs_it() -> None:
    harness = MarketHarness()
    harness.assign()
    publish(harness, other_terms())
    publish(harness, other_terms())
    assert [kept.version for kept in harness.market.snapshot().earlier_policies] == [1, 2]
    harness.progress("PICKED_UP")
    harness.progress("COMPLETED")
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    publish(harness, other_terms())
    assert not harness.market.snapshot().earlier_policies
