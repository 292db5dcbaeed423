"""Tail each market's event log and publish its events to the change feed in order.

Batches are published atomically, so a market's last message in the stream shows where to resume, even after a crash.
"""

import asyncio
import json
import logging
import secrets
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass

import asyncpg
from nats.aio.client import Client
from nats.errors import Error as NatsClientError

from dispatcher.core.errors import DispatchError
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.log.feed_events import FeedRedaction, get_feed_decimals
from dispatcher.log.sql import DATABASE_ERRORS
from dispatcher.log.store import LogReader, fetch_log_ends
from gig.v1 import pb
from services.feed.checkpoints import Checkpoint, Checkpoints, find_resume_point
from services.feed.messages import Format, Message, build_feed_message
from services.feed.metrics import FeedMetrics
from services.feed.streams import FeedError
from services.runtime.logs import redact_error

log = logging.getLogger(__name__)


# --- One batch

# The timeout for publishing a batch, in seconds.
RESPONSE_LIMIT_S = 10.0
# The NATS error code for a batch that contains a duplicate message.
HAS_DUPLICATES = 10201
# The maximum number of messages that NATS accepts in one batch.
MAX_BATCH = 1_000


class BatchRefused(RuntimeError):
    """NATS rejected a batch."""


class AlreadyPublished(BatchRefused):
    """A message in the batch is already in the stream."""


async def _publish_batch(client: Client, messages: Sequence[Message]) -> None:
    """Publish messages atomically. Raises BatchRefused or a connection error."""
    batch_id = secrets.token_hex(16)
    for number, message in enumerate(messages, 1):
        headers = message.headers | {"Nats-Batch-Id": batch_id, "Nats-Batch-Sequence": str(number)}
        if number < len(messages):
            await client.publish(message.subject, message.body, headers=headers)

    # The last message commits the batch.
    headers["Nats-Batch-Commit"] = "1"
    response = await client.request(message.subject, message.body, RESPONSE_LIMIT_S, headers=headers)

    error = json.loads(response.data).get("error")
    if error is not None:
        error_class = AlreadyPublished if error.get("err_code") == HAS_DUPLICATES else BatchRefused
        raise error_class(error.get("description", "no reason given"))


# --- One market


@dataclass(frozen=True, slots=True)
class Target:
    """Where the feed publishes events, and in which format."""

    client: Client
    checkpoints: Checkpoints
    form: Format


class MarketFeed:
    """The publisher for one market's events.

    ``oldest_us`` is the timestamp of the oldest unpublished event, if known.
    """

    def __init__(self, reader: LogReader, target: Target) -> None:
        self.market_id = reader.market_id
        self._published = Checkpoint()
        self.oldest_us: int | None = None
        self._log = reader
        self._target = target
        # None until the resume point is known, and reset to None whenever publishing fails.
        self._redaction: FeedRedaction | None = None
        self._epoch = 0

    @property
    def position(self) -> int:
        """Return the sequence number of the last published event."""
        return self._published.sequence

    def is_due(self, epoch: int, length: int) -> bool:
        """Return whether there may be events to publish. A new ``epoch`` counts, as the log may have been restored.

        A new market's log is empty until a worker starts the market for the first time.
        """
        return length > 0 and (length != self.position or epoch != self._epoch or self._redaction is None)

    async def publish_next(self, epoch: int) -> int:
        """Publish at most one batch, and return the number of events by which the position advanced.

        After an error, the next call finds the resume point first. Events found to be already published also count.

        Raises:
            FeedError: The log is behind the feed, or does not contain a secret yet.
        """
        # Restore the redaction only on success, so that any failure forces the next call to resume.
        redaction = self._redaction
        self._redaction = None
        resumed = redaction is None or epoch != self._epoch
        if redaction is None or epoch != self._epoch:
            old_position = self.position
            redaction = await self._resume(epoch)
            self._epoch = epoch
            if old_position and self.position > old_position:
                self._redaction = redaction
                return self.position - old_position

        # Also read the last published event, because a failover or restore may have replaced it.
        events = await self._log.read_batch(max(self.position - 1, 0), MAX_BATCH)
        if self.position:
            if not self._published.matches_first(events):
                return 0
            del events[0]

        if events:
            self.oldest_us = timestamp_us(events[0].time)
            last_sequence = events[-1].sequence
            last_us = timestamp_us(events[-1].time)
            try:
                messages = [self._build_message(event, redaction) for event in events]
                await _publish_batch(self._target.client, messages)
            except AlreadyPublished:
                if resumed:  # an immediate retry would also fail
                    raise
                return 0

            checkpoint = Checkpoint(last_sequence, last_us, redaction.decimals, self._published.branch, epoch)
            await self._target.checkpoints.save(self.market_id, checkpoint)
            self._published = checkpoint
            self.oldest_us = None

        self._redaction = redaction
        return len(events)

    async def _resume(self, epoch: int) -> FeedRedaction:
        self._published = await find_resume_point(self._log, self._target.checkpoints, epoch)
        return FeedRedaction(await self._read_secret(), self._published.decimals)

    async def _read_secret(self) -> bytes:
        """Read the market's secret from its log. If there is none, the market generates one at its next start."""
        async for event in self._log.read():
            if secret := event.market_opened.secret or event.market_resumed.secret:
                return bytes(secret)
        raise FeedError("the market has no secret yet: restart its server or worker to generate one")

    def _build_message(self, event: pb.Event, redaction: FeedRedaction) -> Message:
        if event.HasField("policy_set"):
            redaction.decimals = get_feed_decimals(event.policy_set.policy)

        form = self._target.form
        max_bytes = self._target.client.max_payload
        return build_feed_message(self.market_id, redaction.redact(event), form, max_bytes, self._published.branch)


# --- All markets


# A single polling query detects new events in all markets, so the feed adds no load to the workers.
CHECK_EVERY_S = 0.1
RETRY_AFTER_S = 1.0
# How many markets can publish concurrently. NATS allows 50 open batches per stream.
MARKETS_AT_A_TIME = 16
TEMPORARY_ERRORS = (*DATABASE_ERRORS, NatsClientError, OSError, TimeoutError)
# Errors whose messages are actionable and contain no personal data.
EXPLAINED_ERRORS = (DispatchError, BatchRefused, FeedError)


class Feed:
    """The publisher for the markets in ``only``, or all markets by default. It discovers new markets automatically."""

    def __init__(self, pool: asyncpg.Pool, target: Target, metrics: FeedMetrics, only: Collection[str] = ()) -> None:
        self._pool = pool
        self._target = target
        self._metrics = metrics
        self._only = frozenset(only)
        self._slots = asyncio.Semaphore(MARKETS_AT_A_TIME)
        self._feeds: dict[str, MarketFeed] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._checked_s = float("-inf")

    @property
    def ready(self) -> bool:
        """Return whether the feed is connected to NATS and has reached the database in the last few seconds."""
        return self._target.client.is_connected and time.monotonic() - self._checked_s < 10 * RETRY_AFTER_S

    async def run(self) -> None:
        """Publish events until the task is cancelled."""
        log_ends = await self._read_log_ends()
        for market_id in sorted(self._only - log_ends.keys()):
            log.warning("The database has no market %s yet. Check the ID, or start the market", market_id)

        async with asyncio.TaskGroup() as group:
            while True:
                log_ends = await self._read_log_ends()
                self._checked_s = time.monotonic()
                for market_id, (epoch, length) in log_ends.items():
                    if not self._only or market_id in self._only:
                        self._follow(group, market_id, epoch, length)
                await asyncio.sleep(CHECK_EVERY_S)

    async def _read_log_ends(self) -> dict[str, tuple[int, int]]:
        """Return each market's log epoch and length, retrying until the database is reachable and migrated."""
        has_logged = False
        while True:
            try:
                return await fetch_log_ends(self._pool)
            except asyncpg.UndefinedTableError, asyncpg.UndefinedColumnError:
                if not has_logged:
                    log.info("Waiting for the first worker of this version, which prepares the database")
                has_logged = True
            except DATABASE_ERRORS as error:
                log.warning("The database is not responding (%s). Retrying", redact_error(error))
            await asyncio.sleep(RETRY_AFTER_S)

    def _follow(self, group: asyncio.TaskGroup, market_id: str, epoch: int, length: int) -> None:
        """Update a market's lag metrics, and start publishing its new events unless a task is already doing so."""
        feed = self._feeds.get(market_id)
        if feed is None:
            feed = MarketFeed(LogReader(self._pool, market_id), self._target)
            self._feeds[market_id] = feed

        lag = max(length - feed.position, 0)
        self._metrics.lag_events.labels(market_id).set(lag)
        age_s = 0.0
        if lag and feed.oldest_us is not None:
            age_s = time.time() - feed.oldest_us / SECOND
        self._metrics.lag_seconds.labels(market_id).set(max(age_s, 0.0))

        is_busy = market_id in self._tasks and not self._tasks[market_id].done()
        if feed.is_due(epoch, length) and not is_busy:
            self._tasks[market_id] = group.create_task(self._publish(feed, epoch, length))

    async def _publish(self, feed: MarketFeed, epoch: int, until_sequence: int) -> None:
        """Publish a market's events up to ``until_sequence``. After an error, pause before the next attempt."""
        try:
            while True:
                async with self._slots:
                    published_count = await feed.publish_next(epoch)
                if feed.position >= until_sequence or not published_count:
                    return
        except (*TEMPORARY_ERRORS, *EXPLAINED_ERRORS) as error:
            reason = str(error) if isinstance(error, EXPLAINED_ERRORS) else redact_error(error)
            log.warning("Market %s: cannot publish after event %d (%s)", feed.market_id, feed.position, reason)
            self._metrics.errors.labels(feed.market_id, type(error).__name__).inc()
            await asyncio.sleep(RETRY_AFTER_S)
