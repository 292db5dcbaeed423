"""The caller of a method: a role and an id, which a bearer token proves."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass, field

from dispatcher.core.ids import pack

ROLES = ("client", "courier", "vendor", "reviewer", "operator", "researcher")
CLIENT, COURIER, VENDOR, REVIEWER, OPERATOR, RESEARCHER = ROLES
# The pattern of ids of people in the contract. Always use it with fullmatch: `$` would accept a trailing newline.
PERSON_ID = re.compile(r"[A-Za-z0-9._:@-]{1,128}")
# The header or metadata that holds the token (RFC 6750).
AUTHORIZATION = "authorization"
# The header or metadata that names the market of a call.
MARKET = "gig-market"


def bearer(token: str, market: str = "") -> tuple[tuple[str, str], ...]:
    """Return the metadata of a call with this token. ``market``: may be empty if the server has only one market."""
    return ((AUTHORIZATION, f"Bearer {token}"), *(((MARKET, market),) if market else ()))


@dataclass(frozen=True, slots=True)
class Caller:
    """``expires_s``: the time when the token expires, in seconds since the Unix epoch."""

    role: str
    person_id: str
    expires_s: float = float("inf")
    _principal: str = field(default="", init=False, repr=False, compare=False)

    @property
    def principal(self) -> str:
        """Return a string that identifies the caller, for example as a key of limits."""
        if not self._principal:
            # Stored, because each call needs it several times, and the calls of a token share this object.
            object.__setattr__(self, "_principal", pack((self.role, self.person_id)).hex())
        return self._principal

    def seconds_left(self) -> float:
        """Return the seconds until the token expires; negative afterwards."""
        return self.expires_s - time.time()
