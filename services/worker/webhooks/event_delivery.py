"""Deliver a market's events in order and in pseudonymised form. The event log acts as the queue."""

import asyncio
import time
from typing import override

from dispatcher.core.times import timestamp_us
from dispatcher.log.feed_events import FeedRedaction, as_json, get_feed_decimals
from dispatcher.log.sql import query
from dispatcher.market import queries
from services.worker.host.applied_event import AppliedEvent
from services.worker.webhooks.delivery import PROBE_S, Attempts, Delivery, Endpoint
from services.worker.webhooks.sending import Sender

# Events fetched per query. Kept small because decoding them blocks the event loop.
BATCH_SIZE = 100


class EventDelivery(Delivery):
    """Delivers the events after the webhook's cursor one at a time, in the same format as the change feed."""

    def __init__(self, endpoint: Endpoint) -> None:
        super().__init__(endpoint)
        self._cursor = self._row["cursor"]
        self._attempts = Attempts()
        self._current_us: int | None = None

    @property
    @override
    def oldest_us(self) -> int | None:
        return self._current_us

    @override
    def note(self, applied: AppliedEvent) -> None:
        if self._wants(applied.kind):
            self._changed.set()

    @override
    async def run(self) -> None:
        async with Sender(allow_private=self._endpoint.options.allow_private) as sender:
            while True:
                self._changed.clear()
                if not await self._deliver_next(sender):
                    await self._changed.wait()

    def _wants(self, kind: str) -> bool:
        return not self._row["kinds"] or kind in self._row["kinds"]

    async def _deliver_next(self, sender: Sender) -> bool:
        """Try to deliver the next events. Return False if none are pending."""
        await asyncio.sleep(self.not_before_s - time.monotonic())
        await self._wait_for_retry(self._attempts, PROBE_S)
        runtime = self._runtime
        market = self._runtime.market
        waiting = runtime.durable_sequence - self._cursor
        if waiting <= 0:
            self._current_us = None
            return False

        events = await runtime.database.store.read_batch(self._cursor, min(waiting, BATCH_SIZE))
        redaction = FeedRedaction(market.secret, get_feed_decimals(queries.policy(market)))
        for event in events:
            is_wanted = self._wants(event.WhichOneof("body") or "")
            if is_wanted:
                self._current_us = timestamp_us(event.time)
                # Include the time, because a sequence number can be reused after a restore.
                message_id = market.derive_id("webhook", str(event.sequence), str(timestamp_us(event.time)))
                body = as_json(runtime.market_id, redaction.redact(event))
                if not await self._endpoint.attempt(self, sender, (message_id, body), self._attempts):
                    break
                self._attempts = Attempts()

            if is_wanted or event is events[-1]:
                await self._pool.execute(query("advance_webhook"), self._row["webhook_id"], event.sequence)
                self._cursor = event.sequence

        return bool(events)
