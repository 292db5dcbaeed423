"""Track the last event that the change feed published for each market.

The position comes from the market's last message in the stream and from a checkpoint in a key-value bucket. The stream
alone is not enough: old messages expire, so a quiet market may have none left.
"""

import json
import logging
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import asdict, dataclass, replace

from nats.js import JetStreamContext
from nats.js.errors import KeyNotFoundError, NotFoundError
from nats.js.kv import KeyValue

from dispatcher.core.times import timestamp_us
from dispatcher.log.feed_events import DEFAULT_DECIMALS, get_feed_decimals
from dispatcher.log.store import LogReader
from gig.v1 import pb
from services.cluster.bus.subjects import escape_market_id
from services.feed import streams
from services.feed.messages import parse_branch, parse_event
from services.feed.streams import FeedError, read_stored_messages

log = logging.getLogger(__name__)

LOST = "Market %s has lost %d published events, %d to %d, in a failover or a restore: the feed continues on branch %d"
OUTDATED = (
    "the market's log in this database is behind what the feed has published: waiting until a worker resumes the "
    "market there. If workers use another database, give the feed their URL"
)


# --- Checkpoints


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The feed's position in a market's log.

    Attributes:
        sequence: The sequence number of the last published event.
        time_us: That event's timestamp.
        decimals: The number of decimal places kept in coordinates, under the policy in force after that event.
        branch: The number of times the log has lost published events.
        epoch: The log's epoch when the event was published.
    """

    sequence: int = 0
    time_us: int = 0
    decimals: int = DEFAULT_DECIMALS
    branch: int = 0
    epoch: int = 0

    def matches_first(self, events: Sequence[pb.Event]) -> bool:
        """Return whether ``events`` starts with the last published event. Timestamps survive erasure and retention."""
        if not events:
            return False
        return events[0].sequence == self.sequence and timestamp_us(events[0].time) == self.time_us


async def find_unpublished_markets(context: JetStreamContext, markets: Collection[str]) -> list[str]:
    """Return the markets in ``markets`` whose events the feed has never published."""
    if not markets:
        return []

    try:
        checkpoints = Checkpoints(context, await context.key_value(streams.CHECKPOINTS))
    except NotFoundError:
        return [*markets]

    return [market_id for market_id in markets if not (await checkpoints.load(market_id)).sequence]


class Checkpoints:
    """The checkpoint store for all markets."""

    def __init__(self, context: JetStreamContext, bucket: KeyValue) -> None:
        self._context = context
        self._bucket = bucket

    async def load(self, market_id: str) -> Checkpoint:
        """Return the market's last saved checkpoint. The stream may be ahead of it."""
        try:
            entry = await self._bucket.get(escape_market_id(market_id))
        except KeyNotFoundError:
            return Checkpoint()
        return Checkpoint(**json.loads(entry.value or b"{}"))

    async def save(self, market_id: str, checkpoint: Checkpoint) -> None:
        """Save a market's checkpoint."""
        await self._bucket.put(escape_market_id(market_id), json.dumps(asdict(checkpoint)).encode())

    async def last_in_stream(self, market_id: str) -> Checkpoint | None:
        """Return the position of the market's last event in the stream, or None if the stream has none."""
        subject = streams.event_subject(market_id, streams.ANY)
        try:
            message = await self._context.get_last_msg(streams.EVENTS, subject)
        except NotFoundError:
            return None

        headers = message.headers or {}
        event = parse_event(headers, message.data or b"")
        return Checkpoint(event.sequence, timestamp_us(event.time), branch=parse_branch(headers))

    async def events(self, market_id: str) -> AsyncIterator[list[pb.Event]]:
        """Yield the market's events from the stream, in batches."""
        subject = streams.event_subject(market_id, streams.ANY)
        async for messages in read_stored_messages(self._context, streams.EVENTS, subject):
            yield [parse_event(message.headers or {}, message.data) for message in messages]


# --- Resuming after a feed crash, a failover or a restore


async def find_resume_point(reader: LogReader, checkpoints: Checkpoints, epoch: int) -> Checkpoint:
    """Return a checkpoint at the last published event that is still in the log, which may be past the saved one.

    If the log has lost published events, the result starts a new branch.

    Raises:
        FeedError: The log is behind the feed, and no writer has continued it in a later ``epoch``. The feed may be
            reading from a demoted primary database.
    """
    saved = await checkpoints.load(reader.market_id)
    in_stream = await checkpoints.last_in_stream(reader.market_id) or saved
    last_published = max(saved, in_stream, key=lambda point: (point.branch, point.sequence))
    if (epoch, await reader.length()) < (saved.epoch, last_published.sequence):
        raise FeedError(OUTDATED)

    start = saved if await _is_on_log(reader, saved) else Checkpoint()
    if await _is_on_log(reader, last_published):
        return await _advance(reader, replace(start, branch=last_published.branch), last_published.sequence)

    common_sequence = max(start.sequence, await _find_last_common(reader, checkpoints, last_published.sequence))
    log.error(
        LOST,
        reader.market_id,
        last_published.sequence - common_sequence,
        common_sequence + 1,
        last_published.sequence,
        last_published.branch + 1,
    )
    point = await _advance(reader, replace(start, branch=last_published.branch + 1), common_sequence)
    await checkpoints.save(reader.market_id, replace(point, epoch=epoch))
    return point


async def _is_on_log(reader: LogReader, point: Checkpoint) -> bool:
    return not point.sequence or point.matches_first(await reader.read_batch(point.sequence - 1, 1))


async def _find_last_common(reader: LogReader, checkpoints: Checkpoints, published_until: int) -> int:
    """Return the sequence number of the last event that the stream's latest branch has in common with the log."""
    common_sequence = min(published_until, await reader.length())
    async for batch in checkpoints.events(reader.market_id):
        first_sequence = min(event.sequence for event in batch)
        stored_times = {event.sequence: event.time for event in await reader.read_batch(first_sequence - 1)}
        for event in batch:
            if stored_times.get(event.sequence) == event.time:
                common_sequence = event.sequence
            else:
                common_sequence = min(common_sequence, event.sequence - 1)
    return common_sequence


async def _advance(reader: LogReader, checkpoint: Checkpoint, until_sequence: int) -> Checkpoint:
    """Advance a checkpoint to a later event, applying any policy changes along the way."""
    while checkpoint.sequence < until_sequence:
        for event in await reader.read_batch(checkpoint.sequence):
            if event.sequence > until_sequence:
                break

            decimals = checkpoint.decimals
            if event.HasField("policy_set"):
                decimals = get_feed_decimals(event.policy_set.policy)
            checkpoint = Checkpoint(event.sequence, timestamp_us(event.time), decimals, checkpoint.branch)
    return checkpoint
