"""Couriers who are paid by the hour get jobs assigned, or are proposed to an operator."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.core.times import duration_us
from dispatcher.explain.no_offer import Reruns
from dispatcher.market import Market, queries
from dispatcher.market.engine.scheduler import Scheduler, SimulatedPositions
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import MarketHarness, intervention, north
from tests.support.logs import violations


def market(preset: str = "plain", *, propose: bool = False, wave_size: int = 1) -> MarketHarness:
    """Return a market in which only Bo is paid by the hour, and in which declined offers count."""
    chosen = policy.load(preset)
    chosen.employment.propose = propose
    chosen.offers.wave_size = wave_size
    chosen.standing.declines_may_count = True
    harness = MarketHarness(chosen)
    harness.do(Command(pb.SetProfileRequest(person_id="bo", hourly_wage=1450), caller_id="olu"))
    harness.online()
    return harness


def offers(harness: MarketHarness) -> list[pb.Offer]:
    harness.round()
    return list(queries.offers(harness.market).values())


@pytest.mark.parametrize(("metres", "expected"), [(0, {"bo": True}), (300, {"cy": False, "dee": False})])
def test_an_assignment_is_never_part_of_a_wave(metres: int, expected: dict[str, bool]) -> None:
    harness = market(wave_size=3)
    harness.online("cy", north(300))
    harness.online("dee", north(310))
    harness.place(pickup=north(metres))
    assert {offer.courier_id: offer.assigned for offer in offers(harness)} == expected


def test_handing_back_needs_a_reason_and_does_not_count_for_standing() -> None:
    harness = market()
    harness.place("first")
    (offer,) = offers(harness)
    with pytest.raises(InvalidField, match=r"answer\.reason"):
        harness.answer(offer.offer_id, accept=False)
    answer = pb.OfferAnswer(offer_id=offer.offer_id, answer="ANSWER_DECLINE", reason="A flat tyre")
    harness.do(Command(pb.AnswerOfferRequest(courier_id="bo", answer=answer)))
    harness.place()
    harness.answer(offers(harness)[0].offer_id)
    with pytest.raises(InvalidField, match=r"progress\.reason"):
        harness.progress("FAILED", reason=" ")
    harness.progress("FAILED", reason="Too heavy")
    conduct = queries.account(harness.market, "bo").conduct
    assert (conduct.accepted, conduct.declined, conduct.released) == (1, 0, 0)


def test_an_unconfirmed_job_needs_attention_until_the_only_courier_gets_it_again_and_confirms() -> None:
    harness = market()
    harness.place()
    (offer,) = offers(harness)
    rules = queries.policy(harness.market).offers
    assert duration_us(offer.time_to_answer) > duration_us(rules.time_to_answer)
    harness.wait(offer.time_to_answer.seconds + 1)
    harness.market = Market.restore(harness.market.snapshot())
    harness.wait(rules.reoffer_after.seconds)
    (again,) = offers(harness)
    assert list(queries.unconfirmed_jobs(harness.market)) == [(harness.job(), "bo")]
    harness.answer(again.offer_id)
    assert not list(queries.unconfirmed_jobs(harness.market))
    assert not violations(harness.log)


@pytest.mark.parametrize(("preset", "count"), [("plain", 1), ("delivery", 2), ("parcels", 6)])
def test_a_proposal_is_logged_once_survives_a_restart_and_becomes_one_assignment(preset: str, count: int) -> None:
    harness = market(preset, propose=True)
    for number in range(count):
        harness.place(f"job-{number}", kind="JOB_KIND_DELIVERY", dropoff=north(900 + 50 * (number * 5 % 6)))
    harness.wait(0 if preset == "plain" else 900)
    scheduler = Scheduler(harness.market, harness.now)
    before = len(harness.log)
    for _ in range(4):
        harness.wait(10)
        opened = scheduler.open_round(SimulatedPositions(lambda: harness.market), harness.now)
        assert opened is not None
        harness.take(scheduler.settle_round(opened, solve(opened.problem), harness.now))
    assert [event.WhichOneof("body") for event in harness.log[before:]] == ["round_settled"]
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
    harness.market = Market.restore(harness.market.snapshot())
    (proposal,) = queries.proposals(harness.market)
    tour = {"job_ids": proposal.job_ids, "assignment": {"courier_id": "bo", "mode": "ASSIGNMENT_MODE_OFFER"}}
    harness.do(intervention("assign_job", proposal.job_ids[0], operator_id="olu", reason="Yes", as_tour=True, **tour))
    assert not list(queries.proposals(harness.market))
    assert [(offer.assigned, len(offer.jobs)) for offer in offers(harness)] == [(True, count)]
    assert not violations(harness.log)


def test_others_still_get_offers_and_a_proposal_is_explained_and_ends_with_the_shift() -> None:
    harness = market(propose=True)
    harness.online("cy", north(900))
    harness.place()
    harness.place("other", pickup=north(900))
    before = list(harness.log)
    reruns = Reruns(job_id="job", courier_id="bo")
    assert [offer.courier_id for offer in offers(harness)] == ["cy"]
    reruns.after_event(Market.replay(before), before[-1], harness.log[len(before)])
    assert reruns.results[0].verified
    assert "You were suggested" in reruns.build_response().sentence
    harness.do(Command(pb.GoOfflineRequest(courier_id="bo")))
    assert not list(queries.proposals(harness.market))


def test_the_next_round_assigns_a_proposed_job_once_the_policy_allows_it() -> None:
    harness = market(propose=True)
    harness.place()
    assert not offers(harness)
    harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=policy.load("plain"))))
    assert [offer.assigned for offer in offers(harness)] == [True]
