"""Verify and cache JWT bearer tokens (RFC 7519), and close streams when their token expires."""

import asyncio
import hashlib
import math
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import jwt
from cachetools import LRUCache

from dispatcher.core.errors import Unauthenticated
from dispatcher.core.roles import Role
from dispatcher.core.times import LATEST_S
from services.calls.caller import Caller
from services.edge.auth.claims import AUDIENCE, ROLE_CLAIM, parse_roles, subject_to_id
from services.edge.auth.keys import KeyFile, VerifyingKey
from services.edge.auth.provider import Provider, provider_unavailable_error
from services.runtime.tasks import time_limit

# The clock skew allowed between a token's issuer and this server, in seconds.
LEEWAY_S = 30.0
# Longer tokens are rejected without being parsed. Tokens that list many groups can exceed 8 KiB.
MAX_TOKEN_LENGTH = 16 * 1024
# The size of the verified token cache. Verifying a signature takes 0.1 ms, and apps send the same token many times.
MAX_CACHED = 100_000
# PyJWT verifies the signature, audience and issuer. We validate the other claims, so errors can say which is wrong.
_PYJWT_OPTIONS: Any = {
    "verify_signature": True,
    "verify_exp": False,
    "verify_nbf": False,
    "verify_iat": False,
    "verify_sub": False,
    "verify_jti": False,
}


@dataclass(frozen=True, slots=True)
class _Signer:
    """A verification key, and the claims required of tokens signed with it.

    Attributes:
        issuer: The required issuer, or an empty string to accept any.
        role_claims: The claim paths to search for roles. The first claim that contains a role is used.
    """

    key: VerifyingKey
    audiences: tuple[str, ...]
    issuer: str
    role_claims: tuple[str, ...]


class Tokens:
    """A verifier for tokens signed with keys from a key file, an identity provider, or both.

    Args:
        keys: The key file, if any.
        audience: The audience (aud) required of tokens verified with the key file.
        issuer: The issuer (iss) required of those tokens, or an empty string to accept any.
        role_claims: The claims that may contain those tokens' roles.
        provider: The identity provider, if any.
        max_lifetime_s: The maximum lifetime of any token.
    """

    def __init__(
        self,
        keys: KeyFile | None,
        audience: str = AUDIENCE,
        issuer: str = "",
        *,
        role_claims: tuple[str, ...] = (ROLE_CLAIM,),
        provider: Provider | None = None,
        max_lifetime_s: float = math.inf,
    ) -> None:
        self._file = keys
        self._audience = audience
        self._issuer = issuer
        self._role_claims = role_claims
        self.provider = provider
        self._max_lifetime_s = max_lifetime_s
        self._cache: LRUCache[str, Caller] = LRUCache(MAX_CACHED)
        self._generation = 0

    async def verify_token(self, token: str) -> Caller:
        """Verify a token and return the caller it identifies.

        Raises:
            Unauthenticated: The token is invalid. The message never contains the token.
            MarketUnavailable: The token's key is not cached and the provider is unavailable.
        """
        if self._file is not None:
            self._file.refresh()
        generation = sum(keys.generation for keys in (self._file, self.provider) if keys is not None)
        if generation != self._generation:
            self._cache.clear()
            self._generation = generation

        cached = self._cache.get(token)
        if cached is not None and cached.expires_s > time.time():
            return cached

        claims, signer = await self._decode(token)
        expires_s = _validate_expiry(claims, self._max_lifetime_s)
        caller = _parse_caller(token, claims, signer.role_claims, expires_s)

        self._cache[token] = caller
        return caller

    async def verify_ignoring_expiry(self, token: str) -> Caller:
        """Return a token's caller even if the token has expired. The caller's ``expires_s`` is always in the past.

        Raises the same errors as ``verify_token``.
        """
        claims, signer = await self._decode(token)
        return _parse_caller(token, claims, signer.role_claims, 0.0)

    async def read_claims(self, token: str) -> dict[str, Any]:
        """Verify a token's signature, issuer and audience, and return its claims. Raises like ``verify_token``."""
        claims, _ = await self._decode(token)
        return claims

    async def _decode(self, token: str) -> tuple[dict[str, Any], _Signer]:
        """Return a token's verified claims, and the signer that its header and issuer select."""
        if len(token) > MAX_TOKEN_LENGTH:
            raise _invalid_token(f"it is longer than {MAX_TOKEN_LENGTH} characters")

        with _refuse_unreadable():
            unverified = jwt.decode_complete(token, options={"verify_signature": False})
        header = unverified["header"]

        signer = await self._find_signer(header.get("kid"), unverified["payload"].get("iss"))
        return _verify(token, signer, header.get("alg")), signer

    async def _find_signer(self, key_id: str | None, issuer: object) -> _Signer:
        """Select the signer from a token's unverified key ID and issuer."""
        own_keys = self._file.keys if self._file is not None else {}
        provider = self.provider
        if provider is not None and provider.matches_issuer(issuer) and key_id not in own_keys:
            return await _find_provider_signer(provider, key_id)
        if key := _find_key(own_keys, key_id):
            return _Signer(key, (self._audience,), self._issuer, self._role_claims)

        if provider is not None:
            raise _invalid_token(f"its issuer (iss) is not {provider.issuer!r}, and its key (kid) is not known")
        raise _invalid_token("its key (kid) is not known")


async def _find_provider_signer(provider: Provider, key_id: str | None) -> _Signer:
    """Return the signer for one of the provider's keys, refetching the keys if the ID is unknown."""
    if _find_key(provider.keys, key_id) is None:
        await provider.catch_up()

    key = _find_key(provider.keys, key_id)
    if key is None or provider.discovery is None:
        if provider.failure:
            raise provider_unavailable_error()
        raise _invalid_token("its key (kid) is not known")
    return _Signer(key, provider.audiences, provider.discovery.issuer, (provider.role_claim,))


def _find_key(keys: Mapping[str, VerifyingKey], key_id: str | None) -> VerifyingKey | None:
    """Look up a key by the header's key ID (kid). If there is only one key, a missing ID on either side matches."""
    if len(keys) == 1 and (key_id is None or "" in keys):
        return next(iter(keys.values()))
    return None if key_id is None else keys.get(key_id)


@contextmanager
def _refuse_unreadable() -> Iterator[None]:
    """Raise Unauthenticated for a malformed token, such as one with huge numbers, deep nesting or lone surrogates."""
    try:
        yield
    except (jwt.PyJWTError, ValueError, TypeError, RecursionError, OverflowError) as error:
        raise _invalid_token("it cannot be read") from error


def _verify(token: str, signer: _Signer, algorithm: str | None) -> dict[str, Any]:
    """Verify the signature, audience and issuer, and return the claims. Raises Unauthenticated."""
    with _refuse_unreadable():
        if algorithm not in signer.key.algorithms:
            raise _invalid_token(f"its algorithm (alg) is not {' or '.join(signer.key.algorithms)}")
        try:
            return jwt.decode(
                token,
                jwt.Key.load(signer.key.key, algorithm),
                audience=signer.audiences,
                issuer=signer.issuer or None,
                options=_PYJWT_OPTIONS,
            )
        except jwt.InvalidAudienceError as error:
            raise _invalid_token(f"its audience (aud) is not {signer.audiences[0]!r}") from error
        except jwt.InvalidIssuerError as error:
            raise _invalid_token(f"its issuer (iss) is not {signer.issuer!r}") from error
        except jwt.MissingRequiredClaimError as error:
            raise _invalid_token(f"it is missing the claim {error.claim!r}") from error
        except jwt.InvalidSignatureError as error:
            raise _invalid_token("its signature does not match the key") from error


def _parse_caller(token: str, claims: dict[str, Any], role_claims: tuple[str, ...], expires_s: float) -> Caller:
    """Build a Caller from the claims. Raises Unauthenticated with a message that identifies the invalid claim."""
    subject = claims.get("sub")
    if subject is None:
        raise _invalid_token("it is missing the claim 'sub'")
    if not isinstance(subject, str) or not subject:
        raise _invalid_token("its subject (sub) must be a non-empty string")

    for path in role_claims:
        roles = parse_roles(claims, path)
        if roles:
            break
    else:
        path = role_claims[0]
        raise _invalid_token(f"its claim {path!r} must contain one of these roles: {', '.join(Role)}", role_claim=path)

    return Caller(
        role=roles[0],
        person_id=subject_to_id(subject),
        expires_s=expires_s + LEEWAY_S,
        roles=roles,
        markets=_parse_markets(claims),
        device_id=_derive_device_id(token, claims),
        signed_in_s=_parse_time(claims, "auth_time") or _parse_time(claims, "iat") or 0.0,
        states_sign_in=bool(_parse_time(claims, "auth_time")),
    )


def _validate_expiry(claims: dict[str, Any], max_lifetime_s: float) -> float:
    """Return a token's expiry time. Raises Unauthenticated if it is expired, not yet valid or too long-lived."""
    now_s = time.time()
    expires_s = _parse_time(claims, "exp")
    if expires_s is None:
        raise _invalid_token("it is missing the claim 'exp'")
    if now_s >= expires_s + LEEWAY_S:
        raise Unauthenticated("TOKEN_EXPIRED", "the token has expired: get a new one")

    begins_s = _parse_time(claims, "nbf")
    if begins_s is not None and now_s < begins_s - LEEWAY_S:
        raise _invalid_token("it is not valid yet (nbf): check for clock skew")

    # Accept a future issue time (RFC 7519, 4.1.6), so that requests keep working if this machine's clock is set back.
    issued_s = _parse_time(claims, "iat")
    start_s = now_s + LEEWAY_S
    if issued_s is not None:
        start_s = min(start_s, issued_s)
    if expires_s - start_s > max_lifetime_s:
        raise _invalid_token(
            f"its claim 'exp' is more than {max_lifetime_s:.0f} s after 'iat' or now: get a shorter-lived token"
        )

    return expires_s


def _derive_device_id(token: str, claims: dict[str, Any]) -> str:
    """Derive a device ID from the session ID (sid), falling back to the token ID (jti) and then the token's hash."""
    for name in ("sid", "jti"):
        if claims.get(name) and isinstance(claims[name], str):
            return subject_to_id(claims[name])

    # Exclude the signature, which is malleable: anyone can turn it into a different valid one.
    return hashlib.sha256(token.rpartition(".")[0].encode()).hexdigest()[:20]


def _parse_markets(claims: dict[str, Any]) -> frozenset[str]:
    """Parse the markets claim, which is a list or a space- or comma-separated string. Raises Unauthenticated."""
    value = claims.get("markets")
    if value is None:
        return frozenset()

    names = value.replace(",", " ").split() if isinstance(value, str) else value
    if not isinstance(names, list) or not names or not all(isinstance(name, str) for name in names):
        raise _invalid_token("its claim 'markets' must list at least one market")
    return frozenset(names)


def _parse_time(claims: dict[str, Any], name: str) -> float | None:
    """Return the claim in seconds since the Unix epoch, or None if it is absent. Raises Unauthenticated."""
    value = claims.get(name)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= LATEST_S:
        raise _invalid_token(f"its claim {name!r} must be a number of seconds from 0 to {LATEST_S}")
    return float(value)


def _invalid_token(reason: str, **metadata: str) -> Unauthenticated:
    return Unauthenticated("TOKEN_INVALID", f"the token is not valid: {reason}", **metadata)


def until_token_expires(caller: Caller) -> AbstractAsyncContextManager[asyncio.Timeout]:
    """Cancel the block when the caller's token expires, and raise Unauthenticated."""
    seconds_left = caller.seconds_left()
    limit_s = None if seconds_left == math.inf else max(seconds_left, 0.0)
    make_error = partial(Unauthenticated, "TOKEN_EXPIRED", "the token has expired: connect again with a new one")
    return time_limit(limit_s, make_error)
