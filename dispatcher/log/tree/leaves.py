"""Encode events as Merkle tree leaves that are unaffected by erasure and retention.

The leaf for an existing event must never change, because that would invalidate checkpoints that people have saved. The
format is described under "A tamper-evident event log" in docs/design/decisions.md.
"""

import hmac
import json
import struct
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from dispatcher.core.events import WITH_POSTINGS, get_posting_subjects
from dispatcher.core.ids import SEPARATOR
from dispatcher.core.redaction.fields import UNSEALED
from dispatcher.core.redaction.people import PERSON_ID_FIELDS
from dispatcher.core.redaction.records import OPENING_OPERATOR, is_opening
from dispatcher.core.times import event_occurred_us
from dispatcher.ledger.journal import select_statement_legs
from dispatcher.log.tree import merkle
from dispatcher.log.tree.checkpoints import Signer
from dispatcher.log.tree.receipts import LEAF_HEAD, VERSION, commitment
from gig.v1 import pb

# Maps each person's ID to a number, starting from 1 in order of first appearance in the log.
People = dict[str, int]
_Encoder = Callable[[Any, People], Any]
_json = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


def encode_event(event: pb.Event, people: People) -> bytes:
    """Encode an event's sealed fields as JSON, adding anyone who appears for the first time to ``people``."""
    # The opening events have a placeholder operator. It is always number 0, even if a real person has the same ID.
    if is_opening(event):
        people = {OPENING_OPERATOR: 0}
    return _json(_encode_fields(event, people)).encode()


def _encode_fields(record: Message, people: People) -> dict[int, Any]:
    """Encode the sealed fields that are set, in field number order."""
    fields = {}
    for descriptor, value in record.ListFields():
        if encode := _get_encoder(descriptor):
            fields[descriptor.number] = encode(value, people)
    return fields


def _number_people(names: str, people: People) -> list[int]:
    return [people.setdefault(name, len(people) + 1) for name in names.split(SEPARATOR)]


_BY_TYPE: dict[int, _Encoder] = {
    FieldDescriptor.TYPE_MESSAGE: _encode_fields,
    FieldDescriptor.TYPE_BYTES: lambda value, _people: value.hex(),
    FieldDescriptor.TYPE_DOUBLE: lambda value, _people: struct.pack(">d", value).hex(),
}


@cache
def _get_encoder(descriptor: FieldDescriptor) -> _Encoder | None:
    if descriptor in UNSEALED:
        return None
    if descriptor.name == "party_ids":  # an erasure re-sorts these IDs, so their order must not affect the numbering
        return lambda names, people: sorted(people.get(name, 0) for name in names)

    encode: _Encoder = _BY_TYPE.get(descriptor.type, lambda value, _people: value)
    if descriptor.name in PERSON_ID_FIELDS:
        encode = _number_people

    if descriptor.is_repeated:
        return lambda values, people: [encode(value, people) for value in values]
    return encode


def encode_pay(event: pb.Event) -> dict[str, str]:
    """Return the lines that an event adds to each person's statement, as JSON keyed by person ID."""
    kind = event.WhichOneof("body")
    if kind not in WITH_POSTINGS:
        return {}

    body = getattr(event, kind)
    job_id, review_id = get_posting_subjects(body)
    header = {
        "time_us": str(event_occurred_us(event, kind)),
        "job_id": job_id,
        "review_id": review_id,
        "currency_code": body.postings.currency_code,
    }

    lines: dict[str, list[object]] = {}
    for leg in select_statement_legs(body.postings):
        line = {"kind": leg.line, "account": leg.account, "minor_units": str(leg.minor_units)}
        lines.setdefault(leg.holder_id, []).append(line)
    return {person_id: _json({**header, "lines": person_lines}) for person_id, person_lines in lines.items()}


def build_leaf(event: pb.Event, chain: bytes) -> tuple[bytes, dict[str, tuple[bytes, str]]]:
    """Return an event's leaf and each person's salt and pay. ``chain`` is ``LogTree.chain`` after the event."""
    salted_pay = {
        person_id: (hmac.digest(chain, b"salt %d" % index, "sha256"), pay)
        for index, (person_id, pay) in enumerate(encode_pay(event).items())
    }

    head = LEAF_HEAD.pack(VERSION, event.sequence, hmac.digest(chain, b"event", "sha256"))
    commitments = b"".join(commitment(salt, pay) for salt, pay in salted_pay.values())
    return head + commitments, salted_pay


def derive_signer(market_id: str, secret: bytes) -> Signer:
    """Return a market's signer. The key is derived from the market's secret, so it survives restores and failovers."""
    return Signer(f"gig-dispatch/{market_id}", hmac.digest(secret, b"checkpoints", "sha256"))


@dataclass(frozen=True, slots=True)
class Sealed:
    """A sealed event.

    Attributes:
        hashes: The hashes of the subtrees that the event's leaf completes.
        introduces: Whether the event mentions someone for the first time.
    """

    leaf: bytes
    hashes: list[bytes]
    introduces: bool


@dataclass(slots=True, kw_only=True)
class LogTree:
    """The Merkle tree over a log's first ``size`` events.

    Attributes:
        chain: A running hash of those events, one of which contains the market's secret. The salts are derived from
            it, and it never leaves the server.
        signer: The market's signer, or None until an event containing the secret has been added.
    """

    size: int = 0
    chain: bytes = bytes(merkle.HASH_BYTES)
    peaks: list[bytes] = field(default_factory=list)
    people: People = field(default_factory=dict)
    market_id: str = ""
    signer: Signer | None = None

    def add(self, event: pb.Event) -> Sealed:
        """Add the log's next event."""
        people_before = len(self.people)
        self.chain = sha256(self.chain + encode_event(event, self.people)).digest()
        leaf, _ = build_leaf(event, self.chain)
        hashes = merkle.append(self.peaks, self.size, leaf)
        self.size += 1

        self.market_id = self.market_id or event.market_opened.market_id
        if self.signer is None:
            secret = event.market_opened.secret or event.market_resumed.secret
            if secret:
                self.signer = derive_signer(self.market_id, secret)

        return Sealed(leaf, hashes, len(self.people) > people_before)

    @property
    def root(self) -> bytes:
        return merkle.compute_root(self.peaks)
