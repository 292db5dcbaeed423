"""Each acknowledged step must be on the log."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.log.ack_log import AckCheck
from gig.v1 import pb
from tests.support.kit import MarketHarness, call_by, spec
from tests.support.market.scheduling import reserved, scheduling


@pytest.mark.parametrize(
    "steps",
    [("ARRIVED", "PICKED_UP", "COMPLETED"), ("FAILED",), ("ARRIVED", "PICKED_UP", "FAILED"), ("ARRIVED", "NO_SHOW")],
    ids="-".join,
)
def test_every_acknowledged_step_is_found_on_the_log_and_missed_without_it(steps: tuple[str, ...]) -> None:
    harness = MarketHarness()
    harness.assign()
    before = len(harness.log)
    for step in steps:
        harness.wait(400)
        harness.progress(step)
    acks = [
        {"kind": "progress", "courier_id": "bo", "job_id": "job", "step": f"PROGRESS_STEP_{step}"} for step in steps
    ]
    for log, missing in ((harness.log, 0), (harness.log[:before], len(steps))):
        check = AckCheck(acks)
        for event in log:
            check.check(event)
        assert len(list(check.missing())) == missing


def test_an_acknowledged_job_is_found_after_the_erasure_of_its_client() -> None:
    """The client can then use the request_id for another job."""
    harness = MarketHarness()
    request = call_by("ann", "1")
    acks = [{"kind": "placed", "client_id": "ann", "request_id": "1", "job_id": name} for name in ("old", "new")]
    (placed,) = harness.do(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="old", request_key=request)
    )
    redact_record(placed, Erased("ann", "erased-1", frozenset({"old"})))
    again = MarketHarness.after(harness.log)
    assert again.do(
        Command(pb.PlaceJobRequest(client_id="ann", spec=spec()), item_id="new", request_key=request._replace(digest=2))
    )
    for log, missing in ((again.log, 0), (harness.log[:-1], 2)):
        check = AckCheck(acks)
        for event in log:
            check.check(event)
        assert len(list(check.missing())) == missing


def test_an_offer_that_timed_out_does_not_confirm_an_acknowledged_answer() -> None:
    for decline, missing in ((True, 0), (False, 1)):
        harness = MarketHarness()
        harness.online()
        harness.place()
        harness.round()
        offer_id = harness.job().offer_id
        if decline:
            harness.answer(offer_id, accept=False)
        harness.wait(600)
        check = AckCheck([{"kind": "answered", "courier_id": "bo", "offer_id": offer_id, "accepted": False}])
        for event in harness.log:
            check.check(event)
        assert len(list(check.missing())) == missing


def test_the_acknowledged_answer_to_an_offer_of_a_scheduled_job_is_found() -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    offer_id = reserved(harness).reservation.offer_id
    check = AckCheck([{"kind": "answered", "courier_id": "bo", "offer_id": offer_id, "accepted": True}])
    for event in harness.log:
        check.check(event)
    assert list(check.missing()) == []
