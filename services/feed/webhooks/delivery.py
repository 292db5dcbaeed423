"""Deliver events to all subscriptions: at least once, in order for each job, and with retries."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from functools import partial
from time import monotonic

from nats.aio.msg import Msg
from nats.errors import Error as NatsClientError
from nats.js import JetStreamContext

from dispatcher.core.ids import SEPARATOR
from services.feed import streams
from services.feed.messages import JOBS, json_of
from services.feed.metrics import WebhookMetrics
from services.feed.streams import arriving
from services.feed.webhooks.dead_letters import add_dead_letter, event_id_of
from services.feed.webhooks.sending import GONE, EndpointResponse, Retries, Sender
from services.feed.webhooks.subscriptions import REPORT_WITHIN_S, Subscription, Subscriptions
from services.runtime.logs import redacted_traceback
from services.runtime.tasks import end_tasks

log = logging.getLogger(__name__)


# --- Order within a job


class _JobOrder:
    """Starts work in a task group. Work waits for all earlier work on the same jobs."""

    def __init__(self, group: asyncio.TaskGroup) -> None:
        self._group = group
        # By job: the last task that works on it.
        self._last: dict[str, asyncio.Task[None]] = {}

    def start(self, jobs: Collection[str], work: Callable[[], Awaitable[None]]) -> None:
        """Start work on these jobs. All work without a job shares one queue."""
        jobs = jobs or ("",)
        earlier = {self._last[job] for job in jobs if job in self._last}
        task = self._group.create_task(self._run(earlier, work))
        self._last.update(dict.fromkeys(jobs, task))
        task.add_done_callback(lambda done: self._forget(jobs, done))

    async def _run(self, earlier: set[asyncio.Task[None]], work: Callable[[], Awaitable[None]]) -> None:
        if earlier:
            await asyncio.wait(earlier)
        await work()

    def _forget(self, jobs: Collection[str], done: asyncio.Task[None]) -> None:
        for job in jobs:
            if self._last.get(job) is done:
                del self._last[job]


# --- One subscription


RETRY_AFTER_S = 1.0
# Shortest time between two lines in the log about failures of one endpoint.
WARN_EVERY_S = 60.0


class EndpointGone(RuntimeError):
    """The endpoint has responded that it no longer exists."""


class Delivery:
    """Delivers to one endpoint. A slow endpoint delays no other, because each has a delivery of its own."""

    def __init__(
        self,
        context: JetStreamContext,
        subscription: Subscription,
        sender: Sender,
        retries: Retries,
        metrics: WebhookMetrics,
    ) -> None:
        self._context, self._subscription = context, subscription
        self._sender, self._retries, self._metrics = sender, retries, metrics
        # Events whose delivery is in progress, by their number in the stream, and how many wait in the stream.
        self._held: dict[int, Msg] = {}
        self._waiting = 0
        self._warned_s = float("-inf")

    async def run(self) -> None:
        """Deliver events until the endpoint responds that it is gone, or the task is cancelled."""
        reader = await self._context.pull_subscribe_bind(self._subscription.id, streams.EVENTS)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._report_progress())
                order = _JobOrder(group)
                async for messages in arriving(reader):
                    self._waiting = messages[-1].metadata.num_pending
                    for message in messages:
                        number = message.metadata.sequence.stream
                        repeated = number in self._held  # NATS redelivers if it missed our progress reports
                        self._held[number] = message
                        if not repeated:
                            jobs = (message.headers or {}).get(JOBS, "")
                            order.start(jobs.split(SEPARATOR) if jobs else (), partial(self._deliver, message))
                    self._count_waiting()
        except* EndpointGone:
            pass
        finally:
            for message in self._held.values():
                with suppress(NatsClientError):
                    await message.nak()  # so that NATS delivers it again at once
            with suppress(NatsClientError):
                await reader.unsubscribe()

    async def _report_progress(self) -> None:
        """Report to NATS that this process still works on its events."""
        while True:
            await asyncio.sleep(REPORT_WITHIN_S / 4)
            for message in list(self._held.values()):
                with suppress(NatsClientError):  # without reports, NATS delivers the event again
                    await message.in_progress()

    async def _deliver(self, message: Msg) -> None:
        """Deliver an event, or make it a dead letter after the last attempt."""
        event_id, body = event_id_of(message), json_of(message.subject, message.headers or {}, message.data)
        failed = 0
        while not (response := await self._send(event_id, body)).accepted:
            if response.status == GONE:
                raise EndpointGone(str(response))
            failed += 1
            if failed >= self._retries.attempts:
                await self._add_dead_letter(message, event_id, response)
                break
            await asyncio.sleep(self._retries.wait_s(failed, response.retry_after_s))
        with suppress(NatsClientError):
            await self._held.pop(message.metadata.sequence.stream).ack()
        self._count_waiting()

    async def _send(self, event_id: str, body: bytes) -> EndpointResponse:
        with self._metrics.seconds.labels(self._subscription.id).time():
            response = await self._sender.send(self._subscription, event_id, body)
        self._metrics.attempts.labels(self._subscription.id, str(response.status or "none")).inc()
        if not response.accepted and monotonic() >= self._warned_s + WARN_EVERY_S:
            self._warned_s = monotonic()
            log.warning("Webhook %s does not accept events (%s). Trying again", self._subscription.id, response)
        return response

    async def _add_dead_letter(self, message: Msg, event_id: str, response: EndpointResponse) -> None:
        log.warning("Webhook %s does not accept event %s (%s)", self._subscription.id, event_id, response)
        self._metrics.dead_letters.labels(self._subscription.id).inc()
        while True:
            try:
                return await add_dead_letter(self._context, self._subscription, message, str(response))
            except NatsClientError as error:
                log.warning("Cannot keep an undelivered event (%s). Trying again", type(error).__name__)
                await asyncio.sleep(RETRY_AFTER_S)

    def _count_waiting(self) -> None:
        self._metrics.waiting.labels(self._subscription.id).set(self._waiting + len(self._held))


# --- All subscriptions

RESTART_AFTER_S = 1.0


class Webhooks:
    """``sender``: makes a sender, one for each subscription. ``ready``: whether all subscriptions are known."""

    def __init__(
        self,
        context: JetStreamContext,
        subscriptions: Subscriptions,
        sender: Callable[[], Sender],
        retries: Retries,
        metrics: WebhookMetrics,
    ) -> None:
        self._context, self._subscriptions, self._sender = context, subscriptions, sender
        self._retries, self._metrics = retries, metrics
        self._deliveries: dict[str, asyncio.Task[None]] = {}
        self.ready = False

    async def run(self) -> None:
        """Deliver until the task is cancelled. New, changed and removed subscriptions take effect at once."""
        try:
            async for subscription_id, subscription in self._subscriptions.changes():
                if not subscription_id:
                    self.ready = True
                    continue
                if delivery := self._deliveries.pop(subscription_id, None):
                    await end_tasks([delivery])
                if subscription is not None and not subscription.disabled:
                    self._deliveries[subscription_id] = asyncio.create_task(self._deliver(subscription))
        finally:
            await end_tasks(self._deliveries.values())

    async def _deliver(self, subscription: Subscription) -> None:
        """Deliver to one subscription until its endpoint is gone. After an unexpected error, start again."""
        while True:
            try:
                async with self._sender() as sender:
                    await Delivery(self._context, subscription, sender, self._retries, self._metrics).run()
                log.warning("Webhook %s gets no more events: its endpoint is gone", subscription.id)
                await self._subscriptions.set_disabled(subscription.id, "the endpoint responded with 410 Gone")
                return
            except Exception as error:
                first = error.exceptions[0] if isinstance(error, ExceptionGroup) else error
                log.error("Webhook %s starts again: %s", subscription.id, redacted_traceback(first))
                await asyncio.sleep(RESTART_AFTER_S)
