"""Verify device tokens and sign-out status with the relevant market, and build links to the web UI."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable
from urllib.parse import urlencode

import segno
from cachetools import LRUCache
from google.rpc.code_pb2 import DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, UNAUTHENTICATED, UNAVAILABLE
from google.rpc.error_details_pb2 import ErrorInfo

from dispatcher.core.errors import DispatchError, Exhausted, MarketUnavailable, Unauthenticated
from dispatcher.core.ids import parse_link_job_id, parse_market_id
from dispatcher.core.roles import Role
from dispatcher.market.people.devices import build_invalid_code_error, build_signed_out_error
from gig.v1 import pb
from services.calls.access import PRIVILEGED
from services.calls.caller import ALL_MARKETS, EDGE, Caller
from services.calls.device_tokens import CODE, KEY_PREFIXES, is_genuine, parse_device_id
from services.calls.errors import FailedCall

# Forwards a request to a market. Raises KeyError if the market is unknown.
Ask = Callable[[str, pb.SessionRequest, Caller], Awaitable[pb.SessionResponse]]
# How long a market's sign-out status or key is considered fresh, in wall-clock seconds.
FRESH_S = 2.0
SIGN_OUT_RETRY_S = 0.5
MAX_CACHED = 100_000
# An invitation without a privileged role links to the page for its first matching role in this list.
FIRST_PAGES = {Role.COURIER: "courier", Role.CLIENT: "orders", Role.REPRESENTATIVE: "measures"}


class Devices:
    """A verifier that checks invited devices' tokens with their markets and caches the responses.

    Args:
        ask: Forwards a request to a market.
        charge: Counts a request against the named rate limit, and raises Exhausted if it is exceeded.
        markets: Returns the IDs of all markets.

    Attributes:
        url: The base URL of the web UI, used to build links.
    """

    def __init__(self, ask: Ask, charge: Callable[[str], None], markets: Callable[[], Iterable[str]]) -> None:
        self._ask_market = ask
        self._charge = charge
        self._markets = markets
        self.url = ""

        # The market checks every request for a sign-out, so a caller can safely be cached until their token expires.
        self._callers: LRUCache[str, Caller] = LRUCache(MAX_CACHED)
        # Each market's key for token check digits, and when it was last fetched (monotonic seconds).
        self._keys: dict[str, bytes] = {}
        self._key_asked_s: dict[str, float] = {}
        # (market, caller) -> (whether the caller is signed out, time of the last check)
        self._sign_out_checks: LRUCache[tuple[str, Caller], tuple[bool, float]] = LRUCache(MAX_CACHED)
        self._sign_out_retries: dict[tuple[str, Caller], asyncio.Task[None]] = {}

    async def verify_token(self, token: str) -> Caller:
        """Verify a device token and return its caller. Raises Unauthenticated, Exhausted or MarketUnavailable."""
        if token.startswith(CODE):
            raise Unauthenticated("TOKEN_INVALID", "this is an invitation code: exchange it with POST /session/token")

        caller = self._callers.get(token)
        if caller is None:
            _, caller = await self._fetch_session(token, pb.SessionRequest(identify=token))

        if caller.seconds_left() <= 0:
            raise Unauthenticated("TOKEN_EXPIRED", "the token has expired: renew it with POST /session/token")
        return caller

    async def identify_invitee(self, code: str) -> Caller:
        """Return the caller for an invitation code without redeeming it. Raises the same errors as ``verify_token``."""
        _, caller = await self._fetch_session(code, pb.SessionRequest(identify=code))
        return caller

    async def fetch_name(self, caller: Caller) -> str:
        """Return the caller's profile name in their first market, or an empty string. Raises Unauthenticated."""
        for market_id in sorted(self._list_markets(caller))[:1]:
            return (await self._ask(market_id, pb.SessionRequest(check_caller=True), caller)).display_name
        return ""

    def is_same_person(self, first: Caller, second: Caller) -> bool:
        """Return whether two callers are the same person. An ID may refer to different people in different markets."""
        shares_market = not set(self._list_markets(first)).isdisjoint(self._list_markets(second))
        return first.person_id == second.person_id and shares_market

    async def renew(self, token: str) -> tuple[str, Caller]:
        """Exchange a token or invitation code for a new token and caller. See ``verify_token`` for the errors."""
        # Codes are single-use. This idempotency key lets the edge, and only the edge, retry the request.
        attempt = secrets.token_hex(16) if token.startswith(CODE) else ""
        return await self._fetch_session(token, pb.SessionRequest(renew=token, attempt=attempt))

    async def check(self, market_id: str, caller: Caller, *, ask_again: bool = False) -> None:
        """Raise Unauthenticated if a market has signed the caller out. During an outage, use the cached response.

        Args:
            market_id: The market to query, or an empty string for the caller's first market.
            caller: The caller to check.
            ask_again: Query the market even if the cached response is still fresh.
        """
        own_markets = self._list_markets(caller)
        if market_id not in own_markets:
            market_id = min(own_markets, default="")
        if not market_id:
            return

        key = (market_id, caller)
        now_s = time.monotonic()
        is_signed_out, asked_s = self._sign_out_checks.get(key, (False, -FRESH_S))
        if ask_again or now_s >= asked_s + FRESH_S:
            try:
                async with asyncio.timeout(FRESH_S):
                    await self._ask(market_id, pb.SessionRequest(check_caller=True), caller)
                is_signed_out = False
            except Unauthenticated:
                is_signed_out = True
            except DispatchError, FailedCall, KeyError, TimeoutError:
                pass  # keep the cached response

            self._sign_out_checks[key] = is_signed_out, now_s

        if is_signed_out or key in self._sign_out_retries:
            raise build_signed_out_error()

    async def check_everywhere(self, caller: Caller) -> None:
        """Raise Unauthenticated if the caller is signed out of any of their markets, bypassing the cache."""
        for market_id in self._list_markets(caller):
            self._sign_out_checks.pop((market_id, caller), None)
            await self.check(market_id, caller)

    async def sign_out(self, caller: Caller) -> None:
        """Sign the caller's device out of all their markets concurrently, so one outage does not delay the rest.

        A market that is unavailable is told when it returns, provided that this process is still running.
        """

        async def leave(market_id: str) -> None:
            key = market_id, caller
            if not await self._try_sign_out(*key) and key not in self._sign_out_retries:
                self._sign_out_retries[key] = asyncio.create_task(retry(market_id))

        async def retry(market_id: str) -> None:
            try:
                while not await self._try_sign_out(market_id, caller):
                    await asyncio.sleep(SIGN_OUT_RETRY_S)
            finally:
                del self._sign_out_retries[market_id, caller]

        await asyncio.gather(*map(leave, self._list_markets(caller)))

    async def _try_sign_out(self, market_id: str, caller: Caller) -> bool:
        """Send a sign-out to a market. Return False if it must be sent again."""
        try:
            await self._ask(market_id, pb.SessionRequest(sign_out=True), caller)
        except MarketUnavailable, Exhausted:
            return False
        except FailedCall as error:
            if error.status.code in (UNAVAILABLE, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED):
                return False
        except DispatchError, KeyError:
            pass  # the device is already signed out, or the market is gone

        self._sign_out_checks.pop((market_id, caller), None)
        return True

    async def _ask(self, market_id: str, request: pb.SessionRequest, caller: Caller) -> pb.SessionResponse:
        """Send a request to a market, converting a remote worker's UNAUTHENTICATED status back to an exception."""
        try:
            return await self._ask_market(market_id, request, caller)
        except FailedCall as error:
            info = ErrorInfo()
            if error.status.code == UNAUTHENTICATED and any(detail.Unpack(info) for detail in error.status.details):
                raise Unauthenticated(info.reason, error.status.message) from None
            raise

    def _list_markets(self, caller: Caller) -> list[str]:
        return [
            market_id
            for market_id in self._markets()
            if not caller.markets or caller.markets & {market_id, ALL_MARKETS}
        ]

    def add_invitation_link(self, encoded: bytes) -> bytes:
        """Add the link and QR code to an InvitePersonResponse. The code follows `#`, so link previews never send it."""
        response = pb.InvitePersonResponse.FromString(encoded)
        roles = response.invitation.roles
        page = ""
        if PRIVILEGED.isdisjoint(roles):
            page = next((path for role, path in FIRST_PAGES.items() if role in roles), "me")

        response.link = f"{self.url}/{page}#code={response.code}"
        response.qr_image = segno.make_qr(response.link).svg_data_uri(scale=4, light="white")
        return response.SerializeToString()

    def add_tracking_page(self, encoded: bytes) -> bytes:
        """Expand the secret in a GetTrackingLinkResponse into the full URL of the tracking page."""
        secret = pb.GetTrackingLinkResponse.FromString(encoded).link
        market = urlencode({"market": parse_market_id(parse_link_job_id(secret))})
        query = f"?{market}" if len(list(self._markets())) > 1 else ""  # needed for the page's map
        return pb.GetTrackingLinkResponse(link=f"{self.url}/track{query}#{secret}").SerializeToString()

    async def _fetch_session(self, token: str, request: pb.SessionRequest) -> tuple[str, Caller]:
        device_id = parse_device_id(token)
        market_id = parse_market_id(device_id)
        if not market_id or not await self._is_genuine(market_id, token):
            if token.startswith(CODE):
                raise build_invalid_code_error()
            raise Unauthenticated("TOKEN_INVALID", "the token is not valid")

        # Rate-limit by token prefix and device. All prefixes have the same length.
        self._charge(token[: len(CODE)] + device_id)
        session = await self._ask(market_id, request, EDGE)

        roles = tuple(map(Role, session.roles))
        caller = Caller(
            role=roles[0],
            person_id=session.person_id,
            expires_s=session.expires_s,
            roles=roles,
            markets=frozenset({market_id}),
            device_id=device_id,
            signed_in_s=session.signed_in_s,
            is_key=token.startswith(KEY_PREFIXES),
        )

        self._callers[session.token] = caller
        return session.token, caller

    async def _is_genuine(self, market_id: str, token: str) -> bool:
        """Return whether a token has valid check digits.

        On a mismatch, refetch the market's key, but at most once every FRESH_S so that guessing creates little load.
        """
        if market_id in self._keys:
            if is_genuine(token, self._keys[market_id]):
                return True
            if time.monotonic() < self._key_asked_s[market_id] + FRESH_S:
                return False
            self._key_asked_s[market_id] = time.monotonic()

        try:
            response = await self._ask(market_id, pb.SessionRequest(check_key=True), EDGE)
            self._keys[market_id] = response.check_key
        except KeyError:
            return False
        except MarketUnavailable, FailedCall:
            if market_id not in self._keys:
                raise

        self._key_asked_s[market_id] = time.monotonic()
        return is_genuine(token, self._keys[market_id])
