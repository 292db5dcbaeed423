"""Publish the log of one market, in order, from where it is published until now."""

from __future__ import annotations

from dataclasses import dataclass

from nats.aio.client import Client

from dispatcher.log.store import LogReader
from dispatcher.times import micros
from gig.v1 import events_pb2 as events_pb
from services.feed.checkpoints import Checkpoint, Checkpoints
from services.feed.messages import Format, Message, message_of
from services.feed.publishing import LARGEST_BATCH, AlreadyPublished, publish_batch
from services.feed.redaction import FeedRedaction, decimals_of
from services.feed.resuming import resume_point
from services.feed.streams import FeedError


@dataclass(frozen=True, slots=True)
class Target:
    """Where the feed publishes events, and in which format."""

    client: Client
    checkpoints: Checkpoints
    form: Format


class MarketFeed:
    """Publishes one market.

    ``position``: sequence of the last published event. ``oldest_us``: time of the event after it, as far as known.
    """

    def __init__(self, events: LogReader, target: Target) -> None:
        self.market_id = events.market_id
        self.position = 0
        self.oldest_us: int | None = None
        self._log, self._target = events, target
        self._redaction: FeedRedaction | None = None
        self._epoch = 0

    def is_due(self, epoch: int, length: int) -> bool:
        """Return whether there is something to publish. A new ``epoch`` of the log can mean that it was restored.

        The log of a new market is empty until its first worker has started it.
        """
        return length > 0 and (length != self.position or epoch != self._epoch)

    async def publish_next(self, epoch: int) -> tuple[int, int]:
        """Publish the next events, at most a batch, and return how many are new and how many the stream had already.

        After an error, the next call finds out what the stream has. Raises FeedError if the market has no secret yet.
        """
        redaction, self._redaction = self._redaction, None
        resumed = redaction is None or epoch != self._epoch
        if redaction is None or epoch != self._epoch:
            before = self.position
            redaction, self._epoch = await self._resume(), epoch
            if before and self.position > before:
                self._redaction = redaction
                return 0, self.position - before
        events = await self._log.read_batch(self.position, LARGEST_BATCH)
        if events:
            self.oldest_us = micros(events[0].time)
            last, last_us = events[-1].sequence, micros(events[-1].time)
            try:
                await publish_batch(self._target.client, [self._message(event, redaction) for event in events])
            except AlreadyPublished:
                if resumed:  # after a restore, the servers refuse the ids of earlier events for two minutes
                    raise
                return 0, 0
            await self._target.checkpoints.save(self.market_id, Checkpoint(last, last_us, redaction.decimals))
            self.position, self.oldest_us = last, None
        self._redaction = redaction
        return len(events), 0

    async def _resume(self) -> FeedRedaction:
        point = await resume_point(self._log, self._target.checkpoints)
        self.position = point.sequence
        return FeedRedaction(await self._secret(), point.decimals)

    async def _secret(self) -> bytes:
        """Return the market's secret. A market whose log holds none gets one at its next start."""
        async for event in self._log.read():
            if secret := event.market_opened.secret or event.market_resumed.secret:
                return bytes(secret)
        raise FeedError("the market needs a secret, which it gets at its next start: restart its server or worker")

    def _message(self, event: events_pb.Event, redaction: FeedRedaction) -> Message:
        if event.HasField("policy_set"):
            redaction.decimals = decimals_of(event.policy_set.policy)
        return message_of(self.market_id, redaction.redact(event), self._target.form, self._target.client.max_payload)
