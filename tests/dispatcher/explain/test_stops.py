"""After nobody was there, each stop is named by its purpose, shown only to those who need it, and can be erased."""

import pytest

from dispatcher import policy
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.privacy import copy_job_for_vendor, redact_job_for_courier
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.log.ack_log import AckCheck
from dispatcher.log.privacy.old_positions import rewrite_places, round_to_decimals
from dispatcher.market import Market
from dispatcher.market.job_model.stops import DROPOFF_ID
from gig.v1 import pb
from tests.support.kit import MarketHarness, north, place_at
from tests.support.logs import violations
from tests.support.market.changes import move_stop

PRIVATE = (b"Rita", b"Aspirin", b"Elm Street")


def returning() -> MarketHarness:
    """Return a market with a failed drop-off, a removed second attempt at another address, and an open return."""
    harness = MarketHarness(
        policy.parse('extends = "plain"\n[jobs.nobody_there]\nfollow_up = "FOLLOW_UP_KIND_RETURN"', "test")
    )
    content = {"pickup": {"contact_name": "Shop"}, "dropoff": {"contact_name": "Rita"}, "items": [{"title": "Aspirin"}]}
    place = place_at(north(1500))
    place.label = "Elm Street"
    harness.online()
    harness.place(kind="JOB_KIND_DELIVERY", content=content, reference="order 812")
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    harness.progress("FAILED", nobody_there=True)
    harness.progress("TRY_AGAIN", place=place)
    harness.progress("RETURN")
    assert all(text in harness.job().SerializeToString() for text in PRIVATE)
    return harness


def test_the_timeline_names_stops_by_purpose_and_says_who_chose_them() -> None:
    harness = returning()
    harness.progress("ARRIVED_AT_DROPOFF")
    events = (event for event in harness.log if event.WhichOneof("body") in ("stop_reported", "stop_changed"))
    assert [
        build_timeline_entry(event, Narrator(harness.market)).sentence.partition(" The fare")[0] for event in events
    ] == [
        "Nobody was there when courier bo reached the drop-off.",
        "The goods couldn't be delivered and will be returned.",
        "Courier bo chose to make a second attempt. The address is Elm Street.",
        "Courier bo chose to return the goods.",
        "Courier bo arrived at the return.",
    ]


def test_a_vendor_sees_the_pickup_and_the_progress_of_the_return_and_no_other_stop() -> None:
    job = copy_message(returning().job())
    for stop in job.stops:
        stop.code = str(stop.stop_id)
    pickup, back = copy_job_for_vendor(job).stops
    assert (pickup.place, pickup.details.contact_name, pickup.code) == (job.stops[0].place, "Shop", "100")
    assert back == pb.JobStop(purpose=pb.STOP_PURPOSE_RETURN, state=pb.STOP_STATE_OPEN)


def test_a_courier_sees_neither_address_nor_contact_of_a_removed_stop() -> None:
    job = copy_message(returning().job())
    redact_job_for_courier(record := copy_message(job), "bo", is_held=False)
    assert not any(text in record.SerializeToString() for text in PRIVATE)
    redact_job_for_courier(job, "bo", is_held=True)
    removed = [stop for stop in job.stops if stop.state == pb.STOP_STATE_REMOVED]
    assert {(stop.place.label, stop.HasField("details")) for stop in removed} == {("", False)}


def test_erasure_and_retention_reach_failed_and_removed_stops() -> None:
    for event in returning().log:
        erased = redact_record(copy_message(event), Erased("ann", "erased-1", frozenset({"job"}))).SerializeToString()
        rewrite_places(event, round_to_decimals(2))
        assert not any(text in erased + event.SerializeToString() for text in PRIVATE)
        assert b"order 812" not in erased


@pytest.mark.parametrize("stop", [{}, {"stop": 200}])
def test_the_log_confirms_the_acknowledged_choices_and_the_reports_that_name_a_failed_stop(stop: dict) -> None:
    harness = returning()
    steps = ("TRY_AGAIN", "ARRIVED" if stop else "ARRIVED_AT_DROPOFF", "COMPLETED")
    for step in steps:
        harness.progress(step, **stop)
    ack = {"kind": "stop" if stop else "progress", "courier_id": "bo", "job_id": "job", **stop}
    check = AckCheck([ack | {"step": f"PROGRESS_STEP_{step}"} for step in ("FAILED", "RETURN", *steps)])
    missing = []
    for event in harness.log:
        check.check(event)
        missing.append(len(list(check.missing())))
    assert list(dict.fromkeys(missing)) == [5, 4, 3, 2, 1, 0]
    assert violations(harness.log) == []


def test_an_edit_and_a_correction_of_an_earlier_version_are_applied_and_explained() -> None:
    harness = MarketHarness()
    harness.assign()
    move_stop(harness, DROPOFF_ID, place_at(north(1500)))
    quoted, acted, changed = harness.log[-3:]
    words = Narrator(harness.market)
    assert build_timeline_entry(quoted, words).sentence.startswith("An operator got a quote")
    assert "edited the job" in build_timeline_entry(acted, words).sentence
    acted.operator_acted.intervention.kind = pb.INTERVENTION_KIND_CHANGE_STOP
    changed.stop_changed.stop_id = DROPOFF_ID
    assert "corrected a stop" in build_timeline_entry(acted, words).sentence
    assert build_timeline_entry(changed, words).sentence == "The drop-off changed."
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()
