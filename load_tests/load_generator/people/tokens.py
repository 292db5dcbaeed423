"""Bearer tokens for all simulated people."""

from dispatcher.core.roles import Role
from services.calls.caller import ALL_MARKETS, bearer
from services.edge.auth.issuing import Issuer

# Longer than any run, but within a server's maximum token lifetime even if its clock is set back by a day.
LIFETIME_S = 5 * 86400

Metadata = tuple[tuple[str, str], ...]


class Wallet:
    """Issues and caches bearer tokens. ``market`` is the market to address, and may be empty if there is only one."""

    def __init__(self, issuer: Issuer, market: str = "") -> None:
        self.issuer = issuer
        self.market = market
        self._metadata: dict[tuple[str, str], Metadata] = {}

    def token(self, role: Role, person_id: str) -> str:
        """Issue a new token that is valid in all markets."""
        return self.issuer.token(role, person_id, LIFETIME_S, [ALL_MARKETS])

    def fresh(self, role: Role, person_id: str) -> Metadata:
        """Return metadata with a new token, as required for an erasure or after a sign-out has revoked older ones."""
        return bearer(self.token(role, person_id), self.market)

    def get_metadata(self, role: Role, person_id: str) -> Metadata:
        """Return the cached gRPC metadata for a person, issuing a token on first use."""
        metadata = self._metadata.get((role, person_id))
        if metadata is None:
            metadata = self.fresh(role, person_id)
            self._metadata[role, person_id] = metadata
        return metadata

    def client(self, client_id: str) -> Metadata:
        """Return the gRPC metadata for a client."""
        return self.get_metadata(Role.CLIENT, client_id)

    def courier(self, courier_id: str) -> Metadata:
        """Return the gRPC metadata for a courier."""
        return self.get_metadata(Role.COURIER, courier_id)

    def operator(self, operator_id: str = "operator-1") -> Metadata:
        """Return the gRPC metadata for an operator."""
        return self.get_metadata(Role.OPERATOR, operator_id)

    def reviewer(self, reviewer_id: str) -> Metadata:
        """Return the gRPC metadata for a reviewer."""
        return self.get_metadata(Role.REVIEWER, reviewer_id)
