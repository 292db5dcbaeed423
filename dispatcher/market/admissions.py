"""Whether a courier is admitted: which documents are missing or expired, and when to remind the courier."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.formatting import moment_text
from dispatcher.times import SECOND, micros
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import policy_pb2 as policy_pb

# How long before a document expires its courier gets a notice.
NOTICE_US = 14 * 86_400 * SECOND


def admission_faults(policy: policy_pb.Policy, admission: courier_pb.Admission | None, now_us: int) -> Iterator[str]:
    """Yield a sentence for each missing or expired document; nothing if the policy requires no admission."""
    if not policy.couriers.HasField("admission"):
        return
    required = policy.couriers.admission.documents
    if admission is None:
        documents = f" Required documents: {', '.join(map(name_of, required))}." if required else ""
        yield f"An operator must admit you first.{documents}"
        return
    held = {document.kind for document in admission.documents}
    for kind in required:
        if kind not in held:
            yield f"The document “{name_of(kind)}” is missing."
    yield from expired_documents(admission, now_us)


def expired_documents(admission: courier_pb.Admission, now_us: int) -> Iterator[str]:
    """Yield a sentence for each document that has expired."""
    for document in admission.documents:
        if document.HasField("expire_time") and micros(document.expire_time) <= now_us:
            expired = moment_text(micros(document.expire_time))
            yield f"The document “{name_of(document.kind)}” expired at {expired}."


def name_of(kind: str) -> str:
    """Return the kind of a document for people."""
    return kind.replace("_", " ")


def next_notice_us(admission: courier_pb.Admission) -> int | None:
    """Return when the courier gets the next notice about documents that expire, or None.

    The admission itself names those that expire within NOTICE_US.
    """
    expiring = (micros(document.expire_time) for document in admission.documents if document.HasField("expire_time"))
    last_us = micros(admission.notice_time)
    return min((at_us - NOTICE_US for at_us in expiring if at_us - NOTICE_US > last_us), default=None)
