"""Issue signed tokens for development and testing. In production, tokens come from an identity provider."""

import base64
import contextlib
import hashlib
import json
import os
import secrets
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric.ec import (
    SECP256R1,
    EllipticCurvePrivateKey,
    EllipticCurvePublicKey,
    generate_private_key,
)
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from jwt.algorithms import ECAlgorithm, OKPAlgorithm

from dispatcher.core.roles import Role
from services.edge.auth.claims import AUDIENCE
from services.edge.auth.keys import UNREADABLE, KeysError, describe_key_error

PrivateKey = EllipticCurvePrivateKey | Ed25519PrivateKey
KEY_FILE = "development-key.pem"
JWKS_FILE = "development-jwks.json"


class Issuer:
    """A token issuer that signs with a private key, using the key's thumbprint (RFC 7638) as the key ID (kid).

    ``name`` is the issuer claim (iss), which is omitted if empty.
    """

    def __init__(self, key: PrivateKey, audience: str = AUDIENCE, name: str = "") -> None:
        self._key = jwt.Key.load(key, "ES256" if isinstance(key, EllipticCurvePrivateKey) else "EdDSA")
        self._audience = audience
        self._name = name
        self.jwk = _to_public_jwk(key)

    def token(self, role: Role, person_id: str, lifetime_s: float, markets: Sequence[str] = ()) -> str:
        """Return a signed token that is valid in ``markets``, which may be empty for a single-market server."""
        now_s = int(time.time())
        claims = {"sub": person_id, "role": role, "aud": self._audience, "iat": now_s, "exp": now_s + int(lifetime_s)}
        claims["jti"] = secrets.token_hex(8)
        if markets:
            claims["markets"] = list(markets)
        if self._name:
            claims["iss"] = self._name

        return jwt.encode(claims, self._key, headers={"kid": self.jwk["kid"]})


def new_key(algorithm: str = "ES256") -> PrivateKey:
    if algorithm == "ES256":
        return generate_private_key(SECP256R1())
    return Ed25519PrivateKey.generate()


def read_private_key(path: Path) -> PrivateKey:
    """Read a private key from a PEM file. Raises KeysError."""
    try:
        key = load_pem_private_key(path.read_bytes(), None)
    except (OSError, *UNREADABLE) as error:
        raise KeysError(f"{path} is not an unencrypted PEM private key: {describe_key_error(error)}") from error

    if isinstance(key, Ed25519PrivateKey):
        return key
    if isinstance(key, EllipticCurvePrivateKey) and isinstance(key.curve, SECP256R1):
        return key
    raise KeysError(f"{path}: unsupported key type: create one for ES256 or EdDSA with `gig keys new`")


def write_private_key(path: Path, key: PrivateKey) -> None:
    """Write a key to a new file that only its owner can read. Raises FileExistsError if the file exists."""
    text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.parent.mkdir(parents=True, exist_ok=True)

    # Write to a temporary file and then link it, so that readers never see a partially written key.
    temporary_path = path.with_name(f"{path.name}.{secrets.token_hex(4)}")
    with os.fdopen(os.open(temporary_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(text)
    try:
        os.link(temporary_path, path)
    finally:
        temporary_path.unlink()


def format_jwks(issuers: list[Issuer]) -> str:
    """Return the public keys as a JSON Web Key Set (RFC 7517)."""
    return json.dumps({"keys": [issuer.jwk for issuer in issuers]}, indent=1) + "\n"


def load_development_issuer(data_dir: Path, audience: str = AUDIENCE, name: str = "") -> Issuer:
    """Return an issuer for the development key in the data directory, creating the key if necessary.

    Anyone who can read the key can impersonate anyone.
    """
    path = data_dir / KEY_FILE
    if not path.exists():
        with contextlib.suppress(FileExistsError):  # another process has just created it
            write_private_key(path, new_key())
    issuer = Issuer(read_private_key(path), audience, name)

    jwks_path = data_dir / JWKS_FILE
    if not jwks_path.exists():
        temporary_path = jwks_path.with_name(f"{JWKS_FILE}.{secrets.token_hex(4)}")
        temporary_path.write_text(format_jwks([issuer]), "utf-8")
        temporary_path.replace(jwks_path)

    return issuer


def _to_public_jwk(key: PrivateKey) -> dict[str, Any]:
    public_key = key.public_key()
    if isinstance(public_key, EllipticCurvePublicKey):
        jwk = dict(ECAlgorithm.to_jwk(public_key, as_dict=True))
    else:
        jwk = dict(OKPAlgorithm.to_jwk(public_key, as_dict=True))
    return jwk | {"kid": _compute_thumbprint(jwk), "use": "sig"}


def _compute_thumbprint(jwk: dict[str, Any]) -> str:
    """Return the key's thumbprint (RFC 7638): a hash of its required members, sorted and without whitespace."""
    members = {name: jwk[name] for name in ("crv", "kty", "x", "y") if name in jwk}
    digest = hashlib.sha256(json.dumps(members, sort_keys=True, separators=(",", ":")).encode()).digest()
    return base64.urlsafe_b64encode(digest).rstrip(b"=").decode()
