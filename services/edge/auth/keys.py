"""The public keys that check tokens: a JWKS or PEM file, which is read again when it changes."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import jwt
from cryptography.exceptions import InternalError, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import load_pem_public_key

log = logging.getLogger(__name__)

# Seconds between two checks for changes of the file.
CHECK_EVERY_S = 1.0
SUPPORTED_KEYS = "tokens are signed by ES256 (P-256) or EdDSA (Ed25519)"
# Errors that the library raises for bytes that are not a key. A damaged key may raise InternalError.
UNREADABLE = (ValueError, TypeError, UnsupportedAlgorithm, InternalError)


class KeysError(ValueError):
    """A key file cannot be used. The message names the file and the problem."""


@dataclass(frozen=True, slots=True)
class VerifyingKey:
    """A key and its algorithm. The algorithm in a token's header is ignored."""

    key: Any
    algorithm: str


class KeyFile:
    """The keys of a file by their ids.

    To rotate keys, add the new key to the file, sign with it, and remove the old key once its last token has expired.
    """

    def __init__(self, path: Path) -> None:
        """Read the keys. Raises KeysError."""
        self._path = path
        self._stamp = self._read_stamp()
        self._checked_s = time.monotonic()
        self.keys = read_keys(path)
        # Increases each time the keys are reloaded. Cached tokens must then be checked again.
        self.generation = 0

    def refresh(self) -> None:
        """Read the file again if it has changed. If it cannot be used, log why and keep the old keys."""
        now_s = time.monotonic()
        if now_s < self._checked_s + CHECK_EVERY_S:
            return
        self._checked_s = now_s
        stamp = self._read_stamp()
        if stamp == self._stamp:
            return
        self._stamp = stamp
        try:
            self.keys = read_keys(self._path)
        except KeysError as error:
            log.error("the old keys stay in force: %s", error)
            return
        self.generation += 1
        log.info("%d keys for tokens were read again", len(self.keys))

    def _read_stamp(self) -> tuple[int, int, int] | None:
        """Return a value that changes with the file; None if the file cannot be read."""
        try:
            stat = self._path.stat()
        except OSError:
            return None
        return stat.st_mtime_ns, stat.st_size, stat.st_ino


def read_keys(path: Path) -> Mapping[str, VerifyingKey]:
    """Return the keys of a file by their ids. The key of a PEM file has an empty id. Raises KeysError."""
    try:
        text = path.read_text("utf-8-sig")
    except (OSError, UnicodeDecodeError) as error:
        raise KeysError(f"cannot read the keys for tokens: {error}") from error
    if text.lstrip().startswith("-----BEGIN"):
        return {"": _from_pem(path, text)}
    return _from_jwks(path, text)


def _from_pem(path: Path, text: str) -> VerifyingKey:
    try:
        key = load_pem_public_key(text.encode())
    except UNREADABLE as error:
        raise KeysError(f"{path} is not a public key in PEM: {reason(error)}") from error
    if isinstance(key, EllipticCurvePublicKey) and isinstance(key.curve, SECP256R1):
        return VerifyingKey(key, "ES256")
    if isinstance(key, Ed25519PublicKey):
        return VerifyingKey(key, "EdDSA")
    raise KeysError(f"{path}: unsupported kind of key: {SUPPORTED_KEYS}")


def reason(error: Exception) -> str:
    """Return in one line why a key cannot be read."""
    return "the key is damaged" if isinstance(error, InternalError) else str(error)


def _from_jwks(path: Path, text: str) -> Mapping[str, VerifyingKey]:
    try:
        keys = {
            str(jwk.get("kid", "")): VerifyingKey(jwt.PyJWK(dict(jwk)).key, _algorithm(jwk))
            for jwk in _usable(json.loads(text)["keys"])
        }
    except (*UNREADABLE, KeyError, AttributeError, RecursionError, jwt.PyJWTError) as error:
        raise KeysError(f"{path} is not a JSON Web Key Set: {reason(error)}") from error
    if not keys:
        raise KeysError(f"{path} holds no usable key: {SUPPORTED_KEYS}")
    return keys


def _usable(jwks: list[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return the keys that can check tokens. Identity providers may publish other keys in the same set."""
    return [jwk for jwk in jwks if _algorithm(jwk) and jwk.get("use", "sig") == "sig"]


def _algorithm(jwk: Mapping[str, Any]) -> str:
    """Return the signature algorithm of a JSON Web Key, or an empty string for an unsupported kind of key."""
    return {("EC", "P-256"): "ES256", ("OKP", "Ed25519"): "EdDSA"}.get((str(jwk.get("kty")), str(jwk.get("crv"))), "")
