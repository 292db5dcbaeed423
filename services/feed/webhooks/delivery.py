"""Deliver events to all subscriptions: at least once, in order for each subject, and with retries."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from functools import partial
from time import monotonic
from typing import TypeVar

from nats.aio.msg import Msg
from nats.errors import Error as NatsClientError
from nats.js import JetStreamContext

from services.feed import streams
from services.feed.messages import MESSAGE_ID, json_of, subjects_of
from services.feed.metrics import WebhookMetrics
from services.feed.streams import arriving
from services.feed.webhooks import undelivered
from services.feed.webhooks.sending import GONE, EndpointResponse, Retries, Sender
from services.feed.webhooks.subscriptions import IN_PROGRESS, REPORT_WITHIN_S, Subscription, Subscriptions
from services.feed.webhooks.undelivered import Undelivered
from services.runtime.logs import redacted_traceback
from services.runtime.tasks import end_tasks

log = logging.getLogger(__name__)
T = TypeVar("T")


# --- Order within a subject


class _SubjectOrder:
    """A queue of events for each subject. An event is due when it is the first in the queues of all its subjects."""

    def __init__(self) -> None:
        self._queues: dict[str, deque[Undelivered]] = {}

    def add(self, event: Undelivered) -> bool:
        """Queue an event, and return whether it is due."""
        for subject in event.subjects:
            self._queues.setdefault(subject, deque()).append(event)
        return self._is_due(event)

    def remove(self, event: Undelivered) -> set[Undelivered]:
        """Remove an event that was due, and return those that become due."""
        following = set()
        for subject in event.subjects:
            queue = self._queues[subject]
            queue.popleft()
            if queue:
                following.add(queue[0])
            else:
                del self._queues[subject]
        return set(filter(self._is_due, following))

    def _is_due(self, event: Undelivered) -> bool:
        return all(self._queues[subject][0] is event for subject in event.subjects)


# --- One subscription


RETRY_AFTER_S = 1.0
# Shortest time between two lines in the log about failures of one endpoint.
WARN_EVERY_S = 60.0


class EndpointGone(RuntimeError):
    """The endpoint has responded that it no longer exists."""


class Delivery:
    """Delivers to one endpoint. A slow endpoint delays no other, because each has a delivery of its own.

    NATS hands out only a window of unacknowledged events. A refused event, and each one that waits for it, is therefore
    held: the stream of undelivered events lists it, and it leaves its place in the window to other subjects.
    """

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
        self._order, self._group = _SubjectOrder(), asyncio.TaskGroup()
        # By number: the events in the window or held, and the messages of those in the window.
        self._events: dict[int, Undelivered] = {}
        self._window: dict[int, Msg] = {}
        # The number of held events by subject, and of events that NATS has not handed out yet.
        self._held_of = Counter[str]()
        self._waiting = 0
        # Locked while an event moves out of the window, or ends.
        self._moving = asyncio.Lock()
        # Limits the requests for held events. Those for the window never wait for them.
        self._held_requests = asyncio.Semaphore(IN_PROGRESS)
        self._warned_s = float("-inf")

    async def run(self) -> None:
        """Deliver events until the endpoint responds that it is gone, or the task is cancelled."""
        reader = await self._context.pull_subscribe_bind(self._subscription.id, streams.EVENTS)
        try:
            async with self._group:
                self._group.create_task(self._report_progress())
                await self._recover(reader)
                async for messages in arriving(reader):
                    for event in await self._receive(messages):
                        self._queue(event)
                    await self._hold_events()
        except* EndpointGone:
            pass
        finally:
            with suppress(NatsClientError):
                await reader.unsubscribe()  # first, so that the next reader gets the window
                for message in self._window.values():
                    await message.nak()  # so that NATS delivers it again at once

    async def _recover(self, reader: JetStreamContext.PullSubscription) -> None:
        """Queue in order what the last process has left: its held events, and its window, which NATS repeats."""
        async for event in undelivered.held_events(self._context, self._subscription.id):
            if self._events.setdefault(event.number, event) is event:
                self._held_of.update(event.subjects)
            else:
                await undelivered.remove(self._context, event)
        left = await reader.consumer_info()
        if left.num_ack_pending and left.delivered:
            repeated = set[int]()
            with suppress(TimeoutError):  # the stream has dropped an event of that window
                async with asyncio.timeout(2 * REPORT_WITHIN_S):
                    async for messages in arriving(reader):
                        await self._receive(messages)
                        repeated |= {one for one in map(_number_of, messages) if one <= left.delivered.stream_seq}
                        if len(repeated) >= left.num_ack_pending:
                            break
        for number in sorted(self._events):
            self._queue(self._events[number])
        await self._hold_events()

    async def _receive(self, messages: list[Msg]) -> list[Undelivered]:
        """Put messages into the window, and return the new events. NATS repeats one if it misses our reports."""
        self._waiting, new = messages[-1].metadata.num_pending, []
        for message in messages:
            number, headers = _number_of(message), message.headers or {}
            if number not in self._events:
                # The specification allows no dots in the id under which an endpoint gets an event.
                event_id = headers[MESSAGE_ID].replace(".", "=2E")
                subjects = subjects_of(message.subject, headers, message.data)
                self._events[number] = Undelivered(self._subscription.id, event_id, "", subjects, number)
                new.append(self._events[number])
            if self._events[number].copy:
                await _acknowledge(message)
            else:
                self._window[number] = message
        return new

    def _queue(self, event: Undelivered) -> None:
        if self._order.add(event):
            self._group.create_task(self._deliver(event))

    async def _hold_events(self, refused: Undelivered | None = None) -> None:
        """Move a refused event out of the window, and each event whose subject has a held one."""
        async with self._moving:
            for number in sorted(self._window):
                event = self._events[number]
                if event is refused or any(self._held_of[subject] for subject in event.subjects):
                    event.copy = await _until_done(partial(undelivered.keep, self._context, event))
                    self._held_of.update(event.subjects)
                    await _acknowledge(self._window.pop(number))
        self._count_waiting()

    async def _report_progress(self) -> None:
        """Report to NATS that this process still works on its events."""
        while True:
            await asyncio.sleep(REPORT_WITHIN_S / 4)
            for message in list(self._window.values()):
                with suppress(NatsClientError):  # without reports, NATS delivers the event again
                    await message.in_progress()

    async def _deliver(self, event: Undelivered) -> None:
        """Deliver an event, or make it a dead letter after the last attempt."""
        failed = 0
        while (response := await self._send(event)) is not None and not response.accepted:
            if response.status == GONE:
                raise EndpointGone(str(response))
            failed, event.reason = failed + 1, str(response)
            if failed >= self._retries.attempts:
                await self._add_dead_letter(event)
                break
            # If the endpoint is away, no event can pass. They wait in the stream, where they use up no attempts.
            if response.connected and not event.copy:
                await self._hold_events(event)
            await asyncio.sleep(self._retries.wait_s(failed, response.retry_after_s))
        await self._finish(event)

    async def _send(self, event: Undelivered) -> EndpointResponse | None:
        """Make one attempt. Return None if the stream has dropped the held event, because it is too old or too full."""
        limit: AbstractAsyncContextManager[None] = self._held_requests if event.copy else nullcontext()
        async with limit:
            if (body := await self._body(event)) is None:
                log.warning("Webhook %s misses event %s: NATS has dropped it", self._subscription.id, event.event_id)
                return None
            response = await self._sender.send(self._subscription, event.event_id, body)
        if not response.accepted and monotonic() >= self._warned_s + WARN_EVERY_S:
            self._warned_s = monotonic()
            log.warning("Webhook %s does not accept events (%s). Trying again", self._subscription.id, response)
        return response

    async def _body(self, event: Undelivered) -> bytes | None:
        if not event.copy:
            message = self._window[event.number]
            return json_of(message.subject, message.headers or {}, message.data)
        return await _until_done(partial(undelivered.body_of, self._context, event, held=True))

    async def _add_dead_letter(self, event: Undelivered) -> None:
        log.warning("Webhook %s does not accept event %s (%s)", self._subscription.id, event.event_id, event.reason)
        self._metrics.dead_letters.labels(self._subscription.id).inc()
        if (body := await self._body(event)) is not None:
            await _until_done(partial(undelivered.keep, self._context, event, body))

    async def _finish(self, event: Undelivered) -> None:
        """Forget an event, and start the next ones about its subjects."""
        async with self._moving:
            if event.copy:
                await _until_done(partial(undelivered.remove, self._context, event))
                for subject in event.subjects:
                    self._held_of[subject] -= 1
                    if not self._held_of[subject]:
                        del self._held_of[subject]
            else:
                await _acknowledge(self._window[event.number])
                del self._window[event.number]
            del self._events[event.number]
        for due in self._order.remove(event):
            self._group.create_task(self._deliver(due))
        self._count_waiting()

    def _count_waiting(self) -> None:
        self._metrics.waiting.labels(self._subscription.id).set(self._waiting + len(self._events))
        self._metrics.held.labels(self._subscription.id).set(len(self._events) - len(self._window))


def _number_of(message: Msg) -> int:
    return message.metadata.sequence.stream


async def _acknowledge(message: Msg) -> None:
    with suppress(NatsClientError):  # NATS then delivers the event again
        await message.ack()


async def _until_done(request: Callable[[], Awaitable[T]]) -> T:
    """Repeat a request to NATS until it succeeds."""
    while True:
        try:
            return await request()
        except NatsClientError as error:
            log.warning("Cannot use the stream of undelivered events (%s). Trying again", type(error).__name__)
            await asyncio.sleep(RETRY_AFTER_S)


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
