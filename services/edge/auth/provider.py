"""Fetch and cache an OpenID Connect provider's discovery document and public keys."""

import asyncio
import contextlib
import json
import logging
import secrets
import time
from collections.abc import Mapping
from typing import Any

import aiohttp
from pydantic import BaseModel, ValidationError, field_validator

from dispatcher.core.errors import MarketUnavailable
from services.edge.auth.keys import VerifyingKey, parse_key_set
from services.runtime.settings import Settings, is_protected_url

log = logging.getLogger(__name__)

# The file in the data directory that caches the provider's latest responses.
SAVED_FILE = "identity-provider.json"
# The refresh interval, in seconds. A key that the provider revokes keeps working for up to this long.
FETCH_EVERY_S = 60.0
# Tokens with unknown keys can trigger a burst of this many extra fetches, and then one every FETCH_GAP_S seconds.
FETCH_BURST = 4
FETCH_GAP_S = 5.0
# The timeout for each request to the provider.
TIME_LIMIT_S = 5.0
# The maximum size of a response from the provider.
MAX_RESPONSE_BYTES = 1 << 20


class ProviderError(ValueError):
    """The provider did not return a valid OpenID Connect response. The message is intended for the operator."""


def provider_unavailable_error() -> MarketUnavailable:
    """Return the retryable error for a request that needs the provider while it is unavailable."""
    text = "the identity provider is unavailable (see the server log for details): try again"
    return MarketUnavailable("PROVIDER_UNAVAILABLE", text)


class Discovery(BaseModel, frozen=True):
    """The discovery document fields that the server uses. Issuers without browser sign-in may omit the endpoints."""

    issuer: str
    jwks_uri: str
    authorization_endpoint: str | None = None
    token_endpoint: str | None = None
    end_session_endpoint: str | None = None
    scopes_supported: tuple[str, ...] | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] | None = None

    @field_validator("jwks_uri", "authorization_endpoint", "token_endpoint", "end_session_endpoint")
    @classmethod
    def _is_protected(cls, url: str | None) -> str | None:
        if url and not is_protected_url(url):
            raise ValueError("must start with https://")
        return url


class Provider:
    """A cache of a provider's keys, indexed by key ID. They remain usable during an outage, even across restarts.

    Attributes:
        generation: Incremented whenever the keys change.
        failure: Why the last fetch failed, or an empty string if it succeeded.
    """

    def __init__(self, settings: Settings) -> None:
        self.issuer = settings.oidc_issuer
        self._path = settings.data_dir / SAVED_FILE
        self.client_id = settings.oidc_client_id or settings.oidc_audience
        # An ID token's audience is the client that requested it.
        self.audiences = tuple(dict.fromkeys((settings.oidc_audience, self.client_id)))
        self.role_claim = settings.role_claim

        self.discovery: Discovery | None = None
        self.keys: Mapping[str, VerifyingKey] = {}
        self.generation = 0
        self.failure = ""
        self._responses: dict[str, Any] = {}
        self._fetch_task: asyncio.Task[None] | None = None
        # The monotonic time at which a full burst of fetches is allowed again.
        self._burst_allowed_s = 0.0

        with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
            self._use(json.loads(self._path.read_bytes()))

    def matches_issuer(self, issuer: object) -> bool:
        """Return whether an issuer matches the configured one, ignoring trailing slashes."""
        return isinstance(issuer, str) and issuer.rstrip("/") == self.issuer.rstrip("/")

    async def follow(self) -> None:
        """Fetch the keys immediately and then periodically, until cancelled."""
        try:
            while True:
                await self._fetch_shared()
                await asyncio.sleep(FETCH_EVERY_S)
        finally:
            if self._fetch_task is not None:
                self._fetch_task.cancel()

    async def catch_up(self) -> None:
        """Refetch the keys on demand, for example after seeing an unknown key ID. Do nothing if rate-limited."""
        if self._fetch_task is None or self._fetch_task.done():
            now_s = time.monotonic()
            if self._burst_allowed_s - now_s > (FETCH_BURST - 1) * FETCH_GAP_S:
                return
            self._burst_allowed_s = max(self._burst_allowed_s, now_s) + FETCH_GAP_S

        await self._fetch_shared()

    async def _fetch_shared(self) -> None:
        """Join the fetch in progress, or start a new one. The fetch continues even if the caller is cancelled."""
        if self._fetch_task is None or self._fetch_task.done():
            self._fetch_task = asyncio.create_task(self._fetch())
        await asyncio.shield(self._fetch_task)

    async def _fetch(self) -> None:
        try:
            document = await _get(f"{self.issuer.rstrip('/')}/.well-known/openid-configuration")
            key_set = await _get(self._parse_discovery(document).jwks_uri)
            responses = {"discovery": document, "jwks": key_set}

            if responses != self._responses:
                self._use(responses)
                log.info("verifying tokens with %d keys from %s", len(self.keys), self.issuer)
                await asyncio.to_thread(self._save, responses)
        except ValueError as error:
            if str(error) != self.failure:
                log.warning("oidc_issuer: %s; keeping %d cached keys", error, len(self.keys))
            self.failure = str(error)
        else:
            self.failure = ""

    def _parse_discovery(self, document: Any) -> Discovery:
        """Parse a discovery document. Raises ProviderError if it is invalid or belongs to a different issuer."""
        try:
            discovery = Discovery.model_validate(document)
        except ValidationError as error:
            detail = error.errors()[0]
            raise ProviderError(f"its discovery document is invalid: {detail['loc']}: {detail['msg']}") from None

        if not self.matches_issuer(discovery.issuer):
            raise ProviderError(f"it reports issuer {discovery.issuer[:200]!r}, but oidc_issuer is {self.issuer!r}")
        return discovery

    def _use(self, responses: dict[str, Any]) -> None:
        """Install a discovery document and its keys. If either is invalid, raise ValueError and change nothing."""
        discovery = self._parse_discovery(responses["discovery"])
        self.keys = parse_key_set(responses["jwks"], discovery.jwks_uri)
        self.discovery = discovery
        self._responses = responses
        self.generation += 1

    def _save(self, responses: dict[str, Any]) -> None:
        temporary_path = self._path.with_name(f"{SAVED_FILE}.{secrets.token_hex(4)}")
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            temporary_path.write_text(json.dumps(responses), "utf-8")
            temporary_path.replace(self._path)
        except OSError as error:
            log.info("cannot cache the provider's keys on disk: %s", error)


async def _get(url: str) -> dict[str, Any]:
    """Fetch a JSON object from a URL. Raises ProviderError."""
    status, content = await request_json("GET", url)
    if status != 200:
        raise ProviderError(f"{url} returned status {status}")
    return content


async def request_json(
    method: str, url: str, form: Mapping[str, str] | None = None, headers: Mapping[str, str] | None = None
) -> tuple[int, dict[str, Any]]:
    """Send a request to the provider and return its status and JSON object. Raises ProviderError on failure."""
    timeout = aiohttp.ClientTimeout(total=TIME_LIMIT_S)
    body = bytearray()
    try:
        async with (
            # Use the environment's proxy only for HTTPS, where the proxy cannot read the tokens.
            aiohttp.ClientSession(timeout=timeout, trust_env=url.startswith("https:")) as session,
            session.request(method, url, data=form, headers=headers, allow_redirects=False) as response,
        ):
            while len(body) <= MAX_RESPONSE_BYTES:
                chunk = await response.content.readany()
                if not chunk:
                    break
                body += chunk
    except (aiohttp.ClientError, OSError, ValueError) as error:
        raise ProviderError(f"{url} did not respond: {str(error) or 'timed out'}") from None

    with contextlib.suppress(ValueError, RecursionError):
        content = json.loads(body)
        if isinstance(content, dict):
            return response.status, content
    raise ProviderError(f"{url} returned status {response.status} without a JSON object")
