"""The authenticated caller of an RPC, with the roles and markets that their bearer token grants."""

import re
import time
from collections.abc import Collection
from dataclasses import KW_ONLY, dataclass, field

from dispatcher.core.ids import pack
from dispatcher.core.roles import Role

# A person with several roles acts in the first of these that is allowed to call the method.
PRECEDENCE = (
    Role.OPERATOR,
    Role.REVIEWER,
    Role.RESEARCHER,
    Role.REPRESENTATIVE,
    Role.VENDOR,
    Role.COURIER,
    Role.CLIENT,
)
# The API's pattern for person IDs. Always use it with fullmatch, because `$` would accept a trailing newline.
PERSON_ID = re.compile(r"[A-Za-z0-9._:@-]{1,128}")
# A placeholder for the caller's own ID in a request. It is not itself a valid ID.
ME = "(me)"
# The header or metadata key for the bearer token (RFC 6750).
AUTHORIZATION = "authorization"
# The header or metadata key that selects a request's market.
MARKET = "gig-market"
# The header or metadata key that lets a person with several roles choose one for a request.
ROLE = "gig-role"
# A wildcard for all markets in the `markets` claim.
ALL_MARKETS = "*"


def bearer(token: str, market: str = "") -> tuple[tuple[str, str], ...]:
    """Return the gRPC metadata for a bearer token. ``market`` is optional if the server hosts only one market."""
    authorization = (AUTHORIZATION, f"Bearer {token}")
    if market:
        return (authorization, (MARKET, market))
    return (authorization,)


def sort_by_precedence(roles: Collection[str]) -> tuple[Role, ...]:
    """Sort roles by PRECEDENCE, dropping any unknown ones."""
    return tuple(role for role in PRECEDENCE if role in roles)


@dataclass(frozen=True, slots=True)
class Caller:
    """The identity in a verified token. Times are in seconds since the Unix epoch.

    Attributes:
        role: The role for this request. Until the edge chooses one, it is the first of ``roles``.
        expires_s: When the token expires.
        roles: All of the person's roles, in order of precedence. Defaults to just ``role``.
        markets: The markets that the token is scoped to, or ALL_MARKETS. Available only at the edge.
        device_id: The device that the token was issued to.
        signed_in_s: When the person signed in on that device, or 0 if unknown.
        states_sign_in: Whether the token includes that time (auth_time). If not, ``signed_in_s`` is the token's issue
            time, which changes with each renewal.
        is_visitor: Whether the caller is anonymous (has no token). Available only at the edge.
        is_key: Whether the token is an application's API key. Available only at the edge.
    """

    role: Role
    person_id: str
    _: KW_ONLY
    expires_s: float = float("inf")
    roles: tuple[Role, ...] = ()
    markets: frozenset[str] = frozenset()
    device_id: str = ""
    signed_in_s: float = 0.0
    states_sign_in: bool = False
    is_visitor: bool = False
    is_key: bool = False
    _principal: str = field(default="", init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if not self.roles:
            object.__setattr__(self, "roles", (self.role,))

    @property
    def principal(self) -> str:
        """Return a string that identifies the caller, for use as a rate limit key, for example."""
        if not self._principal:
            # Cached, because each request needs it several times and requests with the same token share this object.
            object.__setattr__(self, "_principal", pack((self.role, self.person_id)).hex())
        return self._principal

    def seconds_left(self) -> float:
        """Return the seconds until the token expires, which is negative once it has expired."""
        return self.expires_s - time.time()


# The caller that an edge uses for its own requests to a market.
EDGE = Caller(Role.OPERATOR, "edge")


def make_visitor(address: str) -> Caller:
    """Create an anonymous caller for an IP address. In methods open to visitors, it has a researcher's access."""
    return Caller(Role.RESEARCHER, f"(visitor {address})", markets=frozenset({ALL_MARKETS}), is_visitor=True)
