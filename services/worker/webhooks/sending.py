"""Send webhook requests, signed according to the Standard Webhooks specification, and schedule retries."""

import json
import random
import re
import secrets
import string
from dataclasses import dataclass
from datetime import UTC, datetime
from types import TracebackType
from typing import Self
from urllib.parse import quote

import aiohttp
from standardwebhooks import Webhook
from yarl import URL

from services.runtime.outbound import OnlyStatus, PrivateAddress, open_guarded_session, parse_retry_after

# --- Sending

# Total timeout for a request, in seconds.
REQUEST_LIMIT_S = 15.0
# The connect timeout, as a fraction of the total. A separate timeout tells an unreachable endpoint from a slow one.
CONNECT_SHARE = 0.9
GONE = 410


@dataclass(frozen=True, slots=True)
class EndpointResponse:
    """An endpoint's response, or the reason why none was received.

    Attributes:
        status: The HTTP status code, or 0 if there was no response.
        reason: Why there was no response.
        retry_after_s: The delay requested in the Retry-After header, in seconds.
        connected: Whether a connection was established.
    """

    status: int
    reason: str = ""
    retry_after_s: float = 0.0
    connected: bool = True

    @property
    def is_accepted(self) -> bool:
        return 200 <= self.status < 300

    @property
    def failure(self) -> str:
        """Return the error for the webhook's owner, or "" on success. It never reveals which private hosts exist."""
        if not self.connected:
            return "cannot connect: the host is down, unknown or in a private network, or its certificate is invalid"
        return "" if self.is_accepted else str(self)

    def __str__(self) -> str:
        return self.reason or f"HTTP {self.status}"


class Sender:
    """An HTTP client for sending signed webhook requests. Use it as an async context manager.

    Args:
        allow_private: Whether to allow endpoints on private networks.
        limit_s: The request timeout, in seconds.
    """

    def __init__(self, *, allow_private: bool, limit_s: float = REQUEST_LIMIT_S) -> None:
        self._limit_s = limit_s
        self._session = open_guarded_session(
            allow_private=allow_private,
            timeout=aiohttp.ClientTimeout(total=limit_s, connect=limit_s * CONNECT_SHARE),
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self._session.close()

    async def send(self, url: str, secret: str, event_id: str, body: bytes) -> EndpointResponse:
        """Send an event once and return the response. ``event_id`` must stay the same across retries."""
        now = datetime.now(UTC)
        headers = {
            "Content-Type": "application/json",
            "webhook-id": event_id,
            "webhook-timestamp": str(int(now.timestamp())),
            "webhook-signature": Webhook(secret).sign(event_id, now, body),
        }

        try:
            # Redirects could lead anywhere, so they are treated as failures.
            async with self._session.post(
                _to_verbatim_url(url), data=body, headers=headers, allow_redirects=False
            ) as response:
                return EndpointResponse(response.status, "", parse_retry_after(response.headers.get("Retry-After", "")))
        except OnlyStatus as error:
            return EndpointResponse(error.status)
        except aiohttp.ConnectionTimeoutError:
            return EndpointResponse(0, "cannot connect", connected=False)
        except TimeoutError:
            return EndpointResponse(0, f"no response within {self._limit_s:g} s")
        except aiohttp.ClientConnectorError as error:
            hint = f"{error.os_error}: see the setting allow_private_endpoints"
            reason = hint if isinstance(error.os_error, PrivateAddress) else "cannot connect"
            return EndpointResponse(0, reason, connected=False)
        except (aiohttp.ClientError, OSError, ValueError) as error:
            return EndpointResponse(0, type(error).__name__)


def _to_verbatim_url(url: str) -> URL:
    """Build a URL whose path and query are sent verbatim, encoding only characters illegal in HTTP, such as spaces."""
    target = re.sub(r"^[^/]*//[^/?#]*|#.*", "", url)
    return URL(url).with_path(quote(target, safe=string.punctuation), encoded=True)


def build_test_event() -> tuple[str, bytes]:
    """Return the ID and body of an event for testing an endpoint."""
    now = datetime.now(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
    body = json.dumps({"type": "webhook_test", "timestamp": now, "data": {}})
    return f"test-{secrets.token_hex(8)}", body.encode()


# --- Retries

# The multiplier for exponential backoff.
BACK_OFF_FACTOR = 4.0


@dataclass(frozen=True, slots=True)
class Retries:
    """An exponential backoff schedule. With the defaults, the retries span up to about three and a half hours.

    Attributes:
        attempts: The total number of attempts.
        first_s: The delay before the first retry, in seconds.
        max_wait_s: The maximum delay between attempts, in seconds.
    """

    attempts: int = 10
    first_s: float = 1.0
    max_wait_s: float = 3600.0

    def wait_s(self, failed: int, asked_s: float = 0.0) -> float:
        """Return the delay before the next attempt, in seconds.

        The delay is jittered, so that deliveries that failed together are not all retried together.

        Args:
            failed: The number of failed attempts so far.
            asked_s: The endpoint's Retry-After value, which is honoured as a minimum delay up to ``max_wait_s``.
        """
        planned_s = min(self.first_s * BACK_OFF_FACTOR ** min(failed - 1, 30), self.max_wait_s)
        return max(planned_s * random.uniform(0.5, 1.0), min(asked_s, self.max_wait_s))
