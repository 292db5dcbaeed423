"""Admit couriers, request the review of an admission, and remind couriers of expiring documents."""

from __future__ import annotations

from collections import Counter

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, NotFound
from dispatcher.core.times import micros, timestamp
from dispatcher.market.reviews.contests import open_by_operator
from dispatcher.market.shared.interventions import record
from dispatcher.market.state.couriers import NOTICE_US, admission_problems, expired_documents
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb


def admit_courier(state: MarketState, command: commands.AdmitCourier, now_us: int, drafts: Drafts) -> str:
    """Record that a courier may work. The documents replace earlier ones."""
    counts = Counter(document.kind for document in command.documents)
    repeated = next((kind for kind, count in counts.items() if count > 1), None)
    if repeated is not None:
        raise InvalidField("documents", f"must not contain two documents of the kind {repeated!r}", "REPEATED_DOCUMENT")
    now = timestamp(now_us)
    admission = courier_pb.Admission(
        courier_id=command.courier_id, documents=command.documents, admit_time=now, notice_time=now
    )
    problems = " ".join(admission_problems(state.policy, admission, now_us)) or " ".join(
        expired_documents(admission, now_us, state.time_zone)
    )
    if problems:
        raise InvalidField("documents", f"are incomplete. {problems}", "DOCUMENTS_INCOMPLETE")
    record(drafts, pb.INTERVENTION_KIND_ADMIT_COURIER, command, courier_id=command.courier_id)
    drafts.add(courier_admitted=events_pb.CourierAdmitted(admission=admission))
    return command.courier_id


def suspend_admission(state: MarketState, command: commands.SuspendAdmission, now_us: int, drafts: Drafts) -> str:
    """Ask a reviewer whether a courier may continue to work. Return the id of the review.

    Only the decision of the review can restrict the account.
    """
    if command.courier_id not in state.admissions:
        text = f"courier {command.courier_id!r} has no admission: to ask about the account, call OpenReview"
        raise NotFound("admission", command.courier_id, text)
    changes = not state.account(command.courier_id).is_restricted
    record(
        drafts,
        pb.INTERVENTION_KIND_SUSPEND_ADMISSION,
        command,
        courier_id=command.courier_id,
        changes_standing=changes,
    )
    asked = commands.OpenReview(
        operator_id=command.operator_id, subject_id=command.courier_id, statement=command.reason
    )
    return open_by_operator(state, asked, now_us, drafts)


def notify_of_expiry(state: MarketState, courier_id: str, now_us: int, drafts: Drafts) -> None:
    """Notify a courier of the documents that expire within NOTICE_US and were in no earlier notice."""
    admission = state.admissions[courier_id]
    named_us = micros(admission.notice_time) + NOTICE_US
    expiring = [
        courier_pb.CourierDocument(kind=document.kind, expire_time=document.expire_time)
        for document in admission.documents
        if document.HasField("expire_time") and named_us < micros(document.expire_time) <= now_us + NOTICE_US
    ]
    drafts.add(documents_expiring=events_pb.DocumentsExpiring(courier_id=courier_id, documents=expiring))
