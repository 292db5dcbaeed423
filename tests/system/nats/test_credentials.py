"""A credentials file identifies a process to NATS servers that use accounts."""

import base64
import json
import os
from pathlib import Path
from typing import Any

import nkeys
import pytest

from services.local import nats
from services.runtime.cluster_settings import ClusterSettings
from services.runtime.nats import connect_nats, flush_all
from tests.support.hosting import running_nats


def new_key(prefix: int) -> nkeys.KeyPair:
    return nkeys.from_seed(bytearray(nkeys.encode_seed(os.urandom(32), prefix)))


def encoded(part: dict[str, Any] | bytes) -> str:
    data = part if isinstance(part, bytes) else json.dumps(part).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(issuer: nkeys.KeyPair, holder: nkeys.KeyPair, name: str, claims: dict[str, Any]) -> str:
    """Return a token in which the issuer says who the holder of a key is."""
    body = {"iss": text(issuer.public_key), "sub": text(holder.public_key), "name": name, "iat": 0, "jti": name}
    signed = f"{encoded({'typ': 'JWT', 'alg': 'ed25519-nkey'})}.{encoded(body | {'nats': claims | {'version': 2}})}"
    return f"{signed}.{encoded(bytes(issuer.sign(signed.encode())))}"


def text(key: bytes | bytearray) -> str:
    return bytes(key).decode()


async def test_a_process_connects_with_its_credentials_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    operator = new_key(nkeys.PREFIX_BYTE_OPERATOR)
    user = new_key(nkeys.PREFIX_BYTE_USER)
    account = new_key(nkeys.PREFIX_BYTE_ACCOUNT)
    system = new_key(nkeys.PREFIX_BYTE_ACCOUNT)

    limits = dict.fromkeys(("subs", "data", "payload", "imports", "exports", "conn", "leaf"), -1)
    of_account = {"type": "account", "limits": limits | {"wildcards": True}}
    tokens = {text(key.public_key): token(operator, key, "gig", of_account) for key in (account, system)}
    accounts = tmp_path / "accounts.conf"
    accounts.write_text(
        f"operator: {token(operator, operator, 'operator', {'type': 'operator'})}\n"
        f"system_account: {text(system.public_key)}\nresolver: MEMORY\nresolver_preload: {json.dumps(tokens)}\n",
        "utf-8",
    )
    monkeypatch.setattr(nats, "PERMISSIONS", accounts)

    allowed = {"pub": {"allow": ["calls"]}, "sub": {"allow": ["_INBOX.edge.>"]}}
    user_token = token(account, user, "edge", {"type": "user", "subs": -1, "data": -1, "payload": -1} | allowed)
    credentials = tmp_path / "edge.creds"
    credentials.write_text(
        f"-----BEGIN NATS USER JWT-----\n{user_token}\n------END NATS USER JWT------\n\n"
        f"-----BEGIN USER NKEY SEED-----\n{text(user.seed)}\n------END USER NKEY SEED------\n",
        "utf-8",
    )

    with running_nats(tmp_path / "data") as server:
        address = f"nats://{server.urls().rpartition('@')[2]}"
        async with await connect_nats(ClusterSettings(nats=address, nats_credentials=credentials), "test") as client:
            answers = await client.subscribe(client.new_inbox())
            await client.publish("calls", b"")
            await flush_all(client)
            assert answers.subject.startswith("_INBOX.edge.")
            assert client.last_error is None
