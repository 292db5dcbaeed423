"""Records that people can read contain neither ids nor addresses of others."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.explain.privacy import (
    copy_job_for_vendor,
    copy_offer_for_courier,
    holds_job,
    redact_job_for_client,
    redact_job_for_courier,
)
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, spec

CONTENT = pb.JobContent(
    dropoff=pb.StopDetails(contact_reference="call-1", instructions="third floor"),
    items=[pb.Item(title="Aspirin", reference="812")],
)


def test_a_couriers_copy_of_a_job_contains_neither_client_nor_address() -> None:
    harness = MarketHarness()
    harness.place(pickup=(40.7512345, -73.9812345))
    job = harness.job()
    job.stops[0].place.label = "Ann's, third floor"
    copy = copy_message(job)
    redact_job_for_courier(copy, "bo", is_held=False)
    assert (copy.client_id, copy.stops[0].place.label) == ("", "")
    assert (copy.stops[0].place.position.latitude, copy.stops[0].place.position.longitude) == (40.751, -73.981)
    assert copy.fare == job.fare
    assert job.stops[0].place.label == "Ann's, third floor"


def test_an_offer_contains_the_costs_of_other_couriers_but_not_their_ids() -> None:
    harness = MarketHarness()
    harness.online("near")
    harness.online("other", (40.752, -73.982))
    harness.place()
    harness.round()
    offer = next(iter(queries.offers(harness.market).values()))
    shown = copy_offer_for_courier(offer)
    assert [other.courier_id for other in offer.reason.alternatives] == ["other"]
    assert [other.courier_id for other in shown.reason.alternatives] == ["another courier (1)"]
    assert shown.reason.alternatives[0].terms == offer.reason.alternatives[0].terms


@pytest.mark.parametrize(("kind", "label"), [("JOB_KIND_RIDE", ""), ("JOB_KIND_DELIVERY", "12 Elm Street")])
def test_an_offer_shows_the_shop_of_a_delivery_but_not_the_address_of_a_rider(kind, label) -> None:
    harness = MarketHarness()
    harness.online()
    at = (40.75012, -73.98012)
    wanted = spec(kind=kind, pickup=at)
    wanted.pickup.label = "12 Elm Street"
    harness.do(Command(pb.PlaceJobRequest(client_id="ann", spec=wanted), item_id="job"))
    harness.round()
    (offer,) = queries.offers(harness.market).values()
    (job,) = copy_offer_for_courier(offer).jobs
    position = job.pickup.position
    assert (job.pickup.label, (position.latitude, position.longitude)) == (label, at if label else (40.75, -73.98))


def shown(harness: MarketHarness, courier_id: str) -> bool:
    """Return whether a message to a courier shows the content of the job."""
    job = copy_message(harness.job())
    redact_job_for_courier(job, courier_id, is_held=holds_job(courier_id, job))
    return has_content(job)


def has_content(job: pb.Job) -> bool:
    found = pb.JobContent(items=job.items, dropoff=job.stops[-1].details)
    assert found in (CONTENT, pb.JobContent(dropoff={}))
    return found == CONTENT


def test_only_the_courier_who_has_accepted_a_job_sees_its_content_until_the_job_ends() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place(content=CONTENT)
    assert not shown(harness, "bo")
    harness.round()
    assert (harness.state(), shown(harness, "bo")) == ("OFFERED", False)
    harness.answer(harness.job().offer_id)
    for step in ("ARRIVED", "PICKED_UP"):
        assert (shown(harness, "bo"), shown(harness, "another")) == (True, False)
        harness.progress(step)
    assert shown(harness, "bo")
    harness.progress("COMPLETED")
    assert not shown(harness, "bo")


@pytest.mark.parametrize("private", [b"Aspirin", b"call-1", b"third floor"])
def test_an_offer_does_not_show_the_content_of_its_job(private) -> None:
    harness = MarketHarness()
    harness.online()
    harness.place(content=CONTENT)
    (offer,) = (event.offer_made.offer for event in harness.round() if event.HasField("offer_made"))
    assert private in harness.job().SerializeToString()
    assert private not in offer.SerializeToString()


def test_neither_clients_nor_vendors_learn_how_far_away_the_courier_was_at_the_acceptance() -> None:
    harness = MarketHarness()
    harness.online("bo", (40.76, -73.98))
    harness.place()
    harness.round()
    harness.answer(harness.job().offer_id)
    job = harness.job()
    assert job.pickup_distance_metres > 1000
    for_client = copy_message(job)
    redact_job_for_client(for_client)
    for seen in (for_client, copy_job_for_vendor(job)):
        assert seen.pickup_distance_metres == 0
        assert (seen.announced_pickup_time.seconds % 60, seen.announced_pickup_time.nanos) == (0, 0)
        assert abs(seen.announced_pickup_time.seconds - job.announced_pickup_time.seconds) <= 30


def test_clients_and_vendors_do_not_see_who_has_declined_their_job() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    harness.round()
    for accepted in (False, True):
        for_client = copy_message(harness.job())
        redact_job_for_client(for_client)
        for seen in (for_client, copy_job_for_vendor(harness.job())):
            assert (seen.courier_id == "bo") == accepted
        if not accepted:
            harness.answer(harness.job().offer_id)
