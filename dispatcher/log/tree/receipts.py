"""Verify a worker's pay receipt offline, without access to the server or the event log."""

import json
import struct
from base64 import b64encode
from dataclasses import dataclass
from hashlib import sha256

from dispatcher.log.tree.checkpoints import Checkpoint, open_checkpoint, open_note
from dispatcher.log.tree.merkle import HASH_BYTES, ProofError, check_inclusion
from gig.v1 import pb

# A leaf contains a version, the event's sequence number and a digest, then one commitment per person with pay lines.
VERSION = 1
LEAF_HEAD = struct.Struct(">BQ32s")


@dataclass(frozen=True, slots=True, kw_only=True)
class ProvedLine:
    """A verified statement line or transfer. ``kind`` is a PriceLineKind, and ``account`` is an Account."""

    sequence: int
    time_us: int
    job_id: str
    review_id: str
    currency_code: str
    kind: int
    account: int
    minor_units: int


def commitment(salt: bytes, pay: str) -> bytes:
    """Return the salted hash that commits a leaf to a person's pay lines without revealing them."""
    return sha256(salt + pay.encode()).digest()


def build_attribution(receipt: pb.Receipt) -> str:
    """Return the message that the server signs to confirm that a receipt's entries belong to its worker."""
    digest = sha256(b"".join(commitment(entry.salt, entry.pay) for entry in receipt.entries)).digest()
    return f"gig-dispatch receipt v1\n{receipt.worker_id}\n{b64encode(digest).decode()}\n"


def check_receipt(receipt: pb.Receipt) -> tuple[Checkpoint, list[ProvedLine]]:
    """Verify a receipt against the key that it contains, and return its checkpoint and proven lines.

    Raises:
        ProofError: A signature, proof or entry is invalid.
    """
    checkpoint = open_checkpoint(receipt.checkpoint, receipt.verifier_key)
    if open_note(receipt.attribution, receipt.verifier_key) != build_attribution(receipt):
        raise ProofError("the receipt was signed for a different person or different lines")
    if not receipt.worker_id.isprintable():
        raise ProofError("worker_id contains control characters")

    try:
        return checkpoint, [line for entry in receipt.entries for line in _check_entry(entry, checkpoint)]
    except (struct.error, ValueError, LookupError, TypeError, OverflowError) as error:
        raise ProofError(f"an entry of the receipt is not valid: {error}") from error


def _check_entry(entry: pb.ReceiptEntry, checkpoint: Checkpoint) -> list[ProvedLine]:
    version, sequence, _digest = LEAF_HEAD.unpack_from(entry.leaf)
    check_inclusion(entry.leaf, sequence - 1, checkpoint.size, checkpoint.root, entry.inclusion)

    commitments = [
        entry.leaf[start : start + HASH_BYTES] for start in range(LEAF_HEAD.size, len(entry.leaf), HASH_BYTES)
    ]
    if version != VERSION or len(entry.salt) != HASH_BYTES or commitment(entry.salt, entry.pay) not in commitments:
        raise ProofError(f"event {sequence} does not contain these lines")

    pay = json.loads(entry.pay)
    time_us = int(pay["time_us"])
    texts = pay["job_id"], pay["review_id"], pay["currency_code"]
    # Anyone can sign a receipt with their own key, and could use control characters to hide that key in a terminal.
    if not "".join(texts).isprintable():
        raise ProofError(f"event {sequence} contains control characters")

    return [
        ProvedLine(
            sequence=sequence,
            time_us=time_us,
            job_id=pay["job_id"],
            review_id=pay["review_id"],
            currency_code=pay["currency_code"],
            kind=int(line["kind"]),
            account=int(line["account"]),
            minor_units=int(line["minor_units"]),
        )
        for line in pay["lines"]
    ]
