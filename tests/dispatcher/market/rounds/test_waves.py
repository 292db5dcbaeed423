"""A job can be offered to several couriers at once. One of them gets it, and nothing changes for the others."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.explain.decisions import explain
from dispatcher.explain.privacy import copy_offer_for_courier
from dispatcher.market import Market, PositionDelta, queries
from gig.v1 import pb
from matching.solve.round import solve
from tests.support.kit import HERE, MarketHarness, intervention
from tests.support.logs import violations
from tests.support.market.agreement import check_records_agree
from tests.support.market.offers import COURIERS, offered, waves_of
from tests.support.policies import steady_policy

TAKEN = pb.OFFER_OUTCOME_TAKEN
BY_OPERATOR = {"operator_id": "olu", "reason": "asked by the client"}


def offers_by_courier(harness: MarketHarness) -> dict[str, pb.Offer]:
    return {offer.courier_id: offer for offer in queries.offers(harness.market).values()}


def answers(events: list[pb.Event]) -> list[tuple[str, int]]:
    found = (event.offer_answered for event in events if event.HasField("offer_answered"))
    return [(answer.courier_id, answer.outcome) for answer in found]


def test_a_wave_offers_the_job_to_the_best_free_couriers() -> None:
    harness = offered(3)
    assert list(offers_by_courier(harness)) == ["bo", "cy", "di"]
    assert [harness.courier_state(name) for name in COURIERS[:4]] == ["OFFERED", "OFFERED", "OFFERED", "FREE"]
    assert (harness.state(), harness.job().offers_made) == ("OFFERED", 3)


@pytest.mark.parametrize("wave_size", [0, 1])
def test_without_the_setting_a_job_is_offered_to_one_courier(wave_size) -> None:
    (offer,) = offers_by_courier(offered(wave_size)).values()
    assert (offer.courier_id, offer.wave_size, offer.sequence, list(offer.wave_offer_ids)) == ("bo", 0, 0, [])


def test_the_first_acceptance_wins_and_the_others_learn_it_at_once() -> None:
    harness = offered()
    offers = offers_by_courier(harness)
    events = harness.answer(offers["cy"].offer_id, "cy")
    assert answers(events) == [("cy", pb.OFFER_OUTCOME_ACCEPTED), ("bo", TAKEN), ("di", TAKEN)]
    assert (harness.state(), harness.job().courier_id, harness.job().offer_id) == (
        "ASSIGNED",
        "cy",
        offers["cy"].offer_id,
    )
    with pytest.raises(WrongState, match="another courier accepted this job first") as refused:
        harness.answer(offers["bo"].offer_id, "bo")
    assert refused.value.reason == "OFFER_TAKEN"
    assert violations(harness.log) == []


def test_a_log_with_two_winners_breaks_an_invariant() -> None:
    harness = offered()
    harness.answer(offers_by_courier(harness)["cy"].offer_id, "cy")
    second = harness.log[-1].offer_answered
    assert second.outcome == TAKEN
    second.outcome = pb.OFFER_OUTCOME_ACCEPTED
    assert violations(harness.log) == [f"event {len(harness.log)} (offer_answered): job job has no open offer"]


def test_a_job_that_is_given_up_is_offered_again_to_couriers_who_were_too_late() -> None:
    harness = offered(couriers=3)
    harness.answer(offers_by_courier(harness)["cy"].offer_id, "cy")
    harness.do(intervention("unassign_job", "job", **BY_OPERATOR))
    harness.round()
    assert set(offers_by_courier(harness)) == {"bo", "di"}


def test_a_job_waits_for_the_others_if_one_courier_declines() -> None:
    harness = offered()
    offers = offers_by_courier(harness)
    harness.answer(offers["bo"].offer_id, "bo", accept=False)
    assert (harness.state(), harness.job().courier_id) == ("OFFERED", "cy")
    harness.answer(offers["di"].offer_id, "di", accept=False)
    assert harness.state() == "OFFERED"
    harness.wait(21)
    assert harness.state() == "QUEUED"
    harness.round()
    assert list(offers_by_courier(harness)) == ["ed"], "the others declined or did not answer"
    assert violations(harness.log) == []


def test_all_offers_are_withdrawn_when_the_client_cancels() -> None:
    harness = offered()
    events = harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    assert answers(events) == [(name, pb.OFFER_OUTCOME_WITHDRAWN) for name in ("bo", "cy", "di")]
    assert harness.state() == "CANCELLED"
    check_records_agree(harness.market)
    assert violations(harness.log) == []


def test_an_operator_can_give_a_job_of_a_wave_to_one_courier() -> None:
    harness = offered()
    chosen = pb.Assignment(courier_id="di", mode=pb.ASSIGNMENT_MODE_AGREED, evidence="on the phone")
    harness.do(intervention("assign_job", "job", assignment=chosen, **BY_OPERATOR))
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "di")
    assert offers_by_courier(harness) == {}
    assert violations(harness.log) == []


def test_every_job_has_its_best_courier_before_others_join_its_wave() -> None:
    harness = offered(3, couriers=5, jobs=2)
    of_job = [offer.jobs[0].job_id for offer in offers_by_courier(harness).values()]
    assert sorted(of_job) == ["job-0", "job-0", "job-0", "job-1", "job-1"]
    assert len(offers_by_courier(harness)) == 5


def test_only_couriers_who_are_almost_as_good_join_a_wave_if_the_policy_limits_the_spread() -> None:
    harness = waves_of(3, spread_s=60)
    for courier_id, away in (("bo", 0.0), ("cy", 0.001), ("di", 0.02)):
        harness.online(courier_id, (HERE[0] + away, HERE[1]))
    harness.place()
    harness.round()
    assert list(offers_by_courier(harness)) == ["bo", "cy"]


def test_a_courier_with_a_job_and_offers_of_several_jobs_get_no_rivals() -> None:
    chosen = steady_policy("shared")
    chosen.offers.wave_size = 3
    harness = MarketHarness(chosen)
    harness.assign("first", "bo")
    for courier_id in ("cy", "di"):
        harness.online(courier_id, (HERE[0] + 0.02, HERE[1]))
    harness.place("second")
    harness.round()
    (offer,) = offers_by_courier(harness).values()
    assert (offer.courier_id, offer.wave_size) == ("bo", 0)


def test_couriers_learn_that_others_have_the_offer_but_not_who() -> None:
    harness = offered()
    offer = offers_by_courier(harness)["cy"]
    shown = copy_offer_for_courier(offer)
    assert (shown.wave_size, list(shown.wave_offer_ids)) == (3, [])
    made = next(event for event in harness.log if event.offer_made.offer.offer_id == offer.offer_id)
    decision = explain(made, offer.offer_id, "cy", queries.policy(harness.market))
    assert "This offer went to 3 couriers at once, and the first to accept gets the job" in decision.sentence


def test_only_couriers_without_an_offer_get_a_decision_not_to_offer_them_the_job() -> None:
    offers = offers_by_courier(offered())
    assert [other.courier_id for other in offers["bo"].reason.alternatives] == ["ed"]
    assert not offers["cy"].reason.alternatives


def test_a_job_that_a_courier_accepts_during_the_round_gets_no_wave() -> None:
    harness = waves_of(3)
    for courier_id in COURIERS[:3]:
        harness.online(courier_id)
    harness.place()
    opened = harness.market.open_round(PositionDelta.none(), harness.now)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    events = harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
    assert [event.WhichOneof("body") for event in events] == ["round_settled"]


@given(
    size=st.integers(2, 6),
    order=st.permutations(COURIERS),
    accepts=st.lists(st.booleans(), min_size=5, max_size=5),
    restart=st.integers(0, 5),
)
def test_exactly_one_courier_wins_and_the_others_keep_their_state(size, order, accepts, restart) -> None:
    """Couriers answer in the same moment, in any order, also if the server restarts in between."""
    harness = waves_of(size)
    for courier_id in COURIERS:
        harness.online(courier_id)
    before = {row.courier_id: row.SerializeToString(deterministic=True) for row in harness.market.snapshot().couriers}

    harness.place()
    harness.round()
    offers = offers_by_courier(harness)

    accepted = []
    declined = []
    for step, courier_id in enumerate(order):
        if step == restart:
            harness.market = Market.restore(harness.market.snapshot())
        if courier_id not in offers:
            continue
        if accepted:
            with pytest.raises(WrongState, match="another courier accepted this job first"):
                harness.answer(offers[courier_id].offer_id, courier_id, accept=accepts[step])
        else:
            harness.answer(offers[courier_id].offer_id, courier_id, accept=accepts[step])
            (accepted if accepts[step] else declined).append(courier_id)

    assert len(accepted) == any(accepts[step] for step, name in enumerate(order) if name in offers)
    assert harness.job().courier_id == "".join(accepted)
    after = harness.market.snapshot()
    for row in after.couriers:
        if row.courier_id not in accepted:
            assert row.SerializeToString(deterministic=True) == before[row.courier_id]
    excluded = {one.courier_id for one in after.exclusions}
    assert excluded == set(declined)

    assert violations(harness.log) == []
    folded = Market.replay(harness.log).snapshot()
    assert folded.SerializeToString(deterministic=True) == after.SerializeToString(deterministic=True)
