"""A courier who computes with the numbers of the notice gets the costs of real rounds, and their real pay."""

import re

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.notice import build_short_notice
from dispatcher.explain.wording import CATALOGUE
from dispatcher.market import PositionDelta, queries
from gig.v1 import pb
from matching.terms import COST_TERMS
from tests.support.kit import MarketHarness, north

SERVABLE = [name for name in policy.preset_names() if not policy.load(name).travel.HasField("planar")]
MEAL = {"kind": pb.JOB_KIND_DELIVERY, "goods": pb.GOODS_MEAL}
NUMBER = r"(-?\d+(?:\.\d+)?)"


def market(name: str) -> tuple[MarketHarness, str]:
    """Return a market under a preset, and its short notice."""
    chosen = policy.check_servable(policy.load(name))
    return MarketHarness(chosen), " ".join(build_short_notice(chosen))


def stated(text: str, pattern: str) -> float:
    """Return the number in the place of #, or 0 if the text has no such words."""
    found = re.search(pattern.replace("#", NUMBER), text)
    return float(found[1]) if found else 0.0


def next_offer(harness: MarketHarness) -> pb.Event:
    for _ in range(20):
        if made := [event for event in harness.round() if event.HasField("offer_made")]:
            return made[0]
        harness.now += 60 * SECOND
    raise AssertionError("no round made an offer")


@pytest.mark.parametrize("name", sorted({*SERVABLE} - {"greedy"}))
def test_an_offer_costs_what_the_notice_says(name: str) -> None:
    harness, notice = market(name)
    harness.online(at=north(-2_000))
    harness.now += 100 * SECOND
    trip_s = harness.place(
        **MEAL,
        dropoff=north(1_000),
        pickup_after=timestamp(harness.now),
        dropoff_before=timestamp(harness.now + 400 * SECOND),
    ).trip_duration.seconds
    weights = {term: one.sign * stated(notice, one.rule.format(seconds="#")) / 60 for term, one in COST_TERMS.items()}
    weights["income_gap"] *= 60  # the only term that is not stated per minute
    used = harness.market.open_round(PositionDelta.none(), harness.now).problem.weights
    assert weights == pytest.approx({term: used.get_signed(term) for term in COST_TERMS})

    offer = next_offer(harness).offer_made.offer
    drive_s = duration_us(offer.pickup_duration) / SECOND
    seconds = dict.fromkeys(("pickup_time", "lateness", "deadhead"), drive_s)
    seconds |= {"courier_waiting": 100, "overdue": drive_s + trip_s - 400, "courier_time": 2 * trip_s}
    expected = {term: weights[term] * time_s for term, time_s in seconds.items()}
    expected["overdue"] += stated(notice, "Each stop that would be late adds # seconds")
    costs = {term.name: term.cost / 1000 for term in offer.reason.terms}
    assert dict.fromkeys(expected, 0.0) | costs == pytest.approx(expected, rel=0.01)


@pytest.mark.parametrize("code", ["en", "fr", "de"])
def test_explanations_call_each_term_as_the_notice_does(code: str) -> None:
    (harness, _) = market("plain")
    language = CATALOGUE.language(code)
    harness.online("near", north(100))
    harness.online("far", north(900))
    harness.now += 60 * SECOND
    harness.place()
    event = next_offer(harness)
    chosen = queries.policy(harness.market)
    decisions = [explain(event, key.decision_id, key.person_id, chosen, language) for key in find_decisions(event)]
    labels = [(one.person_id, term.label) for one in decisions for term in one.term_labels]
    assert sorted(person for person, _ in labels) == ["far", "far", "near", "near"]
    assert all(label.lower() in " ".join(build_short_notice(chosen, language)).lower() for _, label in labels)


@pytest.mark.parametrize("case", ["ride", "ordered time", "estimate", "late for the estimate"])
@pytest.mark.parametrize("name", SERVABLE)
def test_a_job_and_its_wait_pay_what_the_notice_says(name: str, case: str) -> None:
    harness, notice = market(name)
    kind = "ride" if case == "ride" else "delivery"
    harness.online()
    ready = {"pickup_after": timestamp(harness.now)} if case == "ordered time" else {}
    job = harness.place(**({} if case == "ride" else MEAL), **ready)
    rates = notice.partition(f"tips, each {kind} pays ")[2].partition(". ")[0]
    by_rates = (
        stated(rates, r"base rate of \D+#")
        + stated(rates, "# a kilometre") * job.trip_distance_metres / 1000
        + stated(rates, "# a minute") * job.trip_duration.seconds / 60
    )
    assert job.pay.total.minor_units / 100 == pytest.approx(max(by_rates, stated(rates, r"minimum of \D#")), abs=0.011)

    harness.answer(next_offer(harness).offer_made.offer.offer_id)
    free_min = stated(notice, rf"For each {kind}, waiting pays \S+ a minute, starting after # min")
    if case == "estimate" and "paid waiting at the pickup starts when you arrive" in notice:
        free_min = 0
    if case == "late for the estimate":
        holds_us = int(stated(notice, "at least # min after the estimated time")) * 60 * SECOND
        harness.now = max(harness.now, timestamp_us(job.estimated_ready_time) + holds_us)
    harness.progress("ARRIVED", occurred_time=timestamp(harness.now))
    harness.now += 12 * 60 * SECOND
    harness.progress("PICKED_UP", occurred_time=timestamp(harness.now))
    paid = sum(event.job_picked_up.pay_waiting.minor_units for event in harness.log)
    assert paid / 100 == pytest.approx(stated(notice, rf"For each {kind}, waiting pays \D#") * (12 - free_min))
