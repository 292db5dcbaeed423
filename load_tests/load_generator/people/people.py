"""API clients for simulated users, with retries so that they survive a server restart."""

from typing import Any

import grpc

from dispatcher.core.roles import Role
from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, Retries, Server
from load_tests.load_generator.people.tokens import Wallet

# Reconnect quickly after a restart; by default, gRPC backs off for up to two minutes.
RECONNECT_OPTIONS = [("grpc.max_reconnect_backoff_ms", 200), ("grpc.initial_reconnect_backoff_ms", 50)]

# The timeout for a single attempt.
ATTEMPT_TIMEOUT_S = 10.0
# The total time allowed for retries, which is longer than any restart takes.
RETRY_LIMIT_S = 150.0
MAX_PAUSE_S = 0.5
# These codes mean that the connection failed or the server was too slow. CANCELLED is included because a server
# cancels in-flight RPCs when it shuts down.
DISCONNECTED_CODES = frozenset(
    {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED}
)
# These codes mean that the server was reachable, but too slow or overloaded.
BUSY_CODES = frozenset({grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.RESOURCE_EXHAUSTED})
# These codes mean that the server was unavailable or overloaded.
UNAVAILABLE_CODES = DISCONNECTED_CODES | BUSY_CODES


def build_retries(codes: frozenset[grpc.StatusCode]) -> Retries:
    """Return the retry settings that simulated users apply to the given status codes."""
    return Retries(RETRY_LIMIT_S, ATTEMPT_TIMEOUT_S, MAX_PAUSE_S, codes)


class People:
    """Creates and caches an API client for each person. All clients share one channel."""

    def __init__(self, channel: grpc.aio.Channel, wallet: Wallet, retry_settings: Retries) -> None:
        self._server = Server(channel, wallet.market, retries=retry_settings)
        self._wallet = wallet
        self._clients: dict[tuple[str, str], Any] = {}

    def rider(self, client_id: str) -> AsyncRiderClient:
        """Return the API client for a person who orders jobs."""
        return self._get_client(AsyncRiderClient, Role.CLIENT, client_id)

    def courier(self, courier_id: str) -> AsyncCourierClient:
        """Return the API client for a courier."""
        return self._get_client(AsyncCourierClient, Role.COURIER, courier_id)

    def reviewer(self, reviewer_id: str) -> AsyncOperatorClient:
        """Return the API client for a reviewer."""
        return self._get_client(AsyncOperatorClient, Role.REVIEWER, reviewer_id)

    def operator(self, operator_id: str = "operator-1") -> AsyncOperatorClient:
        """Return the API client for an operator."""
        return self._get_client(AsyncOperatorClient, Role.OPERATOR, operator_id)

    def _get_client[C: (AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient)](
        self, kind: type[C], role: Role, name: str
    ) -> C:
        client: C | None = self._clients.get((role, name))
        if client is None:
            client = kind(self._server, name, self._wallet.token(role, name))
            self._clients[role, name] = client
        return client
