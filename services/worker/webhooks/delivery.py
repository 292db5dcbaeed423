"""Deliver the messages of one webhook: one at a time, and each at least once. The log and its tables are the queue."""

from __future__ import annotations

import asyncio
import json
import logging
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from urllib.parse import urlencode

import asyncpg
from google.protobuf.json_format import MessageToDict

from dispatcher.core.times import SECOND, micros, timestamp
from dispatcher.log.feed_events import FeedRedaction, as_json, decimals_of
from dispatcher.log.sql import only_row, query
from dispatcher.market import queries
from gig.v1 import job_pb2 as job_pb
from services.calls.caller import CLIENT
from services.worker.host.responses import Recipient, finish
from services.worker.host.served_market import ServedMarket
from services.worker.methods.tracking import secret_of
from services.worker.webhooks.sending import GONE, Retries, Sender

log = logging.getLogger(__name__)

# Events that one query reads. Decoding them blocks the event loop.
BATCH = 100


@dataclass(frozen=True, slots=True)
class WebhookOptions:
    """``public_url``: the start of tracking links. ``allow_private``: whether endpoints may be in private networks."""

    public_url: str = ""
    allow_private: bool = False
    retries: Retries = field(default_factory=Retries)


class Delivery(ABC):
    """``row``: the webhook in its table. ``failure``, ``paused``: as in gig.v1.Webhook."""

    def __init__(self, served: ServedMarket, row: asyncpg.Record, options: WebhookOptions) -> None:
        self._served, self._row, self._options = served, row, options
        self._pool, self._id, self._cursor = served.database.pool, row["webhook_id"], row["cursor"]
        self.failure, self.paused = row["failure"], row["paused"]
        self._failed_attempts = 0
        self._changed = asyncio.Event()

    async def run(self) -> None:
        """Deliver until the webhook is paused. After an error, call it again."""
        async with Sender(allow_private=self._options.allow_private) as sender:
            while not self.paused:
                self._changed.clear()
                if not await self._deliver_next(sender):
                    await self._changed.wait()

    @abstractmethod
    async def _deliver_next(self, sender: Sender) -> bool:
        """Try to deliver the next messages. Return False if none are waiting."""

    async def _attempt(self, sender: Sender, message_id: str, body: bytes) -> bool:
        """Send a message once, and return whether it is done. If not, pause the webhook or wait for the retry."""
        if message_id == self._row["skip_message_id"]:
            return True
        await self._served.read(lambda _market: None)  # raises if another process serves the market
        response = await sender.send(self._row["url"], self._row["secret"], message_id, body)
        self._failed_attempts = 0 if response.accepted else self._failed_attempts + 1
        paused = response.status == GONE or self._failed_attempts >= self._options.retries.attempts
        if response.failure or self.failure:
            failed_id = "" if response.accepted else message_id
            await self._pool.execute(query("note_webhook_result"), self._id, response.failure, failed_id, paused)
        self.failure, self.paused = response.failure, paused
        if self._failed_attempts == 1:
            log.warning("A webhook of market %s fails (%s): see `gig webhooks list`", self._served.market_id, response)
        if self.failure and not paused:
            await asyncio.sleep(self._options.retries.wait_s(self._failed_attempts, response.retry_after_s))
        return response.accepted


class EventDelivery(Delivery):
    """Sends the events after the cursor in order, as the change feed shows them."""

    # Market seconds: the age of the event in progress at its last attempt.
    lag_s = 0.0

    def note(self, kind: str) -> None:
        """Learn that an event is durable."""
        if self._wants(kind):
            self._changed.set()

    def _wants(self, kind: str) -> bool:
        return not self._row["kinds"] or kind in self._row["kinds"]

    async def _deliver_next(self, sender: Sender) -> bool:
        served, market = self._served, self._served.market
        if (waiting := served.durable_sequence - self._cursor) <= 0:
            self.lag_s = 0.0
            return False
        events = await served.database.store.read_batch(self._cursor, min(waiting, BATCH))
        redaction = FeedRedaction(market.secret, decimals_of(queries.policy(market)))
        for event in events:
            if is_wanted := self._wants(event.WhichOneof("body")):
                self.lag_s = (served.clock.now() - micros(event.time)) / SECOND
                # After a restore, another event can have the same sequence.
                message_id = market.derived_id("webhook", str(event.sequence), str(micros(event.time)))
                if not await self._attempt(sender, message_id, as_json(served.market_id, redaction.redact(event))):
                    break
            if is_wanted or event is events[-1]:
                await self._pool.execute(query("advance_webhook"), self._id, event.sequence)
                self._cursor = event.sequence
        return bool(events)


class JobDelivery(Delivery):
    """Sends a client's jobs as they are now, whenever the client's view of one has changed.

    Ids are random, and the job with the lowest number goes first: the sequences of events would reveal offers.
    """

    def __init__(self, served: ServedMarket, row: asyncpg.Record, options: WebhookOptions) -> None:
        super().__init__(served, row, options)
        # The ids of the jobs that may have changed, by their numbers.
        self._waiting: dict[int, str] = {}

    def note(self, job: job_pb.Job) -> None:
        """Learn that an event about one of the client's jobs is durable."""
        if job.number > self._cursor and not self.paused:
            self._waiting[job.number] = job.job_id
            self._changed.set()

    async def run(self) -> None:
        rows = await (await self._served.current_tables()).fetch(query("jobs_for_webhook"), self._id)
        self._waiting.update((row["number"], row["job_id"]) for row in rows)
        await super().run()

    async def _deliver_next(self, sender: Sender) -> bool:
        if not self._waiting:
            return False
        job = await self._served.job(self._waiting.pop(min(self._waiting)))
        if job.client_id != self._row["client_id"]:  # the client is being erased
            return True
        market, sequence = self._served.market, job.sequence
        finish(job, Recipient(CLIENT, job.client_id, market))
        digest = market.derived_key("webhook", job.SerializeToString().hex())
        message_id, delivered = await only_row(self._pool, "begin_webhook_job", self._id, job.job_id, sequence, digest)
        if delivered:
            return True
        if await self._attempt(sender, message_id, self._body(job)):
            await self._pool.execute(query("end_webhook_job"), self._id, job.job_id, message_id)
        else:
            self.note(job)
        return True

    def _body(self, job: job_pb.Job) -> bytes:
        served = self._served
        market, secret = urlencode({"market": served.market_id}), secret_of(served.market, job.job_id)
        link = f"{self._options.public_url}/track?{market}#{secret}"
        message = {
            "type": "job_updated",
            "timestamp": timestamp(served.clock.now()).ToJsonString(),
            "market": served.market_id,
            "data": {"job": MessageToDict(job, preserving_proto_field_name=True), "tracking_link": link},
        }
        return json.dumps(message).encode()
