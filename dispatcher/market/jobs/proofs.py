"""Proofs of a job's steps: one-time codes, photos and signatures."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.errors import WrongState
from dispatcher.core.formatting import choice_text
from dispatcher.core.ids import keyed_hash, pack
from dispatcher.core.times import timestamp
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs.checks import check_stop_number, job_aboard
from dispatcher.market.jobs.lifecycle import ASSIGNED, AT_PICKUP, OFFERED, PICKED_UP, QUEUED, SCHEDULED
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

# --- One-time codes
#
# A code is derived from the market's secret and the job id, so it never appears in the log or its projections.

DIGITS = 6
# The error for a wrong code. The services limit how often a courier can cause it.
WRONG_CODE = "WRONG_CODE"
# States of a placed job before its pickup.
BEFORE_PICKUP = frozenset({SCHEDULED, QUEUED, OFFERED, ASSIGNED, AT_PICKUP})


def pickup_code(state: MarketState, job: job_pb.Job) -> str:
    """Return the code that the courier needs at the pickup; empty if there is none, or if it is no longer of use."""
    if not job.spec.needs_pickup_code or job.state not in BEFORE_PICKUP:
        return ""
    return _code(state, job, "pickup")


def dropoff_code(state: MarketState, job: job_pb.Job) -> str:
    """Return the code that the courier needs at the drop-off; empty if there is none, or if it is no longer of use."""
    if job.spec.proof != job_pb.PROOF_KIND_CODE or job.state not in BEFORE_PICKUP | {PICKED_UP}:
        return ""
    return _code(state, job, "drop-off")


def stop_code(state: MarketState, job: job_pb.Job, number: int) -> str:
    """Return the code that the courier needs at a stop between pickup and drop-off; empty if it needs none any more."""
    needed = job.spec.stops[number - 1].proof == job_pb.PROOF_KIND_CODE
    is_open = job.state in BEFORE_PICKUP | {PICKED_UP} and not job.stops[number - 1].HasField("end_time")
    return _code(state, job, f"stop {job.stops[number - 1].code_seed or number}") if needed and is_open else ""


def _check_stop_code(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> None:
    """Raise WrongState if the report of a stop between pickup and drop-off does not have its code."""
    _check(stop_code(state, job, progress.stop), progress.code, job, f"stop {progress.stop}")


def check_pickup_code(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> None:
    """Raise WrongState if the job needs a pickup code and the report of the pickup does not have it."""
    _check(pickup_code(state, job), progress.code, job, "pickup")


def _check_dropoff_code(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> None:
    """Raise WrongState if the report of the completion does not have the job's code."""
    _check(dropoff_code(state, job), progress.code, job, "drop-off")


def _check(expected: str, given: str, job: job_pb.Job, stop: str) -> None:
    if expected and not given:
        where = stop if stop.startswith("stop ") else f"the {stop}"
        text = f"this job needs its {stop} code: ask for it at {where}, and send it in the field code"
        raise WrongState("CODE_REQUIRED", text, job_id=job.job_id)
    if expected and given != expected:
        text = f"this is not the {stop} code of job {job.job_id!r}: ask for the code again"
        raise WrongState(WRONG_CODE, text, job_id=job.job_id)


def _code(state: MarketState, job: job_pb.Job, stop: str) -> str:
    number = int.from_bytes(keyed_hash(state.secret, pack(("code", stop, job.job_id))), "big")
    return f"{number % 10**DIGITS:0{DIGITS}d}"


# --- Photos and signatures

# Limits the files of a stop, so that couriers cannot fill the storage.
MAX_PROOFS = 5


def add_proof(state: MarketState, command: commands.AddProof, now_us: int, drafts: Drafts) -> str:
    """Add a file to a job that the courier has picked up. A file that the job already has changes nothing."""
    job, proof = job_aboard(state, command.job_id, command.courier_id, "a proof"), command.proof
    check_stop_number(job, proof.stop, "stop")
    if any((known.kind, known.sha256, known.stop) == (proof.kind, proof.sha256, proof.stop) for known in job.proofs):
        return job.job_id
    if sum(known.stop == proof.stop for known in job.proofs) >= MAX_PROOFS:
        raise WrongState("PROOFS_FULL", f"a stop can have at most {MAX_PROOFS} files", job_id=job.job_id)
    event = drafts.add(proof_added=events_pb.ProofAdded(job_id=job.job_id, courier_id=command.courier_id, proof=proof))
    event.proof_added.proof.add_time.CopyFrom(timestamp(now_us))
    return job.job_id


def check_proof(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress) -> None:
    """Raise WrongState if a job or a stop cannot be completed because the proof that it requires is missing."""
    number = progress.stop
    required = job.spec.stops[number - 1].proof if number else job.spec.proof
    if required == job_pb.PROOF_KIND_CODE:
        (_check_stop_code if number else _check_dropoff_code)(state, job, progress)
    elif required and all((proof.kind, proof.stop) != (required, number) for proof in job.proofs):
        kind, what = choice_text(job_pb.ProofKind, required), f"stop {number}" if number else "this job"
        text = f"{what} needs a {kind} as proof of delivery: call AddProof, then report COMPLETED again"
        raise WrongState("PROOF_REQUIRED", text, job_id=job.job_id, kind=kind)
