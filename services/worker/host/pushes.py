"""Manage couriers' push subscriptions and send push notifications in the background."""

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from operator import countOf
from typing import Protocol

import aiohttp
from yarl import URL

from dispatcher.core.errors import InvalidField
from dispatcher.core.times import SECOND
from dispatcher.explain.alerts import Alert
from dispatcher.explain.wording import CATALOGUE
from dispatcher.log.sql import query
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.calls.caller import Caller
from services.runtime.clock import MarketClock
from services.runtime.logs import redact_error
from services.runtime.outbound import OnlyStatus, find_private_address, open_guarded_session, parse_retry_after
from services.runtime.tasks import end_tasks
from services.worker.host.memory import Database
from services.worker.host.sign_outs import wall_us
from services.worker.host.web_push import VAPID, seal_message

log = logging.getLogger(__name__)

# The maximum number of subscriptions per courier.
MAX_DEVICES = 3
# The maximum number of in-flight messages per courier.
MAX_SENDING_PER_COURIER = 12
# The maximum number of in-flight messages per market.
MAX_SENDING = 500
# The timeout for requests to a push service, in wall seconds.
TIMEOUT_S = 10.0
# The delay before each attempt, in wall seconds.
PAUSES_S = (0.0, 2.0, 10.0)
# If a push service asks for a longer delay than this, the message is dropped, because it would occupy a sending slot.
MAX_PAUSE_S = 120.0
# The TTL for alerts without a deadline, in wall seconds.
DEFAULT_TTL_S = 3600
# A locked phone cannot renew a short-lived JWT, so subscriptions stay valid for at least the length of a shift.
SHIFT_S = 12 * 3600
# These statuses mean that the market's key or the subscription is invalid, so the phone is no longer reachable.
ENDED_STATUSES = HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.GONE


class Backend(Protocol):
    """The operator's backend, which wakes native apps and is reached through webhooks."""

    def delivers_offers(self) -> bool: ...

    def has_failed_to_deliver(self, offer: pb.Offer) -> bool: ...

    def send_alert(self, courier_id: str, alert: Alert, language: str, until_us: int) -> None: ...


class Pushes:
    """The push subscriptions of one market.

    Args:
        market: Returns the current in-memory market.
        database: Stores the subscriptions.
        clock: The market's clock.
        backend: Returns the operator's backend.
        allow_private: Whether to allow endpoints on private networks.

    Attributes:
        records: The stored subscriptions by courier ID, possibly including signed-out or expired devices.
    """

    def __init__(
        self,
        market: Callable[[], Market],
        database: Database,
        clock: MarketClock,
        backend: Callable[[], Backend],
        *,
        allow_private: bool,
    ) -> None:
        self._market = market
        self._clock = clock
        self._backend = backend
        self._allow_private = allow_private
        self._store = database.store
        self._pool = database.pool
        self._market_id = database.store.market_id

        self.records: dict[str, list[pb.KeptSubscription]] = {}
        self._fetched_ids: set[str] = set()
        self._writing = asyncio.Lock()
        self._session: aiohttp.ClientSession | None = None
        # Maps each running task to its courier ID.
        self._tasks: dict[asyncio.Task[None], str] = {}

    async def load(self) -> None:
        """Load the subscriptions from the database."""
        async with self._writing:
            rows = await self._pool.fetch(query("push_subscriptions"), self._market_id)
            self.records = {row["person_id"]: list(map(pb.KeptSubscription.FromString, row["records"])) for row in rows}

    async def close(self) -> None:
        """Cancel in-flight messages and close the HTTP session."""
        await end_tasks(self._tasks)
        session = self._session
        self._session = None
        if session is not None:
            await session.close()

    # --- subscriptions

    def get_subscriptions(self, courier_id: str) -> list[pb.KeptSubscription]:
        """Return a courier's subscriptions, excluding signed-out and expired devices."""
        return [record for record in self.records.get(courier_id, ()) if self._is_valid(courier_id, record)]

    def can_wake(self, courier_id: str) -> bool:
        """Return whether an offer would reach a courier's sleeping phone."""
        records = self.get_subscriptions(courier_id)
        return any(record.HasField("subscription") or self._backend().delivers_offers() for record in records)

    def note_fetched(self, offer: pb.Offer) -> None:
        """Record that a courier's app has fetched an open offer."""
        open_offers = queries.offers(self._market())
        self._fetched_ids = {offer_id for offer_id in self._fetched_ids if offer_id in open_offers} | {offer.offer_id}

    def has_failed_to_announce(self, offer: pb.Offer) -> bool:
        """Return whether a courier relies on the backend to hear of an open offer, and it never got there.

        A failed Web Push is no excuse, because the courier chooses that endpoint.
        """
        records = self.get_subscriptions(offer.courier_id)
        if not records or any(record.HasField("subscription") for record in records):
            return False
        return offer.offer_id not in self._fetched_ids and self._backend().has_failed_to_deliver(offer)

    def _is_valid(self, courier_id: str, record: pb.KeptSubscription) -> bool:
        market = self._market()
        signed_in_us = int(record.signed_in_s * SECOND)
        if queries.is_signed_out(market, courier_id, record.device_id, signed_in_us, record.states_sign_in):
            return False
        if wall_us() < record.expires_s * SECOND:
            return True
        return queries.find_device(market, record.device_id, wall_us()) is not None

    async def subscribe(self, caller: Caller, subscription: pb.PushSubscription | None, language: str) -> None:
        """Store a Web Push subscription for the caller's device or, given None, note that a backend wakes it.

        Raises InvalidField if the subscription's keys or URLs are invalid.
        """
        new = pb.KeptSubscription(
            subscription=subscription,
            language=language,
            device_id=caller.device_id,
            signed_in_s=caller.signed_in_s,
            states_sign_in=caller.states_sign_in,
            expires_s=max(caller.expires_s, wall_us() / SECOND + SHIFT_S),
        )
        if subscription is None:
            await self.replace(caller.person_id, lambda record: record.device_id == new.device_id, new)
            return

        try:
            await asyncio.to_thread(_build_message, new, Alert.TEST, self._market().derive_key(VAPID))
        except ValueError:
            raise InvalidField("subscription", "must have valid URLs and a P-256 public key in p256dh") from None
        url = URL(subscription.endpoint)
        if not self._allow_private and (url.scheme != "https" or await find_private_address(str(url.raw_host))):
            raise InvalidField("subscription.endpoint", "must be an https URL outside private networks")

        # Match on the endpoint too, because renewing a JWT can give the same browser a new device ID.
        await self.replace(
            caller.person_id,
            lambda record: record.device_id == new.device_id or record.subscription.endpoint == subscription.endpoint,
            new,
        )

    async def replace(
        self, courier_id: str, should_delete: Callable[[pb.KeptSubscription], bool], *new: pb.KeptSubscription
    ) -> None:
        """Delete a courier's subscriptions that match ``should_delete`` or are no longer valid, and add ``new``."""
        async with self._writing:
            others = [record for record in self.get_subscriptions(courier_id) if not should_delete(record)]
            others.sort(key=lambda record: record.expires_s)
            records = [*others, *new][-MAX_DEVICES:]

            device_ids = [record.device_id for record in records]
            payloads = [record.SerializeToString() for record in records]
            await self._pool.execute(query("set_push_subscriptions"), self._market_id, courier_id, device_ids, payloads)

            self.records[courier_id] = records
            if not records:
                del self.records[courier_id]

    def delete_ended(self) -> None:
        """Delete the subscriptions of signed-out and expired devices in the background."""
        for courier_id, records in self.records.items():
            if self.get_subscriptions(courier_id) != records:
                self._start(courier_id, partial(self.replace, courier_id, lambda _record: False))

    # --- messages

    def send(self, courier_id: str, alert: Alert, until_us: int = 0) -> None:
        """Send an alert to a courier's devices in the background. It expires at ``until_us`` (market time), if set."""
        if self._store.is_rehearsal:
            return

        language = None  # that of the last app to ask for the backend
        for record in self.get_subscriptions(courier_id):
            if record.HasField("subscription"):
                self._start(courier_id, partial(self._deliver, courier_id, record, alert, until_us))
            else:
                language = record.language

        if language is not None:
            until_us = until_us or self._clock.now() + round(DEFAULT_TTL_S * self._clock.speed) * SECOND
            self._backend().send_alert(courier_id, alert, language, until_us)

    def _start(self, courier_id: str, work: Callable[[], Awaitable[None]]) -> None:
        if len(self._tasks) >= MAX_SENDING or countOf(self._tasks.values(), courier_id) >= MAX_SENDING_PER_COURIER:
            log.warning("a push message was dropped: too many messages are in flight")
            return

        task = asyncio.create_task(_run_and_log_failure(work))
        self._tasks[task] = courier_id
        task.add_done_callback(self._tasks.pop)

    async def _deliver(self, courier_id: str, record: pb.KeptSubscription, alert: Alert, until_us: int) -> None:
        body, headers = await asyncio.to_thread(_build_message, record, alert, self._market().derive_key(VAPID))
        status = 0
        retry_after_s = 0.0
        for usual_pause_s in PAUSES_S:
            pause_s = max(usual_pause_s, retry_after_s)
            left_s = DEFAULT_TTL_S - pause_s
            if until_us:
                left_s = (until_us - self._clock.now()) / SECOND / self._clock.speed - pause_s
            if left_s <= 0:
                return
            if pause_s > MAX_PAUSE_S:
                break

            await asyncio.sleep(pause_s)
            headers["TTL"] = str(int(left_s))
            status, retry_after_s = await self._post(record.subscription.endpoint, body, headers)
            if status and status < HTTPStatus.TOO_MANY_REQUESTS:
                break

        if status in ENDED_STATUSES:
            await self.replace(courier_id, lambda other: other.subscription == record.subscription)
        if not HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
            log.warning(
                "the push service %s did not accept a message: %s", get_push_host(record), status or "no response"
            )

    async def _post(self, url: str, body: bytes, headers: dict[str, str]) -> tuple[int, float]:
        """Post a message. Return the HTTP status, or 0 if there is no response, and the seconds of any Retry-After."""
        if self._session is None:
            self._session = open_guarded_session(
                allow_private=self._allow_private, timeout=aiohttp.ClientTimeout(TIMEOUT_S)
            )

        try:
            exact_url = URL(url, encoded=True)
            async with self._session.post(exact_url, data=body, headers=headers, allow_redirects=False) as response:
                return response.status, parse_retry_after(response.headers.get("Retry-After", ""))
        except OnlyStatus as error:
            return error.status, 0.0
        except aiohttp.ClientError, TimeoutError:
            return 0, 0.0


def get_push_host(record: pb.KeptSubscription) -> str:
    """Return the host of a subscription's push service. The rest of the endpoint is a secret."""
    return str(URL(record.subscription.endpoint).raw_host) if record.HasField("subscription") else "webhook"


def describe_alert(alert: Alert, language: str) -> dict[str, str]:
    """Return an alert's kind and its translated text."""
    return {"kind": alert.name.lower(), "title": CATALOGUE.language(language).gettext(alert.value)}


def _build_message(record: pb.KeptSubscription, alert: Alert, seed: bytes) -> tuple[bytes, dict[str, str]]:
    content = {**describe_alert(alert, record.language), "url": record.subscription.page_url}
    return seal_message(record.subscription, json.dumps(content).encode(), seed)


async def _run_and_log_failure(work: Callable[[], Awaitable[None]]) -> None:
    try:
        await work()
    except Exception as error:  # nothing awaits this task
        log.warning("a push notification task failed: %s", redact_error(error))
