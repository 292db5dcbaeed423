"""Interventions of operators. Each is a decision about people: recorded with its reason, explained, and contestable."""

from __future__ import annotations

from typing import Any

from dispatcher import commands
from dispatcher.errors import InvalidField, WrongState
from dispatcher.market import lifecycle
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.failures import draft_failure
from dispatcher.market.decide.jobs import draft_cancellation
from dispatcher.market.decide.shift import end_closing_shift
from dispatcher.market.lifecycle import Step, next_state
from dispatcher.market.state import MarketState
from dispatcher.market.waves import open_offers
from dispatcher.pay.cancellation import Finding
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb

BY_OPERATOR = "an operator decided it"


def record(
    drafts: Drafts,
    kind: pb.InterventionKind,
    command: commands.Intervention,
    postings: types_pb.Postings | None = None,
    **about: Any,
) -> str:
    """Draft the record of an intervention, before the events of its effects. Return the id of the decision.

    ``about``: fields of pb.Intervention. Raise InvalidField if the reason is blank.
    """
    if not command.reason.strip():
        raise InvalidField("reason", "is required: write why you intervene", "REASON_REQUIRED")
    intervention = pb.Intervention(kind=kind, reason=command.reason, **about)
    event = drafts.add(
        operator_acted=events_pb.OperatorActed(
            operator_id=command.operator_id, intervention=intervention, postings=postings
        )
    )
    event.operator_acted.decision_id = drafts.new_id("intervention", event)
    return event.operator_acted.decision_id


def record_for_asked(
    state: MarketState,
    drafts: Drafts,
    kind: pb.InterventionKind,
    command: commands.Intervention,
    job: job_pb.Job,
    besides: str,
    **about: Any,
) -> None:
    """Draft a record for each courier who has an open offer or a reservation of a job.

    Each gets a record of their own, because no courier learns the id of another. ``besides``: a courier who has one.
    """
    asked = [offer.courier_id for offer in open_offers(state, job.offer_id)]
    if job.state == lifecycle.SCHEDULED:
        asked.append(job.reservation.courier_id)
    for courier_id in asked:
        if courier_id not in ("", besides):
            record(drafts, kind, command, job_ids=[job.job_id], courier_id=courier_id, **about)


def about_job(job: job_pb.Job) -> dict[str, Any]:
    """Return the fields of a record about a job, its client and its courier."""
    return {"job_ids": [job.job_id], "client_id": job.client_id, "courier_id": job.courier_id}


def cancel_job(state: MarketState, command: commands.CancelJobByOperator, now_us: int, drafts: Drafts) -> str:
    """End a job in any state. Before the pickup it is cancelled by the policy's table; afterwards it fails.

    A courier who has picked up the job is paid in full, and the client pays only for served stops.
    """
    job = state.job(command.job_id)
    after_pickup = job.state == lifecycle.PICKED_UP
    next_state(job, Step.STOP if after_pickup else Step.CANCEL)
    record(drafts, pb.INTERVENTION_KIND_CANCEL_JOB, command, **about_job(job))
    record_for_asked(state, drafts, pb.INTERVENTION_KIND_CANCEL_JOB, command, job, job.courier_id)
    fault = command.fault or job_pb.FAULT_PLATFORM
    if not after_pickup:
        draft_cancellation(
            state, job, job_pb.ACTOR_OPERATOR, command.reason, Finding(fault, BY_OPERATOR), now_us, drafts
        )
        return job.job_id
    failed = events_pb.JobFailed(
        reason=command.reason,
        fault=fault,
        fault_reason=BY_OPERATOR,
        by=job_pb.ACTOR_OPERATOR,
        policy_version=state.policy_of(job).version,
    )
    failed = draft_failure(state, job, failed, drafts)
    end_closing_shift(state, job.courier_id, failed.postings, now_us, drafts)
    return job.job_id


def send_notice(state: MarketState, command: commands.SendNotice, now_us: int, drafts: Drafts) -> str:  # noqa: ARG001
    """Send a notice to a courier's app. An admitted courier can get it before the first shift."""
    courier_id = command.courier_id
    if courier_id not in state.admissions:
        state.courier(courier_id)
    if not command.notice.strip():
        raise WrongState("EMPTY_NOTICE", "write a text for the courier")
    record(drafts, pb.INTERVENTION_KIND_SEND_NOTICE, command, courier_id=courier_id, notice=command.notice)
    return courier_id
