"""Ed25519 signatures for log checkpoints (c2sp.org/tlog-checkpoint) and other notes (c2sp.org/signed-note)."""

import re
from base64 import b64decode, b64encode
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from dispatcher.log.tree.merkle import ProofError

ED25519 = b"\1"
KEY_ID_BYTES = 4
_CHECKPOINT = re.compile(r"([!-~]+)\n([1-9][0-9]{0,17})\n([A-Za-z0-9+/]{43}=)\n(?:.+\n)*")


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The root hash of a log's first ``size`` events. ``origin`` is the log's name."""

    origin: str
    size: int
    root: bytes


class Signer:
    """Signs notes and checkpoints for the log called ``name``. ``seed`` is the 32-byte private key."""

    def __init__(self, name: str, seed: bytes) -> None:
        self._name = name
        self._key = Ed25519PrivateKey.from_private_bytes(seed)
        public_key = ED25519 + self._key.public_key().public_bytes_raw()
        self._key_id = _key_id(name, public_key)
        self.verifier_key = f"{name}+{self._key_id.hex()}+{b64encode(public_key).decode()}"

    def sign(self, text: str) -> str:
        """Return a signed note. The text must end with a newline."""
        signature = b64encode(self._key_id + self._key.sign(text.encode())).decode()
        return f"{text}\n— {self._name} {signature}\n"

    def checkpoint(self, size: int, root: bytes) -> str:
        """Return a signed checkpoint."""
        return self.sign(f"{self._name}\n{size}\n{b64encode(root).decode()}\n")


def _key_id(name: str, public_key: bytes) -> bytes:
    return sha256(f"{name}\n".encode() + public_key).digest()[:KEY_ID_BYTES]


def open_note(note: str, verifier_key: str) -> str:
    """Return a note's text, or raise ProofError if it is not signed by this key. Other signatures are ignored."""
    text, _, signatures = note.rpartition("\n\n")
    with suppress(ValueError, InvalidSignature):
        name, key_id, encoded_key = verifier_key.split("+", 2)
        public_key = b64decode(encoded_key, validate=True)

        for encoded_signature in re.findall(rf"^— {re.escape(name)} (\S+)\n", signatures, re.MULTILINE):
            signature = b64decode(encoded_signature, validate=True)
            if signature[:KEY_ID_BYTES] == _key_id(name, public_key) == bytes.fromhex(key_id):
                key = Ed25519PublicKey.from_public_bytes(public_key.removeprefix(ED25519))
                key.verify(signature[KEY_ID_BYTES:], f"{text}\n".encode())
                return f"{text}\n"

    raise ProofError("the signature does not match the log's key")


def open_checkpoint(note: str, verifier_key: str) -> Checkpoint:
    """Verify and parse a signed checkpoint. Raise ProofError unless it is a valid checkpoint of this key's log."""
    match = _CHECKPOINT.fullmatch(open_note(note, verifier_key))
    if match is None or match[1] != verifier_key.partition("+")[0]:
        raise ProofError("the signed text is not a checkpoint of this log")
    return Checkpoint(match[1], int(match[2]), b64decode(match[3]))
