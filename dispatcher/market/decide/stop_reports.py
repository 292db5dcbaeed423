"""Reports about the stops between pickup and drop-off: arrived, completed, or not served."""

from __future__ import annotations

from dispatcher.errors import InvalidField, WrongState
from dispatcher.market import lifecycle
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.held_jobs import check_stop_number
from dispatcher.market.decide.proofs import check_proof
from dispatcher.market.state import MarketState
from dispatcher.market.stops import next_stop
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

ARRIVED, COMPLETED = courier_pb.PROGRESS_STEP_ARRIVED, courier_pb.PROGRESS_STEP_COMPLETED
STEPS = (ARRIVED, COMPLETED, courier_pb.PROGRESS_STEP_FAILED)


def report_stop(state: MarketState, job: job_pb.Job, progress: courier_pb.Progress, drafts: Drafts) -> None:
    """Draft the event of a report about a stop. The courier makes the stops in order.

    A stop that cannot be served does not end the job. Fare and pay stay the same.
    """
    number = progress.stop
    check_stop_number(job, number, "progress.stop")
    if progress.step not in STEPS:
        raise InvalidField("progress.step", "must be ARRIVED, COMPLETED or FAILED for a stop", "STOP_STEP")
    if job.state != lifecycle.PICKED_UP:
        raise WrongState("NOT_PICKED_UP", "report the pickup first, as PICKED_UP without a stop", job_id=job.job_id)
    record, first = job.stops[number - 1], next_stop(job)
    if record.HasField("end_time") or (progress.step == ARRIVED and record.HasField("arrive_time")):
        raise WrongState("STOP_REPORTED", f"stop {number} already has this report", job_id=job.job_id)
    if number != first:
        text = f"stop {first} comes before stop {number}: report it as COMPLETED, or as FAILED if you leave it out"
        raise WrongState("STOP_ORDER", text, job_id=job.job_id)
    if progress.step == COMPLETED:
        check_proof(state, job, progress)
    drafts.add(
        stop_reported=events_pb.StopReported(
            job_id=job.job_id, courier_id=job.courier_id, stop=number, step=progress.step, reason=progress.reason
        )
    )


def check_stops_proved(job: job_pb.Job) -> None:
    """Raise WrongState if a stop that needs a proof is still open. Apps may skip the reports of other stops."""
    for number, (stop, record) in enumerate(zip(job.spec.stops[:], job.stops[:], strict=True), 1):
        if stop.proof and not record.HasField("end_time"):
            text = f"stop {number} needs a proof: report it as COMPLETED or FAILED before you complete the job"
            raise WrongState("STOP_OPEN", text, job_id=job.job_id)
