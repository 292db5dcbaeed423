"""Tokens for tests: each call of a stub has the token of the person whom it is about, as in an app."""

import time
from functools import cache
from pathlib import Path
from typing import Any

import grpc

from gig.v1 import pb
from load_tests.load_generator.people.tokens import Metadata, Wallet
from services.calls.caller import AUTHORIZATION, PERSON_ID
from services.calls.methods import METHOD_TABLE
from services.edge.auth.issuing import KEY_FILE, Issuer, new_key, write_private_key

_PRIVATE = new_key()
WALLET = Wallet(Issuer(_PRIVATE))


def plant(folder: Path) -> None:
    """Store the tests' key as the development key of a server that will use the folder."""
    write_private_key(folder / KEY_FILE, _PRIVATE)


def caller(role: str, person_id: str) -> Metadata:
    """Return the metadata with the caller's token. It is at most two minutes old: erasure needs a recent one."""
    return _kept(role, person_id, time.monotonic() // 120)


@cache
def _kept(role: str, person_id: str, _period: float) -> Metadata:
    return WALLET.fresh(role, person_id)


def signature(wallet: Wallet, method: str, request: Any) -> Metadata:
    """Return the token of the person whom a request is about, or of an operator."""
    rule = METHOD_TABLE[method.rpartition(".")[2]].access
    if not rule.own:
        return wallet.operator()
    role = next((one for one, field in rule.own.items() if getattr(request, field)), next(iter(rule.own)))
    if getattr(request, "rater", None) == pb.ACTOR_COURIER:
        role = "courier"
    person_id = getattr(request, rule.own[role])
    person_id = person_id if PERSON_ID.fullmatch(person_id) else "nobody"
    if method.endswith("/EraseMyData"):  # it needs a recent sign-in
        return wallet.fresh(role, person_id)
    return wallet.get_metadata(role, person_id)


class _Signing:
    def __init__(self, wallet: Wallet) -> None:
        self._wallet = wallet

    def _signed(self, details: Any, request: Any) -> Any:
        metadata = tuple(details.metadata or ())
        if any(key == AUTHORIZATION for key, _ in metadata):
            return details
        method = details.method.decode() if isinstance(details.method, bytes) else details.method
        signed = grpc.aio.Metadata(*metadata, *signature(self._wallet, method, request))
        return details._replace(metadata=signed)


class _Unary(_Signing, grpc.aio.UnaryUnaryClientInterceptor):
    async def intercept_unary_unary(self, continuation: Any, client_call_details: Any, request: Any) -> Any:
        return await continuation(self._signed(client_call_details, request), request)


class _Streaming(_Signing, grpc.aio.UnaryStreamClientInterceptor):
    async def intercept_unary_stream(self, continuation: Any, client_call_details: Any, request: Any) -> Any:
        return await continuation(self._signed(client_call_details, request), request)


def signed_channel(target: str, wallet: Wallet = WALLET) -> grpc.aio.Channel:
    """Open a channel that adds the token of the person whom a call is about, unless the call has a token."""
    return grpc.aio.insecure_channel(target, interceptors=[_Unary(wallet), _Streaming(wallet)])
