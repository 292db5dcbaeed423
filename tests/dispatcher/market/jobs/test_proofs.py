"""A job that requires a proof of delivery ends only with it."""

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, WrongState
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market import Market
from dispatcher.market.job_model.stops import LAST
from dispatcher.market.jobs.proofs import MAX_PROOFS
from gig.v1 import pb
from tests.support.kit import MarketHarness

PHOTO = pb.PROOF_KIND_PHOTO
SIGNATURE = pb.PROOF_KIND_SIGNATURE


def aboard(proof: pb.ProofKind.ValueType = pb.PROOF_KIND_UNSPECIFIED) -> MarketHarness:
    """Return a market with a job that requires this proof and is picked up."""
    harness = MarketHarness()
    harness.online()
    harness.place(proof=proof)
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("PICKED_UP")
    return harness


def add(
    harness: MarketHarness, kind: pb.ProofKind.ValueType = PHOTO, sha256: str = "ab" * 32, courier_id: str = "bo"
) -> int:
    """Add a file, and return the number of events."""
    proof = pb.ProofFile(kind=kind, sha256=sha256, media_type="image/png", size_bytes=8)
    return len(harness.do(Command(commands.AddProof(courier_id=courier_id, job_id="job", proof=proof))))


@pytest.mark.parametrize(("required", "other"), [(PHOTO, SIGNATURE), (SIGNATURE, PHOTO)])
def test_a_job_is_completed_only_with_the_kind_of_proof_that_it_requires(required, other) -> None:
    harness = aboard(required)
    add(harness, other)
    with pytest.raises(WrongState, match="as proof of delivery") as refused:
        harness.progress("COMPLETED")
    assert refused.value.reason == "PROOF_REQUIRED"
    add(harness, required, "cd" * 32)
    harness.progress("COMPLETED")
    assert (harness.state(), [proof.kind for proof in harness.job().proofs]) == ("COMPLETED", [other, required])


def test_a_code_can_be_the_proof() -> None:
    harness = aboard(pb.PROOF_KIND_CODE)
    code = harness.code(LAST)
    with pytest.raises(WrongState, match="requires the drop-off code"):
        harness.progress("COMPLETED")
    progress = pb.Progress(job_id="job", step="PROGRESS_STEP_COMPLETED", code=code)
    harness.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress)))
    assert (harness.state(), harness.code(LAST)) == ("COMPLETED", "")


def test_the_courier_can_add_a_few_files_between_pickup_and_end() -> None:
    harness = MarketHarness()
    harness.assign()
    with pytest.raises(WrongState, match="PICKED_UP"):
        add(harness)
    harness.progress("PICKED_UP")
    with pytest.raises(DispatchError, match="not assigned to this courier"):
        add(harness, courier_id="eve")
    assert (add(harness), add(harness)) == (1, 0), "the same file again changes nothing"
    for number in range(1, MAX_PROOFS):
        add(harness, sha256=f"{number:064x}")
    with pytest.raises(WrongState, match="cannot add more files"):
        add(harness, sha256="ff" * 32)
    harness.progress("COMPLETED")
    with pytest.raises(WrongState, match="is completed"):
        add(harness)


@pytest.mark.parametrize("person", ["ann", "bo"])
def test_an_erasure_removes_the_digests_of_the_files(person) -> None:
    harness = aboard(PHOTO)
    add(harness)
    harness.progress("COMPLETED")
    harness.do(Command(pb.AddTipRequest(client_id="ann", job_id="job", minor_units=100)))
    erased = Erased(person, "erased-1", frozenset({"job"} if person == "ann" else ()))
    log = [redact_record(copy_message(event), erased) for event in harness.log]
    assert not any(b"abab" in event.SerializeToString() for event in log)
    renamed = harness.market.snapshot()
    redact_record(renamed, erased)
    assert Market.replay(log).snapshot() == renamed
