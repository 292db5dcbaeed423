"""Subscriptions of webhooks: who gets which events. Each has a key-value entry and a JetStream consumer."""

from __future__ import annotations

import base64
import json
import secrets
from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing, suppress
from dataclasses import asdict, dataclass, field, replace

from nats.js import JetStreamContext
from nats.js.api import AckPolicy, ConsumerConfig, DeliverPolicy
from nats.js.errors import KeyNotFoundError, NotFoundError
from nats.js.kv import KeyValue

from services.feed import streams
from services.feed.streams import DEAD_LETTERS_CONFIG, EVENTS_CONFIG, FeedError, open_bucket, open_stream

# Bytes of an id, and the form of ids.
ID_BYTES = 6
ID = f"[0-9a-f]{{{2 * ID_BYTES}}}"
# Bytes of a secret. The specification recommends 24 to 64.
SECRET_BYTES = 32
# The window: events of a subscription whose delivery may be in progress at the same time, beside the held ones.
IN_PROGRESS = 64
# Seconds until NATS gives an event to another process if the one that had it no longer reports progress.
REPORT_WITHIN_S = 10.0
# The key in the bucket that says whether endpoints may be in private networks. All other keys are ids.
PRIVATE = "allow-private"


@dataclass(frozen=True, slots=True)
class Subscription:
    """An endpoint and its events. Empty ``markets`` or ``kinds`` mean all.

    ``disabled``: why the endpoint gets no events; empty if it gets them.
    """

    id: str
    url: str
    secret: str = field(repr=False)
    markets: tuple[str, ...] = ()
    kinds: tuple[str, ...] = ()
    disabled: str = ""

    @classmethod
    def from_json(cls, text: bytes) -> Subscription:
        data = json.loads(text)
        return cls(**data | {"markets": tuple(data["markets"]), "kinds": tuple(data["kinds"])})


class Subscriptions:
    """The subscriptions of a cluster. Use ``open``."""

    def __init__(self, context: JetStreamContext, bucket: KeyValue) -> None:
        self._context, self._bucket = context, bucket

    @classmethod
    async def open(cls, context: JetStreamContext) -> Subscriptions:
        """Return the subscriptions, and create the bucket and streams that do not exist yet. Raises FeedError."""
        await open_stream(context, EVENTS_CONFIG)
        await open_stream(context, DEAD_LETTERS_CONFIG)
        return cls(context, await open_bucket(context, streams.SUBSCRIPTIONS))

    async def add(self, url: str, markets: Collection[str], kinds: Collection[str]) -> Subscription:
        """Add a subscription to the events from now on."""
        secret = "whsec_" + base64.b64encode(secrets.token_bytes(SECRET_BYTES)).decode()
        added = Subscription(secrets.token_hex(ID_BYTES), url, secret, tuple(markets), tuple(kinds))
        config = ConsumerConfig(
            durable_name=added.id,
            description=f"Webhook {added.id}",
            filter_subjects=streams.filter_subjects(markets, kinds),
            deliver_policy=DeliverPolicy.NEW,
            ack_policy=AckPolicy.EXPLICIT,
            ack_wait=REPORT_WITHIN_S,
            max_ack_pending=IN_PROGRESS,
        )
        await self._context.add_consumer(streams.EVENTS, config)
        await self._save(added)
        return added

    async def get(self, subscription_id: str) -> Subscription:
        """Return a subscription. Raises FeedError if there is none with this id."""
        try:
            return Subscription.from_json((await self._bucket.get(subscription_id)).value or b"")
        except KeyNotFoundError:
            raise FeedError(
                f"there is no webhook {subscription_id}: `gig webhooks list` shows the existing ones"
            ) from None

    async def all(self) -> list[Subscription]:
        """Return all subscriptions, ordered by id."""
        found = {}
        async with aclosing(self.changes()) as changes:
            async for subscription_id, subscription in changes:
                if not subscription_id:
                    break
                if subscription is not None:
                    found[subscription_id] = subscription
        return [found[subscription_id] for subscription_id in sorted(found)]

    async def remove(self, subscription_id: str) -> None:
        """Remove a subscription. Raises FeedError if there is none with this id."""
        await self.get(subscription_id)
        await self._bucket.delete(subscription_id)
        with suppress(NotFoundError):  # an interrupted removal has deleted it
            await self._context.delete_consumer(streams.EVENTS, subscription_id)

    async def set_disabled(self, subscription_id: str, reason: str) -> None:
        """Stop the deliveries of a subscription, or continue them if the reason is empty. Its events wait."""
        await self._save(replace(await self.get(subscription_id), disabled=reason))

    async def changes(self) -> AsyncGenerator[tuple[str, Subscription | None]]:
        """Yield (id, subscription) for each existing one, then ("", None), then each change. None means removed."""
        watcher = await self._bucket.watchall()
        try:
            async for entry in watcher:
                if entry is None:
                    yield "", None
                elif entry.key != PRIVATE:
                    yield entry.key, None if entry.operation else Subscription.from_json(entry.value)
        finally:
            await watcher.stop()

    async def allow_private(self, allowed: bool) -> None:
        """Set whether endpoints may be in private networks, for the commands that also send events."""
        await self._bucket.put(PRIVATE, json.dumps(allowed).encode())

    async def allows_private(self) -> bool:
        """Return whether the most recent `gig webhooks run` allowed endpoints in private networks."""
        try:
            return bool(json.loads((await self._bucket.get(PRIVATE)).value or b"false"))
        except KeyNotFoundError:
            return False

    async def _save(self, subscription: Subscription) -> None:
        await self._bucket.put(subscription.id, json.dumps(asdict(subscription)).encode())
