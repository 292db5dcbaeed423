"""An operator takes a reserved job from its courier, or gives it to another one."""

from datetime import UTC

import pytest

from dispatcher.core.commands import Command
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.cli.operate.lookups import describe_reservation_and_change
from tests.support.kit import MarketHarness, intervention
from tests.support.logs import violations
from tests.support.market.scheduling import (
    HOUR,
    MINUTE,
    confirm,
    reservation_state,
    reserved,
    scheduling,
    until_pickup,
)

BY_OPERATOR = {"operator_id": "olu", "reason": "the courier called"}


@pytest.fixture
def harness() -> MarketHarness:
    """Return a market in which Bo has reserved a job, and Cy is online."""
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    harness.online("cy")
    return harness


def reassign(harness: MarketHarness, mode: pb.AssignmentMode.ValueType = pb.ASSIGNMENT_MODE_OFFER) -> None:
    harness.do(
        intervention(
            "reassign_job",
            "job",
            assignment=pb.Assignment(courier_id="cy", mode=mode, evidence="by telephone"),
            **BY_OPERATOR,
        )
    )


@pytest.mark.parametrize(("client_id", "courier_id"), [("ann", "bo"), ("ann", "cy"), ("eve", "bo")])
def test_a_block_ends_only_the_reservations_of_its_pair_at_once(
    harness: MarketHarness, client_id: str, courier_id: str
) -> None:
    harness.do(
        Command(
            pb.SetBlockRequest(
                operator_id="olu", reason="a threat", client_id=client_id, courier_id=courier_id, blocked=True
            )
        )
    )
    assert harness.job().reservation.courier_id == ("" if (client_id, courier_id) == ("ann", "bo") else "bo")
    assert violations(harness.log) == []


def test_an_unassigned_reservation_goes_to_another_courier(harness: MarketHarness) -> None:
    harness.do(intervention("unassign_job", "job", **BY_OPERATOR))
    assert (harness.state(), queries.reserved_jobs(harness.market, "bo")) == ("SCHEDULED", [])
    harness.wait(0)
    assert harness.job().reservation.courier_id == "cy"
    assert not violations(harness.log)


def test_the_chosen_courier_can_decline_a_reassigned_reservation(harness: MarketHarness) -> None:
    reassign(harness)
    (offer,) = queries.reservation_offers(harness.market, "cy")
    harness.answer(offer.offer_id, "cy", accept=False)
    assert reservation_state(harness) == "OPEN"


def test_a_courier_who_has_agreed_confirms_and_gets_the_job(harness: MarketHarness) -> None:
    reassign(harness, pb.ASSIGNMENT_MODE_AGREED)
    assert Market.restore(harness.market.snapshot()).snapshot() == harness.market.snapshot()
    until_pickup(harness, HOUR)
    confirm(harness, "cy")
    until_pickup(harness, 10 * MINUTE)
    assert (harness.state(), harness.job().courier_id) == ("ASSIGNED", "cy")
    assert not violations(harness.log)
    for event in harness.log:
        for key in find_decisions(event):
            assert explain(event, key.decision_id, key.person_id, queries.policy(harness.market)).sentence


def test_the_other_courier_can_accept_although_they_have_a_reservation_at_that_time(harness: MarketHarness) -> None:
    reserved(harness, "cy", job_id="other")
    reassign(harness)
    harness.answer(harness.job().reservation.offer_id, "cy")
    assert [job.job_id for job in queries.reserved_jobs(harness.market, "cy")] == ["job", "other"]
    assert not violations(harness.log)


def test_operators_read_who_has_reserved_a_job_and_whether_it_is_confirmed(harness: MarketHarness) -> None:
    assert "Courier bo has reserved job job (pickup at " in describe_reservation_and_change(harness.job(), UTC)[0]
    until_pickup(harness, HOUR)
    assert "must confirm by" in describe_reservation_and_change(harness.job(), UTC)[0]
    confirm(harness)
    assert "has confirmed it" in describe_reservation_and_change(harness.job(), UTC)[0]
