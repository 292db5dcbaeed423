"""The cluster's market directory, stored in a JetStream key-value bucket that every process watches."""

import asyncio
import json
import logging
from dataclasses import asdict
from time import monotonic

import nats.errors
from nats.aio.client import Client
from nats.js import JetStreamContext
from nats.js.api import KeyValueConfig
from nats.js.errors import (
    BucketNotFoundError,
    InvalidKeyError,
    KeyNotFoundError,
    KeyWrongLastSequenceError,
    NotFoundError,
)
from nats.js.kv import KeyValue

from dispatcher.core.errors import NotFound
from dispatcher.core.formatting import shorten_for_error
from services.calls.bus import Directory, MarketEntry
from services.cluster.bus import subjects
from services.runtime.tasks import run_together, wait_for

log = logging.getLogger(__name__)

BUCKET = "gig-markets"
# The bucket's underlying stream, and the subject prefix for its keys.
STREAM = f"KV_{BUCKET}"
KEYS = f"$KV.{BUCKET}."
# The JetStream domain through which deploy/nats/permissions.conf exposes the bucket to the operator.
DOMAIN = "directory"
# The NATS error code for "no message found".
NO_MESSAGE = 10037
# The polling interval for new entries, in wall-clock seconds.
READ_EVERY_S = 0.25
# The bucket's replication factor in a NATS cluster.
REPLICAS = 3
# The retry delay when JetStream is unreachable, in wall-clock seconds.
RETRY_S = 1.0
# After this many wall-clock seconds, a process assumes it has seen every market, even on workers that started with it.
SETTLED_AFTER_S = 5.0


class NatsDirectory(Directory):
    """A directory that caches its entries, so that RPCs do not depend on JetStream. ``run`` watches for changes.

    Args:
        connection: An open connection to NATS.
        may_write: Whether this process may create the bucket. If not, it waits for the bucket to exist.
        domain: The bucket's JetStream domain, if any.
    """

    def __init__(self, connection: Client, *, may_write: bool, domain: str | None = None) -> None:
        super().__init__()
        self._may_write = may_write
        self._began_s = monotonic()
        self._jetstream: JetStreamContext = connection.jetstream(domain=domain)

        # This process's entries that have not been written to the bucket yet.
        self._unsaved: dict[str, MarketEntry] = {}
        self._changed = asyncio.Event()
        # Set when a heartbeat shows that the bucket may have a new entry.
        self._outdated = asyncio.Event()
        # Set once all entries have been read.
        self.read = asyncio.Event()

    @property
    def settled(self) -> bool:
        return monotonic() - self._began_s >= SETTLED_AFTER_S

    async def put(self, entry: MarketEntry) -> None:
        """Queue an entry to be stored. Until JetStream is reachable, it is visible only to this process."""
        await super().put(entry)
        self._unsaved[entry.market_id] = entry
        self._changed.set()

    def note(self, market_id: str, worker_id: str = "", epoch: int = 0) -> None:
        """Update a market's entry from a worker's heartbeat. ``worker_id`` is empty if no worker is serving it."""
        existing = self.markets.get(market_id)
        if existing is None or existing.epoch < epoch:
            self._outdated.set()
            area = None if existing is None else existing.service_area
            self.markets[market_id] = MarketEntry(market_id, worker_id, epoch, area)

    async def run(self) -> None:
        """Watch the bucket and store entries until cancelled, retrying whenever JetStream is unreachable."""
        has_warned = False

        while True:
            try:
                bucket = await self._open_bucket()
                has_warned = False
                await run_together(self._watch(), self._store(bucket))
            except BucketNotFoundError, NotFoundError:
                await asyncio.sleep(RETRY_S)  # the first worker creates it
            except Exception as error:  # keep watching, even after an unexpected error
                if not has_warned:
                    log.warning(
                        "JetStream is not responding; using the cached market directory (%s)", type(error).__name__
                    )
                has_warned = True
                await asyncio.sleep(RETRY_S)

    async def remove(self, market_id: str) -> None:
        """Remove the entry for a market that no longer exists, raising NotFound if there is no such entry."""
        try:
            bucket = await self._open_bucket()
            await bucket.get(subjects.escape_market_id(market_id))
        except NotFoundError, InvalidKeyError:
            raise NotFound(
                "market", market_id, f"the directory has no market {shorten_for_error(market_id)!r}"
            ) from None
        await bucket.delete(subjects.escape_market_id(market_id))

    async def _open_bucket(self) -> KeyValue:
        try:
            return await self._jetstream.key_value(BUCKET)
        except BucketNotFoundError, NotFoundError:
            if not self._may_write:
                raise
            return await self._create_bucket()

    async def _create_bucket(self) -> KeyValue:
        """Create a replicated bucket, falling back to a single replica if the servers reject it."""
        try:
            return await self._jetstream.create_key_value(KeyValueConfig(BUCKET, replicas=REPLICAS))
        except nats.errors.Error:
            return await self._jetstream.create_key_value(KeyValueConfig(BUCKET))

    async def _watch(self) -> None:
        """Poll for new entries. A JetStream consumer would need wider permissions: it can deliver to any subject."""
        last_sequence = 0
        while True:
            try:
                message = await self._jetstream.get_msg(STREAM, last_sequence + 1, f"{KEYS}>", next=True)
            except NotFoundError as error:
                if error.err_code != NO_MESSAGE:
                    raise
                self.read.set()
                await wait_for(self._outdated, READ_EVERY_S)
                self._outdated.clear()
                continue

            last_sequence = message.seq or 0
            if message.data:
                await super().put(MarketEntry(**json.loads(message.data)))
            else:
                key = (message.subject or "").removeprefix(KEYS)
                self.markets.pop(subjects.unescape_market_id(key), None)

    async def _store(self, bucket: KeyValue) -> None:
        while True:
            for market_id, entry in list(self._unsaved.items()):
                await _put(bucket, entry)
                if self._unsaved.get(market_id) is entry:
                    del self._unsaved[market_id]

            await self._changed.wait()
            self._changed.clear()


async def open_operator_directory(connection: Client) -> NatsDirectory:
    """Open the directory for an operator, using its JetStream domain if the servers have one."""
    try:
        await connection.request(f"$JS.{DOMAIN}.API.STREAM.INFO.{STREAM}", timeout=RETRY_S)
    except nats.errors.NoRespondersError:
        return NatsDirectory(connection, may_write=False)
    except nats.errors.TimeoutError:
        pass  # the domain exists, but JetStream currently has no leader
    return NatsDirectory(connection, may_write=False, domain=DOMAIN)


async def _put(bucket: KeyValue, entry: MarketEntry) -> None:
    """Store an entry, unless the bucket has one with a higher epoch."""
    key = subjects.escape_market_id(entry.market_id)
    value = json.dumps(asdict(entry)).encode()

    while True:
        try:
            stored = await bucket.get(key)
        except KeyNotFoundError:
            revision = 0
        else:
            revision = stored.revision or 0
            if stored.value and json.loads(stored.value)["epoch"] > entry.epoch:
                return

        try:
            await bucket.update(key, value, last=revision)
        except KeyWrongLastSequenceError:
            continue  # another worker stored an entry in the meantime
        return
