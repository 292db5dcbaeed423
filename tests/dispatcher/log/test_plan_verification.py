"""The check of a log finds overloaded vehicles and overlapping reservations in forged logs."""

import pytest

from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, timestamp
from dispatcher.log.verification import LogVerifier
from dispatcher.market import Market
from gig.v1 import pb
from tests.support.kit import MarketHarness, intervention, stop
from tests.support.logs import violations
from tests.support.market.changes import accept, answer, quote
from tests.support.market.operations import BY
from tests.support.market.plans import at, holding, reserving

DELIVERY = pb.JOB_KIND_DELIVERY
LOADS = {"persons": "persons", "parcels": "parcels", "grams": "weight_grams"}


def roomy() -> MarketHarness:
    harness = MarketHarness()
    harness.online(capacity=pb.Load(persons=9, parcels=9, weight_grams=9))
    return harness


def carry(harness: MarketHarness, **spec: object) -> None:
    harness.place(kind=DELIVERY, **spec)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")


def with_capacity(harness: MarketHarness, field: str, room: int) -> list[str]:
    """Return the violations of the log if its courier had a smaller vehicle."""
    log = [copy_message(event) for event in harness.log]
    for event in log:
        if event.HasField("courier_online"):
            setattr(event.courier_online.profile.capacity, field, room)
    return [sentence.split(" ", 2)[2] for sentence in violations(log)]


@pytest.mark.parametrize(("unit", "field"), LOADS.items())
def test_it_finds_a_plan_that_loads_too_much_at_a_stop(unit: str, field: str) -> None:
    harness = roomy()
    two = pb.Load(**{field: 2})
    carry(harness, load=two, stops=[stop(at(300), loaded=two)])
    assert with_capacity(harness, field, 4) == []
    assert with_capacity(harness, field, 3) == [f"(offer_answered): courier bo has 4 {unit} in a vehicle for 3"]


def test_it_finds_a_change_that_loads_too_much() -> None:
    harness = roomy()
    carry(harness)
    change = quote(harness, stops=[stop(at(300), loaded=pb.Load(parcels=2))])
    accept(harness, change)
    answer(harness, change)
    assert with_capacity(harness, "parcels", 3) == []
    assert with_capacity(harness, "parcels", 2) == ["(stop_changed): courier bo has 3 parcels in a vehicle for 2"]


def test_it_unloads_a_failed_stop_whose_late_delivery_is_accepted() -> None:
    harness = roomy()
    two = pb.Load(parcels=2)
    carry(harness, load=two, stops=[stop(at(300), unloaded=two), stop(at(600), loaded=two)])
    harness.progress("FAILED", stop=1)
    harness.progress("COMPLETED", stop=1, cash_minor_units=0)
    harness.do(intervention("accept_report", "job", **BY))
    harness.progress("COMPLETED", stop=2)

    assert with_capacity(harness, "parcels", 2) == []


def test_it_counts_the_load_of_a_failed_stop() -> None:
    harness = roomy()
    two = pb.Load(parcels=2)
    carry(harness, load=two, stops=[stop(at(300), unloaded=two), stop(at(600), loaded=two)])
    harness.progress("FAILED", stop=1)
    assert with_capacity(harness, "parcels", 2) == []
    harness.progress("COMPLETED", stop=2)
    assert with_capacity(harness, "parcels", 2) == ["(stop_reported): courier bo has 4 parcels in a vehicle for 2"]


def test_an_offer_that_was_accepted_after_a_pickup_overloaded_it_is_reported_and_its_log_still_works() -> None:
    harness = holding()
    harness.round()
    offer_id = harness.job("b").offer_id
    picked_up, withdrawn = harness.progress("PICKED_UP", "a")
    accepted = pb.Event(sequence=withdrawn.sequence, time=picked_up.time)
    accepted.offer_answered.MergeFrom(
        pb.OfferAnswered(offer_id=offer_id, job_ids=["b"], courier_id="bo", outcome=pb.OFFER_OUTCOME_ACCEPTED)
    )
    old = MarketHarness.after([*harness.log[:-1], accepted])
    verifier = LogVerifier()
    for step, job_id in ("COMPLETED", "a"), ("PICKED_UP", "b"), ("COMPLETED", "b"):
        old.progress(step, job_id)
    for event in old.log:
        verifier.check(event)
    assert verifier.first_violations == [
        f"event {accepted.sequence} (offer_answered): courier bo has 6 persons in a vehicle for 4"
    ]
    assert Market.replay(old.log).snapshot() == old.market.snapshot()


def test_it_finds_reservations_that_overlap() -> None:
    harness = reserving()
    harness.answer(harness.job("b").reservation.offer_id)
    harness.place("c", pickup_after=timestamp(harness.now + 7200 * SECOND))
    harness.wait(0)
    harness.answer(harness.job("c").reservation.offer_id)
    assert violations(harness.log) == []
    log = [copy_message(event) for event in harness.log]
    next(event for event in log if event.job_placed.job.job_id == "b").job_placed.job.trip_duration.seconds = 4000
    (found,) = violations(log)
    assert found.endswith("courier bo has reserved overlapping jobs b and c")
