"""Check bearer tokens (JWT, RFC 7519), cache the valid ones, and end a stream when its token expires."""

from __future__ import annotations

import asyncio
import time
from collections import OrderedDict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import jwt

from dispatcher.core.errors import NoCaller
from dispatcher.core.times import LATEST_S
from services.calls.caller import PERSON_ID, ROLES, Caller
from services.edge.auth.keys import KeyFile, VerifyingKey

AUDIENCE = "gig-dispatch"
# Seconds by which the clock of a token's issuer may differ from ours.
LEEWAY_S = 30.0
# Longer tokens are refused unread.
LONGEST_TOKEN = 4096
# The size of the cache of valid tokens. Checking a signature takes 0.1 ms, and apps send the same token many times.
MAX_CACHED = 20_000
# PyJWT checks the signature, the audience and the issuer. _caller checks the other claims, and names them in errors.
_PYJWT_OPTIONS: Any = {
    "verify_signature": True,
    "verify_exp": False,
    "verify_nbf": False,
    "verify_iat": False,
    "verify_sub": False,
    "verify_jti": False,
}


class Tokens:
    def __init__(self, keys: KeyFile, audience: str = AUDIENCE, issuer: str = "") -> None:
        """``issuer``: the required issuer; empty accepts every issuer whose key is in the file."""
        self._keys, self._audience, self._issuer = keys, audience, issuer
        self._cache: OrderedDict[str, Caller] = OrderedDict()
        self._generation = keys.generation

    def caller(self, token: str) -> Caller:
        """Return the caller that a token names. Raises NoCaller, whose message never contains the token."""
        self._keys.refresh()
        if self._keys.generation != self._generation:
            self._cache.clear()
            self._generation = self._keys.generation
        cached = self._cache.get(token)
        if cached is not None and cached.expires_s > time.time():
            self._cache.move_to_end(token)
            return cached
        caller = self._check(token)
        self._cache[token] = caller
        if len(self._cache) > MAX_CACHED:
            self._cache.popitem(last=False)
        return caller

    def _check(self, token: str) -> Caller:
        """Check the signature and all claims, and return the caller. Raises NoCaller."""
        if len(token) > LONGEST_TOKEN:
            raise _invalid(f"it is longer than {LONGEST_TOKEN} characters")
        try:
            key = self._key_of(jwt.get_unverified_header(token))
            claims = jwt.decode(
                token,
                key.key,
                [key.algorithm],
                audience=self._audience,
                issuer=self._issuer or None,
                options=_PYJWT_OPTIONS,
            )
        except jwt.InvalidAudienceError as error:
            raise _invalid(f"its audience (aud) is not {self._audience!r}") from error
        except jwt.InvalidIssuerError as error:
            raise _invalid(f"its issuer (iss) is not {self._issuer!r}") from error
        except jwt.MissingRequiredClaimError as error:
            raise _invalid(f"it lacks the claim {error.claim!r}") from error
        except jwt.InvalidSignatureError as error:
            raise _invalid("its signature does not match the key") from error
        # Tokens may hold any bytes: large numbers, deep nesting, lone surrogates.
        except (jwt.PyJWTError, ValueError, TypeError, RecursionError, OverflowError) as error:
            raise _invalid("it cannot be read") from error
        return _caller(claims, time.time())

    def _key_of(self, header: dict[str, Any]) -> VerifyingKey:
        """Return the key that the header names (kid). With only one key, either id may be missing."""
        keys, key_id = self._keys.keys, header.get("kid")
        if len(keys) == 1 and (key_id is None or "" in keys):
            return next(iter(keys.values()))
        key = keys.get(key_id) if isinstance(key_id, str) else None
        if key is None:
            raise _invalid("its key (kid) is not known")
        return key


def _caller(claims: dict[str, Any], now_s: float) -> Caller:
    """Return the caller that the claims name. Raises NoCaller, whose message names the invalid claim."""
    expires_s = _time(claims, "exp")
    if expires_s is None:
        raise _invalid("it lacks the claim 'exp'")
    if now_s >= expires_s + LEEWAY_S:
        raise NoCaller("TOKEN_EXPIRED", "the token has expired: get a new one")
    begins_s = _time(claims, "nbf")
    if begins_s is not None and now_s < begins_s - LEEWAY_S:
        raise _invalid("it is not valid yet (nbf): compare the clocks")
    # Accept a future time of issue (RFC 7519, 4.1.6), so that calls go on when this machine's clock is set back.
    _time(claims, "iat")
    role, person_id = claims.get("role"), claims.get("sub")
    if role not in ROLES:
        raise _invalid(f"its claim 'role' must be one of {', '.join(ROLES)}")
    if person_id is None:
        raise _invalid("it lacks the claim 'sub'")
    if not isinstance(person_id, str) or not PERSON_ID.fullmatch(person_id):
        raise _invalid("its subject (sub) must be 1 to 128 letters, digits or ._:@-")
    return Caller(role, person_id, expires_s + LEEWAY_S, markets=_markets(claims))


def _markets(claims: dict[str, Any]) -> frozenset[str]:
    """Return the markets that a token names, in a list or separated by spaces or commas. Raises NoCaller."""
    value = claims.get("markets")
    if value is None:
        return frozenset()
    names = value.replace(",", " ").split() if isinstance(value, str) else value
    if not isinstance(names, list) or not names or not all(isinstance(name, str) for name in names):
        raise _invalid("its claim 'markets' must list at least one market")
    return frozenset(names)


def _time(claims: dict[str, Any], name: str) -> float | None:
    """Return the claim in seconds since the Unix epoch, or None if it is absent. Raises NoCaller."""
    value = claims.get(name)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= LATEST_S:
        raise _invalid(f"its claim {name!r} must be a number of seconds from 0 to {LATEST_S}")
    return float(value)


def _invalid(why: str) -> NoCaller:
    return NoCaller("TOKEN_INVALID", f"the token is not valid: {why}")


@asynccontextmanager
async def until_token_expires(caller: Caller) -> AsyncIterator[None]:
    """Cancel the block when the caller's token expires, and raise NoCaller."""
    seconds_left = caller.seconds_left()
    try:
        async with asyncio.timeout(None if seconds_left == float("inf") else max(seconds_left, 0.0)) as limit:
            yield
    except TimeoutError:
        if not limit.expired():
            raise
        raise NoCaller("TOKEN_EXPIRED", "the token has expired: connect again with a new one") from None
